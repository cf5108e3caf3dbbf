// Begins and completes the copy-back of a job of `gridnode submit`. It judges the runs of a checked job,
// and applies their changes outside the job's directory.

import type { SubmitResponse } from '../../protocol/api/jobs.ts'
import type { JobDocument } from '../../protocol/rules/jobs/job.ts'
import { uncommittedExitCode } from '../../protocol/rules/jobs/task-reason.ts'
import type { Context } from '../base/command.ts'
import { CommandFailure, exitCodes } from '../base/failure.ts'
import type { PreparedJob } from '../submit/prepared-job.ts'
import { destinationOf } from '../submit/share/share.ts'
import { earlierOutputsOf, type CheckedShare } from './check/fetched-jobs.ts'
import { copyBack } from './copy-back.ts'
import { expectsCopyBack, isCopiedBack, warnOfMissingRecords } from './lost-records.ts'
import { rowsOf, withOpen } from './open-jobs.ts'
import { openRecords, type JobRecord } from './records.ts'
import { listingOf } from './rescan.ts'
import { beginCopyBack } from './start-agent.ts'

type ReturningJob = NonNullable<PreparedJob['returning']> & {
  readonly planned: CheckedShare
  readonly job: string
  readonly document: JobDocument
}

/** Another machine reports its copy-back just after the job's end. */
const [reportMsMax, reportPollMs] = [5_000, 250]

/** Stores the job's record, and calls `post` to submit it. */
export async function withRecord(
  context: Context,
  { job, document, planned, manifest }: ReturningJob,
  post: () => Promise<SubmitResponse>,
): Promise<SubmitResponse> {
  const records = openRecords(context.terminal)
  const { snapshot, options } = planned
  const record: JobRecord = {
    ...destinationOf(planned.share),
    job,
    node: context.directory,
    dialect: document.dialect ?? 'slurm',
    name: document.name,
    directory: planned.share.root,
    submittedEpochMs: context.terminal.nowEpochMs(),
    command: document.name,
    streams: { out: '', error: '', join: false },
    ...(snapshot && { snapshot, earlierOutputs: earlierOutputsOf(planned) }),
    ...(document.after && { after: document.after.map((one) => one.job) }),
    ...((!snapshot || options.outTo !== undefined) && { hasPartialResults: true }),
    returnsOnlyRoots: true,
    brought: [],
    whole: false,
  }
  records.put(record, listingOf({ manifest }))
  try {
    const response = await post()
    records.addNumbers(response)
    await beginCopyBack(context, record)
    return response
  } catch (error) {
    // If the response was lost, the job may have been submitted, so keep its record.
    if (error instanceof CommandFailure && error.code !== 'unreachable') records.remove(job)
    throw error
  }
}

/** Judges the finished tasks of a checked job. Returns false if it is no such job, or is complete. */
export async function judgeFinished(context: Context, job: string): Promise<boolean> {
  const records = openRecords(context.terminal)
  const { returnsOnlyRoots, snapshot, whole } = records.get(job) ?? {}
  if (!returnsOnlyRoots || !snapshot || whole) return false
  await copyBack(context, records, await withOpen(context, records, await rowsOf(context, [job])))
  return true
}

/**
 * Copies back the results of a finished job, and prints what could not be copied. It waits for
 * another process that is copying, until `timeout`. Returns the exit code 0 if the results are in place.
 */
export async function finishCopyBack(
  context: Context,
  job: string,
  timeout?: AbortSignal,
): Promise<number> {
  const { terminal } = context
  const records = openRecords(terminal)
  for (let waitedMs = 0; ;) {
    const rows = await rowsOf(context, [job])
    const outcome = await copyBack(context, records, await withOpen(context, records, rows))
    const record = records.get(job)
    const awaited = rows.filter(
      (row) =>
        (record ?? expectsCopyBack(context, row)) &&
        row.taskRows.some((task) => !isCopiedBack(row, record, task)),
    )
    const isBusy = outcome === 'busy' && record?.whole === false
    const isElsewhere = !record && awaited.length > 0 && waitedMs < reportMsMax
    if (!isBusy && !isElsewhere) {
      if (!record) await warnOfMissingRecords(context, awaited)
      await terminal.err.write(records.takeNotes([job]))
      return awaited.length > 0 || record?.rejected ? uncommittedExitCode : exitCodes.done
    }
    if (timeout?.aborted) return exitCodes.timedOut
    await terminal.sleep(reportPollMs)
    waitedMs += reportPollMs
  }
}
