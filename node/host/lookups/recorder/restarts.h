// [HOST-4] Restarts a call that only tracing has interrupted. The kernel discards an ignored signal,
// unless its thread is traced. Calls such as semop and epoll_wait then fail with EINTR.

#ifdef __x86_64__
// The kernel turns this result into EINTR if a handler runs, and otherwise repeats the call.
enum { ERESTARTNOHAND = 514 };

// A restart would renew a timeout, whose start the tracer has not seen.
static bool waits_indefinitely(const Registers *call) {
  switch (call->words[NUMBER]) {
  case __NR_semop:
    return true;
  case __NR_epoll_wait:
  case __NR_epoll_pwait:
    return (int)ARGUMENT(*call, 3) < 0;
  case __NR_rt_sigtimedwait:
    return !ARGUMENT(*call, 2);
  case NR_epoll_pwait2:
  case __NR_semtimedop:
    return !ARGUMENT(*call, 3);
  case __NR_io_getevents:
    return !ARGUMENT(*call, 4);
  default:
    return false;
  }
}

static void restart_interrupted(int tid) {
  Registers registers;
  if (get_registers(tid, &registers) || registers.words[RESULT] != -EINTR || !waits_indefinitely(&registers))
    return;
  registers.words[RESULT] = -ERESTARTNOHAND;
  set_registers(tid, registers);
}
#else
// The result has replaced the call's first argument, which a tracer cannot recover.
static void restart_interrupted(int tid __attribute__((unused))) {}
#endif
