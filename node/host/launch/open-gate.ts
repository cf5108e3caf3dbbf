// Lets the task of a copy start [COPY-3].

import type { TrancheId } from '../../../protocol/base/ids.ts'
import { refuse } from '../../../protocol/base/outcome.ts'
import type { Driver, Submission } from '../../scheduler/driver.ts'
import { clock } from '../../system/clock.ts'
import { messageOf } from '../../system/failure.ts'
import type { Logger } from '../../system/logger.ts'

const timeoutMs = 20_000

export async function openGate(
  { driver, logger }: { readonly driver: Driver; readonly logger: Logger },
  tranche: TrancheId,
  signal: AbortSignal,
): Promise<void> {
  try {
    await driver.openGate?.(tranche, AbortSignal.any([signal, clock.deadline(timeoutMs)]))
  } catch (error) {
    // The state machine repeats the request while the task waits at its gate.
    if (!signal.aborted) logger.warn('cannot start a sibling', { tranche, error: messageOf(error) })
  }
}

/** A driver without gates would start a sibling at once. The site may have changed its scheduler. */
export async function submitChecked(
  driver: Driver,
  submission: Submission,
  signal: AbortSignal,
): ReturnType<Driver['submit']> {
  if (submission.gateSeconds === undefined || driver.openGate)
    return await driver.submit(submission, signal)
  return refuse({ reason: 'refused', words: 'the scheduler does not support siblings' })
}
