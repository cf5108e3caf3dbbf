// Resolves a path as the kernel will for a traced thread. The result of a call that only reads is
// therefore known at its entry, and the thread need not stop a second time.

enum { LINKS_MAX = 40, AF_UNIX = 1, SOCKET_PATH_MAX = 108 };

typedef struct {
  // 0 if the path exists.
  int error;
  // Of a directory, only `st_mode` is certain to be set.
  struct stat status;
  // The path leads through a link that the home may not have.
  bool is_redirected;
  // Absolute, but otherwise as the thread has spelled it.
  Path given;
  // Without links and dots, up to the component that has the error.
  Path real;
  // The link in /proc that leads to the file itself, if any. It is also set for a deleted file.
  Path proc_link;
  // The first link of the system that leads to the file itself, if any.
  Path system_link;
} Target;

static bool is_same_file(const struct stat *one, const struct stat *other) {
  return one->st_ino == other->st_ino && one->st_dev == other->st_dev;
}

static void set_caller(int tid) {
  caller = tid;
  if (shared->has_other_roots && !examine_container(shared->generation)) set_incomplete();
}

// Reads a link in /proc. Returns false unless it leads to a file that has a name.
static bool read_proc_link(const char *link, char *to) {
  struct stat status;
  long length = read_link(link, to);
  if (length == -ENAMETOOLONG) set_incomplete();
  if (*to != '/') return false;
  const char *rest = inside(to, caller_root);
  if (rest) length = put(to, *rest ? rest : "/") - to;
  return length < 10 || !equals(to + length - 10, " (deleted)") ||
         !SYS(newfstatat, AT_FDCWD, reachable(to), &status, AT_SYMLINK_NOFOLLOW);
}

// Changes whenever the path of the caller's working directory may have.
static __u64 place_of_caller(void) { return (__u64)(shared->generation + shared->moves) << 32 | caller; }

// The last working directory that was read, or "" if it has no name.
static Path working_directory;
static __u64 known_place;

// Returns whether it differs from the last one.
static bool read_working_directory(void) {
  static Path path;
  known_place = place_of_caller();
  if (!read_proc_link(proc_path(caller, "cwd", -1), path)) *path = 0;
  return !equals(path, working_directory) && put(working_directory, path);
}

static bool path_of_descriptor(int fd, char *to) {
  if (fd != AT_FDCWD) return read_proc_link(proc_path(caller, "fd/", fd), to);
  if (known_place != place_of_caller()) read_working_directory();
  put(to, working_directory);
  return *to;
}

// Returns false if the call will fail too, or if the caller's memory is protected.
static bool read_argument(long address, void *to, long size) {
  long result = read_memory(caller, address, to, size);
  if (result < 0 && result != -EFAULT && result != -ESRCH) set_incomplete();
  return result == size;
}

static bool read_name(long address, char *to) {
  for (long at = 0; at < PATH_MAX;) {
    // A piece never crosses the end of a page.
    long size = 256 - ((address + at) & 255);
    if (!read_argument(address + at, to + at, size)) return false;
    for (; size-- && at < PATH_MAX; at++)
      if (!to[at]) return true;
  }
  return false;
}

// Returns false unless the address is the path of a Unix socket.
static bool read_socket_name(long address, __u32 size, char *to) {
  struct { __u16 family; char path[SOCKET_PATH_MAX + 1]; } socket = {0};
  if (size > sizeof socket.family + SOCKET_PATH_MAX) return false;
  read_argument(address, &socket, size);
  put(to, socket.path);
  return socket.family == AF_UNIX && *to;
}

// Directories are cached until one is removed or renamed, or a process, such as srun, exits.
static int status_of(const char *path, struct stat *status, bool is_last) {
  __u64 key = hash_of(0, path);
  __u32 stamp = shared->generation + 1;
  Fact *fact = is_contained || is_last ? NULL : find_fact(key);
  status->st_mode = S_IFDIR;
  if (fact && fact->stamp == stamp) return 0;
  int error = -SYS(newfstatat, AT_FDCWD, reachable(path), status, AT_SYMLINK_NOFOLLOW);
  if (error || is_contained || is_last || !S_ISDIR(status->st_mode) || inside(path, "/proc"))
    return error;
  if ((fact = fact_of(key))) fact->stamp = stamp;
  return 0;
}

// Notes the use of an existing entry. `use` is OPENED, EXAMINED or EXECUTED.
static void note_use(Kind use, const char *path, int mode) {
  const char *seen = as_seen(path);
  if (area_of(seen) == SYSTEM) {
    if (use == EXECUTED || has_mark(SEARCHED, base_name(seen))) note_anywhere(OPENED, seen);
  } else if (S_ISREG(mode) || S_ISLNK(mode)) note(use == EXECUTED ? OPENED : use, path);
  // A task cannot start without its own directory and those above it.
  else if (use == EXAMINED && !inside(top, seen) && !equals(seen, "/")) note(EXAMINED, path);
}

// The call treats its directory as the root, as openat2 can.
static bool is_rooted;

// Returns false if the name leads to nothing that has a path, such as a pipe. Notes the links on
// the way: the last ones with `use`.
static bool resolve(Target *target, int directory, const char *name, bool follows, Kind use) {
  static Path remaining, link;
  char *real = target->real, *end = real;
  *target->proc_link = *target->system_link = 0;
  if (*name != '/' || is_rooted) {
    if (!path_of_descriptor(directory, real)) return false;
    if (real[1]) end += length_of(real);
  }
  char *root = is_rooted ? end : real;
  *end = 0;
  put(put(put(target->given, real), *name && *name != '/' ? "/" : ""), name);
  target->is_redirected = is_rooted;
  target->status.st_mode = S_IFDIR;
  target->error = !*name && *real ? status_of(real, &target->status, true) : 0;
  for (int links = 0; !target->error;) {
    while (*name == '/') name++;
    if (!*name) break;
    char *parent = end;
    for (*end++ = '/'; *name && *name != '/';) *end++ = *name++;
    *end = 0;
    if (equals(parent, "/.") || equals(parent, "/..")) {
      if (parent[2])
        while (parent > root && *--parent != '/') continue;
      *(end = parent) = 0;
      continue;
    }
    if (equals(real, "/proc/self") || equals(real, "/proc/thread-self"))
      end = put_number(parent + 1, caller);
    bool is_last = !*name || equals(name, "/");
    if ((target->error = status_of(real, &target->status, is_last))) {
      if (target->error == ENAMETOOLONG && end - parent <= NAME_MAX) set_incomplete();
      if (!is_last) put(end, name);
    } else if (S_ISLNK(target->status.st_mode) && (*name || follows)) {
      if (++links > LINKS_MAX) return false;
      if (!*name && inside(real, "/proc")) put(target->proc_link, real);
      if (inside(real, "/proc") ? !read_proc_link(real, link) : read_link(reachable(real), link) < 0)
        return false;
      if (length_of(link) + length_of(name) >= PATH_MAX) {
        set_incomplete();
        return false;
      }
      if (area_of(real) != SYSTEM) target->is_redirected = true;
      else if (is_last && !*target->system_link) put(target->system_link, real);
      if (is_last) note_use(use, real, S_IFLNK);
      else note(EXAMINED, real);
      put(link + length_of(link), name);
      put(remaining, link);
      name = remaining;
      *(end = *name == '/' ? root : parent) = 0;
      target->status.st_mode = S_IFDIR;
    } else if (*name && !S_ISDIR(target->status.st_mode)) {
      note(EXAMINED, real);
      // With a trailing slash, the caller only tests whether the file is a directory.
      if (is_last) return false;
      target->error = ENOTDIR;
      put(end, name);
    }
  }
  if (!*real) put(real, "/");
  return true;
}

static void note_failure(Kind kind, const Target *target) {
  // The task has removed the file itself.
  if (kind <= NEEDED && has_mark(REPLACED, as_seen(target->real))) return;
  // The host's launcher searches for its own libraries and settings.
  if (kind <= NEEDED && is_contained && is_on_host && !inside(as_seen(target->real), top) &&
      !inside(as_seen(target->real), home))
    return;
  if (!*as_seen(target->real)) {
    // At the home, the container might have mounted a path that the task lacks.
    if (area_of(target->real) == ORDINARY && SYS(faccessat, AT_FDCWD, target->real))
      note_anywhere(kind, target->real);
    return;
  }
  note(kind, target->given);
  if (target->is_redirected || area_of(target->given) == UNRECORDED) note(kind, target->real);
}

static bool is_absence(int error) { return error == ENOENT || error == ENOTDIR || error == EACCES; }

// [HOST-19] Returns whether an error follows from a call's arguments and the task's own files.
static bool is_answer(int error) {
  static const __u8 answers[] = {
    ENOENT, ENOTDIR, EISDIR, EEXIST, ENOTEMPTY, EADDRINUSE, ELOOP, ENAMETOOLONG, EACCES, EPERM, EROFS, EXDEV,
    EBUSY, ETXTBSY, ENXIO, EAGAIN, EDEADLK, EINTR, EINVAL, EBADF, EFAULT, EMFILE, EOPNOTSUPP, ENOSYS,
  };
  for (size_t at = 0; at < COUNT(answers); at++)
    if (error == answers[at]) return true;
  return !error || (error >= ERESTARTSYS && error <= ERESTART_RESTARTBLOCK);
}

static void note_fault(int error, const char *real) {
  const char *seen = as_seen(real);
  if (area_of(seen) != UNRECORDED) note_numbered(FAULTED, error, seen);
}

static void note_absence(const Target *target, bool is_needed) {
  note_failure(MISSING, target);
  if (is_needed) note_failure(NEEDED, target);
}

// Notes a call that changes nothing.
static void note_lookup(Kind use, const Target *target) {
  int mode = target->status.st_mode, error = target->error;
  if (!error && use == OPENED && (mode & 0444) != 0444)
    error = -SYS(faccessat, AT_FDCWD, reachable(target->real), MAY_READ);
  if (is_absence(error)) note_absence(target, use != EXAMINED);
  else if (!is_answer(error)) note_fault(error, target->real);
  else if (error != ENAMETOOLONG) note_use(use, target->real, error ? S_IFREG : mode);
}

// Reads the name of the interpreter of a script, or of the loader of an ELF program.
static bool read_interpreter(const char *program, char *to) {
  union { char text[257]; Elf64_Ehdr elf; } start = {{0}};
  int fd = SYS(openat, AT_FDCWD, reachable(program), O_RDONLY | O_NONBLOCK);
  long length = 0;
  SYS(read, fd, &start, 256);
  const char *at = after(start.text, "#!");
  if (at) {
    while (*at == ' ' || *at == '\t') at++;
    while (*at && *at != ' ' && *at != '\t' && *at != '\n') to[length++] = *at++;
  } else if (after(start.text, ELFMAG) && start.text[EI_CLASS] == ELFCLASS64) {
    Elf64_Phdr parts[64];
    long count = SYS(pread64, fd, parts, sizeof parts, start.elf.e_phoff) / (long)sizeof *parts;
    for (int one = 0; one < count && one < start.elf.e_phnum; one++)
      if (parts[one].p_type == PT_INTERP)
        length = SYS(pread64, fd, to, PATH_MAX - 1, parts[one].p_offset);
  } else if (after(start.text, ELFMAG)) set_incomplete();
  SYS(close, fd);
  to[length < 0 ? 0 : length] = 0;
  return *to;
}

// Another system may have another program under this name.
static void note_resolution(const Target *target) {
  static char both[2 * sizeof(Path)];
  if (!*target->system_link) return;
  char *end = put(both, as_seen(target->system_link));
  if (area_of(both) != SYSTEM) return;
  put(put(end, "/"), as_seen(target->real));
  note_anywhere(RESOLVED, both);
}

// The kernel opens interpreters itself, to a depth of five.
static void note_execution(Target *target) {
  static Path name;
  for (int depth = 0; depth < 6; depth++) {
    note_lookup(EXECUTED, target);
    if (target->error || !S_ISREG(target->status.st_mode)) return;
    note_resolution(target);
    if (area_of(target->real) == SYSTEM && !mark(EXECUTED, target->real)) return;
    if (!read_interpreter(target->real, name) || !resolve(target, AT_FDCWD, name, true, EXECUTED))
      return;
  }
}
