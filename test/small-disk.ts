// Mounts small file systems, and makes a process see a full one as an exceeded quota.

import { execFileSync, spawnSync } from 'node:child_process'
import { statfsSync } from 'node:fs'
import { join } from 'node:path'
import type { Context } from './harness.ts'

export function smallDisk(ctx: Context, mebibytes: number, path = ctx.tmp()) {
  if (spawnSync('mount', ['-t', 'tmpfs', '-o', `size=${mebibytes}m`, 'tmpfs', path]).status !== 0)
    ctx.skip('needs root to mount a file system')
  ctx.after(() => void spawnSync('umount', ['--lazy', path]))
  return {
    path,
    resize: (size: number) => void execFileSync('mount', ['-o', `remount,size=${size}m`, path]),
    usedMib(): number {
      const { blocks, bfree, bsize } = statfsSync(path)
      return ((blocks - bfree) * bsize) / 2 ** 20
    },
  }
}

const quotaSource = `
#define _GNU_SOURCE
#include <errno.h>
#include <sys/statfs.h>
#include <sys/syscall.h>
#include <unistd.h>
int statfs64(const char *path, struct statfs64 *disk) {
  if (syscall(SYS_statfs, path, disk)) return -1;
  disk->f_blocks = disk->f_bfree = disk->f_bavail = 1 << 28;
  return 0;
}
ssize_t pwrite64(int fd, const void *bytes, size_t size, off64_t at) {
  ssize_t written = syscall(SYS_pwrite64, fd, bytes, size, at);
  if (written < 0 && errno == ENOSPC) errno = EDQUOT;
  return written;
}
`

/** Returns a command prefix. Many kernels are built without quotas for tmpfs and loop mounts. */
export function withQuotas(ctx: Context): string[] {
  const library = join(ctx.tmp(), 'quota.so')
  execFileSync('cc', ['-shared', '-fPIC', '-x', 'c', '-o', library, '-'], { input: quotaSource })
  return ['env', `LD_PRELOAD=${library}`]
}
