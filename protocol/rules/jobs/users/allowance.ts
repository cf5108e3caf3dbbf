// What a person or a project may spend in a month, a quarter or a year [ALLOW-1 to ALLOW-7]. The
// home alone keeps these books; other sites never see them.

import type { SiteName } from '../../../base/ids.ts'
import { monthAfter, monthOf } from '../../../base/months.ts'
import { microcredits, parseCredits, type Microcredits } from '../../../base/units.ts'
import { configuredName, projectKey } from './project-name.ts'

const monthsOf = { month: 1, quarter: 3, year: 12 } as const
export type Period = keyof typeof monthsOf
export const longestPeriodMonths = 12

/** What becomes of jobs when an allowance is spent. */
export type Beyond =
  /** They wait for the next period. */
  | 'stop'
  /** They go behind all others, for `over` more. */
  | 'slow'
  /** They go on, and people are told. */
  | 'warn'

export interface Allowance {
  readonly gets: Microcredits
  readonly period: Period
  readonly beyond: Beyond
  readonly over: Microcredits
}

export interface Project {
  /** Users, and groups of the machine as `%name`. */
  readonly people: readonly string[]
  readonly allowance?: Allowance
  /** The most for one person in that time. */
  readonly each?: Microcredits
  /** The authority that gives the project slices of its allowance; absent: this site has it. */
  readonly of?: SiteName
}

export interface UsersRules {
  /** The part of this site's prices that its own people pay at home; absent: nothing. */
  readonly ownWorkPermille?: number
  /** For everybody without an entry; absent: no limit. */
  readonly everybody?: Allowance
  readonly people: ReadonlyMap<string, Allowance>
  readonly projects: ReadonlyMap<string, Project>
}

/** Who pays for a job. */
export interface Payer {
  /** The name of a project, or else of a user. */
  readonly name: string
  readonly isProject: boolean
  readonly allowance: Allowance
  readonly each?: Microcredits
}

/**
 * [ALLOW-1] One allowance pays: that of the project, if it has a section, else the owner's. What an
 * allocation pays touches none. Undefined: there is no limit.
 */
export function payerOf(
  rules: UsersRules | undefined,
  {
    user,
    project,
    allocation,
  }: {
    readonly user: string
    readonly project?: string
    readonly allocation?: string
  },
): Payer | undefined {
  if (!rules || allocation !== undefined) return undefined
  const name = configuredName(rules, project)
  if (name !== undefined) {
    const { allowance, each } = rules.projects.get(name)!
    return allowance && { name, isProject: true, allowance, ...(each !== undefined && { each }) }
  }
  const allowance = rules.people.get(user) ?? rules.everybody
  return allowance && { name: user, isProject: false, allowance }
}

/** [SLICE-4] A project of another authority is paid from the allocations of that name. */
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

/** The configured name of the project whose slices pay for the job, if any. */
export function slicedProject(
  rules: UsersRules | undefined,
  job: { readonly project?: string; readonly allocation?: string },
): string | undefined {
  const named = configuredName(rules, allocationNamed(rules, job))
  return named !== undefined && rules?.projects.get(named)?.of !== undefined ? named : undefined
}

/** The months of the period that `nowMs` is in, by the calendar in UTC. */
export function monthsOfPeriod(period: Period, nowMs: number): readonly string[] {
  const now = monthOf(nowMs)
  const length = monthsOf[period]
  const first = monthAfter(now, -((Number(now.slice(5)) - 1) % length))
  return Array.from({ length }, (_, at) => monthAfter(first, at))
}

export interface Spending {
  /** In this period. */
  readonly spent: Microcredits
  /** For tasks that hosts have. */
  readonly held: Microcredits
}

export type Standing = Spending & {
  /** What further tasks may cost; undefined: whatever they want. */
  readonly left: Microcredits | undefined
  /** The allowance itself is used up, and jobs go behind all others. */
  readonly isSlow: boolean
}

/** [ALLOW-2] [ALLOW-6] [ALLOW-7] `own`: of the person who asks, within a project. */
export function standingOf(payer: Payer, all: Spending, own: Spending = all): Standing {
  const { gets, beyond, over } = payer.allowance
  const used = all.spent + all.held
  const most = beyond === 'slow' ? gets + over : gets
  const left = beyond === 'warn' ? undefined : most - used
  const mine = payer.each === undefined ? undefined : payer.each - own.spent - own.held
  const least = left === undefined || (mine !== undefined && mine < left) ? mine : left
  return {
    ...all,
    left: least === undefined ? undefined : microcredits(least > 0n ? least : 0n),
    isSlow: beyond === 'slow' && used >= gets,
  }
}

/** What is nearly spent, and how much of it there was. */
export interface NearlySpent {
  readonly spent: Microcredits
  readonly gets: Microcredits
}

/**
 * [ALLOW-7] From nine tenths on people are told: of the allowance, or else of what a project has
 * for each of them. Undefined: there is more left, or no limit.
 */
export function nearlySpentOf(
  { allowance: { gets }, each }: Payer,
  all: Spending,
  own: Spending = all,
): NearlySpent | undefined {
  const isNearly = (spent: Microcredits, most: Microcredits): boolean =>
    most > 0n && spent * 10n >= most * 9n
  if (isNearly(all.spent, gets)) return { spent: all.spent, gets }
  return each !== undefined && isNearly(own.spent, each)
    ? { spent: own.spent, gets: each }
    : undefined
}

/** Reads `100 cr a month`. */
export function parseGets(text: string): Pick<Allowance, 'gets' | 'period'> | undefined {
  const [, amount = '', period = ''] =
    /^(.*\S)\s+(?:a|per)\s+(month|quarter|year)$/.exec(text.trim().toLowerCase()) ?? []
  const gets = parseCredits(amount)
  return gets === undefined ? undefined : { gets, period: period as Period }
}
