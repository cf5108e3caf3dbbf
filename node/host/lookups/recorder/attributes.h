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

// Whether an argument of tar selects files by their change times or inodes, or copies attributes.
static bool is_attribute_option(const char *word, bool is_first) {
  const char *name = after(word, "--");
  if (name)
    return after(name, "listed") || after(name, "after") || after(name, "acls") ||
           (after(name, "newer") && !after(name, "newer-m"));
  if (*word != '-' && !is_first) return false;
  // After a hyphen, the rest of the word is the argument of such an option.
  for (const char *at = word + (*word == '-'); *at; at++) {
    if (*at == 'g' || *at == 'N') return true;
    if (*word == '-' && starts_with_any((char[]){*at, 0}, "b C f F H I K L T V X ")) break;
  }
  return false;
}

// Whether a format of stat or find has a conversion with one of two letters.
static bool has_conversion(const char *format, char lower) {
  for (const char *at = format; *at;) {
    if (*at++ != '%') continue;
    while (*at && *at < 'A' && *at != '%') at++;
    if ((*at | ' ') == lower) return true;
    if (*at) at++;
  }
  return false;
}

// [HOST-18] Whether an argument of find, stat, ls or du selects or prints access times.
// `to_format` counts the arguments up to the format of find.
static bool is_access_time_option(const char *name, const char *word, int *to_format) {
  if (equals(name, "stat")) return has_conversion(word, 'x');
  if (equals(name, "find")) {
    if (*to_format && !--*to_format) return has_conversion(word, 'a');
    if (starts_with_any(word, "-printf -fprintf ")) *to_format = word[1] == 'p' ? 1 : 2;
    const char *times = after(word, "-newer");
    return times ? *times && (*times == 'a' || times[1] == 'a') : starts_with_any(word, "-atime -amin -anewer -used ");
  }
  const char *time = *to_format ? word : after(word, "--time=");
  // For du, the next word is a file.
  *to_format = equals(name, "ls") && equals(word, "--time");
  if (time) return *time == 'a' || *time == 'u';
  if (!equals(name, "ls") || *word != '-' || word[1] == '-') return false;
  for (const char *at = word; *at && *at != 'I'; at++)
    if (*at == 'u') return true;
  return false;
}

// These programs use what no call shows, or find nothing to do at the host. sg links to newgrp.
static void note_attribute_program(const Target *program, long words_address) {
  static Path word;
  const char *name = base_name(program->real);
  if (program->error || is_contained) return;
  bool uses = starts_with_any(name, "setfacl chgrp newgrp tmpwatch tmpreaper ");
  bool is_tar = equals(name, "tar");
  // The options of these programs precede a list of files, which may be long.
  int count = is_tar || equals(name, "find") ? 1 << 30 : starts_with_any(name, "stat ls du ") ? 16 : 0;
  long address;
  for (int at = 1, to_format = 0; !uses && at <= count; at++) {
    if (read_memory(caller, words_address + at * sizeof address, &address, sizeof address) <= 0 ||
        !address || !read_name(address, word) || equals(word, "--"))
      break;
    uses = is_tar ? is_attribute_option(word, at == 1) : is_access_time_option(name, word, &to_format);
  }
  if (uses) note_anywhere(ATTRIBUTED, program->real);
}
