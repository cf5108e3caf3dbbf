// Runs the scheduler's command for the server, as a child of the caller: with its credentials,
// limits, terminal and process group. It follows `run` in cli/base/real-command.ts.

// What the client needs to finish a submission without the server.
static struct {
  bool has_run;
  int code;
  char output[1 << 16];
  size_t length, shown;
} submission;

// The signal that has ended the last command, or 0.
static int last_signal;

// The signal of which the client must die, or 0. A shell continues its loop if the client only exits.
static int fatal_signal;
static unsigned long callers_mask;

static void restore_mask(void) { SYS(rt_sigprocmask, SIG_SETMASK, &callers_mask, 0, sizeof callers_mask); }

// A signal that is still pending ends the client too.
static __attribute__((noreturn)) void finish(int code) {
  if (fatal_signal) SYS(kill, SYS(getpid, 0), fatal_signal);
  SYS(rt_sigprocmask, SIG_SETMASK, &(unsigned long){callers_mask | BIT(SIGPIPE)}, 0, sizeof(long));
  quit(code);
}

// Omits those that the caller blocks or ignores, as nohup does.
static unsigned long ending_signals(void) {
  static const int all[] = {SIGINT, SIGQUIT, SIGTERM, SIGHUP};
  unsigned long set = 0;
  for (size_t at = 0; at < COUNT(all); at++) {
    long action[4] = {0};
    SYS(rt_sigaction, all[at], 0, action, sizeof *action);
    if (*action != (long)SIG_IGN) set |= BIT(all[at]);
  }
  return set & ~callers_mask;
}

static void reset_signal(int signal) {
  long action[4] = {(long)SIG_DFL};
  SYS(rt_sigaction, signal, action, 0, sizeof *action);
}

// Returns only an error.
static long execute_program(char **command, char **variables) {
  long error = SYS(execve, *command, command, variables);
  if (error != -ENOEXEC) return error;
  *--command = "/bin/sh";
  return SYS(execve, *command, command, variables);
}

// Reports the error through `errors` if it cannot execute the program.
static __attribute__((noreturn)) void execute(const char *directory, char **command, char **variables,
                                              const long *streams, int errors) {
  reset_signal(SIGPIPE);
  SYS(rt_sigprocmask, SIG_SETMASK, &(unsigned long){0}, 0, sizeof(long));
  long error = *directory ? SYS(chdir, directory) : 0;
  for (int fd = 0; fd < 3 && error >= 0; fd++)
    if (streams[fd] != fd) error = SYS(dup3, streams[fd], fd, 0);
  if (error >= 0) error = execute_program(command, variables);
  SYS(write, errors, &error, sizeof error);
  quit(127);
}

// Passes on a part of the output. Returns false at its end.
static bool relay(int fd, char kind, bool is_submission) {
  long length = SYS(read, fd, outgoing + HEADER, 1 << 16);
  if (length <= 0) return length == -EINTR;
  for (long at = 0; is_submission && at < length && submission.length < sizeof submission.output; at++)
    submission.output[submission.length++] = outgoing[HEADER + at];
  send_frame(kind, length);
  return true;
}

// Returns the exit code once the command has ended and closed its output.
static int await_command(long child, struct pollfd all[3], bool is_submission) {
  int status = -1;
  unsigned long ending = ending_signals(), received = 0;
  while (status < 0 || all[1].fd >= 0 || all[2].fd >= 0) {
    if (poll_all(all, 3, -1) < 0) quit(1);
    struct signalfd_siginfo signal;
    while (SYS(read, all[0].fd, &signal, sizeof signal) > 0) {
      // A terminal signals the entire process group.
      bool has_received = signal.ssi_code == SI_KERNEL && signal.ssi_signo != SIGHUP;
      bool had_ended = status >= 0;
      if (!had_ended) SYS(wait4, child, &status, WNOHANG, 0);
      if (status < 0 && signal.ssi_signo != SIGCHLD && !has_received) SYS(kill, child, signal.ssi_signo);
      if (!(ending & BIT(signal.ssi_signo))) continue;
      received |= BIT(signal.ssi_signo);
      // A command that has only just failed may have trapped this signal.
      if (had_ended || status == 0) fatal_signal = signal.ssi_signo;
    }
    for (int at = 1; at < 3; at++) {
      if (!all[at].revents || relay(all[at].fd, '0' + at, is_submission)) continue;
      SYS(close, all[at].fd);
      all[at].fd = -1;
    }
  }
  last_signal = status & 127;
  if (last_signal && received & BIT(last_signal)) fatal_signal = last_signal;
  return last_signal ? 128 + last_signal : status >> 8 & 255;
}

static void run_command(size_t length) {
  static char *fields[FIELDS_MAX + 1];
  size_t count = 0;
  for (size_t at = 0; at < length && count < FIELDS_MAX; at += length_of(incoming + at) + 1)
    fields[count++] = incoming + at;
  fields[count] = NULL;
  // The mode, the directory, the number of words, the words, an empty field, and the variables.
  size_t last = count > 4 ? 3 + number_of(fields[2]) : 0;
  if (last <= 3 || last >= count || count == FIELDS_MAX) return disconnect();
  fields[last] = NULL;
  if (*fields[0] == 'e') {
    restore_mask();
    execute_program(fields + 3, fields + last + 1);
    // The command's own process reports the error. A query can be repeated.
    is_visible = false;
    return disconnect();
  }
  bool is_captured = *fields[0] == 'c', is_submission = *fields[0] == 's';

  unsigned long before, signals = BIT(SIGCHLD) | BIT(SIGTERM) | BIT(SIGHUP) | BIT(SIGUSR1) | BIT(SIGUSR2) |
                                  BIT(SIGINT) | BIT(SIGQUIT);
  reset_signal(SIGCHLD);
  SYS(rt_sigprocmask, SIG_BLOCK, &signals, &before, sizeof signals);
  long receiver = SYS(signalfd4, -1, &signals, sizeof signals, O_CLOEXEC | O_NONBLOCK);
  int pipes[3][2] = {{-1, -1}, {-1, -1}, {-1, -1}};
  long streams[] = {is_captured ? SYS(openat, AT_FDCWD, "/dev/null", O_RDONLY | O_CLOEXEC) : 0, 1, 2};
  long error = receiver < 0 ? receiver : SYS(pipe2, pipes[0], O_CLOEXEC);
  for (int fd = 1; fd <= (is_captured ? 2 : is_submission) && !error; fd++) {
    error = SYS(pipe2, pipes[fd], O_CLOEXEC);
    streams[fd] = pipes[fd][1];
  }
  long child = error ? error : SYS(clone, SIGCHLD);
  if (child == 0) execute(fields[1], fields + 3, fields + last + 1, streams, pipes[0][1]);
  for (int at = 0; at < 3; at++) SYS(close, pipes[at][1]);
  if (is_captured) SYS(close, streams[0]);

  int code = 0;
  struct pollfd all[] = {{receiver, POLLIN, 0}, {pipes[1][0], POLLIN, 0}, {pipes[2][0], POLLIN, 0}};
  if (child < 0) error = child;
  else {
    SYS(read, pipes[0][0], &error, sizeof error);
    code = await_command(child, all, is_submission);
  }
  for (int at = 0; at < 3; at++) SYS(close, all[at].fd);
  SYS(close, pipes[0][0]);
  if (fatal_signal && !is_submission) finish(code);
  is_visible |= !is_captured && !error;
  if (is_submission && !error) submission.has_run = true, submission.code = code;
  add_number(error ? -error : code);
  send_fields(error ? 'f' : 'x');
  // No signal may end the client before it has printed the job's ID.
  if (submission.has_run) {
    unsigned long ending = ending_signals();
    interrupts = SYS(signalfd4, -1, &ending, sizeof ending, O_CLOEXEC);
    before |= ending;
  }
  SYS(rt_sigprocmask, SIG_SETMASK, &before, 0, sizeof before);
}
