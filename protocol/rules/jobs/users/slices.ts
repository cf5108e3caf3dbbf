// Computes the slice of a project's allowance that an authority grants to a requesting home
// [SLICE-2] [SLICE-3]. Each slice is an allocation, so even a dishonest home cannot overspend.

import type { SiteName } from '../../../base/ids.ts'
import { monthAfter, monthStart } from '../../../base/months.ts'
import {
  clampMicrocredits,
  dayMs,
  microcredits,
  microcreditsPerCredit,
  type Microcredits,
} from '../../../base/units.ts'
import { monthsOfPeriod, type Allowance, type Project } from './allowance.ts'
import { homeOf } from './members.ts'
import { termState } from './term.ts'

/** Minimum interval between slices for one home. */
export const sliceEveryMs = 3_600_000
const sliceMs = 30 * dayMs
/** Limited because allocations remain in every ledger permanently. */
const slicesPerDayMax = 24

export interface Slice {
  readonly grantee: SiteName
  readonly amount: Microcredits
  readonly startsEpochMs: number
}

export function periodOf(
  allowance: Allowance,
  nowMs: number,
): { readonly fromEpochMs: number; readonly untilEpochMs: number } {
  if (allowance.period === 'total') return allowance.term
  const months = monthsOfPeriod(allowance.period, nowMs)
  return {
    fromEpochMs: monthStart(months[0]!),
    untilEpochMs: monthStart(monthAfter(months.at(-1)!)),
  }
}

/** Returns the maximum that may be spent in a period. */
export function periodLimitOf({ gets, beyond, over }: Allowance): Microcredits {
  return beyond === 'slow' ? clampMicrocredits(gets + over) : gets
}

/** Returns the members at `site`, which are configured as `user@site`, without the suffix. */
export function usersAt({ people: members }: Project, site: SiteName): readonly string[] {
  return members.filter((one) => homeOf(one) === site).map((one) => one.split('@')[0]!)
}

function homesOf({ people: members }: Project): number {
  return new Set(members.map(homeOf)).size
}

/** Returns the next slice, or undefined if none can be granted now. */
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
    /** Allowance already used: slices, plus amounts spent or reserved by the authority's users. */
    readonly used: bigint
    readonly grantee: SiteName
    /** Maximum cost of the most expensive pending task. */
    readonly wanted: Microcredits
    readonly nowMs: number
  },
): { readonly amount: Microcredits; readonly untilEpochMs: number } | undefined {
  const { allowance } = project
  if (allowance.term && termState(allowance.term, nowMs) !== 'active') return undefined
  const { fromEpochMs, untilEpochMs } = periodOf(allowance, nowMs)
  const given = slices.filter(({ startsEpochMs }) => startsEpochMs >= fromEpochMs)
  const since = (ms: number): readonly Slice[] =>
    given.filter(({ startsEpochMs }) => startsEpochMs > nowMs - ms)
  if (since(sliceEveryMs).some((slice) => slice.grantee === grantee)) return undefined
  if (since(dayMs).length >= slicesPerDayMax) return undefined
  const rest = periodLimitOf(allowance) - used
  // A remainder that cannot pay for the task is kept for other homes and for cheaper tasks.
  if (rest <= 0n || wanted > rest) return undefined
  const part = rest / BigInt(homesOf(project) + 1)
  // Round down to hundredths of a credit for readability.
  const share = part < microcreditsPerCredit ? part : part - (part % (microcreditsPerCredit / 100n))
  const amount = share < wanted ? wanted : share
  if (amount <= 0n) return undefined
  return { amount: microcredits(amount), untilEpochMs: Math.min(untilEpochMs, nowMs + sliceMs) }
}
