// Converts a bid to an auction entry, with the maximum cost and expected completion time of a task.

import { logPublic } from '../../../rules/ledger/ledger.ts'
import { completionSeconds } from '../../../rules/market/award.ts'
import type { Bid, BidResponse } from '../../../rules/market/bid.ts'
import type { JobPieces } from '../../../rules/market/locality/pieces.ts'
import { unknownWaitSeconds } from '../../../rules/market/queue-wait.ts'
import { onStatementRefused } from '../../ledger/evidence-search.ts'
import type { ConstrainedJob } from '../../model/current-job.ts'
import type { AuctionEntry } from '../../model/home-records.ts'
import type { MessageOf } from '../../model/messages.ts'
import type { Turn } from '../../model/turn.ts'
import { transferTo } from '../locality/site-pieces.ts'
import { ownTaskCap } from './local-price.ts'
import { taskCapOf } from './task-cap.ts'

export type BidEntry = Extract<AuctionEntry, { kind: 'bid' }>

export function refusalEntry(refusal: Extract<BidResponse, { kind: 'refusal' }>): AuctionEntry {
  const { reason, detail, next_ms: next, rejected } = refusal
  return {
    kind: 'refused',
    reason,
    detail,
    ...(rejected && { isRejection: true }),
    ...(next !== undefined && { nextEpochMs: next }),
  }
}

/**
 * Returns undefined if the bid does not match a valid tariff of its host, or claims the right to
 * preempt a job that is not interruptible [SPARE-2].
 */
export function bidEntry(
  turn: Turn,
  {
    document,
    pieces,
  }: { readonly document: ConstrainedJob; readonly pieces?: JobPieces | undefined },
  signed: Bid,
  message: MessageOf<'answer'>,
): BidEntry | undefined {
  const { view, self } = turn
  // [BID-16] A host without a free slot cannot start a task at once.
  const isCredible = signed.queue_seconds > 0 || signed.slots > 0
  const bid = isCredible ? signed : { ...signed, queue_seconds: unknownWaitSeconds }
  if (bid.notice_s !== undefined && document.interruptible !== 1) return undefined
  const own = bid.host === self.site
  if (!own && !view.get('ledgerTariffs', bid.tariff)) {
    const logged = logPublic(view, self.site, message.tariff)
    if (!logged.ok) onStatementRefused(turn, message.tariff, logged.refusal)
    if (!logged.ok || logged.value.sid !== bid.tariff) return undefined
  }
  const tariff = view.get('ledgerTariffs', bid.tariff)
  if (!tariff || tariff.site !== bid.host) return undefined
  if (bid.factor_permille > tariff.factor_permille_max) return undefined
  const transfer = transferTo(turn, bid.host, pieces)
  return {
    kind: 'bid',
    bid,
    note: message.note,
    taskCap: own
      ? ownTaskCap(turn, document, bid.allocated)
      : taskCapOf(document, tariff, bid.factor_permille, bid.allocated),
    ...(transfer && { transfer }),
    completionSeconds: completionSeconds(bid, document.walltime_seconds, transfer),
    expiresEpochMs: turn.now + bid.valid_seconds * 1000 - self.market.windowMs,
    rank: 0,
    awarded: 0,
  }
}
