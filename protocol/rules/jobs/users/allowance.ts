// Defines allowances: the amount that a user or project may spend per month, quarter or year, or
// between two dates [ALLOW-1 to ALLOW-7]. Only the home accounts for them.

import type { SiteName } from '../../../base/ids.ts'
import { monthAfter, monthOf } from '../../../base/months.ts'
import { microcredits, parseCredits, type Microcredits } from '../../../base/units.ts'
import { configuredName, projectKey } from './project-name.ts'
import type { Term } from './term.ts'

const monthsOf = { month: 1, quarter: 3, year: 12 } as const
export type Period = keyof typeof monthsOf
export const longestPeriodMonths = 12

/** What happens to jobs when an allowance is exhausted. */
export type OverrunPolicy =
  /** Jobs wait for the next period. */
  | 'stop'
  /** Jobs run at the lowest priority, up to the additional amount `over`. */
  | 'slow'
  /** Jobs continue, and users are notified. */
  | 'warn'

/** The names of the policies in the config, in commands and in the API. */
export const exhaustionActions = ['stop', 'deprioritize', 'warn'] as const

interface Limits {
  /** Amount granted per period, or for the entire term. */
  readonly gets: Microcredits
  readonly beyond: OverrunPolicy
  readonly over: Microcredits
}

export interface DatedAllowance extends Limits {
  readonly period: 'total'
  readonly term: Term
  /** Present if it has several. `gets` is then their sum, and `term` ends with the last. */
  readonly grants?: readonly Pick<DatedAllowance, 'gets' | 'term'>[]
}

export type Allowance =
  | (Limits & { readonly period: Period; readonly term?: undefined })
  | DatedAllowance

/** The default overdraft is a tenth of the amount, rounded down. */
export function limitsOf(
  gets: Microcredits,
  action: (typeof exhaustionActions)[number],
  overdraft: Microcredits | undefined,
): Limits {
  return {
    gets,
    beyond: action === 'deprioritize' ? 'slow' : action,
    over: overdraft ?? microcredits(gets / 10n),
  }
}

export interface Project {
  /** The members; see members.ts. */
  readonly people: readonly string[]
  readonly allowance?: Allowance
  /** Limit per member and period. */
  readonly each?: Microcredits
  /** The authority that grants slices of the project's allowance; absent if it is this site. */
  readonly of?: SiteName
}

export interface UsersRules {
  /** Share of this site's prices that local users pay for local jobs; absent if they are free. */
  readonly ownWorkPermille?: number
  /** Default for users without an entry; absent means unlimited. */
  readonly everybody?: Allowance
  readonly people: ReadonlyMap<string, Allowance>
  readonly projects: ReadonlyMap<string, Project>
}

/** The user or project that pays for a job. */
export interface Payer {
  /** The name of the project or user. */
  readonly name: string
  readonly isProject: boolean
  readonly allowance: Allowance
  readonly each?: Microcredits
}

/**
 * [SLICE-4] Returns the allocation that pays for a job. A project of another authority is paid from
 * the allocations with its name.
 */
export function allocationNamed(
  rules: UsersRules | undefined,
  { project, allocation }: { readonly project?: string; readonly allocation?: string },
): string | undefined {
  if (allocation !== undefined) return allocation
  const name = configuredName(rules, project)
  return name !== undefined && rules?.projects.get(name)?.of !== undefined
    ? projectKey(name)
    : undefined
}

/** Returns the configured name of the project whose slices pay for the job, if any. */
export function slicedProject(
  rules: UsersRules | undefined,
  job: { readonly project?: string; readonly allocation?: string },
): string | undefined {
  const named = configuredName(rules, allocationNamed(rules, job))
  return named !== undefined && rules?.projects.get(named)?.of !== undefined ? named : undefined
}

/** Returns the calendar months (UTC) of the period that contains `nowMs`. */
export function monthsOfPeriod(period: Period, nowMs: number): readonly string[] {
  const now = monthOf(nowMs)
  const length = monthsOf[period]
  const first = monthAfter(now, -((Number(now.slice(5)) - 1) % length))
  return Array.from({ length }, (_, at) => monthAfter(first, at))
}

/** Returns the last month of the current period, or the last day of the term. */
export function endOf(allowance: Allowance, nowMs: number): string {
  return allowance.period === 'total'
    ? allowance.term.end
    : monthsOfPeriod(allowance.period, nowMs).at(-1)!
}

export interface Spending {
  /** Amount spent in the current period. */
  readonly spent: Microcredits
  /** Amount reserved for placed tasks. */
  readonly held: Microcredits
}

export type AllowanceStatus = Spending & {
  /** Amount available for further tasks; undefined if unlimited. */
  readonly left: Microcredits | undefined
  /** Whether the base allowance is exhausted, so that jobs run at the lowest priority. */
  readonly isSlow: boolean
}

/**
 * [ALLOW-2] [ALLOW-6] [ALLOW-7] Computes the remaining allowance. `own` is the requesting user's
 * spending within a project.
 */
export function allowanceStatusOf(
  payer: Payer,
  all: Spending,
  own: Spending = all,
): AllowanceStatus {
  const { gets, beyond, over } = payer.allowance
  const used = all.spent + all.held
  const max = beyond === 'slow' ? gets + over : gets
  const left = beyond === 'warn' ? undefined : max - used
  const memberLeft = payer.each === undefined ? undefined : payer.each - own.spent - own.held
  const smallest =
    left === undefined || (memberLeft !== undefined && memberLeft < left) ? memberLeft : left
  return {
    ...all,
    left: smallest === undefined ? undefined : microcredits(smallest > 0n ? smallest : 0n),
    isSlow: beyond === 'slow' && used >= gets,
  }
}

/** A nearly exhausted limit: the amount spent, and the limit (`gets`). */
export interface NearlySpent {
  readonly spent: Microcredits
  readonly gets: Microcredits
}

/**
 * [ALLOW-7] Returns the limit of which at least 90% is spent, so that users can be notified: the
 * allowance, or else the project's per-member limit. Returns undefined if there is none.
 */
export function nearlySpentOf(
  { allowance: { gets }, each }: Payer,
  all: Spending,
  own: Spending = all,
): NearlySpent | undefined {
  const isNearly = (spent: Microcredits, max: Microcredits): boolean =>
    max > 0n && spent * 10n >= max * 9n
  if (isNearly(all.spent, gets)) return { spent: all.spent, gets }
  return each !== undefined && isNearly(own.spent, each)
    ? { spent: own.spent, gets: each }
    : undefined
}

/** Parses an allowance such as `100 cr a month`, or a total such as `5000 cr`. */
export function parseAllowanceAmount(text: string): Pick<Allowance, 'gets' | 'period'> | undefined {
  const [, amount = text.trim(), period = 'total'] =
    /^(.*\S)\s+(?:a|per)\s+(month|quarter|year)$/.exec(text.trim().toLowerCase()) ?? []
  const gets = parseCredits(amount)
  return gets === undefined ? undefined : { gets, period: period as Allowance['period'] }
}
