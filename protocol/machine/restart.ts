// Resumes all work after a start of the process, from the stored records alone. A record whose
// effect has no result gets the same effect again, under the same name. Each door looks the name up
// first, so nothing is done twice. This is the only list of what can be open after a crash.

import type { SiteName } from '../base/ids.ts'
import { rangesSize } from '../base/ranges.ts'
import { onStarted as startPeers } from './federation/members.ts'
import { refreshOffer } from './federation/offers.ts'
import { closeAuction } from './home/auction.ts'
import { inherits } from './home/inherited-inputs.ts'
import { roundsSoon } from './home/placing.ts'
import { resumeProofs } from './home/proofs.ts'
import { documentOf } from './home/records.ts'
import { askResult } from './home/results.ts'
import { resumeAward } from './home/tranches.ts'
import { countQueues } from './home/users/queues.ts'
import { resumeChecks } from './host/allocations.ts'
import { reviseGuests } from './host/guest-hours.ts'
import { findTariffs, postPrices } from './host/prices.ts'
import { resumeTranche } from './host/tranches.ts'
import { onStarted as startDays } from './ledger/daily.ts'
import { grantCredit } from './ledger/delivery.ts'
import { showHeadsOwed } from './ledger/heads.ts'
import { countSpending } from './ledger/spending.ts'
import { alarmText } from './links/quarantine.ts'
import { noteStart, publicFrom, whyNoPublicStatements } from './links/readiness.ts'
import type { EventOf } from './model/events.ts'
import { answer, setTimer, type Turn } from './model/turn.ts'

export function onStarted(turn: Turn, event: EventOf<'started'>): void {
  const held = turn.view.get('quarantine', 'own')
  if (held) turn.effects.push({ kind: 'alarm', detail: alarmText(held.peer, held.detail) })
  noteStart(turn)
  findTariffs(turn)
  postPrices(turn)
  startPeers(turn, event)
  startDays(turn)
  // Before anything is placed: queues and allowances say how much may be.
  countQueues(turn)
  countSpending(turn)
  // Bids on their way were lost in the crash. Open rounds end with the bids that are here.
  for (const [, auction] of Array.from(turn.view.entries('auctions'))) {
    if (auction.closedEpochMs === 0) closeAuction(turn, auction.id)
  }
  for (const [, tranche] of Array.from(turn.view.entries('homeTranches'))) {
    resumeAward(turn, tranche)
  }
  for (const [, task] of turn.view.entries('homeTasks')) {
    if (task.state === 'returning') askResult(turn, task)
  }
  for (const [, tranche] of Array.from(turn.view.entries('hostTranches'))) {
    resumeTranche(turn, tranche)
  }
  for (const [, job] of turn.view.entries('jobs')) {
    if (job.state.kind === 'ended') turn.effects.push({ kind: 'releaseInputs', job: job.id })
    else if (rangesSize(job.parked) > 0 && inherits(documentOf(turn, job.id))) {
      turn.toPlace.add(job.id)
    }
  }
  resumeProofs(turn)
  resumeChecks(turn)
  roundsSoon(turn)
  refreshOffer(turn)
}

/** Applies a changed config: posts new prices, grants credit, counts the queues again. */
export function onConfigured(turn: Turn): void {
  postPrices(turn)
  const links = [...turn.view.entries('links')].map(([site]) => site as SiteName)
  for (const site of new Set([...links, ...turn.self.credit.limits.keys()])) grantCredit(turn, site)
  countQueues(turn)
  reviseGuests(turn)
  countSpending(turn)
  roundsSoon(turn)
  refreshOffer(turn)
}

/** [DELIVER-8] Does what had to wait until an old database would have shown itself. */
export function onPublicDue(turn: Turn): void {
  if (postPrices(turn)) refreshOffer(turn)
  const silent = whyNoPublicStatements(turn)
  if (!silent) showHeadsOwed(turn)
  else if (silent.reason === 'not_heard') setTimer(turn, 'speak/own', publicFrom(turn))
  roundsSoon(turn)
}

export function onDrainRequested(turn: Turn, event: EventOf<'drainRequested'>): void {
  const { view, now } = turn
  const { drain, reason, request } = event
  if (drain) view.put('drained', 'own', { sinceEpochMs: now, reason })
  else if (view.get('drained', 'own')) view.remove('drained', 'own')
  refreshOffer(turn)
  const detail = drain
    ? 'the site takes no new work; what is here goes on'
    : turn.self.draining
      ? 'the config still says scheduler.draining = true'
      : 'the site takes work'
  answer(turn, request, { kind: 'done', detail })
}
