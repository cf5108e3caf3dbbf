// Applies the rule for the rank of guest jobs to a submission [GUEST-5].

import { queueRankMs } from '../../protocol/rules/market/guest-rank.ts'
import type { Submission } from './driver.ts'

export function rankOf({ queued, guest, noticeSeconds }: Submission): number {
  const job = {
    submittedEpochMs: queued?.epochMs ?? 0,
    isGuest: guest === true,
    isInterruptible: noticeSeconds !== undefined,
  }
  return queueRankMs(job, queued?.yieldSeconds)
}
