// Records who held each pool account and whose each scheduler job was [ACCOUNT-7]. Each kind of
// record has its own limit, so that a flood of stray jobs erases no other records.

import type {
  AccountHistory,
  AssignmentRow,
  SchedulerJobRow,
} from '../../../protocol/api/guests.ts'
import type { HistoryRecord } from '../../../protocol/machine/model/account-records.ts'
import type { Store } from '../../store/level.ts'

type HistoryKind = 'assignment' | 'job' | 'stray'
export type HistoryStore = Pick<Store, 'range' | 'commit'>

const table = 'accountHistory'
const recordsMax = { assignment: 200_000, job: 2_000_000, stray: 100_000 } as const
const rowsMax = 200
const deletesPerCommit = 1_024

function keyOf(kind: HistoryKind, epochMs: number, name = ''): string {
  return `${kind}/${String(epochMs).padStart(15, '0')}/${name}`
}

export function addRecords(
  store: HistoryStore,
  kind: HistoryKind,
  records: readonly HistoryRecord[],
): Promise<void> {
  return store.commit(
    records.map((value) => {
      const key = keyOf(kind, value.epochMs, value.localId ?? value.account)
      return { table, key, value }
    }),
  )
}

/** Yields the oldest first. */
export async function* recordsOf(
  store: HistoryStore,
  kind: HistoryKind,
  sinceEpochMs = 0,
): AsyncIterable<HistoryRecord> {
  for await (const [, value] of store.range(table, keyOf(kind, sinceEpochMs), `${kind}0`)) {
    yield value as HistoryRecord
  }
}

/** Returns the assignments, oldest first. Each lasts until the next one of its account. */
export async function assignmentsOf(store: HistoryStore): Promise<AssignmentRow[]> {
  const rows: AssignmentRow[] = []
  const latest = new Map<string, number>()
  for await (const { account = '', home, user, epochMs } of recordsOf(store, 'assignment')) {
    const at = latest.get(account)
    if (at !== undefined) rows[at] = { ...rows[at]!, untilEpochMs: epochMs }
    latest.set(account, rows.push({ account, home, user, fromEpochMs: epochMs }) - 1)
  }
  return rows
}

/**
 * Looks up an account, a scheduler's job ID, a job ID or `USER@SITE`. With `atEpochMs`, returns
 * only the assignments at that time, and the jobs that were submitted under them until then.
 */
export async function searchHistory(
  store: HistoryStore,
  name: string,
  atEpochMs?: number,
): Promise<AccountHistory> {
  // An array task or a step belongs to its job: 12_3, 12.3, 12[3].server, 12+1.
  const localId = /^(\d+)[_.[+]/.exec(name)?.[1] ?? name
  const isNamed = (one: Pick<SchedulerJobRow, 'account' | 'home' | 'user'>): boolean =>
    one.account === name || `${one.user}@${one.home}` === name
  const assignments = (await assignmentsOf(store)).filter(
    (one) =>
      isNamed(one) &&
      (atEpochMs === undefined ||
        (one.fromEpochMs <= atEpochMs && atEpochMs < (one.untilEpochMs ?? Infinity))),
  )
  const since = atEpochMs === undefined ? 0 : (assignments[0]?.fromEpochMs ?? 0)
  const jobs: SchedulerJobRow[] = []
  let jobsTotal = 0
  for (const kind of ['job', 'stray'] as const) {
    const found: SchedulerJobRow[] = []
    for await (const one of recordsOf(store, kind, since)) {
      if (one.epochMs > (atEpochMs ?? Infinity)) break
      if (!isNamed(one) && one.localId !== localId && one.job !== name) continue
      // A restart of the daemon can record a job again.
      if (found.some((other) => other.localId === one.localId && isSameJob(one, other))) continue
      jobsTotal++
      const row = { ...one, localId: one.localId ?? '', isStray: kind === 'stray' }
      if (found.push(row) > rowsMax) found.shift()
    }
    jobs.push(...found)
  }
  return {
    assignments: assignments.slice(-rowsMax),
    jobs: jobs.sort((a, b) => a.epochMs - b.epochMs).slice(-rowsMax),
    total: assignments.length + jobsTotal,
  }
}

function isSameJob(one: HistoryRecord, other: SchedulerJobRow): boolean {
  return one.job === other.job && one.home === other.home && one.user === other.user
}

/** [NAME-9] Replaces `USER@SITE` with a pseudonym. Returns the number of changed records. */
export async function eraseHistory(
  store: HistoryStore,
  { guest, pseudonym }: { readonly guest: string; readonly pseudonym: string },
): Promise<number> {
  let count = 0
  for (const kind of ['assignment', 'job', 'stray'] as const) {
    const renamed: HistoryRecord[] = []
    for await (const one of recordsOf(store, kind)) {
      if (`${one.user}@${one.home}` !== guest) continue
      count++
      if (renamed.push({ ...one, user: pseudonym }) >= deletesPerCommit)
        await addRecords(store, kind, renamed.splice(0))
    }
    if (renamed.length > 0) await addRecords(store, kind, renamed)
  }
  return count
}

/** Deletes what ended before the time, and the oldest records beyond the limits. */
export async function pruneHistory(store: HistoryStore, beforeEpochMs: number): Promise<void> {
  const keys: string[] = []
  const flush = (): Promise<void> =>
    store.commit(keys.splice(0).map((key) => ({ table, key, value: undefined })))
  const assignments = await assignmentsOf(store)
  for (const [at, { account, fromEpochMs, untilEpochMs }] of assignments.entries()) {
    const isExcess = assignments.length - at > recordsMax.assignment
    if (untilEpochMs === undefined || (untilEpochMs >= beforeEpochMs && !isExcess)) continue
    if (keys.push(keyOf('assignment', fromEpochMs, account)) >= deletesPerCommit) await flush()
  }
  for (const kind of ['job', 'stray'] as const) {
    let left = 0
    for await (const _ of recordsOf(store, kind)) left++
    for await (const { epochMs, localId } of recordsOf(store, kind)) {
      if (left-- <= recordsMax[kind] && epochMs >= beforeEpochMs) break
      if (keys.push(keyOf(kind, epochMs, localId)) >= deletesPerCommit) await flush()
    }
  }
  if (keys.length > 0) await flush()
}
