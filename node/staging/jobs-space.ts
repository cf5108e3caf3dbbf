// Checks whether `staging.jobs` can hold new tasks. It is often on another file system than the data
// directory, which may be full, read-only or unresponsive.

import type { StatsFs } from 'node:fs'
import { rm, statfs } from 'node:fs/promises'
import { join } from 'node:path'
import { formatBytes } from '../../protocol/base/units.ts'
import { clock } from '../system/clock.ts'
import { codeOf } from '../system/failure.ts'
import { orTimeout } from '../system/waiting.ts'
import { freeInodesMin, openDiskReserve, type DiskReserve } from './disk-reserve.ts'
import { probeName, writeProbe } from './space/learned-quota.ts'

export interface JobsSpaceState {
  /** Free space beyond the reserve, including unused cached data; 0 if there is a fault. */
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
  /** [SPACE-4] Records that inputs of this size could not be staged for lack of space. */
  noteFull(error: unknown, inputsBytes: number): Promise<void>
  /** The smallest such size of the last minutes, or Infinity. */
  refusedBytes(): number
  /** Forgets the quota and the refusals. */
  forget(): void
  /** [SPACE-5] The job data that a quota allows, if one is known. */
  quotaBytes(): number | undefined
}

/** Returns why job accounts cannot use the directory. Unless forced, it may reuse a success. */
export type AccessCheck = (isForced: boolean) => Promise<string | undefined>

const timeoutSeconds = 20
/** Larger than what file systems store in the inode. */
const probeBytes = 64 * 1024
const refusedMs = 10 * 60_000

export function openJobsSpace(
  directory: string,
  { freeBytesMin, checkAccess }: { freeBytesMin?: number; checkAccess?: AccessCheck } = {},
): JobsSpace {
  const faulty = (why: string): JobsSpaceState => ({
    bytesFree: 0,
    fault: `the job directory ${directory} (staging.jobs) ${why}`,
  })
  const probe = join(directory, probeName)
  let reserve: DiskReserve | undefined
  let refused = { bytes: Infinity, untilMs: 0 }
  const refusedBytes = (): number =>
    clock.monotonicMs() < refused.untilMs ? refused.bytes : Infinity
  let isWriteDue = false
  let mayHaveProbe = true
  let pending: Promise<JobsSpaceState> | undefined

  const measure = async (): Promise<JobsSpaceState> => {
    // A daemon that was killed during a write has left the file.
    if (mayHaveProbe) await rm(probe, { force: true })
    mayHaveProbe = false
    const disk = await statfs(directory)
    reserve ??= await openDiskReserve(directory, freeBytesMin)
    if (!(await reserve.evictFor(1))) {
      return reserve.quota.bytesMax() === undefined
        ? faulty(`has less than ${formatBytes(reserve.reserveBytes)} of free space`)
        : faulty('has exhausted a disk quota')
    }
    if (await lacksInodes(disk, probe)) {
      return faulty(`has fewer than ${freeInodesMin} free inodes; delete files on its file system`)
    }
    const denial = await checkAccess?.(isWriteDue)
    if (denial !== undefined) return faulty(denial)
    if (isWriteDue) {
      await writeProbe(probe, probeBytes).catch(async (error: unknown) => {
        await reserve?.learnFrom(error)
        throw error
      })
      isWriteDue = false
    }
    return { bytesFree: reserve.bytesAvailable() }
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
    refusedBytes,
    forget() {
      refused.untilMs = 0
      reserve?.quota.forget()
    },
    quotaBytes: () => reserve?.quota.bytesMax(),
    async noteFull(error, inputsBytes) {
      const bytes = Math.min(refusedBytes(), inputsBytes)
      if (bytes > 0) refused = { bytes, untilMs: clock.monotonicMs() + refusedMs }
      await reserve?.learnFrom(error)
    },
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
  return await writeProbe(probe, probeBytes).then(
    () => false,
    () => true,
  )
}
