// Asks the site's own program for the price of a call. The question ends with its answer or with
// its deadline; bids.ts goes on from there. After a crash nobody asks again: the home's window ends
// by itself.

import { zeroMicrocredits } from '../../base/units.ts'
import { creditLimit, exposure } from '../../rules/ledger/ledger.ts'
import type { Announcement } from '../../rules/market/announce.ts'
import type { BidRoom } from '../../rules/market/bid.ts'
import { smallTask } from '../../rules/market/prices.ts'
import type { BidderResponse } from '../model/events.ts'
import type { OpenQuestion } from '../model/host-records.ts'
import { openBidKey } from '../model/tables.ts'
import { setTimer, type Turn } from '../model/turn.ts'
import { capacityIn, coresLeft } from './capacity.ts'
import { payerStandingOf } from './payment-history.ts'
import { askedFor, loadFactor, type AskedPrice } from './prices.ts'

/** [BIDDER-4] Of one home, a part of them: no member can keep the program from the others. */
const questionsMax = 100
const questionsPerHomeMax = 25
/** [BIDDER-2] */
const answerMsMax = 2_000

export function answerMsFor({ window_ms }: Announcement): number {
  return Math.min(answerMsMax, Math.max(1, Math.floor(window_ms / 2)))
}

/** False when too many questions are open. */
export function askBidder(
  turn: Turn,
  call: Announcement,
  known: { readonly room: BidRoom; readonly price: AskedPrice },
): boolean {
  const { view, self, now } = turn
  const { home } = call
  const open = [...view.entries('openQuestions')]
  const ofHome = open.filter(([, question]) => question.home === home)
  if (open.length >= questionsMax || ofHome.length >= questionsPerHomeMax) return false
  const key = openBidKey(home, call.auction)
  const answerMs = answerMsFor(call)
  view.put('openQuestions', key, { home, call })
  setTimer(turn, `bidder/${key}`, now + answerMs)
  const about = {
    home,
    tasks: call.tasks,
    cores: call.cores,
    memoryMib: call.memory_mib,
    gpus: call.needs?.gpus ?? 0,
    walltimeSeconds: call.walltime_seconds,
    slots: known.room.slots,
    ...siteNow(turn, known.price),
    owes: exposure(view, self.site, home),
    mayOwe: creditLimit(view, self.site, home),
    reputation: payerStandingOf(turn, home),
    answerMs,
  }
  turn.effects.push({ kind: 'askBidder', question: key, about })
  return true
}

function siteNow(turn: Turn, { row, rates }: AskedPrice) {
  const capacity = capacityIn(turn, row.queue)
  return {
    row: row.name,
    coreHour: rates.core_hour,
    factorPermille: loadFactor(turn, rates.factor_permille_max, row.queue),
    coresFree: Math.max(0, coresLeft(turn, row.queue)),
    coresTotal: capacity?.coresTotal ?? 0,
    waiting: capacity?.tasksQueued ?? 0,
  }
}

/** The question about the price in our offer. */
export const offerQuestion = 'offer'
const offerAskedMs = 30_000

/**
 * [BIDDER-5] Homes rule sites out by their offers. The program is asked for a small task of a site
 * without a name, so that one that knows only calls can answer, too.
 */
export function askForOffer(turn: Turn): void {
  const { view, self, now } = turn
  const known = view.get('offerFactor', 'own')
  if (self.market.bidderFails === undefined || !view.get('capacity', 'own')) return
  if (known && now < known.askedEpochMs + offerAskedMs) return
  view.put('offerFactor', 'own', { ...known, askedEpochMs: now })
  const about = {
    home: '',
    tasks: 1,
    cores: 1,
    memoryMib: 1_024,
    gpus: 0,
    walltimeSeconds: 3_600,
    slots: coresLeft(turn) > 0 ? 1 : 0,
    ...siteNow(turn, askedFor(turn, smallTask)),
    owes: zeroMicrocredits,
    mayOwe: zeroMicrocredits,
    reputation: 500,
    answerMs: answerMsMax,
  } as const
  turn.effects.push({ kind: 'askBidder', question: offerQuestion, about })
}

/** Anything but a factor leaves it to the load. */
export function onOfferPriced({ view }: Turn, answer: BidderResponse): void {
  const known = view.get('offerFactor', 'own')
  const factorPermille = answer.kind === 'price' ? answer.factorPermille : undefined
  if (!known) return
  const { askedEpochMs } = known
  view.put('offerFactor', 'own', {
    askedEpochMs,
    ...(factorPermille !== undefined && { factorPermille }),
  })
}

/** The factor of our offer, on prices with this maximum. */
export function offeredFactor(turn: Turn, most: number): number {
  const own = programFactor(turn)
  return own === undefined ? loadFactor(turn, most) : Math.min(own, most)
}

/** The factor that the bidding program has set for our offer, if any. */
export function programFactor({ self, view }: Turn): number | undefined {
  if (self.market.bidderFails === undefined) return undefined
  return view.get('offerFactor', 'own')?.factorPermille
}

export function closeQuestion(turn: Turn, key: string): OpenQuestion | undefined {
  const question = turn.view.get('openQuestions', key)
  if (!question) return undefined
  turn.view.remove('openQuestions', key)
  setTimer(turn, `bidder/${key}`, undefined)
  return question
}
