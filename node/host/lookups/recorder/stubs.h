// [SUPPLY-2] Recognizes the inputs that the task has without their content, and fills them.
//
// Invariant: such a stub has the sticky bit until its content is complete. It keeps its path meanwhile.

// `.gridnode/record-stubs` has `SECONDS MODE SIZE NANOSECONDS PATH\0` for each. These fields become the
// `stamp`, `mode`, `inode` and `modified_ns` of a fact. A private file has 0 seconds to wait for.
static const char *stub_list, *stub_list_end;
// The list has the sticky bit too, and the wrapper of a launcher reads it.
static __u64 stub_list_inode;

// Returns the task's own path for one of its tree. The buffer is reused.
static const char *stub_path(const char *in_tree) {
  static Path path;
  return inside(in_tree, ".gridnode-roots") ?: (put(put(put(path, top), "/"), in_tree), path);
}

// Returns the path of the entry in the task's tree, or NULL if the entry is malformed.
static const char *read_stub(const char *at, Fact *to) {
  to->stamp = take_number(&at, 10, ' ');
  to->mode = take_number(&at, 8, ' ');
  to->inode = take_number(&at, 10, ' ');
  to->modified_ns = take_number(&at, 10, ' ');
  return at && length_of(at) < PATH_MAX ? at : NULL;
}

// Returns false if the task has stubs that cannot be recognized.
static bool load_stubs(void) {
  struct stat status;
  long fd = SYS(openat, own_fd, "record-stubs", O_RDONLY | O_CLOEXEC), used = 0;
  if (fd == -ENOENT) return true;
  // Some file systems ignore the bit.
  if (SYS(fstat, fd, &status) || SYS(fchmod, fd, status.st_mode | S_ISVTX) || SYS(fstat, fd, &status) ||
      !(status.st_mode & S_ISVTX))
    return false;
  char *text = allocate(status.st_size + 1, MAP_PRIVATE);
  for (long size; text && (size = SYS(read, fd, text + used, status.st_size - used)) > 0;) used += size;
  SYS(close, fd);
  if (!used || used != status.st_size) return false;
  for (const char *at = text; at < text + used; at += length_of(at) + 1) {
    const char *path = read_stub(at, &(Fact){0});
    Fact *stub = path ? fact_of(hash_of(STUB, stub_path(path))) : NULL;
    if (!stub) return false;
    read_stub(at, stub);
  }
  stub_list = text;
  stub_list_inode = status.st_ino;
  stub_list_end = text + used;
  return true;
}

static bool has_stub_mode(const struct stat *status) {
  return stub_list && S_ISREG(status->st_mode) && status->st_mode & S_ISVTX;
}

static Fact *stub_of(const Target *target) {
  if (target->error || !has_stub_mode(&target->status)) return NULL;
  Fact *stub = find_fact(hash_of(STUB, as_seen(target->real)));
  // The task may have reached it through a path that the tracer cannot translate.
  if (!stub && target->status.st_dev == own_status.st_dev && target->status.st_ino != stub_list_inode)
    set_incomplete();
  return stub;
}

// Gives a stub the status of its file.
static bool show_stub(Target *target) {
  enum { BLOCK_BYTES = 4096 };
  const Fact *stub = stub_of(target);
  struct stat *status = &target->status;
  if (!stub) return false;
  status->st_mode = S_IFREG | stub->mode;
  status->st_size = stub->inode;
  status->st_blocks = (stub->inode + BLOCK_BYTES - 1) / BLOCK_BYTES * (BLOCK_BYTES / 512);
  status->st_mtime = stub->modified_ns / SECOND_NS;
  status->st_mtime_nsec = stub->modified_ns % SECOND_NS;
  return true;
}

static bool write_stub(const char *handle, const Fact *stub, int from, long at) {
  static char buffer[1 << 20];
  struct timespec times[] = {{0, UTIME_OMIT}, {stub->modified_ns / SECOND_NS, stub->modified_ns % SECOND_NS}};
  long left = from < 0 ? 0 : stub->inode;
  if (!(stub->mode & S_IWUSR)) SYS(fchmodat, AT_FDCWD, handle, stub->mode | S_ISVTX | S_IWUSR);
  int to = SYS(openat, AT_FDCWD, handle, O_WRONLY | O_TRUNC);
  for (long size; left; left -= size, at += size) {
    size = SYS(pread64, from, buffer, left < (long)sizeof buffer ? left : (long)sizeof buffer, at);
    if (size <= 0 || (size = SYS(write, to, buffer, size)) <= 0) break;
  }
  // Closing reports the errors of delayed writes, which would also change the time.
  return !SYS(close, to) && !left && (from < 0 || !SYS(utimensat, AT_FDCWD, handle, times)) &&
         !SYS(fchmodat, AT_FDCWD, handle, stub->mode);
}

// Turns a stub into a file with the content at this offset, or into an empty one if `from` is negative.
// Does nothing if the task has replaced the stub, or a directory above it. Returns false after an error.
static bool fill_stub(const char *path, int from, long at) {
  static Path handle, real;
  struct stat status = {0};
  const Fact *stub = find_fact(hash_of(STUB, path));
  int fd = SYS(openat, AT_FDCWD, path, O_PATH | O_NOFOLLOW);
  put(handle, proc_path(SYS(getpid, 0), "fd/", fd));
  bool is_stub = stub && !SYS(fstat, fd, &status) && has_stub_mode(&status) && read_link(handle, real) > 0 &&
                 equals(real, path);
  // [SUPPLY-5] The content would replace what an untraced process has written. A time of 0 is unknown.
  bool is_newer = is_stub && stub->modified_ns && (long)status.st_mtime > (long)(stub->modified_ns / SECOND_NS);
  if (is_stub && from >= 0 && (status.st_size || is_newer)) set_incomplete();
  bool is_done = is_stub ? write_stub(handle, stub, from, at) : from >= 0 || !has_stub_mode(&status);
  if (is_stub && from >= 0 && !SYS(fstat, fd, &status)) fact_of(key_of_version(&status));
  SYS(close, fd);
  return is_done;
}

// `.gridnode/record-supply` has `SIZE PATH\0` and the content for each file. Returns false after an error.
static bool unpack_supply(void) {
  static char head[PATH_MAX + 32];
  long fd = SYS(openat, own_fd, "record-supply", O_RDONLY), at = 0, size;
  if (fd == -ENOENT) return true;
  while ((size = SYS(pread64, fd, head, sizeof head - 1, at)) > 0) {
    const char *path = head;
    head[size] = 0;
    long bytes = take_number(&path, 10, ' ');
    at += length_of(head) + 1;
    if (!path || !fill_stub(stub_path(path), fd, at)) break;
    at += bytes;
  }
  SYS(close, fd);
  return !size && !SYS(unlinkat, own_fd, "record-supply");
}
