// What each reason of `gridnode why` means, for `gridnode help reasons`.

import type { LeftOutReason } from '../../protocol/machine/model/home-records.ts'
import type { UnfitReason } from '../../protocol/rules/market/announce.ts'
import type { BidRefusalReason } from '../../protocol/rules/market/bid.ts'

type Reason = UnfitReason | BidRefusalReason | LeftOutReason | 'withdrew'

const reasons: Readonly<Record<Reason, string>> = {
  placement: '--place, --sites or your gridnode move rules the site out',
  requirements: 'the expression is not true there',
  cores: 'more cores than a task can have there',
  memory: 'more memory than a task can have there',
  walltime: 'a longer run than a task can have there',
  nodes: 'more nodes than there are',
  gpus: 'more graphics processors than there are',
  licences: 'more licences than there are',
  ability: 'the site cannot do what the job asks for',
  budget: 'what is left of the budget, or of the allowance, does not cover one task',
  credit: 'your site may not owe that site more: ask your administrator',
  account: 'your jobs may not go there: ask your administrator',
  busy: 'neither a free slot nor room to wait, or its program for prices says no',
  spool: 'the inputs do not fit',
  draining: 'the site takes no new work',
  unreachable: 'the site does not answer now',
  scheduler_unknown: 'its scheduler does not answer now',
  too_many_bids: 'the site is in too many auctions at once',
  not_shortlisted: 'enough more promising sites were asked',
  gave_back: 'the site gave tasks of this job back; others are asked first',
  frozen: 'there is proof that the site lied (gridnode evidence)',
  too_late: 'by its bid a task would not make --deadline or --start-by',
  too_dear: 'it asks more than --at-most',
  too_many_sites: 'the job is at as many sites as --sites-max allows',
  withdrew: 'the site won, and then declined or did not answer',
}

export function reasonsHelp(): string {
  const rows = Object.entries(reasons).map(([name, means]) => `  ${name.padEnd(19)}${means}\n`)
  return `Why a site does not run a job\n
'gridnode why JOB' says for each site that did not bid, or did not win:\n
${rows.join('')}
A job that no site can take now waits, and is tried again.
`
}
