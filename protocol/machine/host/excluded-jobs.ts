// Tracks the guest jobs that this host's administrator has cancelled. The host starts no further
// tasks of such a job for one day.

import type { HostTranche } from '../model/host-records.ts'
import { setTimer, type Turn } from '../model/turn.ts'
import { whyBlocked } from './blocks.ts'

const excludedMs = 24 * 3_600_000

/** Has no effect if the home has not yet sent the job that the tranche belongs to. */
export function excludeJob(turn: Turn, tranche: HostTranche, reason: string): void {
  const key = keyOf(turn, tranche)
  if (key === undefined) return
  turn.view.put('guestsEnded', key, { words: reason })
  setTimer(turn, `guest/${key}`, turn.now + excludedMs)
}

/** Returns the administrator's reason, or undefined if the job may run here. */
export function whyExcluded(turn: Turn, tranche: HostTranche): string | undefined {
  const key = keyOf(turn, tranche)
  if (key === undefined) return undefined
  // [BLOCK-1] A call may not name the owner, but the signed job always does.
  const user = turn.view.get('hostJobs', tranche.contract)?.document.user
  return whyBlocked(turn, tranche.home, user) ?? turn.view.get('guestsEnded', key)?.words
}

export function onExclusionEnded(turn: Turn, key: string): void {
  if (turn.view.get('guestsEnded', key)) turn.view.remove('guestsEnded', key)
}

function keyOf({ view }: Turn, { contract, home }: HostTranche): string | undefined {
  const job = view.get('hostJobs', contract)?.job
  return job && `${home}/${job}`
}
