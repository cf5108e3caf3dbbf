// Records the usage and cost of individual jobs for reports and refunds. The records outlive their
// jobs, and all but the newest are archived.
//
// Invariant: as long as none has been purged, a group's job records add up to its total in
// usage-months.ts. Both grow in the same step by the same amounts.

import { sha256Hex } from '../../base/crypto.ts'
import type { JobId } from '../../base/ids.ts'
import { monthAfter, monthOf, monthStart } from '../../base/months.ts'
import { clampMicrocredits, dayMs } from '../../base/units.ts'
import { addDetails, addUsage, joinTimes, type RunTimes } from '../../rules/jobs/run.ts'
import { dayOf } from '../../rules/ledger/digest.ts'
import type { JobUsage, UsageGroup, UsageMonth } from '../model/log-records.ts'
import { setTimer, type Turn } from '../model/turn.ts'
import {
  archivePage,
  hasExcess,
  oldestBatch,
  pageAt,
  putPage,
  takeExpired,
} from './archive-queues.ts'
import { purgeSpentDays, spentDaysMax, sumUsage, timeOfUsage } from './spent-days.ts'

export const monthsRetained = 120
/** The newest records are retained for `monthsRetained`, and any further ones for `daysRetained`. */
const newestRetained = 50_000
const daysRetained = 400
const queue = 'usage'

type View = Turn['view']

export type UsageSums = Omit<UsageMonth, keyof UsageGroup>

/** A local user's job. `ran` is when the counted tasks ran, and is absent for a pure payment. */
export interface CountedJob {
  readonly id: string
  readonly ran?: RunTimes
}

/** `key` is the group's key, which starts with its month. */
export function addToJob(
  { view }: Pick<Turn, 'view'>,
  { id, ran }: CountedJob,
  { key, group }: { readonly key: string; readonly group: UsageGroup },
  more: UsageSums,
): void {
  const job = view.get('jobs', id)
  const known = view.get('jobUsage', `${key}/${id}`)
  if (!job) return
  const sums = known ? grown(known, more) : more
  const times = joinTimes(known?.ran, ran)
  putJobUsage(view, `${key}/${id}`, {
    ...group,
    ...sums,
    job: id as JobId,
    name: job.name,
    ...(times && { ran: times }),
    ...(known?.credited !== undefined && { credited: known.credited }),
  })
}

/** Writes a record, which makes it resident. */
export function putJobUsage(view: View, key: string, { summed: _, ...record }: JobUsage): void {
  const known = view.get('jobUsage', key)
  if (known?.summed) sumUsage(view, key, known, -1n)
  view.put('jobUsage', key, record)
}

/** Returns the records of the jobs with this prefix. An archived one is found only by a full id. */
export function jobUsageOf(view: View, prefix: string): (readonly [string, JobUsage])[] {
  const found = new Map(
    [...view.entries('jobUsage')].filter(([, { job }]) => job.startsWith(prefix)),
  )
  for (const id of new Set([prefix, ...Array.from(found.values(), ({ job }) => job)])) {
    for (const key of view.get('jobUsageKeys', id) ?? []) {
      const record = view.get('jobUsage', key)
      if (record) found.set(key, record)
    }
  }
  return [...found]
}

export function grown(known: UsageSums, more: UsageSums): UsageSums {
  const refunded = clampMicrocredits((known.refunded ?? 0n) + (more.refunded ?? 0n))
  return {
    ...(refunded > 0n && { refunded }),
    ...addUsage(known, more),
    ...addDetails(known, more),
    failed: known.failed + more.failed,
    jobs: (known.jobs ?? 0) + (more.jobs ?? 0),
    amount: clampMicrocredits(known.amount + more.amount),
  }
}

/** Archives, renames or deletes one batch. Returns false if there was nothing to do. */
export function archiveJobUsage(turn: Turn, retained = newestRetained): boolean {
  return archiveOldest(turn) || continueErasure(turn) || purgeOldest(turn, retained)
}

function archiveOldest(turn: Turn): boolean {
  const { view, now } = turn
  if (!hasExcess(turn, 'jobUsage')) return false
  const batch = oldestBatch(turn, 'jobUsage', timeOfUsage)
  let newest = 0
  for (const [key, record] of batch) {
    newest = timeOfUsage(record)
    setListed(view, record.job, key, true)
    if (dayOf(newest) <= dayOf(now) - spentDaysMax) continue
    sumUsage(view, key, record, 1n)
    view.put('jobUsage', key, { ...record, summed: 1 })
  }
  archivePage(view, { table: 'jobUsage', queue }, { keys: batch.map(([key]) => key), newest })
  return true
}

function purgeOldest({ view, now }: Turn, retained: number): boolean {
  const oldest = monthAfter(monthOf(now), 1 - monthsRetained)
  const { first = 0 } = view.get('archiveQueues', queue) ?? {}
  const archived = view.get('archivedTables', 'jobUsage')?.records ?? 0
  const isOver = archived - (pageAt(view, queue, first)?.keys.length ?? 0) >= retained
  const expired =
    takeExpired(view, queue, isOver ? now - daysRetained * dayMs : monthStart(oldest)) ??
    Array.from(view.entries('jobUsage'), ([key]) => key).filter((key) => key < oldest)
  for (const key of expired) removeRecord(view, key)
  return expired.length > 0
}

function removeRecord(view: View, key: string): void {
  view.remove('jobUsage', key)
  setListed(view, key.slice(key.lastIndexOf('/') + 1), key, false)
}

function setListed(view: View, job: string, key: string, isListed: boolean): void {
  const known = view.get('jobUsageKeys', job)
  const keys = [...(known ?? []).filter((one) => one !== key), ...(isListed ? [key] : [])]
  if (keys.length > 0) {
    view.put('jobUsageKeys', job, keys)
    view.archive('jobUsageKeys', job)
  } else if (known) view.remove('jobUsageKeys', job)
}

/**
 * [NAME-9] Replaces a user's name with a pseudonym in the monthly totals and in the records of the
 * user's jobs, and deletes the job names. All sums stay the same. Archived records follow in
 * later steps.
 */
export function eraseUsage(turn: Turn, { user, pseudonym }: Renaming): void {
  const { view } = turn
  for (const [key, record] of Array.from(view.entries('usageMonths'))) {
    if (record.user !== user) continue
    view.remove('usageMonths', key)
    view.put('usageMonths', rekeyed(key, pseudonym), { ...record, user: pseudonym })
  }
  for (const [key, record] of Array.from(view.entries('jobUsage'))) {
    if (record.user === user) rename(view, [key, record], pseudonym)
  }
  purgeSpentDays(turn, user)
  const pages = view.get('archiveQueues', queue)
  if (!pages) return
  view.put('usageErasures', `${pseudonym}/${pages.next}`, { ...pages, user, pseudonym })
  setTimer(turn, 'ledger/own', turn.now)
}

function continueErasure({ view }: Turn): boolean {
  const [pending] = view.entries('usageErasures')
  if (!pending) return false
  const [name, erasure] = pending
  const { user, pseudonym, first, next } = erasure
  if (first + 1 >= next) view.remove('usageErasures', name)
  else view.put('usageErasures', name, { ...erasure, first: first + 1 })
  const page = pageAt(view, queue, first)
  const keys = (page?.keys ?? []).map((key) => {
    const record = view.get('jobUsage', key)
    if (record?.user !== user) return key
    const renamed = rename(view, [key, record], pseudonym)
    view.archive('jobUsage', renamed)
    setListed(view, record.job, renamed, true)
    return renamed
  })
  if (page?.keys.some((key, at) => key !== keys[at])) putPage(view, queue, first, { ...page, keys })
  return true
}

/** Returns the record's new key. */
function rename(view: View, [key, record]: readonly [string, JobUsage], pseudonym: string): string {
  const renamed = rekeyed(key, pseudonym)
  removeRecord(view, key)
  putJobUsage(view, renamed, { ...record, user: pseudonym, name: '-' })
  return renamed
}

/** Returns whether `eraseUsage` would find a record of this user. */
export function hasUsage({ view }: Turn, user: string): boolean {
  return (['usageMonths', 'jobUsage', 'spentDays'] as const).some((table) =>
    [...view.entries(table)].some(([, record]) => record.user === user),
  )
}

interface Renaming {
  readonly user: string
  readonly pseudonym: string
}

/**
 * A key is `month/hash of the group[/job]`. A new user with the same name must get separate
 * records.
 */
function rekeyed(key: string, pseudonym: string): string {
  const [month, group, ...job] = key.split('/')
  return [month, sha256Hex(`${pseudonym} ${group}`).slice(0, 32), ...job].join('/')
}
