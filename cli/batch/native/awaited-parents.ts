// [NATIVE-11] Applies the dependencies of a translated job for a scheduler that has none. The job is
// submitted as ineligible, and the user's agent makes it eligible or cancels it.
//
// Invariant: a job starts only after the results of its parents are in place.

import type { BatchRow } from '../../../protocol/api/batch.ts'
import type { Context } from '../../base/command.ts'
import { printable } from '../../base/output.ts'
import { openOwnerScheduler } from '../../jobs/native/owner-scheduler.ts'
import { isSettled } from '../../results/lost-records.ts'
import { rowsOf } from '../../results/open-jobs.ts'
import { expiredJobs, openRecords } from '../../results/records.ts'
import { openNativeRecords, type AwaitedParents } from './native-records.ts'

export interface Surroundings {
  readonly nowEpochMs: number
  /** The parents that the daemon has. */
  readonly rows: ReadonlyMap<string, Pick<BatchRow, 'state' | 'endedEpochMs'>>
  isCopyingBack(parent: string): boolean
  /** These return the scheduler's error message, if any. */
  start(): Promise<string | undefined>
  cancel(): Promise<string | undefined>
  notify(outcome: string): void
}

/** The daemon may lack a parent only for a while, as during a restore. */
const lostMsMax = 24 * 3_600_000
const retryMs = 60_000

/** @param kind `afterok`, `afternotok` or `afterany` */
export function satisfies(ended: Pick<BatchRow, 'state'>, kind: string): boolean {
  return kind === 'afterany' || (ended.state === 'done') === (kind === 'afterok')
}

export async function reviewDependents(context: Context, scheduler: string): Promise<void> {
  const { awaiting } = openNativeRecords(context)
  const all = awaiting.keys().flatMap((job) => {
    const awaited = awaiting.get(job)
    return awaited ? [{ job, awaited }] : []
  })
  if (all.length === 0) return
  const parents = new Set(all.flatMap(({ awaited }) => awaited.parents.map(({ job }) => job)))
  const rows = new Map((await rowsOf(context, [...parents])).map((row) => [row.job, row]))
  const copies = openRecords(context.terminal)
  for (const { job, awaited } of all) {
    const target = { id: awaited.id, tasks: undefined }
    const next = await review(awaited, {
      nowEpochMs: context.terminal.nowEpochMs(),
      rows,
      isCopyingBack: (parent) => !isSettled(rows.get(parent)!, copies.get(parent)),
      async start() {
        const { dialect, shell, signal } = await openOwnerScheduler(context, scheduler)
        return dialect.defer!(shell, target, false, signal)
      },
      async cancel() {
        const { dialect, shell, signal } = await openOwnerScheduler(context, scheduler)
        return dialect.control(shell, { ...target, verb: 'cancel', signal: '' }, signal)
      },
      notify: (outcome) => copies.addNotes(expiredJobs, `gridnode: job ${awaited.id} ${outcome}\n`),
    })
    if (!next) awaiting.remove(job)
    else if (next !== awaited) awaiting.put(job, next)
  }
}

/**
 * Returns the record to keep, or undefined once the dependency has been applied. A call that the
 * scheduler refuses is repeated for as long as the job exists.
 */
export async function review(
  awaited: AwaitedParents,
  around: Surroundings,
): Promise<AwaitedParents | undefined> {
  const { nowEpochMs, notify } = around
  const { lostEpochMs, refusedEpochMs } = awaited
  const verdict = verdictOf(awaited, around)
  if (verdict !== 'lost' && lostEpochMs !== undefined) return { ...awaited, lostEpochMs: undefined }
  if (verdict === 'wait') return withoutFinished(awaited, around)
  if (nowEpochMs < (refusedEpochMs ?? -Infinity) + retryMs) return awaited
  if (verdict === 'lost' && lostEpochMs === undefined) {
    notify(
      'depends on a job that the site no longer has; it is cancelled in 24 hours if that lasts',
    )
    return { ...awaited, lostEpochMs: nowEpochMs }
  }
  if (verdict === 'lost' && nowEpochMs < lostEpochMs! + lostMsMax) return awaited
  const error = await (verdict === 'start' ? around.start() : around.cancel())
  if (error === undefined) {
    if (verdict !== 'start') notify('was cancelled, because its dependency can never be satisfied')
    return undefined
  }
  if (refusedEpochMs === undefined) {
    const action = verdict === 'start' ? 'released' : 'cancelled'
    notify(`cannot be ${action} yet; this is retried every minute: ${printable(error)}`)
  }
  return { ...awaited, refusedEpochMs: nowEpochMs }
}

/** The daemon may purge a finished parent while the job waits for another, or for its begin time. */
function withoutFinished(
  awaited: AwaitedParents,
  { rows, isCopyingBack }: Surroundings,
): AwaitedParents {
  const parents = awaited.parents.filter(
    ({ job }) => rows.get(job)?.endedEpochMs === undefined || isCopyingBack(job),
  )
  return parents.length < awaited.parents.length ? { ...awaited, parents } : awaited
}

function verdictOf(
  { parents, beginEpochMs }: AwaitedParents,
  { nowEpochMs, rows, isCopyingBack }: Surroundings,
): 'wait' | 'start' | 'never' | 'lost' {
  let isDue = beginEpochMs <= nowEpochMs
  for (const { job, kind } of parents) {
    const row = rows.get(job)
    if (row?.endedEpochMs === undefined) isDue = false
    else if (!satisfies(row, kind)) return 'never'
    else if (isCopyingBack(job)) isDue = false
  }
  if (parents.some(({ job }) => !rows.has(job))) return 'lost'
  return isDue ? 'start' : 'wait'
}
