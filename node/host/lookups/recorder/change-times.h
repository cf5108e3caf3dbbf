// [HOST-2] Provides the change times that the inputs have at the job's home. Those at the host are
// the times of staging, whose order is arbitrary.

static const __u64 SECOND_NS = 1000000000;

// Sets `*at` to NULL unless digits and then `end` follow.
static __u64 take_number(const char **at, int base, char end) {
  const char *start = *at;
  __u64 number = 0;
  if (!start) return 0;
  while (**at >= '0' && **at < '0' + base) number = number * base + *(*at)++ - '0';
  *at = *at > start && **at == end ? *at + 1 : NULL;
  return number;
}

// In `.gridnode-order`, a slash before the path of a directory starts its `NANOSECONDS/NAME` strings.
// The name `.` has the number of the directory's file system instead. An entry of a data layer
// also has its octal mode and its modification time, each after a space.
static void read_change_times(void) {
  static Path word, path;
  char *name = NULL;
  long size, length = 0, offset = 0;
  while ((size = SYS(pread64, order_fd, entry_buffer, sizeof entry_buffer, offset)) > 0) {
    for (long at = 0; at < size; at++, offset++) {
      if (length == PATH_MAX) return;
      if ((word[length++] = entry_buffer[at])) continue;
      length = 0;
      if (*word == '/') name = word[1] == '/' ? put(put_directory(path, word + 1), word[2] ? "/" : "") : NULL;
      else if (name) {
        put(name, base_name(word));
        Fact *fact = fact_of(hash_of(0, path));
        if (!fact) return;
        fact->inode = number_of(word);
        const char *rest = word;
        take_number(&rest, 10, ' ');
        fact->mode = take_number(&rest, 8, ' ');
        fact->modified_ns = take_number(&rest, 10, '/');
        if (fact->mode) shared->has_layers = true;
      }
    }
  }
}

static void load_change_times(void) {
  if (shared->has_change_times || order_fd < 0) return;
  set_lock(F_WRLCK);
  load_directories();
  if (!shared->has_change_times) read_change_times();
  shared->has_change_times = true;
  set_lock(F_UNLCK);
}

// Returns the number that the closest directory above a path has under this name, or 0.
static __u64 number_above(const char *real, const char *name) {
  static Path path;
  load_change_times();
  for (char *end = put(path, as_seen(real)); end > path; end--) {
    if (*end != '/') continue;
    put(end, name);
    Fact *fact = find_fact(hash_of(0, path));
    if (fact && fact->inode) return fact->inode;
  }
  return 0;
}

// Returns NULL unless the list has the path's mode. The task may have moved the layer's parent away.
static const Fact *layer_entry_at(const char *real) {
  load_change_times();
  const Fact *fact = shared->has_layers ? find_fact(hash_of(0, as_seen(real))) : NULL;
  return fact && fact->mode && !(fact->marks & (1ull << WRITTEN | 1ull << APPENDED | 1ull << CREATED)) ? fact : NULL;
}

// git compares the status of a name with that of a descriptor, which the tracer does not see.
static bool is_in_repository(const char *path) {
  for (; *path; path++)
    if (*path == '.' && after(path, ".git/")) return true;
  return false;
}

// A stub that has been filled has this fact, and counts as staged until it changes again.
static __u64 key_of_version(const struct stat *status) {
  return hash_of(hash_of(status->st_ino, "version") + status->st_ctime * SECOND_NS + status->st_ctime_nsec, "staged");
}

static bool is_staged(const struct stat *status) {
  return status->st_ctime < staged_status.st_mtime ||
         (status->st_ctime == staged_status.st_mtime && status->st_ctime_nsec <= staged_status.st_mtime_nsec) ||
         find_fact(key_of_version(status));
}

// Replaces the change time in the status of an input that the task has not changed.
static bool restore_change_time(const char *real, struct stat *status) {
  bool is_kept = S_ISREG(status->st_mode) || S_ISDIR(status->st_mode) || S_ISLNK(status->st_mode);
  if (order_fd < 0 || !is_kept || !is_staged(status)) return false;
  load_change_times();
  const char *path = as_seen(real);
  if (!is_ordered(path) || is_in_repository(path)) return false;
  Fact *fact = find_fact(hash_of(0, path));
  if (fact && fact->marks & (1ull << WRITTEN | 1ull << APPENDED)) return false;
  // The list omits the files that have not changed since their modification, and inherited ones.
  __u64 changed_ns = status->st_mtime * SECOND_NS + status->st_mtime_nsec;
  if (fact && fact->inode > changed_ns) changed_ns = fact->inode;
  status->st_ctime = changed_ns / SECOND_NS;
  status->st_ctime_nsec = changed_ns % SECOND_NS;
  return true;
}
