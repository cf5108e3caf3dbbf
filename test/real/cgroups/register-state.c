// Preloaded into User Mode Linux. Debian 12's version has a fixed buffer for a process's extended registers.
// The host rejects that buffer if the CPU has more, as with AMX, so this completes it with their values.

#define _GNU_SOURCE
#include <dlfcn.h>
#include <elf.h>
#include <string.h>
#include <sys/uio.h>

enum { GET_REGISTERS = 0x4204, SET_REGISTERS = 0x4205 };

long ptrace(int request, int pid, long address, struct iovec *given) {
  static long (*real)(int, int, long, struct iovec *);
  static char state[1 << 15];
  struct iovec all = {state, sizeof state};
  real = real ?: dlsym(RTLD_NEXT, "ptrace");
  if (request != SET_REGISTERS || address != NT_X86_XSTATE || real(GET_REGISTERS, pid, address, &all) ||
      all.iov_len <= given->iov_len)
    return real(request, pid, address, given);
  memcpy(state, given->iov_base, given->iov_len);
  return real(request, pid, address, &all);
}
