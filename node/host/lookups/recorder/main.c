// [MISS-1] Runs a command, and records what its processes do to files:
//   recorder --task|--moved-task|--step PROGRAM ARGUMENT...
//   recorder --check        exits with 0
//   recorder --mount ...    see mounts.h
// It starts in the task's directory. The command keeps the id, parent, signals and descriptors of
// this process, and the tracer is not its child. If tracing fails, the command runs nevertheless,
// unless the task is checked or linked inputs remain.
//
// The headers are the parts of this program. Each uses only those before it.

#include "system.h"
#include "containers.h"
#include "record.h"
#include "space.h"
#include "paths.h"
#include "logs.h"
#include "listings.h"
#include "change-times.h"
#include "crossings.h"
#include "attributes.h"
#include "modes.h"
#include "stubs.h"
#include "link-list.h"
#include "link-readers.h"
#include "link-copy.h"
#include "filter.h"
#include "thread.h"
#include "calls.h"
#include "signals.h"
#include "dispatch.h"
#include "linked.h"
#include "supply.h"
#include "layers.h"
#include "peers.h"
#include "datagrams.h"
#include "connections.h"
#include "resolvers.h"
#include "restarts.h"
#include "tracer.h"
#include "mounts.h"

static const char *variable(const char *prefix) {
  for (char **one = environment; *one; one++)
    if (after(*one, prefix) && length_of(*one) < PATH_MAX) return after(*one, prefix);
  return "";
}

static bool has_option(const char *option) {
  for (const char *at = variable("GRIDNODE_RECORD_LOOKUPS="); *at; at++)
    if (after(at, option)) return true;
  return false;
}

static __attribute__((noreturn)) void fail(int code, const char *message) {
  SYS(write, 2, message, length_of(message));
  quit(code);
}

// The reader of a pipe would otherwise wait for the tracer.
static void close_inherited(int kept, int also_kept) {
  int directory = SYS(openat, AT_FDCWD, "/proc/self/fd", O_RDONLY);
  for (long size; (size = SYS(getdents64, directory, entry_buffer, sizeof entry_buffer)) > 0;) {
    DirectoryEntry *entry;
    for (long at = 0; at < size; at += entry->size) {
      entry = (DirectoryEntry *)(entry_buffer + at);
      int fd = number_of(entry->name);
      if (fd != directory && fd != own_fd && fd != log_fd && fd != kept && fd != also_kept)
        SYS(close, fd);
    }
  }
  SYS(close, directory);
}

static bool prepare_tracer(const char *mode) {
  static Path path;
  home = variable("HOME=");
  real_top = variable("GRIDNODE_VIEW_OF=");
  shared = allocate(sizeof *shared, MAP_SHARED);
  senders = allocate(sizeof *senders, MAP_SHARED);
  watches = allocate(sizeof *watches, MAP_SHARED);
  destinations = allocate(sizeof *destinations, MAP_SHARED);
  lock_fd = SYS(memfd_create, "lock");
  order_fd = SYS(openat, AT_FDCWD, ".gridnode-order", O_RDONLY);
  // /proc may belong to another PID namespace.
  read_link("/proc/self", path);
  if (!shared || !senders || !watches || !destinations || lock_fd < 0 ||
      (order_fd < 0 && order_fd != -ENOENT) ||
      number_of(path) != SYS(getpid, 0) || SYS(getcwd, top, PATH_MAX) < 0 ||
      SYS(newfstatat, AT_FDCWD, ".", &top_status) || SYS(fstat, own_fd, &own_status))
    return false;
  if (!load_stubs()) return false;
  // An earlier run in this directory may have been killed with the claim.
  if (stub_list && !equals(mode, "--step")) release_stubs();
  if (links && !watch_readers(!equals(mode, "--step"))) return false;
  SYS(newfstatat, own_fd, "lookups-intact", &staged_status);
  could_gain_privileges = !SYS(prctl, PR_GET_NO_NEW_PRIVS);
  watch_signals(equals(mode, "--step"));
  // The other nodes may connect to this one before it listens.
  if (is_step) return announce_node(), true;
  watch_space();
  emit(FULL, "/");
  emit(FULL, "/space");
  emit(FULL, "/modes");
  put(put(path, home), "/.");
  if (*home == '/') emit(HOME, path);
  if (equals(mode, "--moved-task")) emit(DIRECTORY, top);
  return true;
}

static void run_tracer(const char *mode, int input, int output) {
  int pid = SYS(getpid, 0);
  close_inherited(input, output);
  // Stopping or killing the command's process group does not affect the tracer.
  SYS(setpgid, 0, 0);
  if (!prepare_tracer(mode)) return;
  SYS(write, output, &pid, sizeof pid);
  if (SYS(read, input, &pid, 1) != 1 || SYS(ptrace, PTRACE_SEIZE, command_pid, 0, TRACE_OPTIONS))
    return;
  SYS(write, output, "", 1);
  trace();
}

static bool start_tracer(const char *mode) {
  int up[2], down[2], tracer;
  __u64 all = -1, mask, child_signal = 1 << (SIGCHLD - 1);
  if (SYS(pipe2, up, O_CLOEXEC) || SYS(pipe2, down, O_CLOEXEC)) return false;
  // The tracer keeps this mask, because schedulers signal all processes of a task.
  SYS(rt_sigprocmask, SIG_SETMASK, &all, &mask, sizeof all);
  long child = SYS(clone, SIGCHLD);
  if (child == 0) {
    if (SYS(clone, SIGCHLD) == 0) run_tracer(mode, down[0], up[1]);
    quit(0);
  }
  SYS(close, up[1]);
  if (child > 0) SYS(wait4, child);
  SYS(rt_sigtimedwait, &child_signal, 0, &(struct timespec){0}, sizeof all);
  SYS(rt_sigprocmask, SIG_SETMASK, &mask, 0, sizeof all);
  if (SYS(read, up[0], &tracer, sizeof tracer) != sizeof tracer) return false;
  SYS(prctl, PR_SET_PTRACER, tracer);
  return SYS(write, down[1], "", 1) == 1 && SYS(read, up[0], &tracer, 1) == 1;
}

// [PRIVATE-6] Exits unless record.sh replaces all links by copies.
static void copy_before_start(void) {
  const char *words[] = {"/bin/sh", ".gridnode/record", "--copy", NULL};
  long child = SYS(clone, SIGCHLD);
  if (child == 0) quit(SYS(execve, *words, words, environment));
  if (child > 0) SYS(wait4, child);
  links = NULL;
  if (has_entry(own_fd, "record-copied")) return;
  set_conflict("a process could not be traced\n");
  quit(125);
}

__attribute__((used)) void start(long *stack) {
  char **words = (char **)stack + 1;
  environment = words + *stack + 1;
  if (*stack == 2 && equals(words[1], "--check")) quit(0);
  if (*stack < 3) fail(2, "usage: recorder --task|--moved-task|--step PROGRAM ARGUMENT...\n");
  if (equals(words[1], "--mount")) mount_and_run(words + 2, environment);
  bool is_task = !equals(words[1], "--step");
  // A step that the task itself has started is already traced.
  if (is_task || SYS(prctl, PR_IS_RECORDED) != -EALREADY) {
    own_fd = SYS(openat, AT_FDCWD, ".gridnode", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    command_pid = SYS(getpid, 0);
    may_stop = has_option(",stops");
    is_checked = has_option(",required");
    is_at_home = has_option(",local");
    network = has_option(",offline") ? OFFLINE : has_option(",gated") ? GATED : has_option(",open") ? OPEN_NETWORK : UNDECLARED;
    count_owner_groups();
    if (!load_links() || (links && !recognizes_links())) copy_before_start();
    bool is_first_run = links && is_task && !has_entry(own_fd, "record-traced");
    bool starts_record = is_task && !has_entry(own_fd, "lookups");
    bool is_traced = (!is_first_run || set_traced()) && open_log(is_task) &&
                     start_tracer(words[1]) && install_filter();
    // The other markers may already have their blocks.
    bool is_full = !is_traced && is_exhaustion(create_marker("lookups-probe"));
    if (is_full) set_exhausted("record");
    if (links && !is_traced) {
      if (is_first_run) SYS(unlinkat, own_fd, "record-traced");
      if (!is_checked) copy_before_start();
    }
    if (!is_traced && !set_incomplete())
      fail(125, "gridnode: the command cannot start: .gridnode is not writable\n");
    // [MISS-6] An incomplete record would also fail the jobs that need none.
    if (!is_traced && starts_record) SYS(unlinkat, own_fd, "lookups");
    // [ISOLATE-3] Nothing would judge the connections of a checked task.
    if (!is_traced && is_checked) {
      if (is_task && !is_full) create_marker("record-refused");
      fail(125, "gridnode: the task cannot start: its file accesses cannot be recorded\n");
    }
  }
  long error = SYS(execve, words[2], words + 2, environment);
  words[1] = "/bin/sh";
  if (error == -ENOEXEC) SYS(execve, words[1], words + 1, environment);
  if (error == -ENOENT) fail(127, "gridnode: the job's script or its interpreter was not found\n");
  fail(126, "gridnode: the job's script cannot be executed\n");
}
