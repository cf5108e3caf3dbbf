// Checks whether `staging.jobs` can hold new tasks. It is often on another file system than the data
// directory, which may be full, read-only or unresponsive.

import type { StatsFs } from 'node:fs'
import { rm, statfs, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { formatBytes } from '../../protocol/base/units.ts'
import { diskBudgetOf } from '../store/disk-budget.ts'
import { codeOf } from '../system/failure.ts'
import { orTimeout } from '../system/waiting.ts'

export interface JobsSpaceState {
  /** Free space beyond the reserve; 0 if there is a fault. */
  readonly bytesFree: number
  /** Why the directory can hold no task. */
  readonly fault?: string
}

export interface JobsSpace {
  /** Never rejects. */
  check(): Promise<JobsSpaceState>
  /**
   * Like `check`, but also writes a file, because statfs shows neither quotas nor write errors.
   * Later checks do so too, until a write succeeds.
   */
  checkWriting(): Promise<JobsSpaceState>
}

/** Returns why job accounts cannot use the directory. Unless forced, it may reuse a success. */
export type AccessCheck = (isForced: boolean) => Promise<string | undefined>

const timeoutSeconds = 20
/** Larger than what file systems store in the inode. */
const probeBytes = 64 * 1024
/** Enough for the directories and records of a few tasks. */
const freeInodesMin = 256

export function openJobsSpace(
  directory: string,
  { freeBytesMin, checkAccess }: { freeBytesMin?: number; checkAccess?: AccessCheck } = {},
): JobsSpace {
  const faulty = (why: string): JobsSpaceState => ({
    bytesFree: 0,
    fault: `the job directory ${directory} (staging.jobs) ${why}`,
  })
  const probe = join(directory, '.probe')
  let isWriteDue = false
  let mayHaveProbe = true
  let pending: Promise<JobsSpaceState> | undefined

  const measure = async (): Promise<JobsSpaceState> => {
    // A daemon that was killed during a write has left the file.
    if (mayHaveProbe) await rm(probe, { force: true })
    mayHaveProbe = false
    const disk = await statfs(directory)
    const reserveBytes = freeBytesMin ?? diskBudgetOf(disk).reserveBytes
    const bytesFree = disk.bavail * disk.bsize - reserveBytes
    if (bytesFree <= 0) return faulty(`has less than ${formatBytes(reserveBytes)} of free space`)
    if (await lacksInodes(disk, probe)) {
      return faulty(`has fewer than ${freeInodesMin} free inodes; delete files on its file system`)
    }
    const denial = await checkAccess?.(isWriteDue)
    if (denial !== undefined) return faulty(denial)
    if (isWriteDue) {
      await writeProbe(probe)
      isWriteDue = false
    }
    return { bytesFree }
  }
  // Callers share one measurement, because each call to a hung file server occupies a thread.
  const check = (): Promise<JobsSpaceState> =>
    (pending ??= orTimeout(
      measure()
        .catch((error: unknown) => faulty(`cannot be written (${codeOf(error)})`))
        .finally(() => (pending = undefined)),
      timeoutSeconds * 1_000,
    ).then((state) => state ?? faulty(`has not responded for ${timeoutSeconds} s`)))

  return {
    check,
    async checkWriting() {
      await pending
      isWriteDue = true
      return await check()
    },
  }
}

/** A file system without a limit reports no inodes at all, or none as free. */
async function lacksInodes({ files, ffree }: StatsFs, probe: string): Promise<boolean> {
  if (files <= 0 || ffree < 0 || ffree >= freeInodesMin) return false
  if (ffree > 0) return true
  return await writeProbe(probe).then(
    () => false,
    () => true,
  )
}

async function writeProbe(path: string): Promise<void> {
  try {
    await rm(path, { force: true })
    await writeFile(path, new Uint8Array(probeBytes), { flag: 'wx', flush: true })
  } finally {
    await rm(path, { force: true })
  }
}
