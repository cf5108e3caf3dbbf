// Reads the list of the inputs that are hard links to cached files, and recognizes them [PRIVATE-1].

typedef struct {
  __u64 inode;
  long size;
  struct timespec modified;
  const char *path;
  // `holds` counts the calls in progress that use the inode.
  __u32 chain, mode, holds;
} Link;

enum { LINKED_MAX = 100000 };

// NULL if the task has no links. Indices start at 1.
static struct {
  __u32 count, buckets[BUCKETS];
  bool are_copied;
  Link all[LINKED_MAX + 1];
} *links;

static struct stat list_status;
// `.gridnode/record-links`, through which the steps and nodes of a task coordinate.
static int links_fd = -1;

// Closing the file sends the bytes to an NFS server.
static bool write_at(int directory, const char *name, const void *bytes, long size, long offset) {
  int fd = SYS(openat, directory, name, O_WRONLY | O_CREAT, 0666);
  bool is_written = SYS(pwrite64, fd, bytes, size, offset) == size;
  return !SYS(close, fd) && is_written;
}

static bool has_entry(int directory, const char *name) {
  // NFS caches negative lookups until the directory is opened again.
  SYS(close, SYS(openat, directory, ".", O_RDONLY));
  return !SYS(faccessat, directory, name);
}

// [PRIVATE-5] A rename also works on a full disk.
static void set_conflict(const char *reason) {
  if (!has_entry(own_fd, "record-conflict") &&
      !write_at(own_fd, "record-conflict", reason, length_of(reason), 0) &&
      SYS(renameat, own_fd, "record-traced", own_fd, "record-conflict"))
    set_incomplete();
}

static Link *link_with(__u64 inode) {
  __u32 at = links->buckets[inode % BUCKETS];
  while (at && links->all[at].inode != inode) at = links->all[at].chain;
  return at ? &links->all[at] : NULL;
}

// Device numbers depend on the node and the mount, but the list has the same one as the links.
static Link *link_of(int directory, const char *path, const struct stat *status) {
  struct statx more;
  Link *link = S_ISREG(status->st_mode) ? link_with(status->st_ino) : NULL;
  if (!link || status->st_dev != list_status.st_dev || status->st_size != link->size) return NULL;
  // After a cleaner has removed the cached file, a new file of the task may get its number.
  if (status->st_nlink > 1 || SYS(statx, directory, path, 0, STATX_BTIME, &more) ||
      !(more.stx_mask & STATX_BTIME) || status->st_uid != SYS(geteuid, 0))
    return link;
  long later = more.stx_btime.tv_sec - (long)list_status.st_mtime;
  return (later ?: more.stx_btime.tv_nsec - (long)list_status.st_mtime_nsec) > 0 ? NULL : link;
}

static Link *link_at(int directory, const char *path, int flags, struct stat *status) {
  return SYS(newfstatat, directory, path, status, flags) ? NULL : link_of(directory, path, status);
}

// Returns false if the task has a list that cannot be used.
static bool load_links(void) {
  long fd = SYS(openat, own_fd, "record-linked", O_RDONLY | O_CLOEXEC), used = 0;
  if (fd == -ENOENT || own_fd < 0 || has_entry(own_fd, "record-copied")) return true;
  if (SYS(fstat, fd, &list_status)) return false;
  if (!list_status.st_size) return true;
  char *text = allocate(list_status.st_size + 1, MAP_PRIVATE);
  if (!text || !(links = allocate(sizeof *links, MAP_SHARED))) return false;
  for (long size; (size = SYS(read, fd, text + used, list_status.st_size - used)) > 0;) used += size;
  if (used != list_status.st_size || text[used - 1]) return false;
  for (const char *at = text; at < text + used; at += length_of(at) + 1) {
    if (links->count == LINKED_MAX) return false;
    Link *link = &links->all[++links->count];
    link->mode = take_number(&at, 8, ' ') & 07777;
    link->modified.tv_sec = take_number(&at, 10, '.');
    link->modified.tv_nsec = take_number(&at, 10, ' ');
    link->inode = take_number(&at, 10, ' ');
    link->size = take_number(&at, 10, ' ');
    if (!at || length_of(at) >= PATH_MAX) return false;
    link->path = inside(at, ".gridnode-roots") ?: at;
    link->chain = links->buckets[link->inode % BUCKETS];
    links->buckets[link->inode % BUCKETS] = links->count;
  }
  return true;
}

// Returns whether this node has the daemon's inode numbers. Once the script has run, the links may
// have other paths, so `record-traced` has the number that the first node saw for the list.
static bool recognizes_links(void) {
  char number[32];
  struct stat status;
  if (read_start(own_fd, "record-traced", number, sizeof number) > 0)
    return (__u64)number_of(number) == list_status.st_ino;
  for (Link *link = links->all + 1; link <= links->all + links->count; link++)
    if (link_at(AT_FDCWD, link->path, AT_SYMLINK_NOFOLLOW, &status) != link) return false;
  return true;
}

static bool set_traced(void) {
  char number[32];
  return write_at(own_fd, "record-traced", number, put_number(number, list_status.st_ino) - number, 0);
}

// A link that the current call names.
typedef struct {
  Link *link;
  enum { BY_NAME, BY_PROC, BY_DESCRIPTOR } route;
  bool is_deleted;
  // Of the argument, from 1.
  int position;
  struct stat status;
  // The tracer's path for it.
  Path path;
} Subject;

// The call's target and source.
static Subject subjects[2];

static void identify_open_file(Subject *subject, const char *proc_link, int route) {
  static Path name;
  put(subject->path, proc_link);
  subject->route = route;
  subject->link = link_at(AT_FDCWD, subject->path, 0, &subject->status);
  subject->is_deleted = subject->link && !read_proc_link(subject->path, name);
}

// Gives a link its listed mode, so that the record is that of a private file.
static void identify(Subject *subject, Target *target, bool is_resolved) {
  if (*target->proc_link) identify_open_file(subject, target->proc_link, BY_PROC);
  else if (is_resolved && !target->error &&
           (subject->link = link_of(AT_FDCWD, reachable(target->real), &target->status))) {
    put(subject->path, reachable(target->real));
    subject->route = BY_NAME;
    subject->is_deleted = false;
    subject->status = target->status;
  }
  if (subject->link) target->status.st_mode = S_IFREG | subject->link->mode;
}
