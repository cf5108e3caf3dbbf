// Validates and stores the constraints submitted with a job, and excludes bids that violate them.
// See alter.ts for later changes and deadlines.ts for deadlines.

import type { JobId } from '../../base/ids.ts'
import { timeText } from '../../base/iso-time.ts'
import { constraintFields } from '../../rules/jobs/constraints.ts'
import { describeStageRefusal } from '../../rules/jobs/manifest.ts'
import { parseOutputPatterns } from '../../rules/jobs/output-patterns.ts'
import type { JobChange } from '../../rules/jobs/request.ts'
import { perRequestedCore } from '../../rules/market/allocation-unit.ts'
import { knownStartSeconds, type RankedBid, type Transfer } from '../../rules/market/award.ts'
import type { Bid } from '../../rules/market/bid.ts'
import {
  capacityAtHome,
  capacityInTime,
  runMs,
  timesOf,
  type TimedCapacity,
  type Times,
} from '../../rules/market/deadlines.ts'
import { tooExpensive } from '../../rules/market/price-limits.ts'
import { noMemberText } from '../links/directory.ts'
import { emptyJobControl } from '../model/control-records.ts'
import type { ConstrainedJob } from '../model/current-job.ts'
import type { EventOf } from '../model/events.ts'
import type { Turn } from '../model/turn.ts'
import { strictTimes } from './deadlines.ts'
import type { BidEntry } from './prices/bid-entry.ts'
import { contractPrices } from './prices/contract-prices.ts'
import { documentOf } from './records.ts'
import { whyClockDiffers } from './rentals/sites.ts'
import type { Entries } from './shortlist.ts'

/** Constraints that may accompany a submission. All others are part of the signed job document. */
const submitFields: ReadonlySet<string> = new Set([
  ...Object.keys(constraintFields),
  'sites',
  'budget',
])

/**
 * [JOB-13] Returns why these constraints cannot accompany a submission, or undefined if they can.
 */
export function checkSubmitConstraints(turn: Turn, change: JobChange): string | undefined {
  const other = Object.keys(change).find((name) => !submitFields.has(name))
  if (other === undefined) return checkConstraints(turn, change)
  return `${other} must be set in the signed job; a submission can add only ${[...submitFields].join(', ')}`
}

/** [RUN-14] Returns why a job cannot have its checkpoint patterns, or undefined if it can. */
export function checkCheckpoint({
  checkpoint,
  inherits,
  rerun,
}: ConstrainedJob): string | undefined {
  if (!checkpoint) return undefined
  if (rerun === 0) return 'checkpoint: the job is not rerunnable, so it has no next attempt'
  if (inherits !== 1) return 'checkpoint: the signed job must set inherits'
  const patterns = parseOutputPatterns(checkpoint)
  return patterns.ok ? undefined : `checkpoint: ${describeStageRefusal(patterns.refusal)}`
}

/** Returns why these constraints are invalid, or undefined if they are valid. */
export function checkConstraints({ view, self, now }: Turn, change: JobChange): string | undefined {
  for (const site of change.sites ?? []) {
    if (site !== self.site && !view.get('members', site)) return noMemberText(view, site)
  }
  if ((change.notify ?? []).length > 0 && self.notifiesOwners !== true) {
    return 'notify: notifications are not configured at this site; an administrator can set notify.mail'
  }
  for (const name of ['deadline_ms', 'start_by_ms'] as const) {
    const at = change[name] ?? 0
    if (at > 0 && at <= now) return `${name}: the time is in the past; expected a future time`
  }
  return undefined
}

/** Stores the constraints before the first round. An `alter` is recorded as a completed request. */
export function storeConstraints(turn: Turn, { job, alter, usual }: EventOf<'jobSubmitted'>): void {
  const changed = { ...usual, ...alter?.change }
  if (!alter && Object.keys(changed).length === 0) return
  turn.view.put('jobOrders', job.id, {
    ...emptyJobControl,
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

/** Returns the bid reduced to the slots that the job's constraints allow, or why it is excluded. */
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
    readonly document: ConstrainedJob
    readonly times: Times | undefined
  },
  { bid, transfer }: BidEntry,
): Pick<BidEntry, 'bid' | 'leftOut'> {
  const expensive = whyTooExpensive(turn, document, bid)
  if (expensive !== undefined) return { bid, leftOut: { reason: 'too_dear', detail: expensive } }
  // [RENT-10] The offset of a site that was connected for this round is known only now.
  const offset = document.rental && whyClockDiffers(turn, bid.host)
  if (offset !== undefined) return { bid, leftOut: { reason: 'unreachable', detail: offset } }
  if (!times) return { bid }
  const capacity = bid.host === turn.self.site ? capacityAtHome(slotsOf(bid)) : slotsOf(bid)
  const { slots, queueSlots } = capacityInTime(times, capacity, stagedAt(turn, transfer))
  if (slots + queueSlots > 0) return { bid: { ...bid, slots, queue_slots: queueSlots } }
  const seconds = knownStartSeconds({ bid, transfer })
  if (seconds === undefined) {
    return { bid, leftOut: { reason: 'too_late', detail: 'the wait in its queue is unknown' } }
  }
  const startMs = turn.now + seconds * 1_000
  const doneMs = startMs + runMs(times.walltimeSeconds, bid.speed_permille)
  const detail =
    startMs > times.startMs
      ? `would start by ${timeText(startMs)}`
      : `would finish by ${timeText(doneMs)}`
  return { bid, leftOut: { reason: 'too_late', detail } }
}

function stagedAt({ now }: Turn, transfer: Transfer | undefined): number {
  return now + (transfer?.seconds ?? 0) * 1_000
}

function slotsOf(bid: Bid): TimedCapacity {
  return {
    slots: bid.slots,
    queueSlots: bid.queue_slots,
    queueSeconds: bid.queue_seconds,
    speedPermille: bid.speed_permille,
  }
}

/** [AWARD-6] Ranks the sites first that are known to meet the deadline. */
export function inTimeFirst(
  turn: Turn,
  document: ConstrainedJob,
  ranked: readonly RankedBid[],
): readonly RankedBid[] {
  const times = timesOf(document)
  if (!times) return ranked
  const isInTime = ({ bid, transfer }: RankedBid): boolean => {
    const { slots, queueSlots } = capacityInTime(times, slotsOf(bid), stagedAt(turn, transfer))
    return slots + queueSlots > 0
  }
  return [...ranked.filter(isInTime), ...ranked.filter((one) => !isInTime(one))]
}

/** [AWARD-7] Describes how the bid exceeds a price limit of the job, or returns undefined. */
export function whyTooExpensive(
  turn: Turn,
  document: ConstrainedJob,
  bid: Bid,
): string | undefined {
  if (!document.at_most) return undefined
  // Price limits do not apply to the home's own bid.
  const prices = contractPrices(turn, document, bid)
  const size = { cores: document.cores, allocated: bid.allocated }
  return prices && tooExpensive(document.at_most, perRequestedCore(prices, size))
}

/** Describes the cheapest or earliest bid among those that the job's constraints exclude. */
export function closestExcludedBid(entries: Readonly<Entries>): string | undefined {
  const left = Object.entries(entries).flatMap(([site, entry]) =>
    entry.kind === 'bid' &&
    (entry.leftOut?.reason === 'too_late' || entry.leftOut?.reason === 'too_dear')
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
