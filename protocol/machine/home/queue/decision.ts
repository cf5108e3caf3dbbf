// Decides what a class of pending jobs does in its turn. serve.ts carries the decision out.
//
// Invariant: nothing here writes a record or emits an effect. Only the caches of the pass change.

import type { SiteName } from '../../../base/ids.ts'
import type { Job } from '../../model/home-records.ts'
import type { JobClass } from '../../model/queue-records.ts'
import type { Turn } from '../../model/turn.ts'
import { labelOf } from '../archive/job-numbers.ts'
import { followsPlan, wantsPlan } from '../job-plan.ts'
import { atOnceLeft, openContracts } from '../records.ts'
import { hasAllSites } from '../site-limit.ts'
import { whyNoAllowance } from '../users/allowances.ts'
import { hasWaiting, queueCapacity } from '../users/queues.ts'
import { retryDelayMs } from './classes.ts'
import { whyHopeless } from './expiry.ts'
import { waitsBehind, waitsForSlot, type Why } from './explain.ts'
import { hasRefused, siteStateOf } from './parking.ts'
import { roundsOpenMax, type Contender, type Pass } from './pass.ts'
import type { Rank } from './priority.ts'
import { prospectsOf, type Occasion, type Prospects } from './prospects.ts'

/** The turn of one job of a class. */
export interface Visit {
  readonly jobClass: JobClass
  readonly rank: Rank
  readonly occasion: Occasion
  /** The queue, or queue and user, whose task limit applies. */
  readonly limitedBy: string | undefined
}

/** The README of home/ describes each case. A `contender` has claims against later jobs. */
export type Decision =
  | { readonly kind: 'bar'; readonly why: Why }
  | { readonly kind: 'lapse' | 'expire'; readonly note: string }
  | { readonly kind: 'skip' }
  | { readonly kind: 'backOff' }
  | {
      readonly kind: 'defer'
      readonly contender: Contender
      readonly fullSites: readonly SiteName[]
    }
  | { readonly kind: 'call'; readonly contender: Contender; readonly prospects: Prospects }
  | { readonly kind: 'contend'; readonly contender: Contender }
  | { readonly kind: 'park'; readonly contender: Contender | undefined; readonly why: Why }
  | { readonly kind: 'stay'; readonly contender: Contender | undefined }

/** [QUOTE-6] A plan needs the bids of all sites, and has only one round. */
const allSites: Prospects = { kind: 'call', preferred: [], skipped: [], limits: {} }

/** Returns a decision if the job may place no task now, not even under an open contract. */
export function decideBarrier(pass: Pass, { rank, limitedBy }: Visit): Decision | undefined {
  const why = whyBarred(pass, rank, limitedBy)
  if (!why) return undefined
  const note = why.wait.reason === 'allowance' ? whyHopeless(pass.turn, rank.job) : undefined
  return note === undefined ? { kind: 'bar', why } : { kind: 'lapse', note }
}

/** Decides on the tasks that the job's open contracts have not taken. */
export function decideRound(pass: Pass, visit: Visit): Decision {
  const { turn } = pass
  const { isExclusive } = visit.jobClass
  const job = turn.view.get('jobs', visit.rank.job.id)!
  const hasTasks = hasWaiting(job) && !(isExclusive && atOnceLeft(turn, job) === 0)
  if (!hasTasks || turn.view.get('openRounds', job.id)) return { kind: 'skip' }
  // A job in a long backoff claims nothing.
  if (backoffEndOf(visit) > turn.now + retryDelayMs(turn, 0)) return { kind: 'backOff' }
  const note = visit.occasion === 'parked' ? undefined : whyHopeless(turn, job)
  if (note !== undefined) return { kind: 'expire', note }
  const hasItsSites = isExclusive && (followsPlan(turn, job) || hasAllSites(turn, job))
  if (!hasItsSites) return decideByOffers(pass, visit, job)
  return visit.occasion === 'parked'
    ? { kind: 'stay', contender: undefined }
    : { kind: 'park', contender: undefined, why: whyNoMoreTasks(turn, job) }
}

/** A parked class that jobs can share has no backoff, only the gap between its rounds. */
export function backoffEndOf({ jobClass, occasion }: Visit): number {
  return occasion !== 'parked' || jobClass.isExclusive ? jobClass.notBeforeEpochMs : 0
}

function decideByOffers(pass: Pass, visit: Visit, job: Job): Decision {
  const { turn } = pass
  const { occasion, rank } = visit
  const isWoken = occasion !== 'parked'
  const jobClass = isWoken ? { ...visit.jobClass, excluded: {} } : visit.jobClass
  const contender: Contender = { jobClass, job, rank, isActive: false, verdicts: new Map() }
  const isPlanned = jobClass.isExclusive && wantsPlan(turn, job)
  const prospects = isPlanned ? allSites : prospectsOf(pass, contender, occasion)
  // A round without prospects records why each site is excluded.
  const wantsRound = prospects.kind === 'call' || (prospects.kind === 'none' && isWoken)
  if (wantsRound) {
    const fullSites = sitesOutOfTurn(pass, visit, prospects)
    if (fullSites.length > 0)
      return { kind: 'defer', contender: { ...contender, isActive: true }, fullSites }
    const mayOpen = turn.now >= jobClass.notBeforeEpochMs && pass.rounds < roundsOpenMax
    if (mayOpen) return { kind: 'call', contender, prospects }
  }
  if (wantsRound || prospects.kind === 'later') {
    return { kind: 'contend', contender: { ...contender, isActive: prospects.kind !== 'none' } }
  }
  if (!isWoken) return { kind: 'stay', contender }
  const { blocker } = prospects
  const why = blocker ? waitsBehind(turn, blocker, rank.tier) : whyNoMoreTasks(turn, job)
  return { kind: 'park', contender, why }
}

/** Returns the sites at which a retry may find a free slot to which earlier classes are entitled. */
function sitesOutOfTurn(
  { turn, contenders }: Pass,
  { jobClass, occasion }: Visit,
  { preferred }: Prospects,
): SiteName[] {
  if (occasion !== 'retry' || jobClass.state === 'deferred' || contenders.length === 0) return []
  return preferred.filter((site) => hasRefused(siteStateOf(turn, site), 'slot', jobClass))
}

/** [QUEUE-5] [ALLOW-6] Returns why the job may not place tasks now, whatever the sites offer. */
function whyBarred(
  pass: Pass,
  { job, tier }: Rank,
  limitedBy: string | undefined,
): Why | undefined {
  const { tasks, why: note, wait } = queueCapacity(pass.turn, job)
  if (tasks === 0) return { note, wait: wait! }
  const before = tier < 0 ? pass.contenders.find(({ isActive }) => isActive)?.job.id : undefined
  if (before !== undefined) return waitsBehind(pass.turn, before, tier)
  const first = limitedBy === undefined ? undefined : pass.limitsInUse.get(limitedBy)
  if (first === undefined || first === job.id) return undefined
  return {
    ...waitsBehind(pass.turn, first, tier),
    note: `job ${labelOf(pass.turn.view, first)} in the same queue has higher priority`,
  }
}

/** The view derives a wait for a budget from the current amounts. */
function whyNoMoreTasks(turn: Turn, job: Job): Why {
  const [cheapest] = openContracts(turn, job).toSorted((a, b) => Number(a.taskCap - b.taskCap))
  const unpaid = cheapest && whyNoAllowance(turn, job, cheapest.taskCap)
  if (unpaid?.reason !== 'allowance') return waitsForSlot
  return { note: unpaid.note, wait: { reason: unpaid.reason } }
}
