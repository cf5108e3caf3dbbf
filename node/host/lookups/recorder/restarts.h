// [HOST-4] Restarts a call that only tracing has interrupted. The kernel discards an ignored signal,
// unless its thread is traced. Calls such as epoll_wait, or read with a timeout, then fail with EINTR.
//
// The tracer has not seen the call's start, so the restart has the full timeout. Ignored signals are
// blocked until it returns, because each would renew the timeout again.

#define SIGNAL_BIT(signal) (1ull << ((signal) - 1))

static __u64 ignored_signals(int tid) {
  __u64 by_default = SIGNAL_BIT(SIGCHLD) | SIGNAL_BIT(SIGCONT) | SIGNAL_BIT(SIGURG) | SIGNAL_BIT(SIGWINCH);
  __u64 caught = hex_of(status_field(tid, "\nSigCgt:\t"), 16);
  return (hex_of(status_field(tid, "\nSigIgn:\t"), 16) | by_default) & ~caught;
}

// close has released its descriptor even then.
static bool is_interrupted(const Registers *call) {
  return call->words[RESULT] == -EINTR && (int)call->words[NUMBER] >= 0 && call->words[NUMBER] != NR_close;
}

// Follows the delivery of a signal.
static void restart_interrupted(Thread *thread, int signal) {
  Registers registers;
  if (get_registers(thread->tid, &registers)) return;
  if (!is_interrupted(&registers) && thread->sequel != RESTART) return;
  thread->shield.ignored = ignored_signals(thread->tid);
  thread->sequel = NO_SEQUEL;
  if (!(thread->shield.ignored & SIGNAL_BIT(signal))) return;
#ifdef __x86_64__
  // The kernel turns this result into EINTR if a handler runs, and otherwise repeats the call.
  enum { ERESTARTNOHAND = 514 };
  if (is_interrupted(&registers)) registers.words[RESULT] = -ERESTARTNOHAND;
  set_registers(thread->tid, registers);
  thread->sequel = RESTART;
#else
  // The result has replaced the call's first argument, which a tracer cannot recover.
  static Path program;
  const __u32 system_call_instruction = 0xd4000001;
  __u32 previous = system_call_instruction;
  read_memory(thread->tid, registers.words[COUNTER] - INSTRUCTION_BYTES, &previous, sizeof previous);
  read_link(proc_path(thread->tid, "exe", -1), program);
  if (previous == system_call_instruction) note_numbered(FAULTED, EINTR, program);
#endif
}

enum { MASK_ARGUMENT = 4 };

// The thread enters the restarted call. epoll_pwait may replace the thread's mask by its argument.
static void block_ignored(Thread *thread) {
  Registers registers;
  thread->sequel = NO_SEQUEL;
  if (get_registers(thread->tid, &registers)) return;
  thread->entry = registers;
  bool has_argument = registers.words[NUMBER] == NR_epoll_pwait || registers.words[NUMBER] == NR_epoll_pwait2;
  long given = thread->shield.argument = has_argument ? ARGUMENT(registers, MASK_ARGUMENT) : 0;
  __u64 mask;
  if (given ? read_memory(thread->tid, given, &mask, sizeof mask) < 0
            : SYS(ptrace, PTRACE_GETSIGMASK, thread->tid, sizeof mask, &mask))
    return;
  thread->shield.mask = mask;
  mask |= thread->shield.ignored;
  if (given) {
    long address = ARGUMENT(registers, MASK_ARGUMENT) = stack_address(thread, sizeof mask);
    if (write_memory(thread->tid, address, &mask, sizeof mask) < 0) return;
    set_registers(thread->tid, registers);
  } else SYS(ptrace, PTRACE_SETSIGMASK, thread->tid, sizeof mask, &mask);
  thread->sequel = RESTART_EXIT;
  thread->shield.stack = registers.words[STACK];
}

static void unblock_ignored(Thread *thread) {
  Registers registers;
  thread->sequel = NO_SEQUEL;
  // Another thread may have called execve, and have this id now.
  if (get_registers(thread->tid, &registers) || registers.words[STACK] != thread->shield.stack) return;
  if (thread->shield.argument) {
    ARGUMENT(registers, MASK_ARGUMENT) = thread->shield.argument;
    set_registers(thread->tid, registers);
  } else SYS(ptrace, PTRACE_SETSIGMASK, thread->tid, sizeof thread->shield.mask, &thread->shield.mask);
}
