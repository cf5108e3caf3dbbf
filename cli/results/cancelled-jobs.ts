// Copies back the results of cancelled tasks before the cancelling command returns. On a shared file
// system they are in place by then, so the user can remove them and submit again.
//
// Invariant: results that miss the deadline are not merged once another job has been submitted from
// their directory, or once one of their paths has changed here. They remain available to `gridnode fetch`.

import type { BatchRow } from '../../protocol/api/batch.ts'
import { jobLabel } from '../../protocol/api/shown-state.ts'
import { shownId } from '../../protocol/base/decimal-id.ts'
import { rangesHave, type Ranges } from '../../protocol/base/ranges.ts'
import type { Context } from '../base/command.ts'
import { isUnreachable } from '../base/failure.ts'
import { hasOpenJobs } from '../base/state-directory.ts'
import { copyBack } from './copy-back.ts'
import { isCopiedBack } from './lost-records.ts'
import { followsOpen, rowsOf, withOpen } from './open-jobs.ts'
import { openRecords } from './records.ts'

export interface Cancelled {
  readonly job: string
  /** Undefined for all tasks. */
  readonly tasks?: Ranges | undefined
}

const waitMsMax = 20_000
const pauseMsMin = 100
const pauseMsMax = 1_000

export async function copyCancelledBack(
  context: Context,
  all: readonly Cancelled[],
): Promise<void> {
  const { terminal } = context
  if (!hasOpenJobs(terminal)) return
  const records = openRecords(terminal)
  const byJob = Map.groupBy(
    all.filter(({ job }) => records.isOpen(job)),
    ({ job }) => job,
  )
  const outstanding = (row: BatchRow): number[] => {
    const { job, taskRows } = row
    const record = records.get(job)
    return taskRows
      .filter((task) => !isCopiedBack(row, record, task))
      .map(({ task }) => task)
      .filter((task) => byJob.get(job)?.some(({ tasks }) => !tasks || rangesHave(tasks, task)))
  }
  const epochMs = terminal.nowEpochMs()
  const untilEpochMs = epochMs + waitMsMax
  let rows: readonly BatchRow[] = []
  try {
    for (let [jobs, waitedMs] = [[...byJob.keys()], 0]; ; jobs = rows.map(({ job }) => job)) {
      rows = (await rowsOf(context, jobs)).filter((row) => outstanding(row).length > 0)
      const hasParents = rows.some(({ job }) => followsOpen(records, job))
      const outcome = await copyBack(
        context,
        records,
        hasParents ? await withOpen(context, records, rows) : rows,
      )
      rows = rows.filter((row) => outstanding(row).length > 0)
      const isLate = waitedMs >= waitMsMax || terminal.nowEpochMs() >= untilEpochMs
      if (rows.length === 0 || outcome === 'blocked' || isLate) break
      const pauseMs = Math.min(pauseMsMax, Math.max(pauseMsMin, waitedMs / 2))
      await terminal.sleep(pauseMs)
      waitedMs += pauseMs
    }
  } catch (error) {
    // The cancellation itself has succeeded.
    if (!isUnreachable(error)) throw error
  }
  for (const row of rows) {
    records.markOverdue(row.job, outstanding(row), epochMs)
    await terminal.err.write(
      `gridnode: job ${shownId(row)}: its results have not been copied back yet; if the ` +
        `next job needs them, first run '${context.suggest('wait', jobLabel(row))}'\n`,
    )
  }
}
