// Resumes all work at daemon startup, from the stored records alone. An effect without a result is
// reissued under the same name. Each effect handler looks that name up first, so nothing is done
// twice. This is the only list of what can be unfinished after a crash.

import type { SiteName } from '../base/ids.ts'
import { timeText } from '../base/iso-time.ts'
import { limits } from '../base/limits.ts'
import { rangesSize } from '../base/ranges.ts'
import { divUp, formatDuration } from '../base/units.ts'
import { resetFutureTimes } from './clock-steps.ts'
import { onStarted as startPeers } from './federation/members.ts'
import { refreshOffer } from './federation/offers.ts'
import { applyRetention } from './home/archive/sweep.ts'
import { closeAuction } from './home/auction.ts'
import { resumeFailures } from './home/failures/outcomes.ts'
import { inherits } from './home/inherited-inputs.ts'
import { resumeProofs } from './home/proofs.ts'
import { classifyAll } from './home/queue/classes.ts'
import { openQueue } from './home/queue/dispatch.ts'
import { wakeAll } from './home/queue/parking.ts'
import { documentOf } from './home/records.ts'
import { fetchResult } from './home/results.ts'
import { resumeAward } from './home/tranches.ts'
import { countQueues } from './home/users/queues.ts'
import { recordConfigured } from './home/users/stored-allowances.ts'
import { countTokens } from './home/users/token-budgets.ts'
import { resumeSingletons } from './home/waiting.ts'
import { adoptAccounts } from './host/accounts.ts'
import { resumeChecks } from './host/allocations.ts'
import { forgetFaults } from './host/failures/local-faults.ts'
import { reviseGuests } from './host/guest-hours.ts'
import { announceDowntime } from './host/heartbeat.ts'
import { findTariffs, publishPrices } from './host/prices.ts'
import { forgetRefusals } from './host/refusals.ts'
import { bookingsOf } from './host/rentals/bookings.ts'
import { resumeTranche, returnAfterTakeover } from './host/tranches.ts'
import { onStarted as startDays } from './ledger/daily.ts'
import { grantCredit } from './ledger/delivery.ts'
import { showHeadsOwed } from './ledger/heads.ts'
import { recordDecisions } from './ledger/record-decisions.ts'
import { countSpending } from './ledger/spending.ts'
import { alarmText } from './links/quarantine.ts'
import { noteStart, publicFrom, whyNoPublicStatements } from './links/readiness.ts'
import type { EventOf } from './model/events.ts'
import { awaitsOwnResults } from './model/serial-arrays.ts'
import { answer, setTimer, type Turn } from './model/turn.ts'
import { approveByConfig } from './operator/governance/standing.ts'

export function onStarted(turn: Turn, event: EventOf<'started'>): void {
  const held = turn.view.get('quarantine', 'own')
  if (held) turn.effects.push({ kind: 'alarm', detail: alarmText(held.peer, held.detail) })
  resetFutureTimes(turn)
  noteStart(turn)
  findTariffs(turn)
  publishPrices(turn)
  startPeers(turn, event)
  startDays(turn)
  // This must precede placement, which queues and allowances limit.
  countQueues(turn)
  recordConfigured(turn)
  countSpending(turn)
  countTokens(turn)
  adoptAccounts(turn)
  resumeSingletons(turn)
  openQueue(turn)
  // Bids in transit were lost in the crash. Open rounds close with the bids already received.
  for (const [, auction] of Array.from(turn.view.entries('auctions'))) {
    if (auction.closedEpochMs === 0) closeAuction(turn, auction.id)
  }
  for (const [, tranche] of Array.from(turn.view.entries('homeTranches'))) {
    resumeAward(turn, tranche)
  }
  for (const [, task] of turn.view.entries('homeTasks')) {
    if (task.state === 'returning') fetchResult(turn, task)
  }
  resumeFailures(turn)
  for (const [, tranche] of Array.from(turn.view.entries('hostTranches'))) {
    if (event.isForcedTakeover && tranche.phase === 'staging') returnAfterTakeover(turn, tranche)
    else resumeTranche(turn, tranche)
  }
  for (const [, job] of turn.view.entries('jobs')) {
    if (job.state.kind === 'ended') turn.effects.push({ kind: 'releaseInputs', job: job.id })
    else if (rangesSize(job.parked) > 0 && inherits(documentOf(turn, job.id))) {
      turn.toPlace.add(job.id)
    } else if (awaitsOwnResults(turn.view, job, documentOf(turn, job.id))) turn.toPlace.add(job.id)
  }
  applyRetention(turn)
  resumeProofs(turn)
  resumeChecks(turn)
  refreshOffer(turn)
}

/** Applies a changed configuration: publishes new prices, grants credit and recounts the queues. */
export function onConfigured(turn: Turn): void {
  publishPrices(turn)
  approveByConfig(turn)
  const links = [...turn.view.entries('links')].map(([site]) => site as SiteName)
  for (const site of new Set([...links, ...turn.self.credit.limits.keys()])) grantCredit(turn, site)
  countQueues(turn)
  reviseGuests(turn)
  forgetRefusals(turn)
  forgetFaults(turn)
  adoptAccounts(turn)
  recordConfigured(turn)
  countSpending(turn)
  applyRetention(turn)
  classifyAll(turn)
  wakeAll(turn)
  refreshOffer(turn)
}

/**
 * [DELIVER-8] Performs the work that was deferred until a stale database would have been detected.
 */
export function onPublicDue(turn: Turn): void {
  if (publishPrices(turn)) refreshOffer(turn)
  const notReady = whyNoPublicStatements(turn)
  if (!notReady) showHeadsOwed(turn)
  else if (notReady.reason === 'not_heard') setTimer(turn, 'speak/own', publicFrom(turn))
  recordDecisions(turn)
  wakeAll(turn)
}

export function onDrainRequested(turn: Turn, event: EventOf<'drainRequested'>): void {
  const { view, now } = turn
  const { drain, reason, request, untilEpochMs } = event
  const downtime = drain && untilEpochMs !== undefined && { untilEpochMs }
  if (downtime && (untilEpochMs <= now || untilEpochMs > now + limits.downtimeSeconds * 1000)) {
    const max = formatDuration(limits.downtimeSeconds)
    const detail = `expected a downtime that ends within the next ${max}, got ${timeText(untilEpochMs)}`
    return answer(turn, request, { kind: 'refused', code: 'malformed', detail })
  }
  const before = view.get('drained', 'own')
  if (drain) view.put('drained', 'own', { sinceEpochMs: now, reason, ...downtime })
  else if (before) view.remove('drained', 'own')
  const unreachable = downtime || before?.untilEpochMs ? announceDowntime(turn) : []
  const announced = downtime ? downtimeText(untilEpochMs, unreachable) : ''
  refreshOffer(turn)
  const detail = drain
    ? `the site accepts no new work; current work continues${bookedText(turn)}${announced}`
    : turn.self.draining
      ? 'the configuration still sets scheduler.draining = true'
      : 'the site accepts new work'
  answer(turn, request, { kind: 'done', detail })
}

function downtimeText(untilEpochMs: number, unreachable: readonly SiteName[]): string {
  const except = unreachable.length > 0 ? `; not notified yet: ${unreachable.join(', ')}` : ''
  return `; the homes of running tasks wait for this site until ${timeText(untilEpochMs)}${except}`
}

/** Describes the rentals that start although the site is drained. */
function bookedText(turn: Turn): string {
  const later = bookingsOf(turn).filter((one) => one.contract && one.startEpochMs > turn.now)
  if (later.length === 0) return ''
  const firstMs = Math.min(...later.map(({ startEpochMs }) => startEpochMs))
  const wait = formatDuration(divUp(firstMs - turn.now, 1_000))
  return later.length === 1
    ? `, and 1 booked rental starts in ${wait}`
    : `, and ${later.length} booked rentals start, the first in ${wait}`
}
