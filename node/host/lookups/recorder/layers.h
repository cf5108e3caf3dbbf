// [HOST-22] Gives the entries of data layers the status that they have at the job's home. The files
// themselves cannot have it: they belong to the daemon, and every job account must be able to read them.

// layer-status.ts adds these bits to a listed mode.
enum { IS_OWNED = 1 << 16, HAS_OWN_GROUP = 1 << 17, DENIES_EXECUTION = 1 << 18 };

enum { FILTER_ATTEMPTS_MAX = 4 };

static bool has_listed_status(const Fact *entry, const char *real) {
  struct stat status;
  return !status_of(real, &status, true) && status.st_mode == (__u16)entry->mode &&
         status.st_mtime * SECOND_NS + status.st_mtime_nsec == entry->modified_ns;
}

// Only a process that needs it stops at fstat.
static void trace_statuses(Thread *thread) {
  if (thread->filter_attempts == FILTER_ATTEMPTS_MAX) set_incomplete();
  else if (!trace_descriptors(thread)) thread->filter_attempts++;
}

// [HOST-21] tar stores the mode that it gets through a descriptor.
static void enter_shown_mode(Thread *thread, const Call *call) {
  if (thread->phase != RUNNING || subjects->link) return;
  if (thread->opens_shown_mode) trace_statuses(thread);
  else if (call->traits & STATUS && is_on_descriptor(call, &thread->entry) &&
           path_of_descriptor(ARGUMENT(thread->entry, 0), thread->target.real) && restore_mode(&thread->target)) {
    thread->status_address = ARGUMENT(thread->entry, call->number == NR_statx ? 4 : call->path);
    observe_exit(thread);
  }
}

// Follows `enter_linked`. `enter_call` has found the entry of a call by name.
static void enter_layer(Thread *thread, const Call *call) {
  char *real = thread->target.real;
  if (shared->has_layers && call->traits & STATUS && is_on_descriptor(call, &thread->entry) &&
      path_of_descriptor(ARGUMENT(thread->entry, 0), real))
    thread->layer_entry = layer_entry_at(real);
  const Fact *entry = thread->layer_entry;
  if (!entry || (thread->phase != RUNNING && thread->phase != OBSERVED)) return;
  if (call->traits & STATUS) observe_exit(thread);
  else if (call->action == EXECUTE || (call->action == ACCESS && ARGUMENT(thread->entry, call->path) & S_IXOTH)) {
    if (entry->mode & DENIES_EXECUTION) answer(thread, -EACCES);
  } else if (is_opening(call) && !subjects->link && !has_listed_status(entry, real)) trace_statuses(thread);
}

// Follows `exit_linked`.
static void exit_layer(const Thread *thread, long result) {
  union { struct stat old; struct statx new; } status;
  const Fact *entry = thread->layer_entry;
  const Call *call = call_of(thread->entry.words[NUMBER]);
  if (!entry || result || thread->phase != OBSERVED || !(call->traits & STATUS)) return;
  bool is_new = call->number == NR_statx;
  long address = ARGUMENT(thread->entry, is_new ? 4 : call->path);
  long size = is_new ? sizeof status.new : sizeof status.old;
  if (!read_argument(address, &status, size) || ((is_new ? status.new.stx_mode : status.old.st_mode) ^ entry->mode) & S_IFMT)
    return;
  // Perl's -r and git compare the ids with their own.
  if (entry->mode & IS_OWNED) *(is_new ? &status.new.stx_uid : &status.old.st_uid) = callers_id(false);
  if (entry->mode & HAS_OWN_GROUP) *(is_new ? &status.new.stx_gid : &status.old.st_gid) = callers_id(true);
  if (is_new) status.new.stx_mode = entry->mode;
  else status.old.st_mode = (__u16)entry->mode;
  long modified[] = {entry->modified_ns / SECOND_NS, entry->modified_ns % SECOND_NS};
  long changed[] = {entry->inode / SECOND_NS, entry->inode % SECOND_NS};
  memcpy(is_new ? (void *)&status.new.stx_mtime : &status.old.st_mtime, modified, sizeof modified);
  // tar compares two change times of one descriptor, of which only the second may stop.
  if (!is_on_descriptor(call, &thread->entry) && !is_in_repository(as_seen(thread->target.real)))
    memcpy(is_new ? (void *)&status.new.stx_ctime : &status.old.st_ctime, changed, sizeof changed);
  write_memory(caller, address, &status, size);
}
