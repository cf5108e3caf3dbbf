// Verifies the claims of hosts against their task reports, and accepts the amounts that the reports
// support.

import { trancheIdOf, type Sid, type SiteName, type TrancheId } from '../../base/ids.ts'
import {
  addRanges,
  rangesHave,
  rangesSize,
  rangesValues,
  subtractRanges,
} from '../../base/ranges.ts'
import { zeroMicrocredits, type Microcredits } from '../../base/units.ts'
import {
  addUsage,
  chargeable,
  isWithin,
  maxUsage,
  minUsage,
  usageSoFar,
  type TaskReport,
  type UsageTotal,
} from '../../rules/jobs/run.ts'
import { chargeFor } from '../../rules/ledger/holds.ts'
import { directionOf } from '../../rules/ledger/pairs.ts'
import type { HoldRecord, OpenClaim } from '../../rules/ledger/tables.ts'
import { issue } from '../ledger/delivery.ts'
import type { HomeTranche } from '../model/home-records.ts'
import type { Report } from '../model/messages.ts'
import { taskKey } from '../model/tables.ts'
import { change, count, setTimer, type Turn } from '../model/turn.ts'
import { isOver } from './records.ts'
import { freeReservation } from './tranches.ts'

/** Accumulates the usage of finished tasks, using the first final report of each task. */
export function noteUsage(turn: Turn, id: TrancheId, report: Report): void {
  const tranche = turn.view.get('homeTranches', id)
  const isFree = tranche?.hold === '' && tranche.cap === 0n
  if (!tranche || isFree || tranche.state.kind === 'settled') return
  const before = tranche.reported
  const seen = new Set<number>()
  const fresh = report.tasks.filter(({ task, state }) => {
    if (state !== 'ended' || seen.has(task) || rangesHave(before.ended, task)) return false
    seen.add(task)
    return rangesHave(tranche.tasks, task) && !rangesHave(tranche.ceded ?? [], task)
  })
  if (fresh.length === 0) return
  const ended = fresh.map(({ task }) => [task, task] as const)
  const used = chargeable(fresh)
  const reported = { ...addUsage(before, used), ended: addRanges(before.ended, ended) }
  change(turn, 'homeTranches', id, { reported })
}

export function onUsage(turn: Turn, from: SiteName, hold: Sid, final: 0 | 1): void {
  const tranche = turn.view.get('homeTranches', trancheIdOf(hold))
  if (tranche?.host !== from) return
  if (final === 1 && tranche.claimedEpochMs === 0) {
    change(turn, 'homeTranches', tranche.id, { claimedEpochMs: turn.now })
  }
  acceptIfDue(turn, tranche.id)
}

/** Accepts as much of the tranche's claims as is currently due. Idempotent. */
export function acceptIfDue(turn: Turn, id: TrancheId): void {
  const { view } = turn
  const tranche = view.get('homeTranches', id)
  if (!tranche || tranche.state.kind === 'settled' || tranche.hold === '') return
  // [ADOPT-3] A host that is paid deletes its results.
  if (tranche.adoption) return
  const hold = view.get('ledgerHolds', tranche.hold)
  if (!hold || hold.endedIndex > 0) return freeIfEnded(turn, id)
  const claim = hold.claims.at(-1)
  if (!claim) return
  if (claim.final === 0) return acceptInterim(turn, tranche, { hold, claim })
  if (tranche.state.kind === 'live' && !hasAllResults(turn, tranche)) return
  acceptFinal(turn, tranche, { hold, claim })
  freeIfEnded(turn, id)
}

interface Claimed {
  readonly hold: HoldRecord
  readonly claim: OpenClaim
}

/**
 * [TRANCHE-8] Accepts an interim claim for running tasks, up to the amount that the reports
 * support.
 */
function acceptInterim(turn: Turn, tranche: HomeTranche, { hold, claim }: Claimed): void {
  if (claim.amount <= hold.accepted) return noteTrouble(turn, tranche, '')
  const supported = reportedSoFar(turn, tranche, hold)
  const worth = chargeFor(turn.view, hold, supported)
  const isSupported = isWithin(hold.used, supported) || worth >= claim.amount
  noteTrouble(turn, tranche, isSupported ? '' : excessText(tranche, hold.used, supported))
  const amount = isSupported ? claim.amount : worth
  if (amount <= hold.accepted) return
  const issued = issue(turn, {
    kind: 'accept',
    to: tranche.host,
    hold: hold.sid,
    usage: claim.sid,
    amount,
    final: 0,
  })
  if (!issued.ok) return count(turn, `accept_refused_${issued.refusal.reason}`)
  count(turn, 'interim_accepted')
  const now = turn.view.get('homeTranches', tranche.id) ?? tranche
  const paid = isSupported ? hold.used : minUsage(hold.used, supported)
  const accepted = maxUsage(now.accepted, paid)
  change(turn, 'homeTranches', tranche.id, { accepted })
}

function reportedSoFar(turn: Turn, tranche: HomeTranche, hold: HoldRecord): UsageTotal {
  const { view, self } = turn
  const terms = view.get('ledgerContracts', hold.contract)?.terms
  if (!terms) return tranche.reported
  const running: TaskReport[] = []
  for (const task of rangesValues(tranche.open)) {
    const known = view.get('homeTasks', taskKey(tranche.job, task))
    if (known?.tranche !== tranche.id || known.state !== 'running' || !known.report) continue
    running.push(known.report)
  }
  return addUsage(
    tranche.reported,
    usageSoFar(running, {
      atMs: directionOf(view, tranche.host, self.site).at,
      cores: terms.cores,
      memoryMib: terms.memory_mib,
      walltimeSeconds: terms.walltime_s,
    }),
  )
}

/** [TRANCHE-3] [TRANCHE-9] Accepts a final claim. Disputed claims are left to the operators. */
function acceptFinal(turn: Turn, tranche: HomeTranche, { hold, claim }: Claimed): void {
  if (hold.disputed !== '') return noteTrouble(turn, tranche, '')
  const limit = maxUsage(tranche.reported, tranche.accepted)
  const worth = chargeFor(turn.view, hold, tranche.reported)
  const isLowered = hold.asks < claim.amount && hold.asks <= larger(worth, hold.accepted)
  const isSupported = isWithin(hold.used, limit) || isLowered
  const trouble = isSupported ? '' : excessText(tranche, hold.used, limit)
  if (trouble !== '' && trouble !== tranche.trouble) count(turn, 'claims_beyond_reports')
  noteTrouble(turn, tranche, trouble)
  if (!isSupported) return
  const amount = hold.asks < claim.amount ? hold.asks : claim.amount
  const issued = issue(turn, {
    kind: 'accept',
    to: tranche.host,
    hold: hold.sid,
    usage: claim.sid,
    amount,
    final: amount === claim.amount ? 1 : 0,
  })
  if (!issued.ok) count(turn, `accept_refused_${issued.refusal.reason}`)
}

function larger(left: Microcredits, right: Microcredits): Microcredits {
  return left > right ? left : right
}

function noteTrouble(turn: Turn, { id }: HomeTranche, trouble: string): void {
  const tranche = turn.view.get('homeTranches', id)
  if (tranche && tranche.trouble !== trouble) {
    change(turn, 'homeTranches', id, { trouble })
  }
}

/** Releases the unspent part of the reservation once any statement has ended the credit hold. */
export function freeIfEnded(turn: Turn, id: TrancheId): void {
  const tranche = turn.view.get('homeTranches', id)
  if (!tranche || tranche.hold === '') return
  const end = endOf(turn, tranche)
  // The tranche must stay open while the host still owes an award response or results.
  const isWaiting =
    tranche.state.kind === 'awarded' ||
    tranche.adoption !== undefined ||
    (tranche.state.kind === 'live' && !hasAllResults(turn, tranche))
  if (!end || isWaiting) return
  noteTrouble(turn, tranche, '')
  setTimer(turn, `clause/${id}`, undefined)
  freeReservation(turn, turn.view.get('homeTranches', id) ?? tranche, end.how, end.paid)
  turn.toAck.add(id)
  turn.toPlace.add(tranche.job)
}

/** Returns how the credit hold ended, or undefined while it is open. */
function endOf(turn: Turn, tranche: HomeTranche): HomeTranche['ended'] {
  const hold = tranche.hold === '' ? undefined : turn.view.get('ledgerHolds', tranche.hold)
  if (!hold) return tranche.ended ?? { how: 'closed', paid: zeroMicrocredits }
  if (hold.endedIndex === 0) return undefined
  const how = hold.state === 'void' || hold.state === 'declined' ? hold.state : 'accepted'
  return { how, paid: hold.accepted }
}

/**
 * Copies credit hold outcomes before the ledger evicts them, for tranches that still await results.
 */
export function saveOutcomes(turn: Turn, host: SiteName): void {
  for (const [id, tranche] of Array.from(turn.view.entries('homeTranches'))) {
    if (tranche.host !== host || tranche.state.kind === 'settled' || tranche.hold === '') continue
    const ended = endOf(turn, tranche)
    if (ended) change(turn, 'homeTranches', id, { ended })
  }
  acceptDueOf(turn, host)
}

/**
 * Checks all open tranches at a host, because a dispute statement may have ended their credit
 * holds.
 */
export function acceptDueOf(turn: Turn, host: SiteName): void {
  for (const [id, tranche] of Array.from(turn.view.entries('homeTranches'))) {
    const isOpen = tranche.host === host && tranche.state.kind !== 'settled'
    if (isOpen) acceptIfDue(turn, id as TrancheId)
  }
}

/** Describes a claim that exceeds the reported usage. The operators of both sites see this text. */
function excessText({ id }: HomeTranche, used: UsageTotal, limit: UsageTotal): string {
  const format = (of: UsageTotal): string =>
    Object.entries({ task: of.tasks, 'core-second': of.core_s, 'GiB-second': of.gib_s })
      .map(([unit, amount]) => `${amount} ${unit}${amount === 1 ? '' : 's'}`)
      .join(', ')
  return `it claims ${format(used)} but reported only ${format(limit)} (tranche ${id})`
}

/** Returns whether every task of the tranche has finished or been placed elsewhere. */
export function hasAllResults(turn: Turn, tranche: HomeTranche): boolean {
  if (rangesSize(tranche.open) > 0) return false
  // This runs for each of thousands of results, so skip tasks whose results have arrived.
  for (const task of rangesValues(subtractRanges(tranche.tasks, tranche.taken))) {
    const known = turn.view.get('homeTasks', taskKey(tranche.job, task))
    if (known?.tranche === tranche.id && !isOver(known) && known.state !== 'waiting') return false
  }
  return true
}
