// Handles the stops of the traced threads. A tracer serves one stop at a time, so it transfers a
// thread that competes with others to a new tracer, which also gets that thread's later children.

enum {
  TRACE_OPTIONS = PTRACE_O_TRACESECCOMP | PTRACE_O_TRACESYSGOOD | PTRACE_O_TRACECLONE |
                  PTRACE_O_TRACEFORK | PTRACE_O_TRACEVFORK | PTRACE_O_EXITKILL,
  PEEK = WEXITED | WNOWAIT | WNOHANG | __WALL,
  // A transfer costs a process, which a short command would not repay.
  CONTENDED_STOPS_MAX = 100,
  TRACERS_PER_CORE = 4,
  STOPS_PER_REPORT = 16384,
  COST_MS_MIN = 100,
};

static Thread *threads[1024], *free_threads;
static int first_tracer, cores;

static Thread **slot_of(int tid) {
  Thread **slot = &threads[tid % COUNT(threads)];
  while (*slot && (*slot)->tid != tid) slot = &(*slot)->chain;
  return slot;
}

static Thread *thread_of(int tid) {
  Thread **slot = slot_of(tid), *thread = free_threads;
  if (*slot) return *slot;
  if (thread) free_threads = thread->chain;
  else if (!(thread = allocate(sizeof *thread, MAP_PRIVATE))) return NULL;
  memset(thread, 0, offsetof(Thread, entry));
  thread->tid = tid;
  return *slot = thread;
}

static void forget(Thread *thread) {
  *slot_of(thread->tid) = thread->chain;
  thread->chain = free_threads;
  free_threads = thread;
}

// A stop costs its thread about twice the tracer's CPU time, and the tracers work in parallel.
static __u64 add_cost(void) {
  __u64 added_ns = clock_ns(CLOCK_PROCESS_CPUTIME_ID) - reported_ns;
  int tracers = shared->tracers;
  reported_ns += added_ns;
  return ADD(shared->cost_ns, 2 * added_ns / (tracers < cores ? tracers : cores)) / 1000000;
}

static void report(void) {
  char path[32];
  __u64 cost_ms = add_cost();
  put_number(put(path, "/"), cost_ms);
  if (cost_ms >= COST_MS_MIN) emit(COST, path);
  verify_log();
}

static void adopt(Thread *thread) {
  static Path directory;
  memset(threads, 0, sizeof threads);
  reported_ns = 0;
  thread->chain = NULL;
  thread->phase = ARRIVING;
  *slot_of(thread->tid) = thread;
  if (!SYS(ptrace, PTRACE_SEIZE, thread->tid, 0, TRACE_OPTIONS))
    SYS(ptrace, PTRACE_INTERRUPT, thread->tid);
  else if (read_link(proc_path(thread->tid, "cwd", -1), directory) != -ENOENT) {
    // The thread is alive, and would wait forever.
    set_incomplete();
    SYS(tkill, thread->tid, SIGKILL);
  }
}

// Filtered calls fail without a tracer, and a parent would notice SIGSTOP. Between the tracers, the
// thread therefore waits in ppoll with its signals blocked. It then repeats its own call.
// Returns true in both tracers, or false if the thread stays.
static bool transfer(Thread *thread) {
  int tid = thread->tid, detached[2];
  __u64 all = -1, word;
  thread->is_transferable = false;
  // Attaching needs the same permission as this read.
  if (read_memory(tid, thread->entry.words[COUNTER], &word, 1) != 1 ||
      SYS(ptrace, PTRACE_GETSIGMASK, tid, sizeof all, &thread->signal_mask) || SYS(pipe2, detached))
    return false;
  long child = SYS(clone, SIGCHLD | (SYS(getpid, 0) == first_tracer ? 0 : CLONE_PARENT));
  if (child > 0) {
    ADD(shared->tracers, 1);
    SYS(ptrace, PTRACE_SETSIGMASK, tid, sizeof all, &all);
    replace_call(tid, thread->entry, __NR_ppoll, 0, 0, 0);
    SYS(ptrace, PTRACE_DETACH, tid);
    forget(thread);
  }
  SYS(close, detached[1]);
  if (child == 0) SYS(read, detached[0], &word, 1);
  SYS(close, detached[0]);
  if (child == 0) adopt(thread);
  return child >= 0;
}

// Returns false if the thread has been transferred.
static bool handle_entry(Thread *thread) {
  static int previous;
  int tid = thread->tid;
  if (thread->phase == ARRIVED)
    SYS(ptrace, PTRACE_SETSIGMASK, tid, sizeof thread->signal_mask, &thread->signal_mask);
  thread->phase = RUNNING;
  long error = get_registers(tid, &thread->entry);
  if (error && error != -ESRCH) {
    set_caller(tid);
    note_escape();
  }
  if (error) return true;
  if (thread->is_transferable && !thread->sequel && transfer(thread)) return false;
  if (tid != previous && thread->contended_stops < CONTENDED_STOPS_MAX) thread->contended_stops++;
  previous = tid;
  if (thread->contended_stops == CONTENDED_STOPS_MAX && tid != command_pid && cores > 1 &&
      (int)shared->tracers < TRACERS_PER_CORE * cores) {
    // Yama requires the thread's permission. MPI libraries need the wider one that they have set.
    long tracer = shared->allows_any_tracer ? -1 : first_tracer;
    thread->contended_stops = 0;
    replace_call(tid, thread->entry, __NR_prctl, PR_SET_PTRACER, tracer, 0);
    thread->phase = PERMITTING;
    return true;
  }
  set_caller(tid);
  if (links) release_links(thread);
  const Call *call = enter_call(thread);
  if (links) enter_linked(thread, call);
  enter_layer(thread, call);
  enter_shown_mode(thread, call);
  enter_network(thread, call);
  enter_resolver(thread, call);
  return true;
}

static bool awaits_exit(const Thread *thread) {
  return thread && thread->phase >= CHANGING && thread->phase <= PERMITTING;
}

static void handle_exit(Thread *thread) {
  Registers registers;
  if (!awaits_exit(thread) || get_registers(thread->tid, &registers)) return;
  long result = registers.words[RESULT];
  // In a container, the tracer's id may be that of another process.
  if (thread->phase == PERMITTING)
    thread->is_transferable = result ? SYS(faccessat, AT_FDCWD, "/proc/sys/kernel/yama") != 0
                                     : !shared->has_other_roots;
  set_caller(thread->tid);
  if (result == -EXDEV) result = complete_crossing(thread, registers);
  if (links) exit_linked(thread, result);
  exit_layer(thread, result);
  exit_network(thread, result);
  exit_call(thread, result);
}

// The thread has stopped at the entry or the exit of a call, but not because of the filter.
static void handle_call(Thread *thread) {
  if (thread->sequel == RESTART) return block_ignored(thread);
  if (thread->sequel == REQUEST) return judge_request(thread);
  if (thread->sequel == RESTART_EXIT) unblock_ignored(thread);
  else if (thread->sequel == SERVICES_EXIT) write_services(thread);
  else if (thread->sequel == BEFORE_REQUEST) thread->sequel = REQUEST;
  handle_exit(thread);
}

static void guard_links(int tid, int event) {
  unsigned long child;
  readers->is_traced[tid % PIDS_MAX] = true;
  // A child has its parent's descriptors before its own first stop.
  if (event >= PTRACE_EVENT_FORK && event <= PTRACE_EVENT_CLONE &&
      !SYS(ptrace, PTRACE_GETEVENTMSG, tid, 0, &child) && SYS(waitid, P_PID, child, 0, PEEK) != -ECHILD)
    readers->is_traced[child % PIDS_MAX] = true;
  // [PRIVATE-6] A call that the record lacks may also change a link.
  if (shared->is_incomplete && !links->are_copied && !copy_all_links()) SYS(tkill, tid, SIGKILL);
}

static void handle_stop(int tid, int status) {
  int signal = status & 0xff, event = status >> 8, delivered = 0;
  Thread *thread = thread_of(tid);
  if (thread && thread->phase == ARRIVING) {
    repeat_call(tid, thread->entry);
    thread->phase = ARRIVED;
  }
  if (!event && signal != (SIGTRAP | 0x80)) delivered = signal;
  if (!thread) set_incomplete();
  else if (event == PTRACE_EVENT_SECCOMP) {
    if (!handle_entry(thread)) return;
  } else if (signal == (SIGTRAP | 0x80)) handle_call(thread);
  // Another thread has called execve, and now has this id.
  else if (awaits_exit(thread)) thread->phase = RUNNING;
  __sync_fetch_and_or(&senders->pids[tid % PIDS_MAX], IS_OWN);
  if (thread && delivered) restart_interrupted(thread, delivered);
  if (thread && delivered) note_delivery(thread, delivered);
  if (thread && delivered == SIGILL)
    thread->is_illegal = read_link(proc_path(tid, "exe", -1), thread->illegal_program) > 0;
  if (links) guard_links(tid, event);
  if (event == PTRACE_EVENT_STOP && signal != SIGTRAP) SYS(ptrace, PTRACE_LISTEN, tid);
  else SYS(ptrace, awaits_exit(thread) || (thread && thread->sequel) ? PTRACE_SYSCALL : PTRACE_CONT, tid, 0, delivered);
}

// Notes the call during which a thread was killed, if it has or may have taken effect.
static void note_interrupted(const Thread *thread) {
  struct stat status;
  const Target *target = &thread->target;
  bool exists = !SYS(newfstatat, AT_FDCWD, target->real, &status, AT_SYMLINK_NOFOLLOW);
  if (thread->action == REMOVE ? !exists && !target->error : exists) {
    note(OPENED, target->real);
    note_change(thread);
  }
}

static void handle_death(int tid, int signal, bool has_failed) {
  Thread *thread = *slot_of(tid);
  ADD(shared->generation, 1);
  note_death(tid, thread, signal);
  if (thread) {
    set_caller(tid);
    decide_listing(thread, NULL);
    if (thread->phase == CHANGING && has_target(thread)) note_interrupted(thread);
    // [SUPPLY-3] A timeout of the program may have ended the wait, which a plain run does not have.
    if (thread->supply_pauses) note_numbered(FAULTED, ETIMEDOUT, thread->awaited_stub);
    if (thread->is_illegal && signal == SIGILL) note_anywhere(ILLEGAL, thread->illegal_program);
    // The program's own filter may forbid a call that the tracer has put in.
    if (links && signal == SIGSYS && awaits_exit(thread)) set_conflict("a process could not be traced\n");
    release_links(thread);
    forget(thread);
  }
  if (links) readers->is_traced[tid % PIDS_MAX] = false;
  if (links && tid == command_pid) refresh_marks();
  // The command's parent is notified only afterwards, and may then end the sandbox.
  if (tid == command_pid) {
    if (!signal) note_abandoned_wait();
    probe_space();
    note_backdated_top();
    report();
    shared->has_ended = true;
  } else if (has_failed) probe_if_timely();
  SYS(wait4, tid, 0, __WALL | WNOHANG);
}

// Returns when the last traced thread has ended, which may be after the command.
static void trace(void) {
  __u8 allowed[1024];
  long size = SYS(sched_getaffinity, 0, sizeof allowed, allowed);
  for (long bit = 0; bit < 8 * size; bit++) cores += allowed[bit / 8] >> bit % 8 & 1;
  if (!cores) cores = 1;
  first_tracer = SYS(getpid, 0);
  shared->tracers = 1;
  for (unsigned stops = 1;; stops++) {
    siginfo_t event;
    long error = SYS(waitid, P_ALL, 0, &event, WEXITED | WNOWAIT | __WALL);
    if (error == -EINTR) continue;
    if (error) break;
    if (event.si_code == CLD_TRAPPED) handle_stop(event.si_pid, event.si_status);
    else handle_death(event.si_pid, event.si_code == CLD_EXITED ? 0 : event.si_status, event.si_status);
    if (stops % STOPS_PER_REPORT == 0) report();
  }
  add_cost();
  ADD(shared->tracers, -1);
}
