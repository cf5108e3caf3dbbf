// [SPACE-5] Estimates a disk quota from the amount of job data at which a write failed. `statfs` does
// not show most quotas, and each file system has its own tool to query them.

import { rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { clock } from '../../system/clock.ts'

export interface LearnedQuota {
  /** The job data that the file system holds, or undefined if no quota is known. */
  bytesMax(): number | undefined
  /** Infinity if no quota is known. It may be negative. */
  bytesFree(): number
  noteExceeded(): void
  /** If the estimate leaves almost nothing, tests now and then whether it still holds. */
  probe(directory: string): Promise<void>
  forget(): void
}

const mebibyte = 2 ** 20
/** Each new attempt fills the quota for a moment, so the attempts become rarer. */
const [lifetimeMsMin, lifetimeMsMax] = [15 * 60_000, 8 * 3_600_000]
/** Left for the account's other files. */
const marginBytesMax = 32 * mebibyte
const burstMs = 2_000
const probeEveryMs = 20_000
/** More than the incomplete writes that the estimate does not count. */
const probeExtraBytes = 32 * mebibyte
export const probeName = '.probe'

export function openLearnedQuota(
  usedBytes: () => number,
  now = (): number => clock.monotonicMs(),
): LearnedQuota {
  let [failedAtBytes, lifetimeMs, untilMs, probedMs] = [0, 0, -Infinity, 0]
  const bytesMax = (): number | undefined =>
    now() < untilMs
      ? failedAtBytes - Math.min(marginBytesMax, Math.floor(failedAtBytes / 10))
      : undefined
  const bytesFree = (): number => (bytesMax() ?? Infinity) - usedBytes()
  const forget = (): void => void (untilMs = -Infinity)
  return {
    bytesMax,
    bytesFree,
    forget,
    noteExceeded() {
      if (now() >= untilMs) {
        const isRepeated = now() < untilMs + lifetimeMsMax
        lifetimeMs = isRepeated ? Math.min(lifetimeMsMax, 2 * lifetimeMs) : lifetimeMsMin
      }
      // Concurrent writes fail together, and the first have already deleted their data.
      const isSame = now() < untilMs - lifetimeMs + burstMs
      ;[failedAtBytes, untilMs, probedMs] = [
        Math.max(usedBytes(), isSame ? failedAtBytes : 0),
        now() + lifetimeMs,
        now(),
      ]
    },
    async probe(directory) {
      if (bytesFree() > 4 * mebibyte || now() - probedMs < probeEveryMs) return
      probedMs = now()
      const sizeBytes = Math.max(0, failedAtBytes - usedBytes()) + probeExtraBytes
      await writeProbe(join(directory, `${probeName}-quota`), sizeBytes).then(
        forget,
        () => undefined,
      )
    },
  }
}

export async function writeProbe(path: string, sizeBytes: number): Promise<void> {
  try {
    await rm(path, { force: true })
    await writeFile(path, new Uint8Array(sizeBytes), { flag: 'wx', flush: true })
  } finally {
    await rm(path, { force: true })
  }
}
