// [HOST-1] Completes a rename or a link between two of the task's directories. They are separate
// mounts of one file system, so the kernel refuses it. The tracer repeats the call through a mount
// that contains both, with the task's own permissions.

// Opens the parent of a path through one mount. Returns -1 if that leads to another directory.
static int parent_through(int mount, const char *path) {
  static Path parent, on_device, through;
  struct stat wanted, found;
  const char *rest, *root = own_table.mounts[mount].root;
  put(parent, path);
  parent[base_name(path) - path] = 0;
  int own = find_mount(&own_table, NULL, parent, &rest);
  if (!rest || !equals(own_table.mounts[own].device, own_table.mounts[mount].device) ||
      !join(on_device, own_table.mounts[own].root, rest) ||
      !(rest = *root ? inside(on_device, root) : on_device) ||
      !join(through, own_table.mounts[mount].point, rest) || has_mount_flag(parent, MS_RDONLY))
    return -1;
  int fd = SYS(openat, AT_FDCWD, through, O_PATH | O_DIRECTORY);
  if (!SYS(fstat, fd, &found) && !SYS(newfstatat, AT_FDCWD, parent, &wanted) && is_same_file(&found, &wanted))
    return fd;
  SYS(close, fd);
  return -1;
}

// A final slash or dot is not in the real path, and restricts the call to a directory.
static bool is_named_plainly(const Target *target, bool is_directory) {
  static Path given;
  char *end = put(given, target->given);
  while (is_directory && end > given && end[-1] == '/') *--end = 0;
  return equals(base_name(given), base_name(target->real));
}

// Returns the number of the file system that has a path at the home, or 0 if it is unknown.
static __u64 home_device_of(const char *real) { return number_above(real, "/."); }

// Returns the result of the call, or -EXDEV.
static long cross_mounts(const Target *source, const Target *target, bool is_link, long flags) {
  struct stat status, wanted;
  const char *old = base_name(source->real), *new = base_name(target->real);
  long result = -EXDEV;
  // A container's own mounts are separate at the home too.
  if (is_contained || !load_own_mounts()) return result;
  __u64 from_device = home_device_of(source->real), to_device = home_device_of(target->real);
  if (from_device && to_device && from_device != to_device) return result;
  // A linked input has been replaced by a copy since the call's entry.
  if (SYS(newfstatat, AT_FDCWD, source->real, &wanted, AT_SYMLINK_NOFOLLOW)) return result;
  bool is_directory = S_ISDIR(wanted.st_mode), follows = is_link && flags & AT_SYMLINK_FOLLOW;
  if ((!follows && !is_named_plainly(source, is_directory)) || !is_named_plainly(target, is_directory))
    return result;
  for (int mount = 0; mount < own_table.count && result == -EXDEV; mount++) {
    int from = parent_through(mount, source->real), to = from < 0 ? -1 : parent_through(mount, target->real);
    // Below a mounted file there is only its mount point.
    if (to >= 0 && !SYS(newfstatat, from, old, &status, AT_SYMLINK_NOFOLLOW) &&
        is_same_file(&status, &wanted))
      result = is_link ? SYS(linkat, from, old, to, new) : SYS(renameat2, from, old, to, new, flags);
    if (result == -EROFS || result == -EBUSY) result = -EXDEV;
    SYS(close, from);
    SYS(close, to);
  }
  return result;
}

// A real path never has two slashes in a row.
static void note_pair(Kind kind, const Target *source, const Target *target) {
  static Path both;
  const char *seen = as_seen(source->real);
  if (area_of(seen) != ORDINARY || length_of(seen) >= PATH_MAX) return;
  char *end = put(put(both, seen), "/");
  seen = as_seen(target->real);
  if (area_of(seen) != ORDINARY || length_of(seen) >= PATH_MAX) return;
  put(end, seen);
  note_anywhere(kind, both);
}
