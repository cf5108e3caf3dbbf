// Remembers which jobs of other sites this host's administrator has ended. For a day, the host
// starts nothing more of them.

import type { HostTranche } from '../model/host-records.ts'
import { setTimer, type Turn } from '../model/turn.ts'
import { whyBlocked } from './blocks.ts'

const keptOutMs = 24 * 3_600_000

/** Does nothing if the home has not said yet which job the tranche belongs to. */
export function keepOut(turn: Turn, tranche: HostTranche, words: string): void {
  const key = keyOf(turn, tranche)
  if (key === undefined) return
  turn.view.put('guestsEnded', key, { words })
  setTimer(turn, `guest/${key}`, turn.now + keptOutMs)
}

/** The administrator's reason; undefined when the job may run here. */
export function keptOut(turn: Turn, tranche: HostTranche): string | undefined {
  const key = keyOf(turn, tranche)
  if (key === undefined) return undefined
  // [BLOCK-1] A call may not name the owner, but the signed job always does.
  const user = turn.view.get('hostJobs', tranche.contract)?.document.user
  return whyBlocked(turn, tranche.home, user) ?? turn.view.get('guestsEnded', key)?.words
}

export function onKeptOutEnded(turn: Turn, key: string): void {
  if (turn.view.get('guestsEnded', key)) turn.view.remove('guestsEnded', key)
}

function keyOf({ view }: Turn, { contract, home }: HostTranche): string | undefined {
  const job = view.get('hostJobs', contract)?.job
  return job && `${home}/${job}`
}
