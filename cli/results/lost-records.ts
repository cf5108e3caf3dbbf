// [COMMIT-6] Decides whether results are in place, and handles a job whose record is missing or damaged.
//
// Invariant: a job fails for a lost record only where that record is known to belong. Elsewhere, the
// job may have been submitted from another machine, which still copies its results back.

import type { BatchRow } from '../../protocol/api/batch.ts'
import type { JobSummary, TaskRow } from '../../protocol/api/jobs.ts'
import { jobLabel } from '../../protocol/api/shown-state.ts'
import { shownId } from '../../protocol/base/decimal-id.ts'
import { plural } from '../../protocol/base/units.ts'
import type { Context } from '../base/command.ts'
import { failure } from '../base/failure.ts'
import { printable } from '../base/output.ts'
import { userName } from '../base/user-key.ts'
import { emptyDirectory, lossText, recordPath, type JobRecord, type Records } from './records.ts'
import { startAgent } from './start-agent.ts'

type Reported = Pick<JobSummary, 'copyBack'>

export const finalStates = ['done', 'failed', 'cancelled']

/** Returns whether a task's files have been copied back, so that it may be shown as finished. */
export function isCopiedBack(
  { copyBack }: Reported,
  record: JobRecord | undefined,
  { task, state, inPlace }: TaskRow,
): boolean {
  if (record) return record.whole || record.brought.includes(task)
  // The home knows only how many tasks are missing.
  return finalStates.includes(state) && (!!inPlace || !copyBack?.tasksPending)
}

/** Returns whether a job has ended, and no more of its files will arrive. */
export function isSettled(row: BatchRow, record: JobRecord | undefined): boolean {
  if (record) return record.whole && row.endedEpochMs !== undefined
  return row.endedEpochMs !== undefined && !row.copyBack?.tasksPending
}

/**
 * Returns the job's record. A lost one is replaced with one that fails the tasks, unless the home has
 * a report of their copy-back. The caller must know that the job was submitted with this state directory.
 */
export async function requireRecord(
  context: Context,
  records: Records,
  row: BatchRow,
): Promise<JobRecord | undefined> {
  const { terminal } = context
  const { job, copyBack } = row
  const known = records.get(job)
  // A native job gets its record just before it leaves.
  if (known || (row.native && !copyBack)) return known
  const release = await records.lockFiles()
  if (!release) throw failure('busy', 'another process is copying results back; try again')
  try {
    records.revalidate(job)
    if (!records.get(job)) records.put(replacementOf(context, row))
  } finally {
    release()
  }
  await startAgent({ terminal, directory: context.directory })
  return records.get(job)
}

function replacementOf({ terminal, directory: node }: Context, row: BatchRow): JobRecord {
  const { job, number, firstTaskNumber, name, submittedEpochMs, copyBack } = row
  const { deleted = 0, replaced = 0, conflicts = 0, unapplied = 0 } = copyBack ?? {}
  const root = emptyDirectory(terminal)
  const reported = copyBack ? row.taskRows.filter((one) => isCopiedBack(row, undefined, one)) : []
  return {
    job,
    number,
    firstTaskNumber,
    node,
    dialect: 'slurm',
    name,
    root,
    directory: row.seenAt || root,
    submittedEpochMs,
    command: name,
    streams: { out: '', error: '', join: false },
    totals: { deleted, replaced, conflicts, unapplied, notes: [], omitted: 0 },
    lost: lossText(recordPath(terminal, job)),
    brought: reported.map(({ task }) => task),
    whole: false,
  }
}

export function lossNote(row: JobSummary, lost: string): string {
  return `its files were not copied back, because ${lost}; download them with 'gridnode fetch ${jobLabel(row)}'`
}

/** Returns whether the results of a job of this user are expected in some directory. */
export function expectsCopyBack({ terminal }: Context, row: JobSummary): boolean {
  return row.copyBack !== undefined && row.user === userName(terminal)
}

/** @param rows jobs that wait for their copy-back, and have no record */
export async function warnOfMissingRecords(
  { terminal }: Context,
  [row, ...others]: readonly JobSummary[],
): Promise<void> {
  if (!row) return
  const more = others.length > 0 ? `, as for ${plural(others.length, 'other job')}` : ''
  await terminal.err.write(
    `gridnode: job ${shownId(row)}: its results cannot be copied back here, because its record ` +
      `${printable(recordPath(terminal, row.job))} is missing${more}. Unless it was submitted from ` +
      `another machine, download them with 'gridnode fetch ${jobLabel(row)}'\n`,
  )
}
