// Converts a site's entry in an auction to the row that `why` and quotes show.

import type { WhyRow } from '../../../../protocol/api/jobs.ts'
import { reasonPhrase } from '../../../../protocol/base/standard-names.ts'
import type { AuctionEntry } from '../../../../protocol/machine/model/home-records.ts'
import { knownWaitSeconds, startSeconds } from '../../../../protocol/rules/market/award.ts'

export function whyRow(site: string, entry: AuctionEntry): WhyRow {
  switch (entry.kind) {
    case 'asked':
      return { site, verdict: 'silent', detail: 'invited to bid; no response yet' }
    case 'silent':
      return { site, verdict: 'silent', detail: 'invited to bid; no response within the window' }
    case 'late':
      return { site, verdict: 'late', detail: 'responded after the window had closed' }
    case 'withdrew':
      return {
        site,
        verdict: 'refused',
        reason: 'withdrew',
        detail: `won, then ${reasonPhrase(entry.reason)}`,
      }
    case 'unfit': {
      const verdict = entry.reason === 'not_shortlisted' ? 'not_asked' : 'unfit'
      return { site, verdict, reason: entry.reason, detail: entry.detail }
    }
    case 'refused':
      return {
        site,
        verdict: 'refused',
        reason: entry.reason,
        detail: entry.detail,
        ...(entry.nextEpochMs !== undefined && { nextEpochMs: entry.nextEpochMs }),
      }
    case 'bid':
      return {
        site,
        verdict: 'bid',
        slots: entry.bid.slots,
        queueSlots: entry.bid.queue_slots,
        ...(entry.transfer && {
          transferBytes: entry.transfer.bytes,
          transferSeconds: entry.transfer.seconds,
        }),
        ...(knownWaitSeconds(entry.bid) !== undefined && {
          startInSeconds: startSeconds(entry),
          completionInSeconds: entry.completionSeconds,
        }),
        taskPrice: String(entry.taskCap),
        ...(entry.bid.allocated && { allocated: entry.bid.allocated }),
        ...(entry.bid.notice_s !== undefined && { noticeSeconds: entry.bid.notice_s }),
        awardedTasks: entry.awarded,
        ...(entry.copies && { copies: entry.copies }),
        ...(entry.rank > 0 && { rank: entry.rank }),
        ...(entry.bid.next_ms !== undefined && { nextEpochMs: entry.bid.next_ms }),
        ...entry.leftOut,
      }
  }
}
