// Translates the paths of a container that the task has started, which may mount the task's
// directories anywhere, to those that the task itself has for the same files.

typedef struct {
  int count;
  struct { const char *device, *root, *point; } mounts[4096];
  char text[1 << 20];
} MountTable;

// The thread whose call is being handled, and whether it is in a container or a chroot.
static int caller;
static bool is_contained;
// [SYSTEM-7] It is a program of the host in a task that has the system layer.
static bool is_on_host;
static Path caller_root;
static MountTable own_table, caller_table;

// A file in /proc returns about a page for each read. Returns false if the file is too large.
static bool read_all(const char *path, char *to, long size) {
  long fd = SYS(openat, AT_FDCWD, path, O_RDONLY), used = 0;
  for (long piece; (piece = SYS(read, fd, to + used, size - 1 - used)) > 0;) used += piece;
  SYS(close, fd);
  to[used] = 0;
  return used < size - 1;
}

// Terminates and unescapes the next field of a line, and advances `*at` beyond it.
static const char *next_field(char **at) {
  char *field = *at, *from = field, *to = field;
  for (; *from && *from != ' '; from++) {
    if (*from != '\\') *to++ = *from;
    else *to++ = (from[1] & 7) * 64 + (from[2] & 7) * 8 + (from[3] & 7), from += 3;
  }
  *at = *from ? from + 1 : from;
  *to = 0;
  return equals(field, "/") ? "" : field;
}

// Returns false if the table is too large.
static bool read_mounts(const char *path, MountTable *table) {
  table->count = 0;
  if (!read_all(path, table->text, sizeof table->text)) return false;
  for (char *at = table->text; *at; table->count++) {
    if (table->count == COUNT(table->mounts)) return false;
    next_field(&at);
    next_field(&at);
    table->mounts[table->count].device = next_field(&at);
    table->mounts[table->count].root = next_field(&at);
    table->mounts[table->count].point = next_field(&at);
    while (*at && *at++ != '\n') continue;
  }
  return true;
}

static bool load_own_mounts(void) {
  return own_table.count || read_mounts("/proc/self/mountinfo", &own_table);
}

// `version` changes whenever the mounts may have. Returns false if paths cannot be translated.
static bool examine_container(__u32 version) {
  static Path own_name, name, known_name;
  if (!*own_name) {
    read_link("/proc/self/ns/mnt", own_name);
    if (!load_own_mounts()) return false;
  }
  read_link(proc_path(caller, "ns/mnt", -1), name);
  if (read_link(proc_path(caller, "root", -1), caller_root) == 1) *caller_root = 0;
  is_contained = *name && (*caller_root || !equals(name, own_name));
  put(put_number(name + length_of(name), version), caller_root);
  if (!is_contained || equals(name, known_name)) return true;
  put(known_name, name);
  if (!read_mounts(proc_path(caller, "mountinfo", -1), &caller_table)) return false;
  is_on_host = false;
  for (int at = 0; at < caller_table.count; at++)
    is_on_host |= equals(caller_table.mounts[at].point, "/.gridnode-system/host");
  return true;
}

// Returns the last mount with the longest mount point above a path or, if a device is given, with
// the longest root on it. Sets `*rest` to the remainder of the path, or to NULL.
static int find_mount(const MountTable *table, const char *device, const char *path, const char **rest) {
  int best = 0;
  *rest = NULL;
  for (int at = 0; at < table->count; at++) {
    if (device && !equals(device, table->mounts[at].device)) continue;
    const char *prefix = device ? table->mounts[at].root : table->mounts[at].point;
    const char *found = *prefix ? inside(path, prefix) : path;
    if (found && (!*rest || found >= *rest)) best = at, *rest = found;
  }
  return best;
}

static bool join(char *to, const char *prefix, const char *rest) {
  return length_of(prefix) + length_of(rest) < sizeof(Path) && put(put(to, prefix), rest);
}

static bool is_system_path(const char *path) {
  return *path && starts_with_any(path + 1, "bin boot etc lib lib32 lib64 libx32 sbin usr ");
}

// Returns "" for a file that only the container has. The buffer is reused.
static const char *outside_container(const char *path) {
  static Path on_device, outer;
  const char *rest;
  if (!is_contained) return path;
  if (is_on_host) return is_system_path(path) ? "" : path;
  int inner = find_mount(&caller_table, NULL, path, &rest);
  if (!rest) return join(outer, caller_root, path) ? outer : "";
  if (!join(on_device, caller_table.mounts[inner].root, rest)) return "";
  int own = find_mount(&own_table, caller_table.mounts[inner].device, on_device, &rest);
  return rest && join(outer, own_table.mounts[own].point, rest) ? outer : "";
}

// Returns the path by which the tracer reaches a real path of the caller. The buffer is reused.
static const char *reachable(const char *path) {
  static Path outer;
  if (!is_contained || inside(path, "/proc")) return path;
  put(put(outer, proc_path(caller, "root", -1)), path);
  return outer;
}
