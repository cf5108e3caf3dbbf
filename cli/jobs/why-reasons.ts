// Describes the reason codes of `gridnode why`, for `gridnode help reasons`.

import { reasonName } from '../../protocol/base/standard-names.ts'
import type { ExclusionReason } from '../../protocol/machine/model/home-records.ts'
import type { IneligibleReason } from '../../protocol/rules/market/announce.ts'
import type { BidRefusalReason } from '../../protocol/rules/market/bid.ts'

type Reason = IneligibleReason | BidRefusalReason | ExclusionReason | 'withdrew'

const reasons: Readonly<Record<Reason, string>> = {
  placement: 'excluded by --sites or job move, or has no scheduler',
  requirements: 'the site does not satisfy the --require expression',
  cores: "the task exceeds the site's core limit",
  memory: "the task exceeds the site's memory limit",
  walltime: "the task exceeds the site's walltime limit",
  nodes: 'the site has too few nodes',
  gpus: 'the site has too few GPUs',
  licences: 'the site has too few licenses',
  ability: 'the site lacks a feature, or its scheduler rejects the job',
  budget: 'the remaining budget or allocation does not cover one task',
  credit: 'credit limit reached; contact your administrator',
  account: 'your jobs are not allowed there; contact your administrator',
  unapproved: 'one site has not approved the other; ask your administrator',
  busy: 'slots and queue are full, or the pricing program declined',
  backlog: 'no free slot; other tasks of your site are queued there first',
  spool: 'the site has too little spool space for the inputs',
  draining: 'the site is not accepting new tasks',
  unreachable: 'the site is not responding',
  scheduler_unknown: "the site's scheduler is not responding",
  too_many_bids: 'the site is in too many concurrent auctions',
  not_shortlisted: 'enough better candidates were invited to bid',
  declined: 'the site declined earlier awards, and is not called for a time',
  gave_back: 'the site returned tasks of this job; others are preferred',
  failing: 'tasks fail there quickly; other sites are preferred',
  frozen: 'the site is proven to have misbehaved (gridnode audit evidence)',
  too_late: 'according to the bid, the job would start or finish too late',
  too_dear: 'the bid exceeds --max-price',
  slow_transfer: 'other sites finish before this one has the inputs',
  too_many_sites: 'the job already uses as many sites as --max-sites allows',
  withdrew: 'the site won, but then declined or did not respond',
}

export function reasonsHelp(): string {
  const rows = Object.entries(reasons).map(
    ([name, description]) => `  ${reasonName(name).padEnd(17)}${description}\n`,
  )
  return `Why a site does not run a job\n
'gridnode why JOB' shows one of these for each site that did not bid or win:\n
${rows.join('')}
A job that no site can run now remains pending at its home. It calls for bids
when a site has capacity that the jobs before it cannot use, so it may have had
no auction yet. 'gridnode status JOB' shows its position and priority.
`
}
