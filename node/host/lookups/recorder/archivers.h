// [HOST-15] Shows the owner's numeric ids to the programs that store them in an archive. Other programs
// compare them with their own ids, which the scheduler authenticates, and stopping at fstat is too slow for all.

enum { FILTER_ATTEMPTS_MAX = 3 };

// Both are 0 if they are unknown.
static __u32 owner_uid, owner_gid;

static void read_owner_ids(void) {
  char text[32];
  const char *at = text;
  if (read_start(own_fd, "ids", text, sizeof text) <= 0) return;
  owner_uid = take_number(&at, 10, ' ');
  owner_gid = take_number(&at, 10, '\n');
}

// Follows `enter_linked`.
static void enter_archiver(Thread *thread, const Call *call) {
  if (!owner_uid || !thread->is_archiver) return;
  if (thread->phase != RUNNING && thread->phase != OBSERVED) return;
  if (call->traits & STATUS) {
    thread->ids_address = ARGUMENT(thread->entry, call->number == __NR_statx ? 4 : call->path);
    observe_exit(thread);
  } else if (call->action == OPEN && thread->phase == RUNNING && thread->filter_attempts < FILTER_ATTEMPTS_MAX) {
    thread->filter_attempts++;
    trace_descriptors(thread);
  }
}

// Follows `exit_linked`.
static void exit_archiver(Thread *thread, long result) {
  bool is_new = thread->entry.words[NUMBER] == __NR_statx;
  long address = thread->ids_address + (is_new ? offsetof(struct statx, stx_uid) : offsetof(struct stat, st_uid));
  __u32 ids[2];
  bool has_status = thread->ids_address && !result;
  thread->ids_address = 0;
  if (!has_status || read_memory(caller, address, ids, sizeof ids) != sizeof ids || ids[0] != SYS(geteuid, 0)) return;
  ids[0] = owner_uid;
  if (ids[1] == SYS(getegid, 0)) ids[1] = owner_gid;
  write_memory(caller, address, ids, sizeof ids);
}
