// [PRIVATE-2] Replaces a link by a private copy.

enum { PAUSE_NS = 20000000, PAUSES_PER_SECOND = 50, COPY_BYTES_PER_SECOND_MIN = 4 << 20 };
enum { READER_SECONDS_MAX = 4 * REFRESH_SECONDS, CLAIM_SECONDS_MAX = 60 };

typedef enum { COPIED, HAS_READERS, IS_CLAIMED, COPY_FAILED } CopyOutcome;

static const struct timespec pause_time = {0, PAUSE_NS};
// The part of this tracer's CPU time that `cost_ns` includes.
static __u64 reported_ns;

static long create_exclusively(const char *name) {
  long fd = SYS(openat, links_fd, name, O_WRONLY | O_CREAT | O_EXCL, 0666);
  return fd < 0 ? fd : SYS(close, fd);
}

static bool copy_range(int from, int to, long at, long end) {
  static char buffer[1 << 20];
  while (at < end && SYS(copy_file_range, from, &at, to, &(long){at}, end - at) > 0) continue;
  for (long size; at < end; at += size) {
    size = SYS(pread64, from, buffer, end - at < (long)sizeof buffer ? end - at : (long)sizeof buffer, at);
    if (size <= 0 || (size = SYS(pwrite64, to, buffer, size, at)) <= 0) return false;
  }
  return true;
}

static bool copy_content(int from, int to, long size) {
  if (!SYS(ioctl, to, FICLONE, from)) return true;
  for (long at = 0, end; at < size; at = end) {
    long start = SYS(lseek, from, at, SEEK_DATA);
    if (start == -ENXIO) break;
    end = start < 0 ? start : SYS(lseek, from, start, SEEK_HOLE);
    if (end <= start) start = at, end = size;
    if (!copy_range(from, to, start, end)) return false;
  }
  return !SYS(ftruncate, to, size);
}

// Makes a directory writable. The lock keeps another tracer from restoring this temporary state.
static bool begin_edit(int directory, struct stat *before) {
  long error, pauses = CLAIM_SECONDS_MAX * PAUSES_PER_SECOND;
  while ((error = create_exclusively("edit")) == -EEXIST && pauses--) SYS(nanosleep, &pause_time);
  if (error || SYS(fstat, directory, before)) return false;
  if (!(before->st_mode & S_IWUSR)) SYS(fchmodat, directory, ".", before->st_mode | S_IWUSR);
  return true;
}

static bool end_edit(int directory, const struct stat *before) {
  struct timespec times[] = {{0, UTIME_OMIT}, {before->st_mtime, before->st_mtime_nsec}};
  long error = SYS(utimensat, directory, ".", times);
  // A directory of the daemon does not have the time that it has at the home.
  if (error == -EPERM) error = 0;
  if (!(before->st_mode & S_IWUSR)) error |= SYS(fchmodat, directory, ".", before->st_mode);
  return !SYS(unlinkat, links_fd, "edit") && !error;
}

// Creates the file for a copy where the task does not see it, if the mounts allow. Sets `*parent`
// to the directory that has it, or to -1 if it has no name yet.
static int create_copy(int directory, const char *temporary, int *parent) {
  struct stat before;
  int flags = O_WRONLY | O_CREAT | O_TRUNC | O_NOFOLLOW;
  if (SYS(renameat, links_fd, "absent", directory, temporary) != -EXDEV)
    return SYS(openat, *parent = links_fd, temporary, flags, 0600);
  if (!begin_edit(directory, &before)) return -1;
  int fd = SYS(openat, directory, ".", O_WRONLY | O_TMPFILE, 0600);
  if (fd < 0) fd = SYS(openat, *parent = directory, temporary, flags, 0600);
  return end_edit(directory, &before) ? fd : -1;
}

static bool replace_entry(const Link *link, int directory, const char *name, bool is_emptied) {
  char temporary[48];
  struct stat status, before;
  struct timespec times[] = {{0, UTIME_OMIT}, link->modified};
  put_number(put(temporary, COPY_PREFIX), link->inode);
  int parent = -1, to = create_copy(directory, temporary, &parent);
  int from = SYS(openat, directory, name, O_RDONLY);
  // Closing reports the errors of delayed writes, which would also change the time.
  bool is_done = (is_emptied || copy_content(from, to, link->size)) && !SYS(close, SYS(dup, to)) &&
                 !SYS(fchmod, to, link->mode) && !SYS(utimensat, to, 0, times);
  SYS(close, from);
  bool is_editing = begin_edit(directory, &before);
  is_done = is_done && is_editing && link_at(directory, name, AT_SYMLINK_NOFOLLOW, &status) == link;
  if (is_done && parent < 0)
    is_done = !SYS(linkat, AT_FDCWD, proc_path(SYS(getpid, 0), "fd/", to), parent = directory,
                   temporary, AT_SYMLINK_FOLLOW);
  SYS(close, to);
  is_done = is_done && !SYS(renameat, parent, temporary, directory, name);
  if (!is_done) SYS(unlinkat, parent, temporary);
  return is_editing && end_edit(directory, &before) && is_done;
}

// Does not wait for others.
static CopyOutcome copy_link(const Link *link, const char *path, bool is_emptied) {
  static Path parent;
  struct stat status;
  const char *name = base_name(path);
  put(parent, path);
  put(parent + (name - path), ".");
  long error = create_exclusively(claim_of(link));
  if (error) return error == -EEXIST ? IS_CLAIMED : COPY_FAILED;
  int directory = SYS(openat, AT_FDCWD, parent, O_PATH);
  CopyOutcome outcome = HAS_READERS;
  // The last reader may have renamed the link.
  if (!has_readers(link) && link_at(directory, name, AT_SYMLINK_NOFOLLOW, &status) == link) {
    __u64 started_ns = clock_ns(CLOCK_MONOTONIC), used_ns = clock_ns(CLOCK_PROCESS_CPUTIME_ID);
    outcome = replace_entry(link, directory, name, is_emptied) ? COPIED : COPY_FAILED;
    ADD(shared->cost_ns, clock_ns(CLOCK_MONOTONIC) - started_ns);
    reported_ns += clock_ns(CLOCK_PROCESS_CPUTIME_ID) - used_ns;
  }
  SYS(close, directory);
  if (outcome != COPIED) SYS(unlinkat, links_fd, claim_of(link));
  return outcome;
}

// Returns whether another attempt may follow this many. Otherwise the run has a conflict.
static bool may_retry(const Link *link, const char *path, CopyOutcome outcome, long attempts) {
  static Path parent;
  long seconds = outcome == HAS_READERS ? READER_SECONDS_MAX
                                        : CLAIM_SECONDS_MAX + link->size / COPY_BYTES_PER_SECOND_MIN;
  if (outcome == COPY_FAILED || attempts >= seconds * PAUSES_PER_SECOND) {
    set_conflict(outcome == HAS_READERS ? "an input was changed while it was open\n"
                                        : "an input could not be copied\n");
    return false;
  }
  // Opening the directory lets NFS notice the copy of another node.
  put(parent, path);
  put(parent + (base_name(path) - path), ".");
  SYS(close, SYS(openat, AT_FDCWD, parent, O_RDONLY));
  return !has_entry(own_fd, "record-conflict");
}

// [PRIVATE-6] Returns false if a link may remain.
static bool copy_all_links(void) {
  struct stat status;
  for (Link *link = links->all + 1; link <= links->all + links->count; link++) {
    for (long attempts = 0; link_at(AT_FDCWD, link->path, AT_SYMLINK_NOFOLLOW, &status) == link;) {
      CopyOutcome outcome = copy_link(link, link->path, false);
      if (outcome == COPIED) break;
      if (!may_retry(link, link->path, outcome, attempts++)) return false;
      SYS(nanosleep, &pause_time);
    }
    if (has_entry(links_fd, claim_of(link))) continue;
    set_conflict("a process could not be traced\n");
    return false;
  }
  return links->are_copied = true;
}
