// Determines from the statements whether the home and the host met their obligations for each
// credit hold. Reputation is computed from these outcomes.
//
// Invariants: silence is never a failure. A home has failed to pay only if its own later statements
// show that it was active after the deadline and did not respond. A host has failed only if an
// arbiter ruled that it overcharged. An abandoned hold is neutral, because the ledger does not
// record the reason.

import { unreachable } from '../base/assert.ts'
import type { Sid, SiteName } from '../base/ids.ts'
import { microcredits, type Microcredits } from '../base/units.ts'
import {
  openPart,
  type History,
  type HistoryEvent,
  type HoldHistory,
  type StatementRef,
} from './history.ts'

/**
 * Successes: `delivered` (the host's work was eventually accepted) and `paid` (the home responded
 * within `accept_s` and accepted this amount). Failures: `overruled` (a ruling deducted this amount
 * from the host's claim, or added it to the home's acceptance) and `unpaid`. Neutral: `paid_late`
 * (the home responded after the deadline, or only others did) and `given_up` (held and then
 * voided).
 */
export type OutcomeKind = 'delivered' | 'paid' | 'overruled' | 'unpaid' | 'paid_late' | 'given_up'

export type Counts = 'kept' | 'failed' | 'neither'

export interface HoldOutcome {
  readonly hold: Sid
  /** The statement that shows the outcome, and its index in the log of `log`. */
  readonly index: number
  readonly sid: Sid
  readonly log: SiteName
  /** The site that is assessed; `counterparty` is the other one. */
  readonly site: SiteName
  readonly counterparty: SiteName
  readonly role: 'home' | 'host'
  readonly how: OutcomeKind
  readonly value: Microcredits
  readonly endedEpochMs: number
}

export function countsAs(how: OutcomeKind): Counts {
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

/** Returns the outcomes that a history event implies for the home and the host. */
export function outcomesOf(log: SiteName, event: HistoryEvent): HoldOutcome[] {
  if (event.kind !== 'ended' || event.hold.home === event.hold.host) return []
  const { hold, said: ref } = event
  switch (hold.state) {
    case 'asked':
    case 'held':
    case 'declined':
      return []
    case 'void':
      return [outcomeOf(log, hold, ref, { role: 'host', how: 'given_up' }, hold.amount)]
    case 'done':
      return doneOutcomes(log, hold, ref).filter(({ value }) => value > 0n)
    default:
      return unreachable(hold.state)
  }
}

function doneOutcomes(log: SiteName, hold: HoldHistory, ref: StatementRef): HoldOutcome[] {
  const how = isInTime(hold) ? 'paid' : 'paid_late'
  const outcomes = [
    outcomeOf(log, hold, ref, { role: 'host', how: 'delivered' }, hold.accepted),
    outcomeOf(log, hold, ref, { role: 'home', how }, hold.acceptedByHome),
  ]
  if (!hold.ruled || !hold.final) return outcomes
  const { amount, said: ruled } = hold.ruled
  return [
    ...outcomes,
    outcomeOf(log, hold, ruled, { role: 'host', how: 'overruled' }, hold.final.amount - amount),
    outcomeOf(log, hold, ruled, { role: 'home', how: 'overruled' }, amount - hold.acceptedByHome),
  ]
}

/**
 * Returns the parts of final usages that the home neither accepted nor contested by the deadline.
 */
export function unpaidOutcomes(history: History): HoldOutcome[] {
  return history.openHolds().flatMap((hold) => {
    const { final, home, host } = hold
    if (!final || hold.state !== 'held' || hold.disputed || home === host) return []
    const deadline = deadlineOf(hold)
    // Only a later statement from the home to this host proves that it was active and did not
    // respond.
    if (history.newestEpochMs(home, host) <= deadline) return []
    const unpaid = outcomeOf(
      history.log,
      hold,
      final.said,
      { role: 'home', how: 'unpaid' },
      openPart(hold),
    )
    return unpaid.value > 0n ? [{ ...unpaid, endedEpochMs: deadline }] : []
  })
}

/**
 * Returns the deadline for the home's response to the final usage; unlimited until there is one.
 */
function deadlineOf({ final, terms }: HoldHistory): number {
  return final ? final.said.at + terms.accept_s * 1_000 : Number.MAX_SAFE_INTEGER
}

function isInTime(hold: HoldHistory): boolean {
  return hold.answeredEpochMs !== undefined && hold.answeredEpochMs <= deadlineOf(hold)
}

function outcomeOf(
  log: SiteName,
  hold: HoldHistory,
  ref: StatementRef,
  { role, how }: { readonly role: 'home' | 'host'; readonly how: OutcomeKind },
  value: bigint,
): HoldOutcome {
  const { home, host } = hold
  return {
    hold: hold.sid,
    index: ref.index,
    sid: ref.sid,
    log,
    site: role === 'home' ? home : host,
    counterparty: role === 'home' ? host : home,
    role,
    how,
    value: microcredits(value > 0n ? value : 0n),
    endedEpochMs: ref.at,
  }
}
