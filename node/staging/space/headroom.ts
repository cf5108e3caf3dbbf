// [SPACE-2] Evicts cached data before a disk fills up, because running tasks and other programs write
// without a claim.

import { clock } from '../../system/clock.ts'
import { messageOf } from '../../system/failure.ts'
import type { Logger } from '../../system/logger.ts'
import type { DiskReserve } from '../disk-reserve.ts'

const checkEveryMs = 5_000
/** The next job of a series follows within this time. */
const recentMs = 30 * 60_000

export function keepHeadroom(
  reserve: DiskReserve,
  logger: Pick<Logger, 'warn'>,
): { check(): Promise<void>; stop(): Promise<void> } {
  let last = { free: 0, available: 0 }
  let running: Promise<void> | undefined
  const evict = async (): Promise<void> => {
    if (reserve.unusedBytes() === 0) return void (last = { free: 0, available: 0 })
    const free = await reserve.bytesFree()
    const available = reserve.bytesAvailable()
    // Whatever has taken space since the last check probably continues. Pinning an entry takes none.
    const takenBytes = Math.min(last.free - free, last.available - available)
    const urgentBytes = reserve.reserveBytes + 2 * Math.max(0, takenBytes)
    if (free < available / 3) await reserve.evictFor(available / 3, recentMs)
    if (free < urgentBytes) await reserve.evictFor(urgentBytes)
    last = { free: reserve.bytesAvailable() - reserve.unusedBytes(), available }
  }
  const check = (): Promise<void> =>
    (running ??= evict()
      .catch((error: unknown) => logger.warn('cannot free disk space', { error: messageOf(error) }))
      .finally(() => (running = undefined)))
  const timer = clock.every(checkEveryMs, () => void check())
  return {
    check,
    async stop() {
      timer.stop()
      await running
    },
  }
}
