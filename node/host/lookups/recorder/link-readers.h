// [PRIVATE-4] Keeps a link from being replaced while a process of the task uses its inode.
//
// A recorder cannot see the processes of other steps, and file locks may be local to a node. Each
// recorder therefore has a file `readers.ID` with a mark for each link that it may have open. A
// reader sets its mark and then tests for a claim. A writer creates the claim, a file named by the
// inode, and then tests for marks. The claim stays after the copy, because NFS may still resolve
// the name to the old inode.

enum { PIDS_MAX = 1 << 22, REFRESH_SECONDS = 1 };

static struct {
  __u32 mark_count;
  bool marks[LINKED_MAX + 1], is_traced[PIDS_MAX];
} *readers;

static char readers_name[32];
static bool is_in_use[LINKED_MAX + 1];
static __u32 unconfirmed_marks;

static void confirm_mark(const Link *link) {
  long at = link ? link - links->all : 0;
  if (readers->marks[at] && !is_in_use[at]) is_in_use[at] = true, unconfirmed_marks--;
}

// Returns 0, an error, or the first other result of `visit`.
static long visit_entries(int parent, const char *path, long visit(int, const char *, long), long value) {
  char buffer[4096] __attribute__((aligned(8)));
  long fd = SYS(openat, parent, path, O_RDONLY | O_DIRECTORY), size = 0, result = 0;
  if (fd < 0) return fd;
  while (!result && (size = SYS(getdents64, fd, buffer, sizeof buffer)) > 0) {
    DirectoryEntry *entry;
    for (long at = 0; at < size && !result; at += entry->size) {
      entry = (DirectoryEntry *)(buffer + at);
      if (*entry->name != '.') result = visit(fd, entry->name, value);
    }
  }
  SYS(close, fd);
  return result ?: size;
}

static long scan_descriptor(int directory, const char *name, long unused __attribute__((unused))) {
  struct statx file;
  struct stat entry;
  long error = SYS(statx, directory, name, AT_STATX_DONT_SYNC, STATX_INO, &file);
  if (error) return error == -ENOENT || error == -ESTALE ? 0 : error;
  Link *link = S_ISREG(file.stx_mode) ? link_with(file.stx_ino) : NULL;
  // The entry for an O_PATH descriptor has no permissions.
  if (link && !SYS(newfstatat, directory, name, &entry, AT_SYMLINK_NOFOLLOW) && entry.st_mode & S_IRUSR)
    confirm_mark(link);
  return !unconfirmed_marks;
}

static long scan_mappings(int pid) {
  long fd = SYS(openat, AT_FDCWD, proc_path(pid, "maps", -1), O_RDONLY), size, field = 0;
  __u64 inode = 0;
  if (fd < 0) return fd;
  while ((size = SYS(read, fd, entry_buffer, sizeof entry_buffer)) > 0) {
    for (const char *at = entry_buffer; at < entry_buffer + size; at++) {
      if (*at == '\n') {
        confirm_mark(link_with(inode));
        inode = field = 0;
      } else if (*at == ' ') field++;
      else if (field == 4) inode = inode * 10 + *at - '0';
    }
  }
  SYS(close, fd);
  return size ?: !unconfirmed_marks;
}

static long scan_process(int directory __attribute__((unused)), const char *name, long unused) {
  int pid = number_of(name);
  if (!readers->is_traced[pid % PIDS_MAX]) return 0;
  long error =
    visit_entries(AT_FDCWD, proc_path(pid, "fd", -1), scan_descriptor, unused) ?: scan_mappings(pid);
  return error == -ENOENT || error == -ESRCH ? 0 : error;
}

// Clears the marks of the links that have been closed. The scan ends early, and the marks stay,
// after an error or once all are confirmed.
static void refresh_marks(void) {
  if (!readers->mark_count) return;
  set_lock(F_WRLCK);
  __u32 before = unconfirmed_marks = readers->mark_count;
  for (__u32 at = 1; at <= links->count; at++) {
    is_in_use[at] = false;
    if (readers->marks[at] && links->all[at].holds) confirm_mark(&links->all[at]);
  }
  // One pass can miss a descriptor that moves to a lower number or to a new process.
  if (!visit_entries(AT_FDCWD, "/proc", scan_process, 0) && !visit_entries(AT_FDCWD, "/proc", scan_process, 0))
    for (__u32 at = 1; at <= links->count; at++)
      if (readers->marks[at] && !is_in_use[at]) readers->marks[at] = false, readers->mark_count--;
  if (!readers->mark_count) SYS(unlinkat, links_fd, readers_name);
  else if (readers->mark_count != before) write_at(links_fd, readers_name, readers->marks, links->count + 1, 0);
  set_lock(F_UNLCK);
}

// The caller decrements `holds` when its call has ended.
static void hold_link(Link *link) {
  long at = link - links->all;
  set_lock(F_WRLCK);
  ADD(link->holds, 1);
  if (!readers->marks[at]) {
    readers->marks[at] = true;
    readers->mark_count++;
    if (!write_at(links_fd, readers_name, readers->marks + at, 1, at))
      set_conflict("the use of an input cannot be noted\n");
  }
  set_lock(F_UNLCK);
}

static long read_mark(int directory, const char *name, long at) {
  char is_set = 0;
  long fd = after(name, "readers.") ? SYS(openat, directory, name, O_RDONLY) : -ENOENT;
  if (fd == -ENOENT) return 0;
  long size = SYS(pread64, fd, &is_set, 1, at);
  SYS(close, fd);
  return size < 0 || is_set;
}

static bool has_readers(const Link *link) {
  if (readers->marks[link - links->all]) refresh_marks();
  return visit_entries(links_fd, ".", read_mark, link - links->all);
}

// The buffer is reused.
static const char *claim_of(const Link *link) {
  static char name[32];
  put_number(name, link->inode);
  return name;
}

static long remove_entry(int directory, const char *name, long flags) {
  return SYS(unlinkat, directory, name, flags);
}

// Starts a process that refreshes the marks for other steps, so that `close` need not be traced. It
// ends with the last tracer, and is not a child, for which the first would wait.
static bool watch_readers(bool is_task) {
  __u64 id;
  int alive[2];
  SYS(mkdirat, own_fd, "record-links", 0777);
  links_fd = SYS(openat, own_fd, "record-links", O_RDONLY | O_DIRECTORY);
  readers = allocate(sizeof *readers, MAP_SHARED);
  if (links_fd < 0 || !readers || SYS(getrandom, &id, sizeof id) != sizeof id || SYS(pipe2, alive))
    return false;
  // A run that the scheduler has requeued may have left marks and claims.
  if (is_task ? visit_entries(links_fd, ".", remove_entry, 0) : !write_at(links_fd, "steps", "", 0, 0))
    return false;
  put_number(put(readers_name, "readers."), id);
  long child = SYS(clone, SIGCHLD);
  if (child == 0) {
    if (SYS(clone, SIGCHLD)) quit(0);
    SYS(close, alive[1]);
    bool has_steps = !is_task;
    while (SYS(ppoll, ((int[]){alive[0], 0}), 1, (&(struct timespec){REFRESH_SECONDS, 0})) <= 0)
      if (readers->mark_count && (has_steps = has_steps || has_entry(links_fd, "steps"))) refresh_marks();
    refresh_marks();
    quit(0);
  }
  if (child > 0) SYS(wait4, child);
  return child > 0;
}
