// Makes raw system calls and prints their results, without the fields that may differ between sites.
//
//   calls list                    prints the call, name and kind of each case
//   calls run DIRECTORY NAME...   runs each case in DIRECTORY/NAME
//   calls stamp DIRECTORY         gives all entries an old time and an extended attribute
//   calls dump DIRECTORY          prints all entries

#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <linux/fs.h>
#include <linux/io_uring.h>
#include <linux/mount.h>
#include <linux/openat2.h>
#include <sched.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/inotify.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/ptrace.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <sys/xattr.h>
#include <unistd.h>
#include <utime.h>

#ifdef __x86_64__
#define BOTH(name, x86, arm, ...) NR_##name = x86,
#define X86(name, number, ...) NR_##name = number,
#else
#define BOTH(name, x86, arm, ...) NR_##name = arm,
#define X86(name, number, ...) NR_##name = -1,
#endif
enum {
#include "../../../node/host/lookups/recorder/call-table.h"
};

#define PATH "path"
#define OTHER "other"
#define NEW "new"
#define ENTRY "entry"
#define ATTRIBUTE "user.old"

// A later time is that of the clock, which may differ.
enum { STAMP_SECONDS = 1500000000, SET_SECONDS = 1600000000 };

// The result of a free call is a descriptor, an address or a number of groups.
#define CALL(...) answer(call_name, syscall(call_number, __VA_ARGS__), false)
#define FREE_CALL(...) answer(call_name, syscall(call_number, __VA_ARGS__), true)
#define STEP(name, ...) answer("(" #name ")", syscall(NR_##name, __VA_ARGS__), false)
#define FREE_STEP(name, ...) answer("(" #name ")", syscall(NR_##name, __VA_ARGS__), true)

#define HOW(...) &(struct open_how){__VA_ARGS__}, sizeof(struct open_how)
#define TIMES(type, fraction) (struct type[]){{SET_SECONDS, fraction}, {SET_SECONDS, fraction}}
#define VALUE(bytes) &(struct { void *address; __u32 size, flags; }){bytes, sizeof bytes}, 16L

static const char *call_name;
static long call_number;
static char buffer[4096];

static long answer(const char *name, long result, bool is_free) {
  if (result == -1) {
    printf("%s fails with %s\n", name, strerrorname_np(errno));
    exit(0);
  }
  printf("%s returns %ld\n", name, is_free ? 0 : result);
  return result;
}

static void require(bool has_succeeded, const char *what) {
  if (has_succeeded) return;
  perror(what);
  exit(1);
}

static int opened(int flags) { return FREE_STEP(openat, AT_FDCWD, PATH, flags); }

static void put(int fd) { STEP(write, fd, "written\n", 8L); }

static char *proc_path(int fd) {
  sprintf(buffer, "/proc/self/fd/%d", fd);
  return buffer;
}

static void print_bytes(long count) {
  for (long at = 0; at < count; at++) printf(buffer[at] >= ' ' ? "%c" : "\\%o", buffer[at]);
}

static void show_bytes(long count) {
  print_bytes(count);
  puts("");
}

static void show_content(int fd) { show_bytes(STEP(read, fd, buffer, sizeof buffer)); }

static void show_file(const char *path) { show_content(FREE_STEP(openat, AT_FDCWD, path, O_RDONLY)); }

static void print_status(const struct stat *status) {
  printf("mode=%o", status->st_mode);
  if (!S_ISDIR(status->st_mode)) printf(" size=%ld", status->st_size);
  if (status->st_mtime > SET_SECONDS) printf(" mtime=recent");
  else printf(" mtime=%ld.%09ld", status->st_mtime, status->st_mtim.tv_nsec);
}

static void show_open_status(const struct stat *status) {
  print_status(status);
  puts("");
}

static void show_status(const struct stat *status) {
  print_status(status);
  printf(" ctime=%ld%09ld\n", status->st_ctime, status->st_ctim.tv_nsec);
}

static void show_extended(const struct statx *status) {
  show_status(&(struct stat){
    .st_mode = status->stx_mode,
    .st_size = status->stx_size,
    .st_mtim = {status->stx_mtime.tv_sec, status->stx_mtime.tv_nsec},
    .st_ctim = {status->stx_ctime.tv_sec, status->stx_ctime.tv_nsec},
  });
}

// The older call has the type at the end of an entry, and the newer one before the name.
static void show_listing(int fd) {
  enum { LENGTH_AT = 16, NAME_AT = 18 };
  bool is_new = call_number == NR_getdents64;
  for (long size; (size = syscall(call_number, fd, buffer, sizeof buffer)) > 0 || answer(call_name, size, false);)
    for (char *entry = buffer, *next; entry < buffer + size; entry = next) {
      next = entry + *(__u16 *)(entry + LENGTH_AT);
      printf("%s has the type %d\n", entry + NAME_AT + is_new, is_new ? entry[NAME_AT] : next[-1]);
    }
}

static void unshare_mounts(void) { STEP(unshare, CLONE_NEWUSER | CLONE_NEWNS); }

static void stat_through_ring(struct statx *status) {
  struct io_uring_params ring = {0};
  int fd = FREE_CALL(1, &ring), access = PROT_READ | PROT_WRITE;
  char *queues = mmap(NULL, 4096, access, MAP_SHARED, fd, IORING_OFF_SQ_RING);
  struct io_uring_sqe *request = mmap(NULL, sizeof *request, access, MAP_SHARED, fd, IORING_OFF_SQES);
  *request = (struct io_uring_sqe){
    .opcode = IORING_OP_STATX, .fd = AT_FDCWD, .addr = (long)PATH, .len = STATX_BASIC_STATS, .off = (long)status,
  };
  *(__u32 *)(queues + ring.sq_off.tail) = 1;
  STEP(io_uring_enter, fd, 1, 1, IORING_ENTER_GETEVENTS, NULL, 0L);
  errno = -((struct io_uring_cqe *)(queues + ring.cq_off.cqes))->res;
  answer("(statx)", errno ? -1 : 0, false);
}

// Lists the cases if none is wanted.
static bool selects(const char *wanted, const char *call, long number, const char *variant, const char *kind) {
  char name[64];
  if (number < 0) return false;
  sprintf(name, "%s%s%s", call, *variant ? "-" : "", variant);
  if (!wanted) printf("%s %s %s\n", call, name, kind);
  call_name = call;
  call_number = number;
  return wanted && !strcmp(name, wanted);
}

static void run_case(const char *wanted) {
  struct stat status;
  struct statx extended;
  struct sockaddr_un address = {AF_UNIX, PATH};
  struct { __u32 bytes, type; char data[MAX_HANDLE_SZ]; } handle = {MAX_HANDLE_SZ};
  struct { __u64 bits, others[2]; } flags = {0};
  char *words[] = {PATH, NULL};
#define CASE(call, variant, kind, ...) \
  if (selects(wanted, #call, NR_##call, variant, #kind)) { __VA_ARGS__; }
#include "cases.h"
}

static void run_in_child(const char *name) {
  int status;
  printf("case %s\n", name);
  if (!fork()) {
    require(!chdir(name), name);
    run_case(name);
    exit(0);
  }
  wait(&status);
  printf("end %d\n", status);
}

static int stamp(const char *path, const struct stat *status, int type, struct FTW *position) {
  struct timespec time = {STAMP_SECONDS, 987654321};
  if (type != FTW_SL) require(!setxattr(path, ATTRIBUTE, "old", 3, 0), "setxattr, which needs Linux 6.6 on tmpfs");
  require(!utimensat(AT_FDCWD, path, (struct timespec[]){time, time}, AT_SYMLINK_NOFOLLOW), path);
  return 0;
}

static int dump(const char *path, const struct stat *status, int type, struct FTW *position) {
  char names[1024];
  int flags = 0, fd = S_ISREG(status->st_mode) || type == FTW_D ? open(path, O_RDONLY) : -1;
  printf("%s ", path + strlen("./"));
  print_status(status);
  if (!ioctl(fd, FS_IOC_GETFLAGS, &flags) && flags) printf(" flags=%x", flags);
  for (long at = 0, size = llistxattr(path, names, sizeof names); at < size; at += strlen(names + at) + 1) {
    printf(" %s=", names + at);
    print_bytes(lgetxattr(path, names + at, buffer, sizeof buffer));
  }
  printf(" content=");
  show_bytes(type == FTW_SL ? readlink(path, buffer, sizeof buffer) : read(fd, buffer, sizeof buffer));
  close(fd);
  return 0;
}

static int dump_below(const char *path, const struct stat *status, int type, struct FTW *position) {
  return position->level ? dump(path, status, type, position) : 0;
}

int main(int count, char **words) {
  setlinebuf(stdout);
  if (count > 2) require(!chdir(words[2]), words[2]);
  if (!strcmp(words[1], "list")) run_case(NULL);
  else if (!strcmp(words[1], "run"))
    for (int at = 3; at < count; at++) run_in_child(words[at]);
  else require(!nftw(".", strcmp(words[1], "stamp") ? dump_below : stamp, 16, FTW_PHYS), words[1]);
}
