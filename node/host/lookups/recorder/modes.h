// [HOST-21] Gives the task's entries the modes that they would have at the home, where a default ACL
// may take the place of the umask. Also notes how they got them, because not every ACL can be read.

// These accompany the permission bits of a line. lookups.ts has their meanings.
enum { MODE_IS_SET = 01000, MODE_MAY_BE_COPIED = 02000, MODE_REPLACES_ACL = 04000, MODE_CLEARS_SETGID = 010000 };

// Returns the permissions that the home's default ACL leaves to a new entry, or -1. `.gridnode-order`
// has them under the name `..`, with a further bit if there is an ACL, wherever they begin to apply.
static int permitted_at_home(const char *real) {
  __u64 bits = number_above(real, "/..");
  return bits & 01000 ? (int)bits & 0777 : -1;
}

// Returns the permissions that the caller's umask leaves, or -1 if the kernel has applied it.
static int permitted_by_umask(void) {
  static char status[1024];
  static int has_host_acl = -1;
  if (has_host_acl < 0) has_host_acl = SYS(fgetxattr, own_fd, "system.posix_acl_default") > 0;
  if (!has_host_acl) return -1;
  read_start(AT_FDCWD, proc_path(caller, "status", -1), status, sizeof status);
  for (const char *at = status, *mask; *at; at++)
    if ((mask = after(at, "\nUmask:\t0"))) return ~((mask[0] & 7) << 6 | (mask[1] & 7) << 3 | (mask[2] & 7)) & 0777;
  return -1;
}

// The task's directory stays closed to other accounts, and a copy has neither special bits nor a mode that
// restricts its removal. The task sees the home's mode instead, which `.gridnode-order` has under an empty
// name. `length` selects the start of the path. Returns NULL if the list has no mode.
static __u64 *listed_mode_of(const char *seen, size_t length) {
  static Path path;
  load_change_times();
  put(path, seen);
  put(path + length, "/");
  Fact *fact = find_fact(hash_of(0, path));
  return fact && fact->inode ? &fact->inode : NULL;
}

// Precedes the return of the call that has created an entry.
static void correct_mode(const char *real, int requested, bool is_directory) {
  struct stat status;
  const char *seen = as_seen(real);
  if (area_of(seen) != ORDINARY) return;
  const __u64 *parent = is_directory ? listed_mode_of(seen, base_name(seen) - seen - 1) : NULL;
  int inherited = parent ? *parent & S_ISGID : 0, permitted = permitted_at_home(real);
  if (permitted < 0) permitted = permitted_by_umask();
  if ((permitted < 0 && !inherited) || SYS(newfstatat, AT_FDCWD, reachable(real), &status, AT_SYMLINK_NOFOLLOW)) return;
  int found = status.st_mode & 07777, mode = inherited | (permitted < 0 ? found : (found & 07000) | (requested & permitted));
  if (mode != found && !S_ISLNK(status.st_mode)) SYS(fchmodat, AT_FDCWD, reachable(real), mode);
}

static void note_mode(int bits, const char *real) {
  if (area_of(as_seen(real)) != ORDINARY) return;
  // A corrected mode may be copied.
  if (bits & MODE_MAY_BE_COPIED && permitted_at_home(real) >= 0) bits &= ~MODE_MAY_BE_COPIED;
  note_numbered(MODE, bits, as_seen(real));
}

// Whether the mode of this entry may be another one at the home. A step can have created a file.
static bool has_own_mode(const Target *target) {
  const struct stat *status = &target->status;
  if (S_ISDIR(status->st_mode)) return has_mark(CREATED, as_seen(target->real));
  return S_ISREG(status->st_mode) && !is_staged(status) && area_of(as_seen(target->real)) == ORDINARY;
}

// The usual mode needs a line only where the path has had another entry.
static void note_creation(const char *real, int mode, int usual, bool may_be_copied) {
  const char *path = as_seen(real);
  if ((mode &= 0777) != usual) mark(MODE, path);
  else if (has_mark(MODE, path) || has_mark(DELETED, path)) may_be_copied = false;
  else return;
  note_mode(mode | may_be_copied * MODE_MAY_BE_COPIED, real);
}

static void note_mode_change(const char *real, int flags) {
  mark(MODE, as_seen(real));
  note_mode(MODE_IS_SET | flags, real);
}

static const __u64 *shown_mode_of(const char *real) {
  const char *seen = as_seen(real);
  const __u64 *mode = listed_mode_of(seen, length_of(seen));
  return mode && !has_mark(WRITTEN, seen) && !has_mark(CREATED, seen) ? mode : NULL;
}

static bool restore_mode(Target *target) {
  const __u64 *mode = shown_mode_of(target->real);
  if (!mode) return false;
  // The resolution of a path may know only the type of a directory.
  if (SYS(newfstatat, AT_FDCWD, reachable(target->real), &target->status)) return false;
  target->status.st_mode = (target->status.st_mode & S_IFMT) | *mode;
  return true;
}

// No tree has this directory, so its line has the permissions. Returns whether the call is complete.
static bool change_top_mode(int mode, int flags) {
  __u64 *shown = listed_mode_of(top, length_of(top));
  if (!shown || !(mode & 0777) || (!flags && (*shown ^ mode) & 07000)) return note(ATTRIBUTED, top), false;
  *shown = (*shown & 07000) | (mode & 0777);
  note_mode_change(top, flags | (mode & 0777));
  return true;
}

// Returns the permissions in an ACL of three entries, or 0.
static int mode_in_acl(long address, long size) {
  struct { __u32 version; struct { __u16 tag, bits; __u32 id; } entries[3]; } acl;
  if (size != sizeof acl || !read_argument(address, &acl, sizeof acl)) return 0;
  return acl.entries[0].bits << 6 | acl.entries[1].bits << 3 | acl.entries[2].bits;
}

// Copy-back gives the job's directory the present time.
static void note_backdated_top(void) {
  struct stat status;
  if (!SYS(newfstatat, own_fd, "..", &status) && status.st_mtime < top_status.st_mtime) note(ATTRIBUTED, top);
}
