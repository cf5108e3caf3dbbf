// Provides the owner's groups [HOST-11], and notes the uses of file attributes that do not travel
// [HOST-12].

// account-files.ts gives these ids to the owner's supplementary groups. No file has them.
enum { OWNER_GROUP_FIRST = 0x67726900, OWNER_GROUPS_MAX = 64 };

// Copy-back sets none of these bits, except the setgid bit of a directory.
enum { SPECIAL_BITS = S_ISUID | S_ISGID | S_ISVTX };

static int owner_group_count;

static void count_owner_groups(void) {
  static char text[1 << 16];
  read_start(own_fd, "group", text, sizeof text);
  for (const char *at = text; *at && owner_group_count < OWNER_GROUPS_MAX; at++)
    if (after(at, ":x:") && number_of(at + 3) == OWNER_GROUP_FIRST + owner_group_count) owner_group_count++;
}

// Completes a call of getgroups. The account's own groups remain, because they grant access.
static void list_groups(Registers entry) {
  enum { ACCOUNT_GROUPS_MAX = 1 << 16 };
  static __u32 groups[ACCOUNT_GROUPS_MAX + OWNER_GROUPS_MAX];
  long found = SYS(getgroups, ACCOUNT_GROUPS_MAX, groups), count = 0;
  for (long at = 0; at < found; at++)
    if (groups[at] != OVERFLOW_ID) groups[count++] = groups[at];
  for (int at = 0; at < owner_group_count; at++) groups[count++] = OWNER_GROUP_FIRST + at;
  int size = ARGUMENT(entry, 0);
  long bytes = count * sizeof *groups;
  if (!size) skip_call(caller, entry, count > found ? count : found);
  // The kernel serves a process that protects its memory.
  else if (size >= count && write_memory(caller, ARGUMENT(entry, 1), groups, bytes) == bytes)
    skip_call(caller, entry, count);
}

static bool is_owner_group(__u32 group) { return group - OWNER_GROUP_FIRST < (__u32)owner_group_count; }

// cp -a tries to give a copy the group of a system file, which fails at the home too.
static bool is_other_group(const Target *target, __u32 group) {
  return group != (__u32)-1 && group != 0 && group != OVERFLOW_ID && group != target->status.st_gid &&
         group != SYS(getgid, 0);
}

// The list is empty here. Only the home knows whether it has any name with this prefix.
static void note_attribute_list(const Target *target) {
  static Path path;
  if (length_of(target->real) + sizeof "/user." > PATH_MAX) return;
  put(put(path, target->real), "/user.");
  note(ATTRIBUTED, path);
}
