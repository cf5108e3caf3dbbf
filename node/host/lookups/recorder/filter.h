// [MISS-12] Generates the seccomp filter from the table of calls.

// The filter stops at a call unless it is local or free.
typedef enum { FOREIGN, EFFECT, OBSERVATION, LOCAL, FREE } Class;

// What the tracer does at a stop. REPORT notes the call if it succeeds.
typedef enum {
  REPORT,
  OPEN, OPEN_HOW, CREAT, STAT, ACCESS, EXECUTE, TRUNCATE, CHMOD, TOUCH, MKDIR, MAKE, LINK, RENAME, REMOVE,
  LIST, LOCK, RESIZE, TRACE, CLONE, CHANGE_ROOT, CONTROL, KILL, CREATE_RING, MAP_RING, LIST_GROUPS, NETWORK,
} Action;

// AT: a descriptor precedes each path. NO_FOLLOW: the call acts on a link itself.
enum { AT = 1, NO_FOLLOW = 2 };
// In place of a path, the call has a descriptor, or the address of a socket and its length.
enum { DESCRIPTOR = 4, ADDRESS = 8 };
// The call returns a file's status, or changes its owner or another attribute.
enum { STATUS = 16, OWNER = 32, ATTRIBUTE = 64 };
// The name of an extended attribute follows the path and its flags. Or the call lists these names.
enum { NAMED = 128, NAMES = 256 };
// A local call stops with the arguments of `add_conditions`, or in a process that has opened a linked input.
enum { SELECTED = 512, IF_OPENED = 1024 };
// Or on a datagram socket: on any, or on one with an outside peer. See datagrams.h.
enum { IF_DATAGRAM = 2048, IF_CONNECTED = 4096 };

typedef struct {
  const char *name;
  short number;
  __u8 class, action;
  __u16 traits;
  // The positions of arguments, from 1. `flags` are those of the AT_ or RENAME_ family.
  __u8 path, flags;
} Call;

#ifdef __x86_64__
#define BOTH(name, x86, arm64, ...) ROW(name, x86, __VA_ARGS__)
#define X86 ROW
#else
#define BOTH(name, x86, arm64, ...) ROW(name, arm64, __VA_ARGS__)
#define X86(...)
#endif

#define ROW(name, number, ...) NR_##name = number,
enum {
#include "call-table.h"
};
#undef ROW

#define ROW(call, number, ...) [number] = {.name = #call, number, __VA_ARGS__},
static const Call calls[] = {
#include "call-table.h"
};

static const Call *call_of(unsigned number) {
  static const Call unknown = {.number = -1, FOREIGN};
  return number < COUNT(calls) && calls[number].name ? &calls[number] : &unknown;
}

// prctl with this unassigned option fails with EALREADY under the filter.
enum { PR_IS_RECORDED = 0x67726964 };
enum { COMPAT_OPEN = 5, X32_BIT = 0x40000000 };
// The headers of RHEL 8 lack these.
enum { RING_ENTRIES_OFFSET = 0x10000000, NEW_LISTENER = 8, MSG_FASTOPEN = 0x20000000 };

static struct sock_filter program[512];
static int program_size;

static void add_statement(int code, __u32 value) {
  program[program_size++] = (struct sock_filter)BPF_STMT(code, value);
}

#define LOAD(field) add_statement(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, field))

static void return_if(int test, __u32 value, __u32 verdict) {
  program[program_size++] = (struct sock_filter)BPF_JUMP(BPF_JMP | test, value, 0, 1);
  add_statement(BPF_RET, verdict);
}

static __u32 stop_if(int argument, int test, __u32 value) {
  LOAD(args[argument]);
  return_if(test, value, SECCOMP_RET_TRACE);
  return SECCOMP_RET_ALLOW;
}

// Adds the tests of a call's arguments, and returns the verdict for the case that none applies.
static __u32 add_conditions(const Call *call) {
  static const int locks[] = {F_GETLK, F_SETLK, F_SETLKW, F_OFD_GETLK, F_OFD_SETLK, F_OFD_SETLKW};
  switch (call->number) {
  case NR_newfstatat:
  case NR_statx:
    // This is how libraries implement fstat.
    stop_if(0, BPF_JEQ, AT_FDCWD);
    LOAD(args[call->flags - 1]);
    return_if(BPF_JSET, AT_EMPTY_PATH, SECCOMP_RET_ALLOW);
    return SECCOMP_RET_TRACE;
  case NR_getgroups:
    return owner_group_count ? SECCOMP_RET_TRACE : SECCOMP_RET_ALLOW;
  case NR_fcntl:
    for (size_t at = 0; at < COUNT(locks); at++) stop_if(1, BPF_JEQ, locks[at]);
    return SECCOMP_RET_ALLOW;
  case NR_sendto:
    return stop_if(5, BPF_JGT, 0);
  // The types of datagram and raw sockets have this bit.
  case NR_socket:
    return stop_if(1, BPF_JSET, 2);
  case NR_sendmsg:
    return stop_if(2, BPF_JSET, MSG_FASTOPEN);
  case NR_sendmmsg:
    return stop_if(3, BPF_JSET, MSG_FASTOPEN);
  case NR_mmap:
    return stop_if(5, BPF_JEQ, RING_ENTRIES_OFFSET);
  case NR_clone:
    return stop_if(0, BPF_JSET, CLONE_UNTRACED);
  case NR_prctl:
    stop_if(0, BPF_JEQ, PR_SET_PTRACER);
    return_if(BPF_JEQ, PR_IS_RECORDED, SECCOMP_RET_ERRNO | EALREADY);
    return stop_if(0, BPF_JEQ, PR_SET_PDEATHSIG);
  // The listener of such a filter takes precedence over the tracer.
  case NR_seccomp:
    return stop_if(1, BPF_JSET, NEW_LISTENER);
  case NR_kill:
  case NR_tkill:
  case NR_rt_sigqueueinfo:
  case NR_pidfd_send_signal:
    return stop_if(1, BPF_JEQ, SIGKILL);
  case NR_tgkill:
  case NR_rt_tgsigqueueinfo:
    return stop_if(2, BPF_JEQ, SIGKILL);
  default:
    return call->class >= LOCAL && !(call->traits & SELECTED) ? SECCOMP_RET_ALLOW : SECCOMP_RET_TRACE;
  }
}

// Adds one test for each range of numbers with the same verdict.
static void add_calls(void) {
  int previous = -1;
  for (unsigned number = 0; number < COUNT(calls); number++) {
    int test = program_size;
    program[program_size++] = (struct sock_filter)BPF_JUMP(BPF_JMP | BPF_JGT, number, 0, 0);
    __u32 verdict = add_conditions(call_of(number));
    bool is_plain = program_size == test + 1;
    if (is_plain && previous >= 0 && program[previous + 1].k == verdict) {
      program[previous].k = number;
      program_size = test;
      continue;
    }
    add_statement(BPF_RET, verdict);
    program[test].jt = program_size - test - 1;
    previous = is_plain ? test : -1;
  }
  add_statement(BPF_RET, SECCOMP_RET_TRACE);
}

static bool install_filter(void) {
  LOAD(arch);
  program[program_size++] = (struct sock_filter)BPF_JUMP(BPF_JMP | BPF_JEQ, ARCHITECTURE, 6, 0);
  // The calls of a 32-bit program are not decoded. These stops mark the record as incomplete.
  LOAD(nr);
  return_if(BPF_JEQ, COMPAT_OPEN, SECCOMP_RET_TRACE);
  return_if(BPF_JEQ, COMPAT_OPENAT, SECCOMP_RET_TRACE);
  add_statement(BPF_RET, SECCOMP_RET_ALLOW);
  LOAD(nr);
  return_if(BPF_JSET, X32_BIT, SECCOMP_RET_ERRNO | ENOSYS);
  add_calls();
  struct sock_fprog filter = {program_size, program};
  // Before Linux 5.16, a filter without this flag enables mitigations that slow computation.
  return !SYS(prctl, PR_SET_NO_NEW_PRIVS, 1) &&
         !SYS(seccomp, SECCOMP_SET_MODE_FILTER, SECCOMP_FILTER_FLAG_SPEC_ALLOW, &filter);
}

// A stop reports the data of the newest filter, so an open shows whether a process has this one.
enum { DESCRIPTOR_FILTER = 1 };

// Builds the additional filter for a process that opens a linked input. It must fit on any stack.
static void build_descriptor_filter(void) {
  program_size = 0;
  LOAD(arch);
  add_statement(BPF_JMP | BPF_JEQ, ARCHITECTURE);
  LOAD(nr);
  for (const Call *call = calls; call < calls + COUNT(calls); call++)
    if (call->number != __NR_ioctl &&
        (call->action == OPEN || call->action == OPEN_HOW || call->traits & (IF_OPENED | STATUS)))
      add_statement(BPF_JMP | BPF_JEQ, call->number);
  program[program_size++] = (struct sock_filter)BPF_JUMP(BPF_JMP | BPF_JEQ, __NR_ioctl, 0, 3);
  LOAD(args[1]);
  add_statement(BPF_JMP | BPF_JEQ, FS_IOC_SETFLAGS);
  add_statement(BPF_JMP | BPF_JEQ, FS_IOC_FSSETXATTR);
  program[1].jf = program_size - 2;
  for (int at = 0; at < program_size; at++)
    if (BPF_CLASS(program[at].code) == BPF_JMP && !program[at].jf) program[at].jt = program_size - at;
  add_statement(BPF_RET, SECCOMP_RET_ALLOW);
  add_statement(BPF_RET, SECCOMP_RET_TRACE | DESCRIPTOR_FILTER);
}

static bool is_on_descriptor(const Call *call, const Registers *entry) {
  return call->traits & DESCRIPTOR ||
         (call->traits & STATUS && call->flags && (int)ARGUMENT(*entry, 0) != AT_FDCWD &&
          ARGUMENT(*entry, call->flags - 1) & AT_EMPTY_PATH);
}

static bool is_duplication(const Call *call, const Registers *entry) {
  int command = ARGUMENT(*entry, 1);
  if (call->number == NR_fcntl) return command == F_DUPFD || command == F_DUPFD_CLOEXEC;
  return call->traits == IF_DATAGRAM;
}
