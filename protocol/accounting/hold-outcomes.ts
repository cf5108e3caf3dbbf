// Decides for each hold whether home and host kept their promises, as far as statements show it.
// Reputation is computed from this. Invariants: silence is never a failure. A home has failed to
// pay only if its own later statements show that it was there after the deadline and did not
// answer. A host has failed only if an arbiter found that it claimed too much. A hold that was
// given up tells nothing, since the ledger does not show the reason.

import { unreachable } from '../base/assert.ts'
import type { Sid, SiteName } from '../base/ids.ts'
import { microcredits, type Microcredits } from '../base/units.ts'
import {
  openPart,
  type History,
  type HistoryEvent,
  type HoldHistory,
  type SaidAt,
} from './history.ts'

/**
 * Kept promises: `delivered` (the host's work was accepted in the end) and `paid` (the home
 * answered within `accept_s` and accepted this much). Failures: `overruled` (a ruling took this
 * from the host's claim, or added it to what the home had accepted) and `unpaid`. Neither:
 * `paid_late` (the home answered after the deadline, or only others did) and `given_up` (held and
 * then void).
 */
export type How = 'delivered' | 'paid' | 'overruled' | 'unpaid' | 'paid_late' | 'given_up'

export type Counts = 'kept' | 'failed' | 'neither'

export interface HoldOutcome {
  readonly hold: Sid
  /** The statement that shows the outcome, and its index in the log of `log`. */
  readonly index: number
  readonly sid: Sid
  readonly log: SiteName
  /** The site that is judged, and the other one. */
  readonly site: SiteName
  readonly counterparty: SiteName
  readonly role: 'home' | 'host'
  readonly how: How
  readonly value: Microcredits
  readonly endedEpochMs: number
}

export function countsAs(how: How): Counts {
  switch (how) {
    case 'delivered':
    case 'paid':
      return 'kept'
    case 'overruled':
    case 'unpaid':
      return 'failed'
    case 'paid_late':
    case 'given_up':
      return 'neither'
    default:
      return unreachable(how)
  }
}

/** What an event of a history shows about home and host. */
export function outcomesOf(log: SiteName, event: HistoryEvent): HoldOutcome[] {
  if (event.kind !== 'ended' || event.hold.home === event.hold.host) return []
  const { hold, said } = event
  switch (hold.state) {
    case 'asked':
    case 'held':
    case 'declined':
      return []
    case 'void':
      return [judged(log, hold, said, { role: 'host', how: 'given_up' }, hold.amount)]
    case 'done':
      return doneOutcomes(log, hold, said).filter(({ value }) => value > 0n)
    default:
      return unreachable(hold.state)
  }
}

function doneOutcomes(log: SiteName, hold: HoldHistory, said: SaidAt): HoldOutcome[] {
  const how = isInTime(hold) ? 'paid' : 'paid_late'
  const outcomes = [
    judged(log, hold, said, { role: 'host', how: 'delivered' }, hold.accepted),
    judged(log, hold, said, { role: 'home', how }, hold.acceptedByHome),
  ]
  if (!hold.ruled || !hold.final) return outcomes
  const { amount, said: ruled } = hold.ruled
  return [
    ...outcomes,
    judged(log, hold, ruled, { role: 'host', how: 'overruled' }, hold.final.amount - amount),
    judged(log, hold, ruled, { role: 'home', how: 'overruled' }, amount - hold.acceptedByHome),
  ]
}

/**
 * The part of a final usage that the home has neither accepted nor contested after the deadline.
 */
export function unpaidOutcomes(history: History): HoldOutcome[] {
  return history.openHolds().flatMap((hold) => {
    const { final, home, host } = hold
    if (!final || hold.state !== 'held' || hold.disputed || home === host) return []
    const deadline = deadlineOf(hold)
    // A later statement of the home to this host shows that it was there and did not answer.
    if (history.newestEpochMs(home, host) <= deadline) return []
    const unpaid = judged(
      history.log,
      hold,
      final.said,
      { role: 'home', how: 'unpaid' },
      openPart(hold),
    )
    return unpaid.value > 0n ? [{ ...unpaid, endedEpochMs: deadline }] : []
  })
}

/** When the home must have answered the final usage; infinite before there is one. */
export function deadlineOf({ final, terms }: HoldHistory): number {
  return final ? final.said.at + terms.accept_s * 1_000 : Number.MAX_SAFE_INTEGER
}

function isInTime(hold: HoldHistory): boolean {
  return hold.answeredEpochMs !== undefined && hold.answeredEpochMs <= deadlineOf(hold)
}

function judged(
  log: SiteName,
  hold: HoldHistory,
  said: SaidAt,
  { role, how }: { readonly role: 'home' | 'host'; readonly how: How },
  value: bigint,
): HoldOutcome {
  const { home, host } = hold
  return {
    hold: hold.sid,
    index: said.index,
    sid: said.sid,
    log,
    site: role === 'home' ? home : host,
    counterparty: role === 'home' ? host : home,
    role,
    how,
    value: microcredits(value > 0n ? value : 0n),
    endedEpochMs: said.at,
  }
}
