// Keeps a reserve of free space on a file system, because the daemon exits if a write to its
// database fails. Every writer of job data claims its bytes here first.
//
// Invariant: all directories of one file system share one account, so concurrent writers cannot
// claim the same bytes. A claim counts until a measurement that began after its write.

import { stat, statfs } from 'node:fs/promises'
import { formatBytes } from '../../protocol/base/units.ts'
import { diskBudgetOf } from '../store/disk-budget.ts'
import { clock } from '../system/clock.ts'
import { spoolFull } from './staging-error.ts'

export interface DiskReserve {
  readonly reserveBytes: number
  /** Measures the free space beyond the reserve and the claims. It may be negative. */
  bytesFree(): Promise<number>
  /** Claims space until the result is disposed of, after the write. @throws SPOOL_FULL */
  claim(sizeBytes: number): Promise<Disposable>
}

/** Small claims share a measurement until it is this old, or they add up to this size. */
const [measuredMsMax, unmeasuredBytesMax] = [1_000, 1024 * 1024]

interface Account {
  /** Totals since startup. */
  claimedBytes: number
  writtenBytes: number
}

const accountsByDevice = new Map<number, Account>()

/** The directory must exist. */
export async function openDiskReserve(
  directory: string,
  freeBytesMin?: number,
): Promise<DiskReserve> {
  const reserveBytes = freeBytesMin ?? diskBudgetOf(await statfs(directory)).reserveBytes
  const { dev } = await stat(directory)
  const account = accountsByDevice.get(dev) ?? { claimedBytes: 0, writtenBytes: 0 }
  accountsByDevice.set(dev, account)
  let measured = { freeBytes: 0, writtenBytes: 0, atMs: -Infinity }
  let measuring: Promise<void> | undefined
  const measure = (): Promise<void> => {
    const { writtenBytes } = account
    return (measuring ??= statfs(directory)
      .then(({ bavail, bsize }) => {
        measured = { freeBytes: bavail * bsize, writtenBytes, atMs: clock.monotonicMs() }
      })
      .finally(() => (measuring = undefined)))
  }
  const unmeasuredBytes = (): number => account.claimedBytes - measured.writtenBytes
  const available = (): number => measured.freeBytes - reserveBytes - unmeasuredBytes()
  return {
    reserveBytes,
    bytesFree: () => measure().then(available),
    async claim(sizeBytes) {
      const isCurrent =
        clock.monotonicMs() - measured.atMs < measuredMsMax &&
        unmeasuredBytes() + sizeBytes < unmeasuredBytesMax
      if (!isCurrent || sizeBytes > available()) await measure()
      if (sizeBytes > available()) {
        const free = formatBytes(Math.max(0, available() + reserveBytes))
        const limit = `the ${free} of free disk space, less a reserve of ${formatBytes(reserveBytes)}`
        throw spoolFull(directory, { sizeBytes, limit })
      }
      account.claimedBytes += sizeBytes
      return { [Symbol.dispose]: () => void (account.writtenBytes += sizeBytes) }
    },
  }
}
