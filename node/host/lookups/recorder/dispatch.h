// [MISS-12] Performs the action of a call at its entry, and at its exit.

static void await_result(Thread *thread, Action action) {
  thread->action = action;
  thread->phase = CHANGING;
}

static void enter_lock_or_resize(Thread *thread, const Call *call) {
  char *path = thread->target.real;
  if (!path_of_descriptor(ARGUMENT(thread->entry, 0), path) || area_of(as_seen(path)) != ORDINARY) return;
  bool keeps_content = call->number == NR_fallocate || (call->number == NR_ftruncate && ARGUMENT(thread->entry, 1));
  if (keeps_content && has_mark(APPENDED, as_seen(path))) note(OPENED, path);
  if (call->number == NR_ftruncate && !keeps_content && has_mark(OVERLAID, as_seen(path))) note(EMPTIED, path);
  note(call->action == LOCK ? LOCKED : WRITTEN, path);
  // A program may undo a write that has failed. The probe cannot foresee a large allocation.
  if (call->number == NR_ftruncate) probe_if_timely();
  // SQLite locks its file for each statement, and a second stop would double the cost of that.
  else if (call->action == RESIZE || !has_mark(LOCKABLE, path)) await_result(thread, call->action);
}

// A program has no substitute for a lock, so a file system without locks is a fault.
static void exit_lock_or_resize(const Thread *thread, int error) {
  bool is_lock = thread->action == LOCK;
  if (!is_answer(error) || (is_lock && (error == ENOSYS || error == EOPNOTSUPP)))
    note_fault(error, thread->target.real);
  else if (is_lock && !error) mark(LOCKABLE, thread->target.real);
}

// [HOST-8] The operations of a ring bypass the filter. A program that has not mapped its entries cannot
// submit any, unless it has provided their memory itself.
static void exit_ring_setup(const Thread *thread) {
  enum { SETUP_NO_MMAP = 1 << 14, FEATURE_RESOURCE_TAGS = 1 << 10 };
  struct { __u32 entries[2], flags, cpu, idle_ms, features; } ring;
  long address = ARGUMENT(thread->entry, 1);
  if (!read_argument(address, &ring, sizeof ring)) return;
  if (ring.flags & SETUP_NO_MMAP) note_escape();
  // The ring works, and appears as one of Linux 5.12. libuv creates a ring in every program, and
  // closes such a one unused.
  ring.features &= ~FEATURE_RESOURCE_TAGS;
  write_memory(caller, address, &ring, sizeof ring);
}

static void enter_mapping(int fd) {
  static Path file;
  read_link(proc_path(caller, "fd/", fd), file);
  if (equals(file, "anon_inode:[io_uring]")) note_escape();
}

// Opening the file was its lookup. Most of these calls concern no attribute, and need no path.
static void enter_descriptor_call(Thread *thread, const Call *call) {
  Target *target = &thread->target;
  int fd = ARGUMENT(thread->entry, 0);
  if (call->traits & STATUS) return;
  if (call->traits & NAMED && !names_own_attribute(call, &thread->entry) && !sets_access_acl(call, &thread->entry)) return;
  if (call->traits & NAMES ? path_of_descriptor(fd, target->real) : resolve(target, fd, "", false, EXAMINED) && !target->error)
    enter_attributes(thread, call);
}

static void note_mount_path(Thread *thread, const Call *call, int position) {
  if (position && resolve_argument(thread, call, position, &thread->target, true, EXAMINED))
    note_lookup(EXAMINED, &thread->target);
  subjects->link = NULL;
}

static void note_foreign(const Thread *thread) {
  char path[64];
  unsigned number = thread->entry.words[NUMBER];
  const char *name = call_of(number)->name;
  if (name) put(put(path, "/"), name);
  else put_number(put(path, "/"), number);
  note_anywhere(CALLED, path);
}

static const Call *enter_call(Thread *thread) {
  const Call *call = call_of(thread->entry.words[NUMBER]);
  thread->layer_entry = NULL;
  thread->opens_shown_mode = thread->has_emptied_stub = thread->shows_stub = false;
  subjects[0].link = subjects[1].link = NULL;
  if (!(call->traits & (NAMED | NAMES)) || call->traits & DESCRIPTOR) thread->resolved = 0;
  long first = ARGUMENT(thread->entry, 0), second = ARGUMENT(thread->entry, 1);
  switch (call->action) {
  case REPORT:
    // Only a filter of the task's own stops at such a call, and expects another tracer.
    if (call->class != FOREIGN && !(call->traits & SELECTED)) set_incomplete();
    else await_result(thread, REPORT);
    break;
  case LIST:
    enter_listing(thread);
    break;
  case LOCK:
  case RESIZE:
    if (!is_duplication(call, &thread->entry)) enter_lock_or_resize(thread, call);
    break;
  case NETWORK:
    break;
  case TRACE:
    if (first == PTRACE_TRACEME || first == PTRACE_ATTACH || first == PTRACE_SEIZE)
      note_obstruction("/");
    break;
  // A leak checker starts an untraced thread, in which the filtered calls fail.
  case CLONE:
    note_obstruction("/");
    break;
  case CREATE_RING:
    await_result(thread, CREATE_RING);
    break;
  case MAP_RING:
    enter_mapping(ARGUMENT(thread->entry, 4));
    break;
  case LIST_GROUPS:
    if (!is_contained) list_groups(thread->entry);
    break;
  case CHANGE_ROOT:
    shared->has_other_roots = true;
    await_result(thread, CHANGE_ROOT);
    note_mount_path(thread, call, call->path);
    if (call->number == NR_mount && ARGUMENT(thread->entry, 3) & MS_BIND) note_mount_path(thread, call, 1);
    break;
  case KILL:
    expect_kill(call, first);
    break;
  case CONTROL:
    if ((int)first == PR_SET_PDEATHSIG) expect_orphan(second);
    else {
      if ((int)second == -1) shared->allows_any_tracer = true;
      thread->is_transferable = false;
    }
    break;
  default:
    if (is_on_descriptor(call, &thread->entry)) enter_descriptor_call(thread, call);
    else {
      // This is how libraries implement futimens.
      if (call->action == TOUCH && call->traits & AT && !second) enter_descriptor_call(thread, call);
      enter_path_call(thread, call);
      if (thread->is_of_scheduler) __sync_fetch_and_or(&senders->pids[caller % PIDS_MAX], IS_OF_SCHEDULER);
    }
    if (call->number == NR_chdir || call->number == NR_fchdir) await_result(thread, MOVE);
  }
  return call;
}

static void note_result(Thread *thread, long result) {
  int error = result < 0 && result > -4096 ? -result : 0;
  if (thread->action == CHANGE_ROOT) ADD(shared->generation, 1);
  else if (thread->action == MOVE) ADD(shared->moves, 1);
  else if (thread->action == REPORT) {
    if (!error) note_foreign(thread);
  } else if (is_exhaustion(result)) set_exhausted("lookups-space");
  else if (thread->action == CREATE_RING) {
    if (!error) exit_ring_setup(thread);
  } else if (!has_target(thread)) exit_lock_or_resize(thread, error);
  else if (error) note_failed_change(thread, error);
  else note_change(thread);
}

static void exit_call(Thread *thread, long result) {
  if (thread->phase == PERMITTING || thread->phase == INSERTED) repeat_call(thread->tid, thread->entry);
  else if (thread->phase == SUBSTITUTED) {
    if (result < 0 && result != -EBADF) set_incomplete();
    thread->entry.words[RESULT] = result < 0 ? result : thread->result;
    set_registers(thread->tid, thread->entry);
  } else if (thread->phase == CHANGING) note_result(thread, result);
  else if (thread->is_redirected) {
    thread->entry.words[RESULT] = result;
    set_registers(thread->tid, thread->entry);
  } else if (thread->status_address && !result) show_change_time(thread);
  thread->is_redirected = false;
  thread->status_address = 0;
  thread->phase = RUNNING;
}
