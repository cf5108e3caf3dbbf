// [HOST-20] Notes a process that has died of a signal which neither the task nor its scheduler sent.
//
// The sender is the scheduler if it is an ancestor of the command, or has sent the command the same
// signal. The command may get it later than its child, so deaths are noted when it has ended.

// The task has this process or thread. It has sent SIGKILL to it, or to the process group of this id.
enum { IS_OWN = 1, IS_DOOMED = 2, IS_GROUP_DOOMED = 4 };
// The process runs a command of the host's scheduler.
enum { IS_OF_SCHEDULER = 8 };
enum { SIGNALS = 65 };

static struct {
  // By signal: whether the command has got it from outside, and the first program that has died of it.
  struct { bool is_for_all, is_fatal; char program[32]; } signals[SIGNALS];
  // The task has sent SIGKILL to a process that the tracer cannot identify.
  bool has_unknown_victims;
  __u8 pids[PIDS_MAX];
} *senders;

static bool is_step;
static long earlier_memory_kills;
static Path own_pid_namespace;

// Returns how many processes the node has killed for lack of memory, also within a cgroup.
static long memory_kills(void) {
  static char text[1 << 14];
  read_all("/proc/vmstat", text, sizeof text);
  for (const char *at = text; *at; at++)
    if (after(at, "\noom_kill ")) return number_of(after(at, "\noom_kill "));
  return 0;
}

static void watch_signals(bool is_of_step) {
  is_step = is_of_step;
  earlier_memory_kills = memory_kills();
  read_link("/proc/self/ns/pid", own_pid_namespace);
}

static bool is_in_process(int tid, int pid) { return !SYS(tgkill, pid, tid, 0); }

// Returns the value in the line of /proc/TID/status that has this start, or "". The buffer is reused.
static const char *status_field(int tid, const char *start) {
  static char text[1 << 16];
  const char *at = text;
  read_start(AT_FDCWD, proc_path(tid, "status", -1), text, sizeof text);
  while (*at && !after(at, start)) at++;
  return *at ? after(at, start) : at;
}

static int parent_of(int tid) { return number_of(status_field(tid, "\nPPid:\t")); }

// A sender outside the task's sandbox has the id 0.
static bool is_ancestor(int pid) {
  for (int one = command_pid; (one = parent_of(one));)
    if (one == pid) return true;
  return false;
}

// Returns false in a container whose process ids are not those of the tracer.
static bool has_same_pids(int tid) {
  static Path name;
  read_link(proc_path(tid, "ns/pid", -1), name);
  return equals(name, own_pid_namespace);
}

// A tracer sees no delivery of SIGKILL, and so not its sender.
static void expect_kill(const Call *call, int target) {
  if (call->number == NR_kill && !target) target = -SYS(getpgid, caller);
  if (call->number == NR_pidfd_send_signal || call->number == NR_tkill || target == -1 || !has_same_pids(caller))
    senders->has_unknown_victims = true;
  else __sync_fetch_and_or(&senders->pids[(target < 0 ? 0u - target : 0u + target) % PIDS_MAX],
                           target < 0 ? IS_GROUP_DOOMED : IS_DOOMED);
}

// The caller asks for a signal when its parent ends.
static void expect_orphan(long signal) {
  if (signal == SIGKILL) senders->has_unknown_victims = true;
}

// The kernel's signals follow from the task's own instructions and timers, except those for a limit or
// for a mapping that could not be read or written.
static void note_delivery(Thread *thread, int signal) {
  siginfo_t info;
  if (SYS(ptrace, PTRACE_GETSIGINFO, thread->tid, 0, &info)) return;
  bool is_sent = info.si_code == SI_USER || info.si_code == SI_QUEUE || info.si_code == SI_TKILL;
  if (is_sent && !(senders->pids[info.si_pid % PIDS_MAX] & IS_OWN) && has_same_pids(thread->tid)) {
    if (is_in_process(thread->tid, command_pid)) senders->signals[signal].is_for_all = true;
    else if (!is_ancestor(info.si_pid)) thread->outside_signal = signal;
  } else if (signal == SIGXFSZ || (!is_sent && (signal == SIGXCPU || signal == SIGBUS)))
    thread->outside_signal = signal;
}

// Only the first thread stands for its process. It is reported last.
static bool is_killed_from_outside(int tid) {
  __u8 *own = &senders->pids[tid % PIDS_MAX];
  if (!is_in_process(tid, tid) || *own & IS_DOOMED ||
      senders->pids[(__u32)SYS(getpgid, tid) % PIDS_MAX] & IS_GROUP_DOOMED)
    return false;
  // The end of a PID namespace kills its processes, and srun has the scheduler kill those of a step.
  bool may_be_own = senders->has_unknown_victims || !has_same_pids(tid) || tid == command_pid;
  return !may_be_own || memory_kills() > earlier_memory_kills;
}

// `signal` is 0 if the thread has exited.
static void note_death(int tid, const Thread *thread, int signal) {
  // The scheduler reports how the task's own command has ended, and kills what remains after it.
  bool counts = signal && !shared->has_ended && (is_step || !is_in_process(tid, command_pid)) &&
                (signal == SIGKILL ? is_killed_from_outside(tid) : thread && thread->outside_signal == signal);
  if (counts && __sync_bool_compare_and_swap(&senders->signals[signal].is_fatal, false, true)) {
    char *program = senders->signals[signal].program;
    *program = '/';
    long size = read_start(AT_FDCWD, proc_path(tid, "comm", -1), program + 1, sizeof senders->signals->program - 1);
    if (size > 0) program[size] = 0;
  }
  if (tid == command_pid) {
    senders->signals[SIGKILL].is_for_all = signal == SIGKILL && !counts;
    for (int one = 1; one < SIGNALS; one++)
      if (senders->signals[one].is_fatal && !senders->signals[one].is_for_all)
        note_numbered(KILLED, one, senders->signals[one].program);
  }
  __sync_fetch_and_and(&senders->pids[tid % PIDS_MAX], ~(IS_DOOMED | IS_OF_SCHEDULER));
}
