// Accounts for the space of a file system that holds job data, and keeps a reserve of it free,
// because the daemon exits if a write to its database fails. Every writer claims its bytes here
// first. Cached data makes way for a claim [SPACE-2], and a quota is learned [SPACE-5].
//
// Invariant: all directories of one file system share one account, so concurrent writers cannot
// claim the same bytes. A claim counts until a measurement that began after its write.

import type { StatsFs } from 'node:fs'
import { stat, statfs } from 'node:fs/promises'
import { dirname } from 'node:path'
import { formatBytes } from '../../protocol/base/units.ts'
import { diskBudgetOf } from '../store/disk-budget.ts'
import { clock } from '../system/clock.ts'
import { codeOf, ignoring } from '../system/failure.ts'
import { openLearnedQuota, type LearnedQuota } from './space/learned-quota.ts'
import { diskFullCause, spoolFull } from './staging-error.ts'

/** The chunk store or the data cache. */
export interface DiskUser {
  /** The size of what it has written. */
  bytes(): number
  /** The part that `evict` can delete. */
  unusedBytes(): number
  /** Deletes this much unused data, oldest first, of what has been idle for at least `idleMs`. */
  evict(bytes: number, idleMs: number): Promise<void>
}

export interface DiskReserve {
  readonly reserveBytes: number
  readonly quota: Pick<LearnedQuota, 'bytesMax' | 'forget'>
  /** Measures the free space beyond the reserve and the claims. It may be negative. */
  bytesFree(): Promise<number>
  /** The size of the cached data that can make way. */
  unusedBytes(): number
  /** The free space at the last measurement, plus `unusedBytes`. */
  bytesAvailable(): number
  /** Evicts cached data until this much is free, as far as possible. Returns whether it is. */
  evictFor(sizeBytes: number, idleMs?: number): Promise<boolean>
  /** Claims space until the result is disposed of, after the write. @throws SPOOL_FULL */
  claim(sizeBytes: number): Promise<Disposable>
  /** Call it after a failed write, before the data is deleted. Errors of other kinds are ignored. */
  learnFrom(error: unknown): Promise<void>
  register(user: DiskUser): Disposable
}

/** Small claims share a measurement until it is this old, or they add up to this size. */
const [measuredMsMax, unmeasuredBytesMax] = [1_000, 1024 * 1024]
/** Enough for the directories and records of a few tasks. */
export const freeInodesMin = 256

interface Account {
  /** Totals since startup. */
  claimedBytes: number
  writtenBytes: number
  evicted: Promise<unknown>
  readonly users: Set<DiskUser>
  readonly quota: LearnedQuota
}

const accountsByDevice = new Map<number, Account>()
/** An error passes several layers, and only the first sees the disk before the cleanup. */
const learnedErrors = new WeakSet<object>()

export async function openDiskReserve(
  directory: string,
  freeBytesMin?: number,
): Promise<DiskReserve> {
  const disk = (): Promise<StatsFs> => atOrAbove(directory, (path) => statfs(path))
  const first = await disk()
  const reserveBytes = freeBytesMin ?? diskBudgetOf(first).reserveBytes
  const account = accountOf((await atOrAbove(directory, (path) => stat(path))).dev)
  const { users, quota } = account
  const freeOf = ({ bavail, bsize }: StatsFs): number =>
    Math.min(bavail * bsize - reserveBytes, quota.bytesFree())
  let measured = { freeBytes: freeOf(first), writtenBytes: account.writtenBytes, atMs: -Infinity }
  let measuring: Promise<void> | undefined
  const unmeasuredBytes = (): number => account.claimedBytes - measured.writtenBytes
  const free = (): number => measured.freeBytes - unmeasuredBytes()
  const unusedBytes = (): number => [...users].reduce((sum, one) => sum + one.unusedBytes(), 0)
  const bytesFree = (): Promise<number> => {
    const { writtenBytes } = account
    measuring ??= quota
      .probe(directory)
      .then(disk)
      .then((now) => {
        measured = { freeBytes: freeOf(now), writtenBytes, atMs: clock.monotonicMs() }
      })
      .finally(() => (measuring = undefined))
    return measuring.then(free)
  }
  const evictFor = async (sizeBytes: number, idleMs = 0): Promise<boolean> => {
    if (sizeBytes <= (await bytesFree())) return true
    // Concurrent callers would each evict for the same shortage.
    const evicted = account.evicted.then(async () => {
      for (const user of users) {
        await measuring
        if (sizeBytes <= (await bytesFree())) return true
        await user.evict(sizeBytes - free(), idleMs)
      }
      await measuring
      return sizeBytes <= (await bytesFree())
    })
    account.evicted = evicted.catch(() => false)
    return await evicted
  }
  return {
    reserveBytes,
    quota,
    bytesFree,
    unusedBytes,
    bytesAvailable: () => Math.max(0, free() + unusedBytes()),
    evictFor,
    async claim(sizeBytes) {
      const isCurrent =
        clock.monotonicMs() - measured.atMs < measuredMsMax &&
        unmeasuredBytes() + sizeBytes < unmeasuredBytesMax
      if (!isCurrent || sizeBytes > free()) await bytesFree()
      // Concurrent claims may take what was evicted. One that cannot fit must not empty the cache.
      for (let before = Infinity; sizeBytes > free();) {
        const unused = unusedBytes()
        if (unused >= before || sizeBytes > free() + unused) break
        before = unused
        await evictFor(sizeBytes)
      }
      if (sizeBytes > free()) {
        const [left, bytesMax] = [Math.max(0, free() + reserveBytes), quota.bytesMax()]
        const limit =
          bytesMax === undefined
            ? `the ${formatBytes(left)} of free disk space, less a reserve of ${formatBytes(reserveBytes)}`
            : `a disk quota, which leaves the site about ${formatBytes(bytesMax)}`
        throw spoolFull(directory, { sizeBytes, limit })
      }
      account.claimedBytes += sizeBytes
      return { [Symbol.dispose]: () => void (account.writtenBytes += sizeBytes) }
    },
    async learnFrom(error) {
      const cause = diskFullCause(error)
      if (!cause || learnedErrors.has(cause)) return
      learnedErrors.add(cause)
      const { bavail, bsize, files, ffree } = await disk()
      const isShown = bavail * bsize <= reserveBytes || (files > 0 && ffree < freeInodesMin)
      if (codeOf(cause) === 'EDQUOT' || !isShown) quota.noteExceeded()
    },
    register(user) {
      users.add(user)
      return { [Symbol.dispose]: () => void users.delete(user) }
    },
  }
}

function accountOf(device: number): Account {
  let account = accountsByDevice.get(device)
  if (!account) {
    const users = new Set<DiskUser>()
    const quota = openLearnedQuota(() => [...users].reduce((sum, one) => sum + one.bytes(), 0))
    account = { claimedBytes: 0, writtenBytes: 0, evicted: Promise.resolve(), users, quota }
    accountsByDevice.set(device, account)
  }
  return account
}

/** A scratch cleaner may have removed the directory, which its writer then creates again. */
export async function atOrAbove<T>(path: string, read: (path: string) => Promise<T>): Promise<T> {
  return (await read(path).catch(ignoring('ENOENT', 'ENOTDIR'))) ?? atOrAbove(dirname(path), read)
}
