// Keeps the resident memory of the daemon close to what it uses.

import { getHeapSpaceStatistics } from 'node:v8'
import { measureMemory } from 'node:vm'
import { minuteMs } from '../../protocol/base/units.ts'
import { addon } from './addon.ts'
import { clock, type Timer } from './clock.ts'
import { messageOf } from './failure.ts'
import type { Logger } from './logger.ts'

/**
 * V8 lets the old generation grow to four times its live size before it collects, which can take
 * over an hour. Until then, the dead objects also hold their native memory, which is as much again.
 */
const growthMax = 1.2

function oldBytes(): number {
  return getHeapSpaceStatistics().find((one) => one.space_name === 'old_space')!.space_used_size
}

/** Returns the memory of all dead objects to the system. */
export async function releaseMemory(): Promise<void> {
  // This collects incrementally. A V8 flag would invalidate the compile cache.
  await measureMemory({ execution: 'eager' })
  // Native memory is freed by finalizers, which run after the collection.
  await clock.nextTurn()
  addon()?.trim()
}

export function releaseMemoryRegularly(logger: Pick<Logger, 'warn'>, intervalMs = minuteMs): Timer {
  let liveBytes = oldBytes()
  const release = async (): Promise<void> => {
    liveBytes = Math.min(liveBytes, oldBytes())
    // Every thread that has filled the database's write buffer would keep that much memory.
    if (oldBytes() <= liveBytes * growthMax) return addon()?.trim()
    await releaseMemory()
    liveBytes = oldBytes()
  }
  return clock.every(
    intervalMs,
    () =>
      void release().catch((error: unknown) =>
        logger.warn('cannot release memory', { error: messageOf(error) }),
      ),
  )
}
