// Serves getdents for the task's directory, without gridnode's entries, and for the directories in
// `.gridnode-order`, in the order that they have at the job's home, and with the entries that were
// not sent. The record has the names of those, so that the home knows what the task has seen.
//
// The entries of such a directory form a list of facts that only grows: first those of the home,
// and then new ones. Reading from the start marks those that exist. The offset of the caller's
// descriptor is the index of the last entry that it has read, so it stays valid during deletions,
// and across dup, fork and seekdir.

// Starts the name of an unfinished copy of a linked input.
#define COPY_PREFIX ".gridnode-copy."

// `.gridnode/lookups-intact`, which is newer than all inputs.
static struct stat staged_status;
static int order_fd, lock_fd;
static char entry_buffer[1 << 16] __attribute__((aligned(8)));

static __u32 index_of(const Fact *fact) { return fact ? fact - shared->facts : 0; }

// The kernel releases the lock of a tracer that is killed.
static void set_lock(short type) {
  if (SYS(fcntl, lock_fd, F_SETLKW, &(struct flock){.l_type = type})) set_incomplete();
}

static Fact *entry_of(Fact *directory, const char *name) {
  Fact *entry = fact_of(hash_of(directory->key, name));
  if (!entry || entry->parent) return entry;
  size_t size = length_of(name) + 1;
  if (shared->name_bytes + size > NAME_BYTES_MAX) {
    set_incomplete();
    return NULL;
  }
  put(shared->names + (entry->name = shared->name_bytes), name);
  shared->name_bytes += size;
  entry->parent = index_of(directory);
  (directory->last ? &shared->facts[directory->last] : directory)->next = index_of(entry);
  directory->last = index_of(entry);
  return entry;
}

// `/.` stands for the task's directory, whose path a moved task does not know in advance.
static char *put_directory(char *to, const char *word) {
  const char *rest = inside(word, "/.");
  return put(put(to, rest ? top : ""), rest ?: word);
}

// Lists an entry that the host does not have. Its `stamp` is the fact of its path.
static void set_virtual(Fact *entry, const char *path, int type) {
  if (!entry) return;
  entry->stamp = index_of(fact_of(hash_of(0, path)));
  entry->type = type;
  entry->inode = index_of(entry);
}

// A word such as `8/big.h5` has the type of an entry that was not sent. After `..`, the names have
// no order.
static bool load_name(Fact *directory, const char *path, const char *word) {
  static Path unsent;
  const char *name = base_name(word);
  Fact *entry = *name ? entry_of(directory, name) : NULL;
  if (!entry) return false;
  if (equals(word, "..")) directory->stamp = index_of(entry);
  if (name == word) return true;
  put(put(put(unsent, path), "/"), name);
  note_anywhere(UNSENT, unsent);
  set_virtual(entry, unsent, number_of(word));
  return true;
}

// The file has strings that end with NUL: each directory's absolute path, followed by its names, or
// by an empty one if they are unknown. Without a directory, this only notes where the names of each
// start, as its `inode`.
static bool load_order(Fact *directory, const char *path) {
  static Path word, absolute;
  long size, length = 0, offset = directory ? directory->inode : 0;
  while ((size = SYS(pread64, order_fd, entry_buffer, sizeof entry_buffer, offset)) > 0) {
    for (long at = 0; at < size; at++, offset++) {
      if (length == PATH_MAX) return false;
      if ((word[length++] = entry_buffer[at])) continue;
      length = 0;
      if (*word == '/') {
        if (directory) return true;
        put_directory(absolute, word);
        Fact *found = fact_of(hash_of(SERVED, absolute));
        if (found) found->inode = offset + 1;
      } else if (directory && !load_name(directory, path, word)) return false;
    }
  }
  return size == 0 && length == 0;
}

// An inherited directory is not in the file, but one above it is.
static bool is_ordered(const char *path) {
  static Path above;
  if (area_of(path) != ORDINARY) return false;
  if (inside(path, top)) return true;
  for (char *end = put(above, path); end > above; end--) {
    if (*end && *end != '/') continue;
    *end = 0;
    if (find_fact(hash_of(SERVED, above))) return true;
  }
  return false;
}

static void load_directories(void) {
  if (order_fd >= 0 && !shared->has_order && !load_order(NULL, NULL)) set_incomplete();
  shared->has_order = true;
}

// Returns NULL if the kernel serves this directory.
static Fact *directory_of(const char *path, bool is_top) {
  load_directories();
  if (!is_top && !is_ordered(path)) return NULL;
  if (is_top) path = top;
  Fact *directory = fact_of(hash_of(SERVED, path));
  if (!directory || directory->next) return directory;
  entry_of(directory, ".");
  entry_of(directory, "..");
  if (directory->inode && !load_order(directory, path)) set_incomplete();
  return directory;
}

// Sorts a list by the hashes of its paths, from this bit on, and links its end to `rest`.
static __u32 sorted(__u32 first, int bit, __u32 rest) {
  if (!first) return rest;
  if (!shared->facts[first].next) {
    shared->facts[first].next = rest;
    return first;
  }
  __u32 halves[2] = {0, 0};
  while (first) {
    Fact *entry = &shared->facts[first];
    __u32 *half = &halves[entry->key >> bit & 1];
    first = entry->next;
    entry->next = *half;
    *half = index_of(entry);
  }
  return sorted(halves[0], bit + 1, sorted(halves[1], bit + 1, rest));
}

// The entries that the home has not named are sorted alike at every host.
static void sort_after(Fact *directory, Fact *known) {
  known->next = sorted(known->next, 0, 0);
  while (known->next) known = &shared->facts[known->next];
  directory->last = index_of(known);
}

static bool scan_directory(Fact *directory, int callers_fd, const struct stat *status) {
  int fd = SYS(openat, AT_FDCWD, proc_path(caller, "fd/", callers_fd), O_RDONLY | O_DIRECTORY);
  bool is_top = is_same_file(status, &top_status), is_whole = true;
  __u32 known = !directory->scan && directory->stamp ? directory->stamp : directory->last;
  long size;
  while ((size = SYS(getdents64, fd, entry_buffer, sizeof entry_buffer)) > 0) {
    DirectoryEntry *found;
    for (long at = 0; at < size; at += found->size) {
      found = (DirectoryEntry *)(entry_buffer + at);
      if (is_top ? is_own_name(found->name) : !!after(found->name, COPY_PREFIX)) continue;
      Fact *entry = entry_of(directory, found->name);
      if (!(is_whole = is_whole && entry)) break;
      entry->scan = directory->scan + 1;
      entry->inode = found->inode;
      entry->type = found->type;
    }
  }
  SYS(close, fd);
  if (known) sort_after(directory, &shared->facts[known]);
  if (size || !is_whole) return false;
  directory->scan++;
  return true;
}

// They come last, so that the other entries have the same positions in all tasks of an array.
static void add_logs(Fact *directory, const char *path) {
  enum { REGULAR_TYPE = 8 };
  for (size_t at = 0; at < COUNT(log_paths); at++) {
    const char *name = log_in(path, at);
    if (name) set_virtual(entry_of(directory, name), log_paths[at], REGULAR_TYPE);
  }
}

// The task can remove a virtual entry once it has replaced it.
static bool is_present(const Fact *directory, const Fact *entry) {
  return entry->scan >= directory->scan || (entry->stamp && !(shared->facts[entry->stamp].marks >> DELETED & 1));
}

// Copies the entries after `*offset` to the caller, advances it, and returns the call's result.
static long copy_entries(const Fact *directory, const Registers *call, long *offset) {
  size_t capacity = (__u32)ARGUMENT(*call, 2), used = 0;
  if (capacity > sizeof entry_buffer) capacity = sizeof entry_buffer;
  __u32 at = (*offset ? &shared->facts[*offset] : directory)->next;
  for (; at; at = shared->facts[at].next) {
    const Fact *entry = &shared->facts[at];
    if (!is_present(directory, entry)) continue;
    const char *name = shared->names + entry->name;
    size_t size = (offsetof(DirectoryEntry, name) + length_of(name) + 8) & ~7ul;
    if (used + size > capacity) break;
    char *bytes = memset(entry_buffer + used, 0, size);
    DirectoryEntry *to = (DirectoryEntry *)bytes;
    to->inode = entry->inode;
    to->next = *offset = at;
    to->size = size;
    // The older call has the type after the name.
    bool is_old = call->words[NUMBER] != __NR_getdents64;
    bytes[is_old ? size - 1 : offsetof(DirectoryEntry, type)] = entry->type;
    put(bytes + offsetof(DirectoryEntry, name) - is_old, name);
    used += size;
  }
  if (!used) return at ? -EINVAL : 0;
  return write_memory(caller, ARGUMENT(*call, 1), entry_buffer, used) == (long)used ? (long)used : -EFAULT;
}

// Returns false if the kernel serves the call. Otherwise the descriptor must be moved to `*offset`.
static bool serve_listing(const char *path, const Registers *call, long *result, long *offset) {
  int fd = ARGUMENT(*call, 0);
  struct stat status;
  char info[48];
  if (SYS(newfstatat, AT_FDCWD, proc_path(caller, "fd/", fd), &status)) return false;
  *result = *offset = 0;
  if (is_same_file(&status, &own_status)) return true;
  bool is_top = is_same_file(&status, &top_status);
  if (!S_ISDIR(status.st_mode) || (!is_top && order_fd < 0)) return false;
  set_lock(F_WRLCK);
  Fact *directory = directory_of(as_seen(path), is_top);
  // The directory may be renamed while it is read.
  put_number(put(put_number(info, status.st_dev), " "), status.st_ino);
  Fact *inode = (directory ? fact_of : find_fact)(hash_of(SERVED, info));
  bool is_served = false;
  if (inode && read_start(AT_FDCWD, proc_path(caller, "fdinfo/", fd), info, sizeof info) > 5) {
    *offset = number_of(info + length_of("pos:\t"));
    if (*offset == 0) {
      is_served = directory && scan_directory(directory, fd, &status);
      if (is_served && directory->scan == 1) add_logs(directory, is_top ? top : as_seen(path));
      if (directory && !is_served && status.st_nlink) set_incomplete();
      inode->parent = is_served ? index_of(directory) : 0;
    } else if (inode->parent && *offset > 0 && *offset < FACTS_MAX)
      is_served = shared->facts[*offset].parent == inode->parent;
  }
  if (is_served) *result = copy_entries(&shared->facts[inode->parent], call, offset);
  set_lock(F_UNLCK);
  return is_served;
}
