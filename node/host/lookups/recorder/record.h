// Writes the lines of the record, and keeps what the tracers of one process tree know about paths.
//
// A line is written before its thread continues, and a thread dies with its tracer, so a killed
// task has a record too. Each node has its own file, because appends from several would overwrite
// each other on NFS. The record is complete only while `lookups-intact` exists: removing a file
// also works on a full disk.

typedef enum {
  FULL, INCOMPLETE, HOME, DIRECTORY, COST, TRACED, ILLEGAL, CALLED, FAULTED, KILLED,
  BLOCKED, UNANSWERED, FORWARDED, CONNECTING, CONNECTED, ATTRIBUTED, PERMITTED, MODE, MOVED, RESOLVED, WITHHELD,
  MISSING, NEEDED, UNWRITABLE, DENIED, CROSSED,
  LISTED, GLOBBED, IMPORTED, UNSENT, STREAMED, OPENED, EXAMINED, OVERLAID, EMPTIED, LOCKED,
  APPENDED, WRITTEN, CLAIMED, CREATED, ENSURED, DELETED,
  // These marks have no lines.
  REPLACED, EXECUTED, SEARCHED, LOCKABLE, ANNOUNCED, STUB, SERVED,
} Kind;

_Static_assert(SERVED < 64, "a kind is a bit of the marks");

static const char *const kind_names[] = {
  "full", "incomplete", "home", "directory", "cost", "traced", "illegal", "foreign", "faulted", "killed",
  "blocked", "unanswered", "forwarded", "connecting", "connected", "attribute", "permitted", "mode", "moved",
  "resolved", "withheld",
  "missing", "needed", "unwritable", "denied", "crossed",
  "listed", "globbed", "imported", "unsent", "streamed", "opened", "examined", "overlaid", "emptied", "locked",
  "appended", "written", "claimed", "created", "ensured", "deleted",
};

enum { BUCKETS = 1 << 16, FACTS_MAX = 1 << 20, NAME_BYTES_MAX = 32 << 20 };
enum { LOG_BYTES_MAX = 256 << 20, NODES_MAX = 4096, TIME_STEP_MS = 1000 };

// What is known about the path or name with this hash. References are indices, and 0 is none.
typedef struct {
  __u64 key, marks;
  __u32 chain;
  // For a path, the `generation` in which it was a directory. For a listing, its `writes`.
  __u32 stamp;
  // See listings.h. The `inode` of a path is its change time at the home.
  __u32 parent, next, last, scan, name;
  __u64 inode;
  // Only for an entry of a data layer, or a stub. See layers.h and stubs.h.
  __u64 modified_ns;
  __u32 mode;
  __u8 type;
} Fact;

static struct {
  __u32 fact_count, name_bytes, writes, generation, moves, tracers;
  __u64 cost_ns, paused_until_ns, probe_due_ns, freed_bytes;
  bool is_incomplete, has_other_roots, has_order, has_change_times, has_layers, allows_any_tracer, has_written, has_ended;
  __u32 buckets[BUCKETS];
  Fact facts[FACTS_MAX];
  char names[NAME_BYTES_MAX];
} *shared;

// The task's directory as the task and as the host see it, and HOME.
static Path top;
static const char *real_top, *home;
static int own_fd, log_fd = -1;
static char log_name[32];
static long log_size;
static struct stat top_status, own_status;
static int command_pid;
// [HOST-6] The task runs again if this run is spoiled.
static bool may_stop;
static bool is_at_home;
// What the job has declared. A gated task waits before its first connection [OUTSIDE-4].
static enum { UNDECLARED, OFFLINE, GATED, OPEN_NETWORK } network;

static bool has_network(void) {
  if (network == GATED && !SYS(faccessat, own_fd, "record-approved")) network = OPEN_NETWORK;
  return network == OPEN_NETWORK;
}

// The caller's call does not reach the kernel.
static void kill_task(void) {
  if (!shared->has_ended) SYS(kill, command_pid, SIGKILL);
  SYS(tkill, caller, SIGKILL);
}

static void stop_task(void) {
  if (may_stop && !(shared && shared->has_ended)) SYS(kill, command_pid, SIGKILL);
}

// Returns whether the host will notice.
static bool set_incomplete(void) {
  if (shared && shared->is_incomplete) return true;
  if (shared) shared->is_incomplete = true;
  long error = SYS(unlinkat, own_fd, "lookups-intact");
  return SYS(write, log_fd, "incomplete /\n", 13) == 13 || !error || error == -ENOENT;
}

static __u64 hash_of(__u64 seed, const char *text) {
  __u64 hash = (seed + 1) * 0xd6e8feb86659fd93;
  for (; *text; text++) {
    hash = (hash ^ (__u8)*text) * 0x9e3779b97f4a7c15;
    hash ^= hash >> 29;
  }
  return hash;
}

static Fact *find_fact(__u64 key) {
  __u32 at = __atomic_load_n(&shared->buckets[key % BUCKETS], __ATOMIC_ACQUIRE);
  while (at && shared->facts[at].key != key) at = shared->facts[at].chain;
  return at ? &shared->facts[at] : NULL;
}

// Finds or adds a fact, without a lock. Returns NULL at the limit.
static Fact *fact_of(__u64 key) {
  __u32 *bucket = &shared->buckets[key % BUCKETS];
  for (;;) {
    __u32 first = __atomic_load_n(bucket, __ATOMIC_ACQUIRE);
    Fact *fact = find_fact(key);
    if (fact) return fact;
    __u32 at = shared->fact_count < FACTS_MAX ? ADD(shared->fact_count, 1) : FACTS_MAX;
    if (at >= FACTS_MAX) {
      set_incomplete();
      return NULL;
    }
    fact = &shared->facts[at];
    fact->key = key;
    fact->chain = first;
    if (__sync_bool_compare_and_swap(bucket, first, at)) return fact;
  }
}

static bool has_mark(Kind kind, const char *path) {
  Fact *fact = find_fact(hash_of(0, path));
  return fact && fact->marks >> kind & 1;
}

// Returns whether the mark is new.
static bool mark(Kind kind, const char *path) {
  Fact *fact = fact_of(hash_of(0, path));
  return fact && !(__sync_fetch_and_or(&fact->marks, 1ull << kind) >> kind & 1);
}

static void probe_space(void);

static long write_line(int fd, const char *word, const char *path) {
  static char line[4 * sizeof(Path) + 32];
  char *end = put(put(line, word), " ");
  for (__u8 byte; (byte = *path); path++) {
    if (byte >= ' ' && byte <= '~' && byte != '\\' && byte != '"') *end++ = byte;
    else end = put(end, (char[]){'\\', '0' + byte / 64, '0' + byte / 8 % 8, '0' + byte % 8, 0});
  }
  *end++ = '\n';
  if (SYS(write, fd, line, end - line) != end - line) {
    probe_space();
    set_incomplete();
  }
  return end - line;
}

static void emit_time(void) {
  static __u64 last_ms;
  struct timespec now;
  char path[32];
  SYS(clock_gettime, CLOCK_REALTIME, &now);
  __u64 now_ms = now.tv_sec * 1000ull + now.tv_nsec / 1000000;
  if (now_ms - last_ms < TIME_STEP_MS) return;
  put_number(put(path, "/"), last_ms = now_ms);
  log_size += write_line(log_fd, "time", path);
}

static void emit(Kind kind, const char *path) {
  if (kind >= MISSING && kind <= EXAMINED && log_size <= LOG_BYTES_MAX) emit_time();
  if (log_size > LOG_BYTES_MAX) set_incomplete();
  else log_size += write_line(log_fd, kind_names[kind], path);
}

static bool is_own_name(const char *name) {
  return inside(name, ".gridnode") || after(name, ".gridnode-");
}

typedef enum { ORDINARY, SYSTEM, UNRECORDED } Area;

static Area area_of(const char *path) {
  if (*path != '/') return UNRECORDED;
  const char *rest = inside(path, top);
  if (rest && (!*rest || !is_own_name(rest + 1))) return ORDINARY;
  if (rest || inside(path, "/.gridnode")) {
    // A substitute for HOME stands for the owner's.
    bool is_substitute = length_of(home) > (rest ? length_of(top) : 1) && inside(path, home);
    return is_substitute ? ORDINARY : UNRECORDED;
  }
  if (starts_with_any(path + 1, "dev proc run sys .gridnode-system ")) return UNRECORDED;
  return is_system_path(path) ? SYSTEM : ORDINARY;
}

// Returns the task's own path for a file. Launchers use the host's. The buffer is reused.
static const char *as_seen(const char *path) {
  static Path seen;
  const char *rest = inside(path = outside_container(path), real_top);
  if (!rest || length_of(rest) > PATH_MAX) return path;
  const char *in_root = inside(rest, "/.gridnode-roots");
  if (in_root && *in_root) return in_root;
  put(put(seen, top), rest);
  return seen;
}

static void note_anywhere(Kind kind, const char *path) {
  if (!mark(kind, path)) return;
  emit(kind, path);
  if (kind >= LOCKED) ADD(shared->writes, 1);
}

static void note(Kind kind, const char *path) {
  path = as_seen(path);
  Area area = area_of(path);
  if (area == UNRECORDED || (area == SYSTEM && kind != MISSING)) return;
  if ((kind == OPENED || kind == EXAMINED) && has_mark(REPLACED, path)) return;
  if (kind == EXAMINED && has_mark(CREATED, path)) return;
  if (kind == MISSING) mark(SEARCHED, base_name(path));
  if (kind == REPLACED) mark(kind, path);
  else note_anywhere(kind, path);
}

// Notes `/NUMBER/REST`. `rest` starts with a slash.
static void note_numbered(Kind kind, int number, const char *rest) {
  static char text[sizeof(Path) + 32];
  put(put_number(put(text, "/"), number), rest);
  note_anywhere(kind, text);
}

static void note_listing(Kind kind, const char *path) {
  if (kind == IMPORTED) mark(kind, path);
  path = as_seen(path);
  Fact *listing = area_of(path) == ORDINARY ? fact_of(hash_of(kind, path)) : NULL;
  if (!listing || listing->stamp == shared->writes + 1) return;
  listing->stamp = shared->writes + 1;
  emit(kind, path);
}

// Detects a file that was removed, replaced or shortened, and an error of a delayed write.
static void verify_log(void) {
  struct stat opened, named;
  if (SYS(close, SYS(dup, log_fd)) || SYS(fstat, log_fd, &opened) ||
      SYS(newfstatat, own_fd, log_name, &named) || named.st_ino != opened.st_ino ||
      opened.st_size < log_size)
    set_incomplete();
  else log_size = opened.st_size;
}

// Returns 0, or the error.
static long create_marker(const char *name) {
  long fd = SYS(openat, own_fd, name, O_WRONLY | O_CREAT, 0666);
  long size = fd < 0 ? fd : SYS(write, fd, "\n", 1), error = SYS(close, fd);
  return size < 0 ? size : error;
}

// Opens the first of `lookups`, `lookups.1`, ... that is new or starts with the name of this node.
static bool open_log(bool is_task) {
  struct new_utsname system;
  char header[96], found[96];
  SYS(uname, &system);
  long size = put(put_number(put(header, "node "), hash_of(0, system.nodename)), "\n") - header;
  for (int slot = 0; slot < NODES_MAX; slot++) {
    char *end = put(log_name, "lookups");
    if (slot) put_number(put(end, "."), slot);
    int flags = O_WRONLY | O_APPEND | O_CLOEXEC;
    log_fd = SYS(openat, own_fd, log_name, flags | O_CREAT | O_EXCL, 0666);
    if (log_fd >= 0) {
      // Closing a descriptor sends the line to an NFS server.
      if (SYS(write, log_fd, header, size) != size || SYS(close, SYS(dup, log_fd))) return false;
      if (slot || !is_task) return slot > 0;
      return !create_marker("lookups-space") && !create_marker("lookups-intact");
    }
    if (log_fd != -EEXIST) return false;
    for (int tries = 0; read_start(own_fd, log_name, found, sizeof found) <= 0; tries++) {
      if (tries == 1000) return false;
      SYS(nanosleep, (&(struct timespec){0, 10000000}));
      // NFS caches negative lookups until the directory is opened again.
      SYS(close, SYS(openat, own_fd, ".", O_RDONLY));
    }
    if (after(found, header)) return (log_fd = SYS(openat, own_fd, log_name, flags)) >= 0;
  }
  return false;
}
