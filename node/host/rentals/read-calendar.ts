// Reads the scheduler's calendar for the state machine [RENT-16].

import type { Loop } from '../../loop/loop.ts'
import type { Driver } from '../../scheduler/driver.ts'
import { clock } from '../../system/clock.ts'
import { messageOf } from '../../system/failure.ts'
import type { Logger } from '../../system/logger.ts'

const timeoutMs = 60_000

export async function readCalendar(
  {
    driver,
    loop,
    logger,
  }: { readonly driver: Driver; readonly loop: Loop; readonly logger: Logger },
  signal: AbortSignal,
): Promise<void> {
  try {
    const queues = await driver.calendar?.(AbortSignal.any([signal, clock.deadline(timeoutMs)]))
    loop.push({ kind: 'calendarRead', queues: queues ?? [] })
  } catch (error) {
    if (signal.aborted) return
    logger.warn("cannot list the scheduler's jobs and reservations for a rental", {
      error: messageOf(error),
    })
    loop.push({ kind: 'calendarRead' })
  }
}
