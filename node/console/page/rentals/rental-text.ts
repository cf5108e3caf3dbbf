// Describes the response of a site to a rental search, and the cost of cancelling a rental.

import type { JobSummary } from '../../../../protocol/api/jobs.ts'
import type { QuotedSite } from '../../../../protocol/api/quotes.ts'
import { reasonPhrase } from '../../../../protocol/base/standard-names.ts'
import { age, capitalized, clockText, hundredths, plural, sentence } from '../shared/format.ts'

const verdicts: Readonly<Record<string, string>> = {
  silent: 'The site did not respond.',
  late: 'The site responded too late.',
  not_asked: 'The site was not asked.',
}

/** Explains why a site is in no offer. `wanted` is the number of machines requested from it. */
export function siteReason(row: QuotedSite, wanted: number): string {
  const { verdict, reason, detail, slots = 0, tasksMax = slots, limit, nextEpochMs } = row
  const next = nextEpochMs === undefined ? '' : ` Try from ${clockText(nextEpochMs)}.`
  if (reason !== undefined)
    return `${capitalized(sentence(detail ?? reasonPhrase(reason))).replace(/\.$/, '')}.${next}`
  if (verdict !== 'bid') return verdicts[verdict] ?? 'The site declined.'
  if (slots < wanted) {
    return `${limit === undefined ? `${slots} of ${wanted} machines are free` : sentence(limit)}.${next}`
  }
  if (tasksMax < wanted) {
    return `Your site's credit there covers ${tasksMax} of ${wanted} machines. Contact your administrator.`
  }
  return `${plural(wanted, 'machine is', 'machines are')} free, but other offers are earlier or cheaper, or the total exceeds the budget.`
}

export function cancelCostText(
  { rental, held }: Pick<JobSummary, 'rental' | 'held'>,
  nowEpochMs: number,
): string {
  const { startEpochMs: start = Infinity, endEpochMs: end = Infinity } = rental ?? {}
  if (nowEpochMs < start) {
    return `Cancelling before the start at ${clockText(start)} is free. The reserved ${hundredths(held)} cr are released.`
  }
  const used = age(start, Math.min(nowEpochMs, end))
  return (
    `The rental has run for ${used}, which is charged. The remaining time is not charged. ` +
    'All processes on the machines are terminated.'
  )
}
