// [OUTSIDE-2] Makes a process stop where it may send a datagram, without slowing its other descriptors.
//
// A filter cannot see the address of sendmsg, or the peer of write. So a process gets a further filter for
// the numbers of its datagram sockets. It cannot be removed, and also applies to later uses of a number.

// Any datagram socket can send to an address. One that is connected to an outside peer can also write.
typedef enum { ADDRESSED, WRITING } Reach;

enum { WATCHED_MAX = 6, ANY_DESCRIPTOR = -1, WATCHES_MAX = 4096, WATCH_ATTEMPTS_MAX = 3 };

// The descriptors of each reach. A count above the limit stands for all.
typedef struct { int counts[2], fds[2][WATCHED_MAX]; } Watch;

// A stop reports the data of the newest filter, which is an index of `all`. The first is empty.
static struct {
  __u32 count;
  Watch all[WATCHES_MAX];
} *watches;

static bool covers(const Watch *watch, Reach reach, int fd) {
  if (watch->counts[reach] > WATCHED_MAX) return true;
  for (int at = 0; at < watch->counts[reach]; at++)
    if (watch->fds[reach][at] == fd) return true;
  return false;
}

static const Watch *current_watch(void) {
  unsigned long data = 0;
  SYS(ptrace, PTRACE_GETEVENTMSG, caller, 0, &data);
  return &watches->all[data % WATCHES_MAX];
}

// Returns 0 at the limit.
static __u32 index_of_watch(const Watch *watch) {
  for (__u32 index = 1; index <= watches->count && index < WATCHES_MAX; index++) {
    size_t at = 0;
    while (at < sizeof *watch && ((char *)watch)[at] == ((char *)&watches->all[index])[at]) at++;
    if (at == sizeof *watch) return index;
  }
  __u32 index = ADD(watches->count, 1);
  if (index >= WATCHES_MAX) return 0;
  watches->all[index] = *watch;
  return index;
}

// The jumps of the filter lead to these labels.
enum { TO_ADDRESSED = 252, TO_WRITING, TO_ALLOW, TO_STOP };

static void add_jump(__u32 value, int if_equal, int otherwise) {
  program[program_size++] = (struct sock_filter)BPF_JUMP(BPF_JMP | BPF_JEQ, value, if_equal, otherwise);
}

static void set_label(int label) {
  for (int at = 0; at < program_size; at++) {
    if (program[at].jt == label) program[at].jt = program_size - at - 1;
    if (program[at].jf == label) program[at].jf = program_size - at - 1;
  }
}

static void build_watch_filter(const Watch *watch, __u32 index) {
  program_size = 0;
  LOAD(arch);
  add_jump(ARCHITECTURE, 0, TO_ALLOW);
  LOAD(nr);
  add_jump(NR_socket, TO_STOP, 0);
  add_jump(NR_connect, TO_STOP, 0);
  for (const Call *call = calls; call < calls + COUNT(calls); call++)
    if (call->traits & (IF_DATAGRAM | IF_CONNECTED))
      add_jump(call->number, call->traits & IF_DATAGRAM ? TO_ADDRESSED : TO_WRITING, 0);
  add_jump(NR_fcntl, 0, TO_ALLOW);
  LOAD(args[1]);
  add_jump(F_DUPFD, TO_ADDRESSED, 0);
  add_jump(F_DUPFD_CLOEXEC, TO_ADDRESSED, TO_ALLOW);
  // The first list continues with the second.
  for (Reach reach = ADDRESSED; reach <= WRITING; reach++) {
    set_label(TO_ADDRESSED + reach);
    LOAD(args[0]);
    if (watch->counts[reach] > WATCHED_MAX) add_jump(0, TO_STOP, TO_STOP);
    else
      for (int at = 0; at < watch->counts[reach]; at++) add_jump(watch->fds[reach][at], TO_STOP, 0);
  }
  set_label(TO_ALLOW);
  add_statement(BPF_RET, SECCOMP_RET_ALLOW);
  set_label(TO_STOP);
  add_statement(BPF_RET, SECCOMP_RET_TRACE | index);
}

typedef enum { IS_WATCHED, IS_REPEATED, CANNOT_WATCH } WatchOutcome;

// IS_REPEATED: the thread first installs the filter, and then enters its call again.
static WatchOutcome watch_descriptor(Thread *thread, Reach reach, int fd) {
  Watch watch = *current_watch();
  if (covers(&watch, reach, fd)) return thread->watch_attempts = 0, IS_WATCHED;
  if (fd == ANY_DESCRIPTOR || watch.counts[reach] == WATCHED_MAX) watch.counts[reach] = WATCHED_MAX + 1;
  else watch.fds[reach][watch.counts[reach]++] = fd;
  __u32 index = index_of_watch(&watch);
  if (!index || thread->watch_attempts++ == WATCH_ATTEMPTS_MAX) return thread->watch_attempts = 0, CANNOT_WATCH;
  build_watch_filter(&watch, index);
  insert_filter(thread);
  return IS_REPEATED;
}
