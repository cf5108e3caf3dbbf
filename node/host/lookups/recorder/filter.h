// Lists the system calls that concern files, and installs the seccomp filter that stops at them.

typedef enum {
  OPEN, OPEN_HOW, CREAT, STAT, ACCESS, EXECUTE, LIST, LOCK, RESIZE,
  TRUNCATE, CHMOD, TOUCH, MKDIR, MAKE, LINK, RENAME, REMOVE,
  TRACE, CLONE, CHANGE_ROOT, SET_TRACER, CREATE_RING, LIST_GROUPS,
} Action;

// AT: a descriptor precedes each path. NO_FOLLOW: the call acts on a link itself.
enum { AT = 1, NO_FOLLOW = 2 };
// The call returns a file's status, or changes its owner or another attribute.
enum { STATUS = 4, OWNER = 8, ATTRIBUTE = 16 };
// The call stops only in a task with linked inputs, or only in a process that has opened one.
enum { IF_LINKED = 32, IF_OPENED = 64 };

typedef struct {
  short number;
  __u8 action, traits;
  // The positions of arguments, from 1. `flags` are those of the AT_ or RENAME_ family.
  __u8 path, flags;
} Call;

static const Call calls[] = {
  {__NR_openat, OPEN, AT, 2, 0},
  {__NR_newfstatat, STAT, AT | STATUS, 2, 4},
  {__NR_statx, STAT, AT | STATUS, 2, 3},
  {__NR_getdents64, LIST, 0, 0, 0},
  {NR_OPENAT2, OPEN_HOW, AT, 2, 0},
  {__NR_faccessat, ACCESS, AT, 2, 0},
  {NR_FACCESSAT2, ACCESS, AT, 2, 4},
  {__NR_readlinkat, STAT, AT | NO_FOLLOW, 2, 0},
  {__NR_chdir, STAT, 0, 1, 0},
  {__NR_statfs, STAT, 0, 1, 0},
  {__NR_getxattr, STAT, 0, 1, 0},
  {__NR_listxattr, STAT, 0, 1, 0},
  {__NR_setxattr, STAT, ATTRIBUTE, 1, 0},
  {__NR_inotify_add_watch, STAT, 0, 2, 0},
  {__NR_fchownat, STAT, AT | OWNER, 2, 5},
  {__NR_execve, EXECUTE, 0, 1, 0},
  {__NR_execveat, EXECUTE, AT, 2, 5},
  {__NR_flock, LOCK, 0, 0, 0},
  {__NR_fcntl, LOCK, 0, 0, 0},
  {__NR_ftruncate, RESIZE, 0, 0, 0},
  {__NR_fallocate, RESIZE, 0, 0, 0},
  {__NR_truncate, TRUNCATE, 0, 1, 0},
  {__NR_fchmodat, CHMOD, AT, 2, 0},
  {NR_FCHMODAT2, CHMOD, AT, 2, 4},
  {__NR_utimensat, TOUCH, AT, 2, 4},
  {__NR_mkdirat, MKDIR, AT | NO_FOLLOW, 2, 0},
  {__NR_mknodat, MAKE, AT | NO_FOLLOW, 2, 0},
  {__NR_symlinkat, MAKE, AT | NO_FOLLOW, 3, 0},
  {__NR_linkat, LINK, AT | NO_FOLLOW, 2, 5},
  {__NR_renameat, RENAME, AT | NO_FOLLOW, 2, 0},
  {__NR_renameat2, RENAME, AT | NO_FOLLOW, 2, 5},
  {__NR_unlinkat, REMOVE, AT | NO_FOLLOW, 2, 0},
  {__NR_ptrace, TRACE, 0, 0, 0},
  {__NR_clone, CLONE, 0, 0, 0},
  {__NR_mount, CHANGE_ROOT, 0, 0, 0},
  {__NR_umount2, CHANGE_ROOT, 0, 0, 0},
  {NR_MOVE_MOUNT, CHANGE_ROOT, 0, 0, 0},
  {__NR_setns, CHANGE_ROOT, 0, 0, 0},
  {__NR_chroot, CHANGE_ROOT, 0, 0, 0},
  {__NR_pivot_root, CHANGE_ROOT, 0, 0, 0},
  {__NR_prctl, SET_TRACER, 0, 0, 0},
  {NR_IO_URING_SETUP, CREATE_RING, 0, 0, 0},
  {__NR_getgroups, LIST_GROUPS, 0, 0, 0},
  {__NR_lsetxattr, STAT, ATTRIBUTE | NO_FOLLOW, 1, 0},
  {__NR_removexattr, STAT, ATTRIBUTE, 1, 0},
  {__NR_lremovexattr, STAT, ATTRIBUTE | NO_FOLLOW, 1, 0},
  {NR_SETXATTRAT, STAT, IF_LINKED | ATTRIBUTE | AT, 2, 3},
  {NR_REMOVEXATTRAT, STAT, IF_LINKED | ATTRIBUTE | AT, 2, 3},
  {NR_FILE_SETATTR, STAT, IF_LINKED | ATTRIBUTE | AT, 2, 5},
  {__NR_fstat, STAT, IF_OPENED | STATUS, 1, 0},
  {__NR_fchmod, CHMOD, IF_OPENED, 1, 0},
  {__NR_fchown, STAT, IF_OPENED | OWNER, 1, 0},
  {__NR_fsetxattr, STAT, IF_OPENED | ATTRIBUTE, 1, 0},
  {__NR_fremovexattr, STAT, IF_OPENED | ATTRIBUTE, 1, 0},
  {__NR_ioctl, STAT, IF_OPENED | ATTRIBUTE, 1, 0},
#ifdef __x86_64__
  {__NR_open, OPEN, 0, 1, 0},
  {__NR_creat, CREAT, 0, 1, 0},
  {__NR_stat, STAT, STATUS, 1, 0},
  {__NR_lstat, STAT, NO_FOLLOW | STATUS, 1, 0},
  {__NR_access, ACCESS, 0, 1, 0},
  {__NR_readlink, STAT, NO_FOLLOW, 1, 0},
  {__NR_chown, STAT, OWNER, 1, 0},
  {__NR_lchown, STAT, NO_FOLLOW | OWNER, 1, 0},
  {__NR_getdents, LIST, 0, 0, 0},
  {__NR_chmod, CHMOD, 0, 1, 0},
  {__NR_utime, TOUCH, 0, 1, 0},
  {__NR_utimes, TOUCH, 0, 1, 0},
  {__NR_futimesat, TOUCH, AT, 2, 0},
  {__NR_mkdir, MKDIR, NO_FOLLOW, 1, 0},
  {__NR_mknod, MAKE, NO_FOLLOW, 1, 0},
  {__NR_symlink, MAKE, NO_FOLLOW, 2, 0},
  {__NR_link, LINK, NO_FOLLOW, 1, 0},
  {__NR_rename, RENAME, NO_FOLLOW, 1, 0},
  {__NR_unlink, REMOVE, NO_FOLLOW, 1, 0},
  {__NR_rmdir, REMOVE, NO_FOLLOW, 1, 0},
#endif
};

// prctl with this unassigned option fails with EALREADY under the filter.
enum { PR_IS_RECORDED = 0x67726964 };
enum { COMPAT_OPEN = 5, X32_BIT = 0x40000000 };

static struct sock_filter program[256];
static int program_size;

static void add_statement(int code, __u32 value) {
  program[program_size++] = (struct sock_filter)BPF_STMT(code, value);
}

#define LOAD(field) add_statement(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, field))

static void return_if(int test, __u32 value, __u32 verdict) {
  program[program_size++] = (struct sock_filter)BPF_JUMP(BPF_JMP | test, value, 0, 1);
  add_statement(BPF_RET, verdict);
}

// Adds the tests of a call's arguments, and returns the verdict for the case that none applies.
static __u32 add_conditions(const Call *call) {
  static const int locks[] = {F_GETLK, F_SETLK, F_SETLKW, F_OFD_GETLK, F_OFD_SETLK, F_OFD_SETLKW};
  switch (call->number) {
  case __NR_newfstatat:
  case __NR_statx:
    // This is how libraries implement fstat.
    LOAD(args[0]);
    return_if(BPF_JEQ, AT_FDCWD, SECCOMP_RET_TRACE);
    LOAD(args[call->flags - 1]);
    return_if(BPF_JSET, AT_EMPTY_PATH, SECCOMP_RET_ALLOW);
    return SECCOMP_RET_TRACE;
  case __NR_fcntl:
    LOAD(args[1]);
    for (size_t at = 0; at < COUNT(locks); at++) return_if(BPF_JEQ, locks[at], SECCOMP_RET_TRACE);
    return SECCOMP_RET_ALLOW;
  case __NR_clone:
    LOAD(args[0]);
    return_if(BPF_JSET, CLONE_UNTRACED, SECCOMP_RET_TRACE);
    return SECCOMP_RET_ALLOW;
  case __NR_prctl:
    LOAD(args[0]);
    return_if(BPF_JEQ, PR_IS_RECORDED, SECCOMP_RET_ERRNO | EALREADY);
    return_if(BPF_JEQ, PR_SET_PTRACER, SECCOMP_RET_TRACE);
    return SECCOMP_RET_ALLOW;
  case __NR_getgroups:
    return owner_group_count ? SECCOMP_RET_TRACE : SECCOMP_RET_ALLOW;
  default:
    return SECCOMP_RET_TRACE;
  }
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
  for (const Call *call = calls; call < calls + COUNT(calls); call++) {
    if (call->traits & IF_OPENED || (call->traits & IF_LINKED && !links)) continue;
    int test = program_size;
    add_statement(BPF_JMP | BPF_JEQ, call->number);
    add_statement(BPF_RET, add_conditions(call));
    program[test].jf = program_size - test - 1;
  }
  add_statement(BPF_RET, SECCOMP_RET_ALLOW);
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
    if (call->number != __NR_ioctl && (call->action <= OPEN_HOW || call->traits & (IF_OPENED | STATUS)))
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

// Returns whether only that filter stops at the call, which is then not part of the record.
static bool is_on_descriptor(const Call *call, const Registers *entry) {
  return call->traits & IF_OPENED ||
         (call->traits & STATUS && call->flags && (int)ARGUMENT(*entry, 0) != AT_FDCWD &&
          ARGUMENT(*entry, call->flags - 1) & AT_EMPTY_PATH);
}
