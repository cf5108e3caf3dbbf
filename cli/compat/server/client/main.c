// The client of the command server (../README.md). A wrapper starts it as
//
//   client LAUNCHER compat --dir SITE --as COMMAND -- ARGUMENT...
//
// Invariant: it executes that command line itself, as the wrapper would have, if and only if the
// connection ends before the caller could see anything of the command.

#include "../../../../node/host/lookups/recorder/system.h"
#include <asm/ioctls.h>
#include <asm/termios.h>
#include <linux/keyctl.h>
#include <linux/poll.h>
#include <linux/signalfd.h>
#include <linux/un.h>

enum { LAUNCHER = 1, SITE = 4, COMMAND = 6, FIRST_ARGUMENT = 8 };
static char **words, **environment;

#include "frames.h"
#include "identity.h"
#include "connect.h"
#include "run.h"

static void report(const char *text) {
  const char *parts[] = {base_name(words[COMMAND]), ": ", text, "\n"};
  for (size_t at = 0; at < COUNT(parts); at++) print(2, parts[at], length_of(parts[at]));
}

static __attribute__((noreturn)) void fail(int code, const char *text) {
  report(text);
  finish(code);
}

static __attribute__((noreturn)) void fall_back(void) {
  restore_mask();
  SYS(execve, words[LAUNCHER], words + LAUNCHER, environment);
  fail(127, "error: cannot run gridnode");
}

// As in the command's own process, a closed pipe or terminal is no error.
static void show(int fd, const char *bytes, size_t length) {
  is_visible = true;
  long error = print(fd, bytes, length);
  if (!error || error == -EIO) return;
  if (!equals(base_name(words[COMMAND]), "sbatch")) {
    if (error == -EPIPE) quit(0);
    fail(1, "error: cannot write the output");
  }
  // Only Slurm's exit code tells the caller whether to submit the job again.
  static bool has_warned;
  if (fd == 1 && !has_warned) has_warned = true, report("warning: cannot write the output");
}

static __attribute__((noreturn)) void end_without_server(void) {
  if (!is_visible && last_signal) quit(128 + last_signal);
  if (!is_visible) fall_back();
  if (!submission.has_run) fail(1, "error: gridnode's command server has ended; repeat the command");
  if (submission.shown < submission.length)
    show(1, submission.output + submission.shown, submission.length - submission.shown);
  if (submission.code || !submission.length) finish(submission.code);
  fail(0, "warning: the job is queued, but may not be known to gridnode");
}

// Returns 0 for anything but a terminal, and otherwise one more than its width.
static long width_of(int fd) {
  struct winsize size;
  return SYS(ioctl, fd, TIOCGWINSZ, &size) ? 0 : size.ws_col + 1;
}

static bool build_request(void) {
  static Path directory;
  struct stat status;
  if (SYS(getcwd, directory, sizeof directory) < 0 || *directory != '/') return false;
  if (SYS(newfstatat, AT_FDCWD, ".", &status, 0)) return false;
  long mask = SYS(umask, 0), count = 0;
  SYS(umask, mask);
  char **arguments = words + FIRST_ARGUMENT;
  while (arguments[count]) count++;
  unsigned long numbers[] = {status.st_dev, status.st_ino, mask, SYS(getsid, 0), width_of(1), width_of(2), count};
  add_field(words[COMMAND]);
  add_field(directory);
  for (size_t at = 0; at < COUNT(numbers); at++) add_number(numbers[at]);
  for (char **word = arguments; *word; word++) add_field(*word);
  for (char **word = environment; *word; word++) add_field(*word);
  return !is_full;
}

__attribute__((used)) void start(long *stack) {
  words = (char **)stack + 1;
  environment = words + *stack + 1;
  if (*stack < FIRST_ARGUMENT) quit(2);
  SYS(rt_sigprocmask, SIG_BLOCK, &(unsigned long){BIT(SIGPIPE)}, &callers_mask, sizeof callers_mask);
  if (!may_use_server() || !build_request() || !connect_server()) fall_back();
  size_t length;
  if (receive_frame(&length, turn_seconds) != 'a') fall_back();
  send_fields('q');
  for (;;) {
    int kind = receive_frame(&length, SILENCE_SECONDS);
    if (kind == 'x') finish(number_of(incoming));
    else if (kind == 'r') run_command(length);
    else if (kind == '1' || kind == '2') show(kind - '0', incoming, length);
    else end_without_server();
    if (kind == '1' && submission.has_run) submission.shown += length;
  }
}
