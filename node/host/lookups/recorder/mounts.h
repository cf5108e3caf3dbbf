// [SYSTEM-5] Changes the mounts of this process without privileges. Unlike bubblewrap, it starts no
// other process and loads no library, so it works between two distributions. The operations:
//
//   unshare                new user and mount namespaces, with the same ids
//   join USER MOUNT        the namespaces of these descriptors, which are then closed
//   cd|mkdir|tmpfs PATH
//   seal PATH              makes a tmpfs read-only
//   bind SOURCE PATH       creates the mount point if it is missing
//   copy SOURCE PATH       as bind, but copies a symbolic link
//   link|file TEXT PATH

static long write_file(const char *path, const char *text) {
  long fd = SYS(openat, AT_FDCWD, path, O_WRONLY | O_CREAT, 0755);
  if (fd < 0) return fd;
  long size = SYS(write, fd, text, length_of(text));
  SYS(close, fd);
  return size < 0 ? size : size == (long)length_of(text) ? 0 : -ENOSPC;
}

static long map_id(const char *path, long id) {
  char line[32];
  put(put_number(put(put_number(line, id), " "), id), " 1");
  return write_file(path, line);
}

static long create_namespaces(void) {
  long uid = SYS(geteuid, 0), gid = SYS(getegid, 0);
  return SYS(unshare, CLONE_NEWUSER | CLONE_NEWNS) ?: write_file("/proc/self/setgroups", "deny")
    ?: map_id("/proc/self/uid_map", uid) ?: map_id("/proc/self/gid_map", gid);
}

static long join_namespace(const char *descriptor) {
  return SYS(setns, number_of(descriptor)) ?: SYS(close, number_of(descriptor));
}

static long bind_path(const char *source, const char *path) {
  struct stat status;
  long error = SYS(mount, source, path, 0, MS_BIND | MS_REC);
  if (error != -ENOENT) return error;
  return SYS(newfstatat, AT_FDCWD, source, &status)
    ?: (S_ISDIR(status.st_mode) ? SYS(mkdirat, AT_FDCWD, path, 0755) : write_file(path, ""))
    ?: SYS(mount, source, path, 0, MS_BIND | MS_REC);
}

// Leaves `*at` on the operation's last word.
static long perform(char ***at) {
  static Path target;
  const char *name = **at, *first, *second;
  if (equals(name, "unshare")) return create_namespaces();
  if (!(*at)[1]) return -EINVAL;
  first = *++*at;
  if (equals(name, "cd")) return SYS(chdir, first);
  if (equals(name, "mkdir")) return SYS(mkdirat, AT_FDCWD, first, 0755);
  if (equals(name, "tmpfs")) return SYS(mount, "tmpfs", first, "tmpfs", 0, "mode=755");
  if (equals(name, "seal")) return SYS(mount, 0, first, 0, MS_REMOUNT | MS_RDONLY);
  if (!(*at)[1]) return -EINVAL;
  second = *++*at;
  if (equals(name, "join")) return join_namespace(first) ?: join_namespace(second);
  if (equals(name, "file")) return write_file(second, first);
  if (equals(name, "link")) return SYS(symlinkat, first, AT_FDCWD, second);
  if (equals(name, "copy") && read_link(first, target) > 0)
    return SYS(symlinkat, target, AT_FDCWD, second);
  return equals(name, "copy") || equals(name, "bind") ? bind_path(first, second) : -EINVAL;
}

// The words are operations, `--`, and a command whose program is a path.
static __attribute__((noreturn)) void mount_and_run(char **words, char **environment) {
  long error = 0;
  while (!error && words[1] && !equals(*words, "--"))
    if (!(error = perform(&words)) && words[1]) words++;
  if (!error) error = words[1] ? (words++, SYS(execve, *words, words, environment)) : -EINVAL;
  char number[32];
  put(put_number(put(number, ": errno "), -error), "\n");
  const char *parts[] = {"gridnode: cannot use the system of the job's home: ", *words, number};
  for (size_t at = 0; at < COUNT(parts); at++) SYS(write, 2, parts[at], length_of(parts[at]));
  quit(125);
}
