// [HOST-3] Detects that the task's file system or quota is exhausted. The tracer does not see the
// results of write(2), so it tries to allocate space itself: before the task frees any, after a
// process has failed, at intervals, and at the end.

enum { PROBE_BYTES = 64 << 10, ENTRY_BYTES = 4096, PROBE_INTERVAL_SECONDS = 10 };
// Probes that no write has preceded may take this fraction of the time.
enum { PROBE_DIVISOR = 100 };

static __u64 clock_ns(int clock) {
  struct timespec now;
  SYS(clock_gettime, clock, &now);
  return now.tv_sec * 1000000000ull + now.tv_nsec;
}

static bool is_exhaustion(long result) { return result == -ENOSPC || result == -EDQUOT; }

// A rename also works on a full disk.
static void set_exhausted(const char *spare) {
  SYS(renameat, own_fd, spare, own_fd, "lookups-exhausted");
  set_incomplete();
  stop_task();
}

// statfs shows no quota. This function also runs in a signal handler.
static void probe_space(void) {
  static char zeros[PROBE_BYTES];
  __u64 start_ns = clock_ns(CLOCK_MONOTONIC);
  int fd = SYS(openat, own_fd, "lookups-space", O_WRONLY);
  if (fd < 0) return;
  shared->freed_bytes = shared->has_written = 0;
  long result = SYS(fallocate, fd, 0, ENTRY_BYTES, PROBE_BYTES);
  if (result == -EOPNOTSUPP) {
    result = SYS(pwrite64, fd, zeros, PROBE_BYTES, ENTRY_BYTES);
    // NFS reports the error when a descriptor is closed.
    if (result >= 0) result = result < PROBE_BYTES ? -ENOSPC : SYS(close, SYS(dup, fd));
  }
  SYS(ftruncate, fd, 1);
  SYS(close, fd);
  __u64 end_ns = clock_ns(CLOCK_MONOTONIC);
  shared->probe_due_ns = end_ns + PROBE_DIVISOR * (end_ns - start_ns);
  if (is_exhaustion(result)) set_exhausted("lookups-space");
}

static void probe_if_timely(void) {
  if (clock_ns(CLOCK_MONOTONIC) >= shared->probe_due_ns) probe_space();
}

// After less than the size of a probe has been freed, the next probe still fails.
static void probe_before_freeing(const struct stat *status) {
  if (S_ISDIR(status->st_mode) || status->st_dev != own_status.st_dev) return;
  if (ADD(shared->freed_bytes, status->st_blocks * 512) < PROBE_BYTES) return;
  if (shared->has_written) probe_space();
  else probe_if_timely();
}

// Other users may fill the file system for a while, during which the task makes no traced call.
static void watch_space(void) {
  struct timeval interval = {PROBE_INTERVAL_SECONDS, 0};
  __u64 mask = 1 << (SIGALRM - 1);
  set_handler(SIGALRM, probe_space);
  SYS(rt_sigprocmask, SIG_UNBLOCK, &mask, 0, sizeof mask);
  SYS(setitimer, ITIMER_REAL, (&(struct itimerval){interval, interval}));
}
