// Provides system calls, registers and strings without a C library, so that one small static
// program runs on every distribution. A failed call returns its negated error number.

// The headers of RHEL 8 use size_t without defining it.
#include <stdbool.h>
#include <stddef.h>

#include <asm/ptrace.h>
#include <asm/stat.h>
#include <asm/statfs.h>
#include <asm/unistd.h>
#include <linux/audit.h>
#include <linux/capability.h>
#include <linux/elf.h>
#include <linux/errno.h>
#include <linux/fcntl.h>
#include <linux/filter.h>
#include <linux/fs.h>
#include <linux/mman.h>
#include <linux/prctl.h>
#include <linux/ptrace.h>
#include <linux/sched.h>
#include <linux/seccomp.h>
#include <linux/signal.h>
#include <linux/stat.h>
#include <linux/time.h>
#include <linux/uio.h>
#include <linux/utsname.h>
#include <linux/wait.h>

enum { MAY_WRITE = 2, MAY_READ = 4, UTIME_OMIT = (1 << 30) - 2 };
enum { ERESTARTSYS = 512, ERESTART_RESTARTBLOCK = 516, OVERFLOW_ID = 65534 };

#define COUNT(array) (sizeof(array) / sizeof *(array))
#define ADD(place, amount) __atomic_add_fetch(&(place), amount, __ATOMIC_SEQ_CST)
#define SYS(name, ...) SYS_(__NR_##name, __VA_ARGS__, 0, 0, 0, 0, 0, 0)
#define SYS_(number, a, b, c, d, e, f, ...) \
  system_call(number, (long)(a), (long)(b), (long)(c), (long)(d), (long)(e), (long)(f))

#if defined __x86_64__
enum { ARCHITECTURE = AUDIT_ARCH_X86_64 };
enum { RESULT = 10, NUMBER = 15, COUNTER = 16, STACK = 19, REGISTERS = 27, INSTRUCTION_BYTES = 2 };
static const int argument_registers[] = {14, 13, 12, 7, 9, 8};
__asm__(".text\n.globl _start\n_start: mov %rsp, %rdi\ncall start");
__asm__(".text\n.globl end_handler\nend_handler: mov $15, %eax\nsyscall");

static long system_call(long number, long a, long b, long c, long d, long e, long f) {
  register long r10 __asm__("r10") = d, r8 __asm__("r8") = e, r9 __asm__("r9") = f;
  __asm__ volatile("syscall"
                   : "+a"(number)
                   : "D"(a), "S"(b), "d"(c), "r"(r10), "r"(r8), "r"(r9)
                   : "rcx", "r11", "memory");
  return number;
}
#elif defined __aarch64__
enum { ARCHITECTURE = AUDIT_ARCH_AARCH64 };
enum { RESULT = 0, NUMBER = 8, COUNTER = 32, STACK = 31, REGISTERS = 34, INSTRUCTION_BYTES = 4 };
static const int argument_registers[] = {0, 1, 2, 3, 4, 5};
__asm__(".text\n.globl _start\n_start: mov x0, sp\nbl start");
__asm__(".text\n.globl end_handler\nend_handler: mov x8, #139\nsvc 0");

static long system_call(long number, long a, long b, long c, long d, long e, long f) {
  register long x8 __asm__("x8") = number, x0 __asm__("x0") = a, x1 __asm__("x1") = b;
  register long x2 __asm__("x2") = c, x3 __asm__("x3") = d, x4 __asm__("x4") = e;
  register long x5 __asm__("x5") = f;
  __asm__ volatile("svc 0"
                   : "+r"(x0)
                   : "r"(x8), "r"(x1), "r"(x2), "r"(x3), "r"(x4), "r"(x5)
                   : "memory");
  return x0;
}

// The atomic operations of libgcc call this to detect optional instructions.
unsigned long __getauxval(unsigned long type __attribute__((unused))) { return 0; }
#else
#error "the recorder supports only x86-64 and arm64"
#endif

typedef struct { long words[REGISTERS]; } Registers;
#define ARGUMENT(registers, index) ((registers).words[argument_registers[index]])

static long access_registers(int request, int tid, struct iovec *all) {
  long error = SYS(ptrace, request, tid, NT_PRSTATUS, all);
#ifdef __x86_64__
  // User Mode Linux has no register sets, and no 32-bit processes.
  if (error == -EIO)
    return SYS(ptrace, request == PTRACE_GETREGSET ? PTRACE_GETREGS : PTRACE_SETREGS, tid, 0, all->iov_base);
#endif
  return error;
}

// Returns -ENOEXEC for a 32-bit process.
static long get_registers(int tid, Registers *registers) {
  struct iovec all = {registers, sizeof *registers};
  long error = access_registers(PTRACE_GETREGSET, tid, &all);
  return error ? error : all.iov_len == sizeof *registers ? 0 : -ENOEXEC;
}

static void set_registers(int tid, Registers registers) {
  struct iovec all = {&registers, sizeof registers};
  access_registers(PTRACE_SETREGSET, tid, &all);
}

static void set_call(int tid, Registers registers, int number) {
#ifdef __aarch64__
  struct iovec one = {&number, sizeof number};
  SYS(ptrace, PTRACE_SETREGSET, tid, NT_ARM_SYSTEM_CALL, &one);
#else
  registers.words[NUMBER] = number;
#endif
  set_registers(tid, registers);
}

// Replaces the call at whose entry a thread has stopped. The further arguments are 0.
static void replace_call(int tid, Registers registers, int number, long first, long second, long third) {
  for (int at = 0; at < 6; at++) ARGUMENT(registers, at) = (long[6]){first, second, third}[at];
  registers.words[NUMBER] = number;
  set_call(tid, registers, number);
}

// Gives that call its result, without a further stop.
static void skip_call(int tid, Registers registers, long result) {
  registers.words[RESULT] = result;
  set_call(tid, registers, -1);
}

// Calls rt_sigreturn.
void end_handler(void);

static void set_handler(int signal, void (*handler)(void)) {
  long action[] = {(long)handler, SA_RESTART | SA_RESTORER, (long)end_handler, 0};
  SYS(rt_sigaction, signal, action, 0, sizeof *action);
}

// Lets a thread repeat the call at whose entry it had these registers.
static void repeat_call(int tid, Registers registers) {
  registers.words[COUNTER] -= INSTRUCTION_BYTES;
#ifdef __x86_64__
  registers.words[RESULT] = registers.words[NUMBER];
  registers.words[NUMBER] = -1;
#endif
  set_registers(tid, registers);
}

static long read_memory(int tid, long address, void *to, size_t size) {
  struct iovec local = {to, size}, remote = {(void *)address, size};
  return SYS(process_vm_readv, tid, &local, 1, &remote, 1);
}

static long write_memory(int tid, long address, const void *from, size_t size) {
  struct iovec local = {(void *)from, size}, remote = {(void *)address, size};
  return SYS(process_vm_writev, tid, &local, 1, &remote, 1);
}

static void *allocate(size_t size, int sharing) {
  long at = SYS(mmap, 0, size, PROT_READ | PROT_WRITE, sharing | MAP_ANONYMOUS | MAP_NORESERVE, -1);
  return at < 0 ? NULL : (void *)at;
}

static __attribute__((noreturn)) void quit(int code) {
  for (;;) SYS(exit_group, code);
}

// The compiler may generate calls of these two.
void *memcpy(void *to, const void *from, size_t size) {
  for (size_t at = 0; at < size; at++) ((volatile char *)to)[at] = ((const char *)from)[at];
  return to;
}

void *memset(void *to, int byte, size_t size) {
  for (size_t at = 0; at < size; at++) ((volatile char *)to)[at] = byte;
  return to;
}

// Has capacity for a directory and a relative path of PATH_MAX bytes each, and a prefix in /proc.
typedef char Path[2 * PATH_MAX + 64];

static size_t length_of(const char *text) {
  size_t length = 0;
  while (text[length]) length++;
  return length;
}

// Copies a string, and returns the end of the copy.
static char *put(char *to, const char *text) {
  while ((*to = *text++)) to++;
  return to;
}

static char *put_number(char *to, unsigned long number) {
  if (number > 9) to = put_number(to, number / 10);
  return put(to, (char[]){'0' + number % 10, 0});
}

static long number_of(const char *text) {
  unsigned long number = 0;
  while (*text >= '0' && *text <= '9') number = number * 10 + *text++ - '0';
  return number;
}

// Returns what follows a prefix, or NULL if the text has another.
static const char *after(const char *text, const char *prefix) {
  while (*prefix)
    if (*text++ != *prefix++) return NULL;
  return text;
}

static bool equals(const char *text, const char *other) {
  return (text = after(text, other)) && !*text;
}

// Returns the rest of a path in a directory, which is empty or starts with a slash, or else NULL.
static const char *inside(const char *path, const char *directory) {
  const char *rest = *directory ? after(path, directory) : NULL;
  return rest && (!*rest || *rest == '/') ? rest : NULL;
}

static const char *base_name(const char *path) {
  const char *name = path;
  for (; *path; path++)
    if (*path == '/') name = path + 1;
  return name;
}

// Returns whether a path starts with one of the components, each of which ends with a space.
static bool starts_with_any(const char *path, const char *names) {
  while (*names) {
    const char *at = path;
    while (*names != ' ' && *names == *at) names++, at++;
    if (*names == ' ' && (!*at || *at == '/')) return true;
    while (*names++ != ' ') continue;
  }
  return false;
}

// Returns /proc/TID/NAME, followed by the descriptor unless it is negative. The buffer is reused.
static const char *proc_path(int tid, const char *name, int fd) {
  static char path[64];
  char *end = put(put(put_number(put(path, "/proc/"), tid), "/"), name);
  if (fd >= 0) put_number(end, fd);
  return path;
}

static long read_link(const char *path, char *to) {
  long length = SYS(readlinkat, AT_FDCWD, path, to, PATH_MAX);
  to[length < 0 ? 0 : length] = 0;
  return length;
}

static bool has_mount_flag(const char *path, int flag) {
  struct statfs system;
  return !SYS(statfs, path, &system) && system.f_flags & flag;
}

// Reads the start of a file as a string.
static long read_start(int directory, const char *path, char *to, size_t size) {
  long fd = SYS(openat, directory, path, O_RDONLY | O_NONBLOCK);
  long length = fd < 0 ? fd : SYS(read, fd, to, size - 1);
  if (fd >= 0) SYS(close, fd);
  to[length < 0 ? 0 : length] = 0;
  return length;
}

typedef struct {
  __u64 inode, next;
  __u16 size;
  __u8 type;
  char name[];
} DirectoryEntry;
