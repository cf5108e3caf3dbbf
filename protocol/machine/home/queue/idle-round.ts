// Explains an auction round that placed no tasks, with a job note and a reason code.

import { clip } from '../../../base/clip.ts'
import type { Obstacle, Wait, WaitReason } from '../../../rules/jobs/wait-reason.ts'
import { siteCountsText } from '../../../rules/market/site-counts.ts'
import type { Auction, AuctionEntry, Job } from '../../model/home-records.ts'
import type { Turn } from '../../model/turn.ts'
import { closestExcludedBid } from '../constraints.ts'
import { noPlanNote, wantsPlan } from '../job-plan.ts'
import { obstacleOf } from '../obstacle.ts'
import { budgetLeft, payableAt } from '../records.ts'
import type { Unpaid } from '../users/allowances.ts'

/**
 * In priority order: the first match is the job's reason, as that site is closest to running it.
 */
const reasonsOfSites: readonly (readonly [WaitReason, readonly string[]])[] = [
  [
    'resources',
    [
      'bid',
      'busy',
      'backlog',
      'too_many_bids',
      'spool',
      'not_shortlisted',
      'gave_back',
      'failing',
      'withdrew',
      'too_many_sites',
      'slow_transfer',
    ],
  ],
  ['too_late', ['too_late']],
  ['too_dear', ['too_dear']],
  ['budget', ['budget']],
  ['credit', ['credit']],
  [
    'site_unavailable',
    ['draining', 'unreachable', 'scheduler_unknown', 'silent', 'late', 'frozen', 'declined'],
  ],
  ['ability', ['rejected']],
  ...(
    [
      'requirements',
      'walltime',
      'licences',
      'gpus',
      'nodes',
      'memory',
      'cores',
      'ability',
      'unapproved',
      'account',
    ] as const
  ).map((reason) => [reason, [reason]] as const),
]

/** @param unpaid why the allowance or token currently covers no task, if that is the case */
export function whyIdle(
  turn: Turn,
  job: Job,
  auction: Auction,
  unpaid: Unpaid | undefined,
): { readonly note: string; readonly wait: Wait } {
  if (unpaid !== undefined) return { note: unpaid.note, wait: { reason: unpaid.reason } }
  const counts = new Map<string, number>(Object.entries(auction.unnamed ?? {}))
  for (const entry of Object.values(auction.entries)) {
    const reason = reasonOf(turn, job, entry)
    counts.set(reason, (counts.get(reason) ?? 0) + 1)
  }
  const [reason = 'site_unavailable'] =
    reasonsOfSites.find(([, ofSites]) => ofSites.some((one) => counts.has(one))) ?? []
  const isLast = wantsPlan(turn, job)
  const isBid = Object.values(auction.entries).some(({ kind }) => kind === 'bid')
  if (isLast && isBid) return { note: noPlanNote(turn, job, auction.entries), wait: { reason } }
  if (turn.doubt?.isProvisional && !isBid) {
    const note = "only local jobs run until this site's time is confirmed; see 'gridnode health'"
    return { note, wait: { reason: reason === 'resources' ? reason : 'site_unavailable' } }
  }
  const obstacle = isBid ? undefined : obstacleOf(turn, job)
  if (obstacle) return obstacleWait(obstacle)
  if (counts.size === 0) {
    return { note: 'no sites are visible; waiting for offers', wait: { reason } }
  }
  const nearest = closestExcludedBid(auction.entries) ?? firstRejection(auction)
  const note = `no site can run the job now: ${siteCountsText(counts)}${nearest ? ` (${nearest})` : ''}`
  return { note: isLast ? note : `${note}; will retry`, wait: { reason } }
}

export function obstacleWait(obstacle: Obstacle): { readonly note: string; readonly wait: Wait } {
  const note = `no eligible site: the job ${obstacle.detail}`
  return { note, wait: { reason: obstacle.reason, obstacle } }
}

function firstRejection({ entries }: Auction): string | undefined {
  for (const [site, entry] of Object.entries(entries)) {
    if (entry.kind === 'unfit' && entry.reason === 'declined') return `${site} ${entry.detail}`
    if (entry.kind === 'refused' && (entry.isRejection || entry.reason === 'unapproved')) {
      return `${site} ${clip(entry.detail, 300)}`
    }
  }
  return undefined
}

function reasonOf(turn: Turn, job: Job, entry: AuctionEntry): string {
  if (entry.kind === 'refused' && entry.isRejection) return 'rejected'
  if (entry.kind === 'unfit' || entry.kind === 'refused') return entry.reason
  if (entry.kind !== 'bid') return entry.kind
  const {
    leftOut,
    taskCap,
    bid: { host },
  } = entry
  if (leftOut) return leftOut.reason
  if (taskCap > budgetLeft(turn, job)) return 'budget'
  return host !== turn.self.site && taskCap > payableAt(turn, job.id, host) ? 'credit' : 'bid'
}
