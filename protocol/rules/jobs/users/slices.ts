// How much of a project's allowance an authority gives to the home that asks [SLICE-2] [SLICE-3].
// Each slice is an allocation: a home can spend no more than it was given, whatever it says.

import type { SiteName } from '../../../base/ids.ts'
import { monthAfter, monthStart } from '../../../base/months.ts'
import {
  clampMicrocredits,
  microcredits,
  microcreditsPerCredit,
  type Microcredits,
} from '../../../base/units.ts'
import { monthsOfPeriod, type Allowance, type Project } from './allowance.ts'

const dayMs = 86_400_000
/** A home gets one slice in so long. */
export const sliceEveryMs = 3_600_000
const sliceMs = 30 * dayMs
/** Allocations stay on every ledger for ever. */
const slicesADay = 24

export interface Slice {
  readonly grantee: SiteName
  readonly amount: Microcredits
  readonly startsEpochMs: number
}

export function periodOf(
  { period }: Allowance,
  nowMs: number,
): { readonly fromEpochMs: number; readonly untilEpochMs: number } {
  const months = monthsOfPeriod(period, nowMs)
  return {
    fromEpochMs: monthStart(months[0]!),
    untilEpochMs: monthStart(monthAfter(months.at(-1)!)),
  }
}

/** All that may be spent in a period. */
export function mostOf({ gets, beyond, over }: Allowance): Microcredits {
  return beyond === 'slow' ? clampMicrocredits(gets + over) : gets
}

/** Users of other sites are named `user@site`; gives those of one site, without it. */
export function usersAt({ people }: Project, site: SiteName): readonly string[] {
  return people.filter((one) => homeOf(one) === site).map((one) => one.split('@')[0]!)
}

function homesOf({ people }: Project): number {
  return new Set(people.map(homeOf)).size
}

/** '' for this site. An `@` in a group's name introduces its domain, not a site. */
function homeOf(member: string): string {
  return member.startsWith('%') ? '' : (member.split('@')[1] ?? '')
}

/** Undefined: none now. */
export function nextSlice(
  project: Project & { readonly allowance: Allowance },
  {
    slices,
    used,
    grantee,
    wanted,
    nowMs,
  }: {
    readonly slices: readonly Slice[]
    /** Of the allowance: slices, and what the authority's own people have spent or hold. */
    readonly used: bigint
    readonly grantee: SiteName
    /** What the dearest task that waits may cost. */
    readonly wanted: Microcredits
    readonly nowMs: number
  },
): { readonly amount: Microcredits; readonly untilEpochMs: number } | undefined {
  const { allowance } = project
  const { fromEpochMs, untilEpochMs } = periodOf(allowance, nowMs)
  const given = slices.filter(({ startsEpochMs }) => startsEpochMs >= fromEpochMs)
  const since = (ms: number): readonly Slice[] =>
    given.filter(({ startsEpochMs }) => startsEpochMs > nowMs - ms)
  if (since(sliceEveryMs).some((slice) => slice.grantee === grantee)) return undefined
  if (since(dayMs).length >= slicesADay) return undefined
  const rest = mostOf(allowance) - used
  // What cannot pay for the task is left for others, and for cheaper tasks of the same home.
  if (rest <= 0n || wanted > rest) return undefined
  const part = rest / BigInt(homesOf(project) + 1)
  // People read it, and need no millionths of a credit.
  const share = part < microcreditsPerCredit ? part : part - (part % (microcreditsPerCredit / 100n))
  const amount = share < wanted ? wanted : share
  if (amount <= 0n) return undefined
  return { amount: microcredits(amount), untilEpochMs: Math.min(untilEpochMs, nowMs + sliceMs) }
}
