// Computes how much a job may still spend from its allowance [ALLOW-2], and which jobs must wait
// for funds [ALLOW-5] [ALLOW-6]. The budget of a job's token is a second limit [TOKEN-3].

import {
  clampMicrocredits,
  formatCredits,
  microcredits,
  zeroMicrocredits,
  type Microcredits,
} from '../../../base/units.ts'
import {
  allowanceStatusOf,
  endOf,
  monthsOfPeriod,
  nearlySpentOf,
  slicedProject,
  type AllowanceStatus,
  type NearlySpent,
  type Payer,
} from '../../../rules/jobs/users/allowance.ts'
import { unavailable } from '../../../rules/jobs/users/grants.ts'
import { periodOf } from '../../../rules/jobs/users/slices.ts'
import { isOver, termState } from '../../../rules/jobs/users/term.ts'
import type { Obstacle } from '../../../rules/jobs/wait-reason.ts'
import { payerAt, spendingAt, type SpendingReader } from '../../ledger/spending.ts'
import { termTotal } from '../../ledger/term-spending.ts'
import { documentNow } from '../../model/current-job.ts'
import type { Job } from '../../model/home-records.ts'
import { hasUserRules, type JobPayer } from '../../model/payers.ts'
import type { Turn } from '../../model/turn.ts'
import { slicesOf } from './allocations.ts'
import { tokenBalance, tokenLimit, tokenObstacle, whyTokenWaits } from './token-budgets.ts'

/** `key` signed the job, and may be a token's. */
type SignedPayer = JobPayer & { readonly key: string }

/** Why a job waits for funds that it shares with other jobs. */
export interface Unpaid {
  /** `budget` is that of the job's token. */
  readonly reason: 'allowance' | 'budget'
  readonly note: string
}

interface Balance {
  readonly payer: Payer
  readonly standing: AllowanceStatus
  readonly nearlySpent?: NearlySpent | undefined
}

/**
 * Returns the payer and its balance, or undefined if unlimited. Without a user, covers the entire
 * project.
 */
export function allowanceFor(turn: SpendingReader, who: JobPayer): Balance | undefined {
  const payer = payerAt(turn, who)
  return payer && balanceOf(turn, payer, who.user)
}

export function balanceOf(turn: SpendingReader, found: Payer, user: string): Balance {
  const { each, ...shared } = withTopups(turn, withActiveGrants(turn, found))
  const payer = user === '' || each === undefined ? shared : { ...shared, each }
  const all = spendingAt(turn, payer)
  const own = payer.isProject ? spendingAt(turn, payer, user) : undefined
  const sums = { ...all, spent: clampMicrocredits(all.spent + grantedToOthers(turn, payer)) }
  const { term } = payer.allowance
  if (term && isOver(termState(term, turn.now))) {
    return { payer, standing: { ...sums, left: zeroMicrocredits, isSlow: false } }
  }
  return {
    payer,
    standing: allowanceStatusOf(payer, sums, own),
    nearlySpent: nearlySpentOf(payer, sums, own),
  }
}

/** Returns a key that sorts by month. */
export function topupKey({ name, isProject }: Payer, month: string): string {
  return `${month}/${isProject ? 'project' : 'user'}/${name}`
}

function withActiveGrants(turn: SpendingReader, payer: Payer): Payer {
  const { allowance } = payer
  if (allowance.period !== 'total' || !allowance.grants) return payer
  const spending = termTotal(turn.view, payer) ?? { spent: zeroMicrocredits }
  const slicedBefore = (epochMs: number): bigint => grantedToOthers(turn, payer, epochMs)
  const gets = allowance.gets - unavailable(allowance, spending, { nowMs: turn.now, slicedBefore })
  return { ...payer, allowance: { ...allowance, gets: clampMicrocredits(gets) } }
}

/** [ALLOW-9] Adds the top-ups of the current period to the allowance. */
function withTopups({ view, now }: SpendingReader, payer: Payer): Payer {
  const { period } = payer.allowance
  const topups =
    period === 'total'
      ? [termTotal(view, payer)?.toppedUp]
      : monthsOfPeriod(period, now).map((month) => view.get('topups', topupKey(payer, month)))
  const gets = topups.reduce<bigint>((sum, one) => sum + (one ?? 0n), payer.allowance.gets)
  return { ...payer, allowance: { ...payer.allowance, gets: clampMicrocredits(gets) } }
}

/**
 * [SLICE-3] Returns the part of a project's allowance granted to other homes in this period, which
 * counts as spent.
 */
export function grantedToOthers(
  { view, self, now }: SpendingReader,
  { name, isProject, allowance }: Payer,
  untilEpochMs = Infinity,
): bigint {
  if (!isProject) return 0n
  const { fromEpochMs } = periodOf(allowance, now)
  return slicesOf(view, { authority: self.site, project: name })
    .filter(({ startsEpochMs }) => startsEpochMs >= fromEpochMs && startsEpochMs < untilEpochMs)
    .reduce((sum, { amount }) => sum + amount, 0n)
}

/** Returns the smallest of the job's budget, the remaining allowance and what its token has left. */
export function withinAllowance(turn: Turn, who: SignedPayer, budget: bigint): Microcredits {
  const left = smaller(
    allowanceFor(turn, who)?.standing.left,
    tokenBalance(turn.view, who.key)?.left,
  )
  return microcredits(left !== undefined && left < budget ? left : budget)
}

/** Undefined means unlimited. */
function smaller(one?: Microcredits, other?: Microcredits): Microcredits | undefined {
  return one === undefined || (other !== undefined && other < one) ? other : one
}

/**
 * [ALLOW-5] Returns why the allowance or token, rather than the job's budget, covers none of its
 * tasks. `taskCap` is that of the cheapest bid, and is absent if tasks were too expensive to call
 * for bids.
 */
export function whyNoAllowance(turn: Turn, job: Job, taskCap?: bigint): Unpaid | undefined {
  const document = documentNow(turn.view, job.id)
  if (!document) return undefined
  const unspent = document.budget - job.spent - job.reserved
  const wanted = taskCap !== undefined && taskCap < unspent ? taskCap : unspent
  const ofToken = whyTokenWaits(turn.view, document.key, wanted)
  if (ofToken !== undefined) return { reason: 'budget', note: ofToken }
  const found = allowanceFor(turn, document)
  const left = found?.standing.left
  if (!found || left === undefined || left >= unspent) return undefined
  if (taskCap !== undefined && left >= taskCap) return undefined
  // Even the full allowance covers no task, so no later period will.
  const limit = limitOf(found.payer)
  if (limit === undefined || left >= limit) return undefined
  const last = endOf(found.payer.allowance, turn.now)
  const cost =
    taskCap === undefined
      ? ', but a task may cost more'
      : `, but a task may cost ${formatCredits(taskCap)}`
  const note = `${found.payer.name} has ${formatCredits(left)} left until the end of ${last}${cost}`
  return { reason: 'allowance', note }
}

/** Returns why the allowance cannot pay for a task even after all running tasks have finished. */
export function allowanceObstacle(
  turn: Turn,
  who: SignedPayer,
  taskCap: bigint,
): Obstacle | undefined {
  const ofToken = tokenObstacle(turn.view, who.key, taskCap)
  if (ofToken) return ofToken
  const { payer, standing } = allowanceFor(turn, who) ?? {}
  const limit = payer && limitOf(payer)
  if (!payer || limit === undefined || standing?.left === undefined) return undefined
  if (taskCap <= limit && taskCap <= standing.left + standing.held) return undefined
  const {
    name,
    isProject,
    each,
    allowance: { period },
  } = payer
  const has =
    taskCap > limit
      ? `${isProject && limit === each ? 'allows each user' : 'is allowed'} ` +
        `${formatCredits(limit)} ${period === 'total' ? 'in total' : `per ${period}`}`
      : `has ${formatCredits(standing.left)} left until the end of ` +
        endOf(payer.allowance, turn.now)
  return {
    reason: 'allowance',
    detail: `needs up to ${formatCredits(taskCap)} for one task; ${name} ${has}`,
    advice: `request less walltime or fewer cores${isProject ? '' : ', or specify a project'}`,
  }
}

/** Returns the maximum cost of one task in a period in which nothing has been spent yet. */
export function fullAllowance(turn: Turn, who: SignedPayer): Microcredits | undefined {
  const payer = allowanceFor(turn, who)?.payer
  return smaller(payer && limitOf(payer), tokenLimit(turn.view, who.key))
}

function limitOf(payer: Payer): Microcredits | undefined {
  return allowanceStatusOf(payer, { spent: zeroMicrocredits, held: zeroMicrocredits }).left
}

/** [ALLOW-6] Returns whether the job goes last because its allowance is exhausted. */
export function isSlow(turn: SpendingReader, job: Job): boolean {
  if (!hasUserRules(turn)) return false
  const document = documentNow(turn.view, job.id)
  const sliced = document && slicedProject(turn.self.people, document)
  if (sliced !== undefined) return turn.view.get('projects', sliced)?.isSlow === true
  return document !== undefined && allowanceFor(turn, document)?.standing.isSlow === true
}
