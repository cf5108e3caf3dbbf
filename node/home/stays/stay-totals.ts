// [STAY-4] Sums waiting core time by day, user and cause.
//
// Invariant: at a limit, time loses its subject or its user, but is still counted.

import { stayDaysMax, type StayRow, type StaysResponse } from '../../../protocol/api/stays.ts'
import { dayMs } from '../../../protocol/base/units.ts'
import { stayTexts } from '../../../protocol/handling/stay-causes.ts'
import type { StayCause } from '../../../protocol/rules/jobs/stay-reasons.ts'

export interface Waiting {
  readonly user: string
  readonly cause: StayCause
  readonly tasks: number
  /** Of one task. */
  readonly cores: number
  /** It has not waited before this time. */
  readonly sinceEpochMs?: number
}

export interface Total {
  /** In days since the epoch. */
  readonly day: number
  readonly user: string
  readonly cause: StayCause
  readonly coreSeconds: number
}

export const totalLimits = { perDay: 1_000, perUserAndDay: 32 } as const
const [rowsMax, usersMax] = [200, 10]
const otherUsers = '(others)'

const dayOf = (epochMs: number): number => Math.floor(epochMs / dayMs)
const causeKey = ({ cause }: Pick<Total, 'cause'>): string => `${cause.code} ${cause.subject ?? ''}`
const totalKey = (one: Pick<Total, 'cause' | 'user'>): string => `${causeKey(one)} ${one.user}`
const sum = (values: readonly number[]): number =>
  Math.min(
    Number.MAX_SAFE_INTEGER,
    values.reduce((a, b) => a + b, 0),
  )

/** Adds an interval in which `waiting` have waited, and removes the days that have expired. */
export function withInterval(
  totals: readonly Total[],
  waiting: readonly Waiting[],
  { fromEpochMs, untilEpochMs }: Readonly<Record<'fromEpochMs' | 'untilEpochMs', number>>,
): Total[] {
  const day = dayOf(untilEpochMs)
  const today = new Map<string, Total>()
  const perUser = new Map<string, number>()
  const put = (one: Total): void => {
    const known = today.get(totalKey(one))
    if (!known) perUser.set(one.user, (perUser.get(one.user) ?? 0) + 1)
    today.set(totalKey(one), {
      ...one,
      coreSeconds: sum([known?.coreSeconds ?? 0, one.coreSeconds]),
    })
  }
  for (const one of totals) if (one.day === day) put(one)
  for (const { user, cause, tasks, cores, sinceEpochMs = 0 } of waiting) {
    const seconds =
      Math.floor(untilEpochMs / 1_000) - Math.floor(Math.max(fromEpochMs, sinceEpochMs) / 1_000)
    if (seconds <= 0) continue
    const one = { day, user, cause, coreSeconds: seconds * tasks * cores }
    const general = { ...one, cause: { code: cause.code } }
    if (today.has(totalKey(one))) put(one)
    else if (today.size >= totalLimits.perDay) put({ ...general, user: otherUsers })
    else put((perUser.get(user) ?? 0) < totalLimits.perUserAndDay ? one : general)
  }
  return [
    ...totals.filter((one) => one.day < day && one.day > day - stayDaysMax),
    ...today.values(),
  ]
}

/** Removes a user's name, and keeps the time. */
export function withoutUser(totals: readonly Total[], user: string): Total[] {
  return totals.map((one) => (one.user === user ? { ...one, user: otherUsers } : one))
}

export function staysResponse(
  totals: readonly Total[],
  waiting: readonly Waiting[],
  { days, nowEpochMs }: Readonly<Record<'days' | 'nowEpochMs', number>>,
): StaysResponse {
  const parts = [
    ...totals
      .filter(({ day }) => day > dayOf(nowEpochMs) - days)
      .map((one) => ({ ...one, tasks: 0, cores: 0 })),
    ...waiting.map((one) => ({ ...one, coreSeconds: 0 })),
  ]
  const timeOf = (some: typeof parts): number => sum(some.map((one) => one.coreSeconds))
  const rows = [...Map.groupBy(parts, causeKey).values()].map((alike): StayRow => {
    const { cause } = alike[0]!
    const [reason, fix] = stayTexts.get(cause.code)!
    const users = [...Map.groupBy(alike, ({ user }) => user)]
      .map(([user, own]) => ({ user, coreSeconds: timeOf(own) }))
      .sort((a, b) => b.coreSeconds - a.coreSeconds)
    return {
      ...cause,
      reason,
      fix,
      coreSeconds: timeOf(alike),
      tasks: sum(alike.map(({ tasks }) => tasks)),
      cores: sum(alike.map(({ tasks, cores }) => tasks * cores)),
      userCount: users.length,
      users: users.slice(0, usersMax),
    }
  })
  rows.sort((a, b) => b.coreSeconds - a.coreSeconds || b.cores - a.cores)
  return { days, rows: rows.slice(0, rowsMax), omittedRows: Math.max(0, rows.length - rowsMax) }
}
