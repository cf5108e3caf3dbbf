// Accounts for what the jobs of each token have spent and reserved [TOKEN-3].
//
// Invariant: `tokenUse` equals the sums over the token's jobs plus the cost of its purged jobs. It
// is updated with every job change and recomputed at startup.

import { clampMicrocredits, formatCredits, type Microcredits } from '../../../base/units.ts'
import type { Obstacle } from '../../../rules/jobs/wait-reason.ts'
import type { Job } from '../../model/home-records.ts'
import { setTimer, type Turn } from '../../model/turn.ts'
import type { KnownKey, KnownToken, TokenUse } from '../../model/user-records.ts'
import { wakeClass } from '../queue/parking.ts'

type Reads = Pick<Turn['view'], 'get'>

export interface TokenBalance extends TokenUse {
  readonly token: KnownToken
  readonly left: Microcredits
}

const unused: TokenUse = { spent: 0n, held: 0n, openJobs: 0, jobs: 0 }

/**
 * Returns the key in `tokenUse`. The tokens of one job share it [CHILD-2], and so do the successive
 * keys of a renewed token [TOKEN-6].
 */
export function budgetKey(key: string, { parent, origin }: KnownToken): string {
  return parent ?? origin ?? key
}

/** Returns whether both keys belong to one token, or to the tasks of one job. */
export function isSameToken(view: Reads, one: string, other: string): boolean {
  const id = budgetOfKey(view, one)
  return id !== undefined && id === budgetOfKey(view, other)
}

function budgetOfKey(view: Reads, key: string): string | undefined {
  const token = view.get('keys', key)?.token
  return token && budgetKey(key, token)
}

/** Returns the records, including ended ones, whose `budgetKey` is `id`. */
export function keysOfBudget(
  view: Turn['view'],
  id: string,
): readonly (readonly [string, KnownKey])[] {
  return [...view.entries('keys')].filter(
    ([key, { token }]) => token && budgetKey(key, token) === id,
  )
}

/** Returns why the budget `id` cannot be set to this amount, or undefined if it can. */
export function whyBudgetTooLow(view: Reads, id: string, budget: Microcredits): string | undefined {
  const { spent, held } = view.get('tokenUse', id) ?? unused
  if (budget >= spent + held) return undefined
  return (
    `cannot set the budget to ${formatCredits(budget)}: ${formatCredits(spent + held)} is ` +
    'already spent or reserved'
  )
}

/** Every key has a copy of the budget, because a job is charged through the key that signed it. */
export function setBudget(turn: Turn, id: string, budget: Microcredits): void {
  for (const [key, known] of keysOfBudget(turn.view, id)) {
    turn.view.put('keys', key, { ...known, token: { ...known.token!, budget } })
  }
  wakeJobsOf(turn, id)
}

/** Wakes the pending jobs that are charged to the budget `id`. */
export function wakeJobsOf(turn: Turn, id: string): void {
  const { view } = turn
  if (!view.get('tokenUse', id)?.openJobs) return
  for (const [, jobClass] of Array.from(view.entries('jobClasses'))) {
    const key = view.get('jobNotes', jobClass.first)?.document.key ?? ''
    if (budgetOfKey(view, key) === id) wakeClass(turn, jobClass)
  }
}

/** Returns undefined if the key is not a token's. */
export function tokenBalance(view: Reads, key: string): TokenBalance | undefined {
  const token = view.get('keys', key)?.token
  if (!token) return undefined
  const use = view.get('tokenUse', budgetKey(key, token)) ?? unused
  return { ...use, token, left: remaining(token, use.spent + use.held) }
}

function remaining({ budget }: KnownToken, used: bigint): Microcredits {
  return clampMicrocredits(used < budget ? budget - used : 0n)
}

/** Updates the totals for a job that is new (no `before`) or has changed. */
export function countTokenJob({ view }: Turn, before: Job | undefined, after: Job): void {
  const [was, is] = [before ? useOf(before) : unused, useOf(after)]
  const change = {
    spent: is.spent - was.spent,
    held: is.held - was.held,
    openJobs: is.openJobs - was.openJobs,
    jobs: is.jobs - was.jobs,
  }
  if (change.spent === 0n && change.held === 0n && change.openJobs === 0 && before) return
  addUse(view, view.get('jobNotes', after.id)?.document.key ?? '', change)
}

/** Records the cost of a job with its token, because the job's record is about to be deleted. */
export function purgeTokenJob({ view }: Turn, job: Job): void {
  const key = view.get('jobNotes', job.id)?.document.key ?? ''
  const known = view.get('keys', key)
  if (!known?.token) return
  addUse(view, key, { ...unused, held: -job.reserved, jobs: -1 })
  if (job.spent === 0n) return
  const purged = clampMicrocredits((known.token.purged ?? 0n) + job.spent)
  view.put('keys', key, { ...known, token: { ...known.token, purged } })
}

/** Recomputes the totals at startup. */
export function countTokens(turn: Turn): void {
  const { view } = turn
  for (const [key] of Array.from(view.entries('tokenUse'))) view.remove('tokenUse', key)
  const tokens = [...view.entries('keys')].filter(([, known]) => known.token)
  if (tokens.length === 0) return
  for (const [key, { token, untilEpochMs }] of tokens) {
    addUse(view, key, { ...unused, spent: token?.purged ?? 0n })
    // Every token must have the timer of its expiry.
    if (view.get('timers', `key/${key}`) === undefined) setTimer(turn, `key/${key}`, untilEpochMs)
  }
  for (const [, job] of view.entries('jobs')) countTokenJob(turn, undefined, job)
  for (const [, { key, spent, done, failed, cancelled }] of view.entries('archivedOwners')) {
    addUse(view, key, { ...unused, spent, jobs: done + failed + cancelled })
  }
}

function useOf({ spent, reserved, state }: Job): TokenUse {
  return { spent, held: reserved, openJobs: state.kind === 'ended' ? 0 : 1, jobs: 1 }
}

/** Adds to the totals of the key's token, if it is one. The amounts may be negative. */
export function addUse(view: Turn['view'], key: string, change: TokenUse): void {
  const token = view.get('keys', key)?.token
  if (!token) return
  const id = budgetKey(key, token)
  const known = view.get('tokenUse', id) ?? unused
  const use = {
    spent: known.spent + change.spent,
    held: known.held + change.held,
    openJobs: known.openJobs + change.openJobs,
    jobs: known.jobs + change.jobs,
  }
  if (use.jobs === 0 && use.spent === 0n) view.remove('tokenUse', id)
  else view.put('tokenUse', id, use)
}

/**
 * Returns a job note if the token covers no task now, but may once its placed tasks have finished.
 * `wanted` is the cap of the cheapest task, or else the job's remaining budget.
 */
export function whyTokenWaits(view: Reads, key: string, wanted: bigint): string | undefined {
  const balance = tokenBalance(view, key)
  if (!balance || balance.held === 0n || balance.left >= wanted) return undefined
  const { token, left, held } = balance
  return (
    `${budgetName(token)} has ${formatCredits(left)} left while ${formatCredits(held)} is ` +
    'reserved for placed tasks'
  )
}

/** Returns the maximum cost of one task once all placed tasks have finished at no cost. */
export function tokenLimit(view: Reads, key: string): Microcredits | undefined {
  const balance = tokenBalance(view, key)
  return balance && remaining(balance.token, balance.spent)
}

/** Returns why the token can never pay for a task. */
export function tokenObstacle(view: Reads, key: string, taskCap: bigint): Obstacle | undefined {
  const token = view.get('keys', key)?.token
  const limit = tokenLimit(view, key)
  if (!token || limit === undefined || taskCap <= limit) return undefined
  const more = token.parent
    ? `raise it with gridnode job alter ${token.parent} --may-submit CREDITS`
    : `raise it with gridnode account token alter ${token.name} --budget CREDITS`
  return {
    reason: 'budget',
    isShared: true,
    detail:
      `needs up to ${formatCredits(taskCap)} for one task; ${budgetName(token)} has ` +
      `${formatCredits(limit)} left`,
    advice: `request less walltime or fewer cores, or ${more}`,
  }
}

export function budgetName({ name, parent }: KnownToken): string {
  return parent ? `the --may-submit budget of job ${parent}` : `the budget of token ${name}`
}
