// [NAME-7] Follows whether the home's scheduler hides each user's jobs from the others.
//
// Invariant: until the scheduler has responded, it counts as hiding them.

import { clock, type Timer } from '../../system/clock.ts'
import { messageOf } from '../../system/failure.ts'
import type { Logger } from '../../system/logger.ts'
import { orTimeout } from '../../system/waiting.ts'
import type { NativeScheduler } from './watch-native.ts'

export interface PrivacyWatch {
  hidesJobs(): boolean
  stop(): Promise<void>
}

const pauseMs = { success: 120_000, failure: 10_000 } as const
/** A controller that is down must not delay the daemon's start for long. */
const firstMsMax = 3_000

export async function watchPrivacy(
  scheduler: NativeScheduler | undefined,
  logger: Logger,
): Promise<PrivacyWatch> {
  if (!scheduler?.dialect.hidesJobs) return { hidesJobs: () => false, stop: async () => undefined }
  const { dialect, shell } = scheduler
  const stopping = new AbortController()
  let [isHiding, isFailing] = [true, false]
  let timer: Timer | undefined
  const read = async (): Promise<void> => {
    try {
      isHiding = await dialect.hidesJobs!(shell, stopping.signal)
      isFailing = false
    } catch (error) {
      if (!isFailing && !stopping.signal.aborted)
        logger.warn("cannot read the scheduler's privacy settings", { error: messageOf(error) })
      isFailing = true
    }
    if (stopping.signal.aborted) return
    timer = clock.after(pauseMs[isFailing ? 'failure' : 'success'], () => void (reading = read()))
  }
  let reading = read()
  await orTimeout(reading, firstMsMax)
  return {
    hidesJobs: () => isHiding,
    async stop() {
      stopping.abort()
      timer?.stop()
      await reading
    },
  }
}
