// [NATIVE-11] Applies the dependencies of a translated job for a scheduler that has none. The job is
// submitted as ineligible, and the user's background process makes it eligible or cancels it.
//
// Invariant: a job starts only after the results of its parents are in place.

import type { BatchRow } from '../../../protocol/api/batch.ts'
import type { Context } from '../../base/command.ts'
import { printable } from '../../base/output.ts'
import { openOwnerScheduler } from '../../jobs/native/owner-scheduler.ts'
import { rowsOf } from '../../results/open-jobs.ts'
import { expiredJobs, openRecords } from '../../results/records.ts'
import { openNativeRecords, type AwaitedParents } from './native-records.ts'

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
  for (const { job, awaited } of all) {
    const verdict = verdictOf(context, awaited, rows)
    if (verdict === 'wait') continue
    const { dialect, shell, signal } = await openOwnerScheduler(context, scheduler)
    const target = { id: awaited.id, tasks: undefined }
    const error =
      verdict === 'start'
        ? await dialect.defer!(shell, target, false, signal)
        : await dialect.control(shell, { ...target, verb: 'cancel', signal: '' }, signal)
    const outcome =
      error === undefined
        ? verdict === 'never' && 'was cancelled, because its dependency can never be satisfied'
        : `will not start, because its dependency cannot be applied: ${printable(error)}`
    if (outcome) {
      openRecords(context.terminal).addNotes(
        expiredJobs,
        `gridnode: job ${awaited.id} ${outcome}\n`,
      )
    }
    awaiting.remove(job)
  }
}

function verdictOf(
  context: Context,
  { parents, beginEpochMs }: AwaitedParents,
  rows: ReadonlyMap<string, BatchRow>,
): 'wait' | 'start' | 'never' {
  const copies = openRecords(context.terminal)
  let isDue = beginEpochMs <= context.terminal.nowEpochMs()
  for (const { job, kind } of parents) {
    const row = rows.get(job)
    // The daemon may have lost the parent only for now, as during a restore.
    if (row?.endedEpochMs === undefined) isDue = false
    else if (!satisfies(row, kind)) return 'never'
    else if (copies.get(job)?.whole === false) isDue = false
  }
  return isDue ? 'start' : 'wait'
}
