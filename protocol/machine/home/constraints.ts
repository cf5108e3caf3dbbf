// Takes the wishes that come with a new job, says what is wrong with wishes, and rules out the bids
// that they do not allow. Later wishes are in alter.ts, the times of a job in deadlines.ts.

import type { JobId } from '../../base/ids.ts'
import { timeText } from '../../base/iso-time.ts'
import { constraintFields } from '../../rules/jobs/constraints.ts'
import type { JobChange } from '../../rules/jobs/request.ts'
import type { RankedBid } from '../../rules/market/award.ts'
import type { Bid } from '../../rules/market/bid.ts'
import {
  roomInTime,
  runMs,
  timesOf,
  type TimedRoom,
  type Times,
} from '../../rules/market/deadlines.ts'
import { pricesOf } from '../../rules/market/offer.ts'
import { askedBy, tooExpensive } from '../../rules/market/price-limits.ts'
import { pricedTask, rowFor } from '../../rules/market/prices.ts'
import { noMemberText } from '../links/directory.ts'
import { noOrders } from '../model/control-records.ts'
import type { WishedJob } from '../model/current-job.ts'
import type { EventOf } from '../model/events.ts'
import type { Turn } from '../model/turn.ts'
import { strictTimes } from './deadlines.ts'
import type { BidEntry } from './prices/bid-entry.ts'
import { documentOf } from './records.ts'
import type { Entries } from './shortlist.ts'

/** Whatever else a job asks for its owner has signed in the job itself. */
const withJob: ReadonlySet<string> = new Set([...Object.keys(constraintFields), 'sites', 'budget'])

/** [JOB-13] Why a job cannot be taken with these wishes; undefined: it can. */
export function wrongWithJob(turn: Turn, change: JobChange): string | undefined {
  const other = Object.keys(change).find((name) => !withJob.has(name))
  if (other === undefined) return wrongConstraints(turn, change)
  return `${other} is signed in the job itself; with it come only ${[...withJob].join(', ')}`
}

/** Why these wishes cannot be heeded; undefined: they can. */
export function wrongConstraints({ view, self, now }: Turn, change: JobChange): string | undefined {
  for (const site of change.sites ?? []) {
    if (site !== self.site && !view.get('members', site)) return noMemberText(view, site)
  }
  if ((change.notify ?? []).length > 0 && self.tellsOwners !== true) {
    return 'notify: this site sends no messages; its administrator can set notify.mail'
  }
  for (const name of ['deadline_ms', 'start_by_ms'] as const) {
    const at = change[name] ?? 0
    if (at > 0 && at <= now) return `${name}: this time is over; expected a time to come`
  }
  return undefined
}

/** They count from the first round. An `alter` is remembered as a request that was done. */
export function takeConstraints(turn: Turn, { job, alter, usual }: EventOf<'jobSubmitted'>): void {
  const changed = { ...usual, ...alter?.change }
  if (!alter && Object.keys(changed).length === 0) return
  turn.view.put('jobOrders', job.id, {
    ...noOrders,
    ready: job.tasks,
    changed,
    heard: !alter
      ? []
      : [
          {
            nonce: alter.nonce,
            verb: 'alter',
            tasks: '',
            epochMs: turn.now,
            detail: '',
            told: [],
            withJob: true,
          },
        ],
  })
}

/** The bid with the slots that the wishes of the job allow now, or why it gets no task. */
export function withinConstraints(
  turn: Turn,
  id: JobId,
  entry: BidEntry,
): Pick<BidEntry, 'bid' | 'leftOut'> {
  return withinTerms(turn, { document: documentOf(turn, id), times: strictTimes(turn, id) }, entry)
}

export function withinTerms(
  turn: Turn,
  {
    document,
    times,
  }: {
    readonly document: WishedJob
    readonly times: Times | undefined
  },
  { bid }: BidEntry,
): Pick<BidEntry, 'bid' | 'leftOut'> {
  const expensive = whyTooExpensive(turn, document, bid)
  if (expensive !== undefined) return { bid, leftOut: { reason: 'too_dear', detail: expensive } }
  if (!times) return { bid }
  const { slots, queueSlots } = roomInTime(times, roomOf(bid), turn.now)
  if (slots + queueSlots > 0) return { bid: { ...bid, slots, queue_slots: queueSlots } }
  const startMs = turn.now + (bid.slots > 0 ? 0 : bid.queue_seconds * 1_000)
  const doneMs = startMs + runMs(times.walltimeSeconds, bid.speed_permille)
  const detail =
    startMs > times.startMs ? `starts by ${timeText(startMs)}` : `done by ${timeText(doneMs)}`
  return { bid, leftOut: { reason: 'too_late', detail } }
}

function roomOf(bid: Bid): TimedRoom {
  return {
    slots: bid.slots,
    queueSlots: bid.queue_slots,
    queueSeconds: bid.queue_seconds,
    speedPermille: bid.speed_permille,
  }
}

/** [AWARD-6] Where late tasks run all the same, sites that can make it come first. */
export function inTimeFirst(
  turn: Turn,
  document: WishedJob,
  ranked: readonly RankedBid[],
): readonly RankedBid[] {
  const times = document.late === 'finish' ? timesOf(document) : undefined
  if (!times) return ranked
  const makesIt = ({ bid }: RankedBid): boolean => {
    const { slots, queueSlots } = roomInTime(times, roomOf(bid), turn.now)
    return slots + queueSlots > 0
  }
  return [...ranked.filter(makesIt), ...ranked.filter((one) => !makesIt(one))]
}

/** [AWARD-7] `asks 2.40 a core-hour`; undefined: no ceiling of the job is below that. */
export function whyTooExpensive(turn: Turn, document: WishedJob, bid: Bid): string | undefined {
  const { view, self, now } = turn
  const tariff = view.get('ledgerTariffs', bid.tariff)
  // A site asks nothing of its own jobs.
  if (!document.at_most || !tariff || bid.host === self.site) return undefined
  const task = pricedTask(self.site, document)
  const offer = view.get('offers', bid.host)?.offer
  // Without its list all of the price counts for the cores.
  const row = offer && rowFor(pricesOf(offer), task, now)
  return tooExpensive(document.at_most, askedBy(tariff, bid.factor_permille, row, task))
}

/** Of the bids that wishes rule out: what the cheapest one asks, or when the soonest is done. */
export function nearestLeftOut(entries: Readonly<Entries>): string | undefined {
  const left = Object.entries(entries).flatMap(([site, entry]) =>
    entry.kind === 'bid' && entry.leftOut && entry.leftOut.reason !== 'too_many_sites'
      ? [{ ...entry, ...entry.leftOut, site }]
      : [],
  )
  const [first] = left.toSorted((a, b) =>
    a.reason === 'too_dear' && b.reason === 'too_dear'
      ? Number(a.taskCap - b.taskCap)
      : a.completionSeconds - b.completionSeconds,
  )
  return first && `${first.site}: ${first.detail}`
}
