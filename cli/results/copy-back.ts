// Copies the results of a job's tasks back into the submission directory. This runs in the user's
// own process, so it has only the user's permissions.
//
// Invariants: the copying process may have no terminal, so its outcome goes to the task's error file,
// the home and the next batch command. A task's outcome is stored before it is reported, and the
// home has the final report before the job's record is closed.

import { setImmediate as nextTurn } from 'node:timers/promises'
import type { BatchRow, ResultTree, TreeListing } from '../../protocol/api/batch.ts'
import type { TaskRow } from '../../protocol/api/jobs.ts'
import { jobLabel } from '../../protocol/api/shown-state.ts'
import { shownId } from '../../protocol/base/decimal-id.ts'
import { rangesHave } from '../../protocol/base/ranges.ts'
import { streamNames } from '../../protocol/rules/jobs/results.ts'
import { commitReasons, uncommittedExitCode } from '../../protocol/rules/jobs/task-reason.ts'
import type { Context } from '../base/command.ts'
import { hasCode, messageOf } from '../base/failure.ts'
import { printable } from '../base/output.ts'
import { updateNative } from '../jobs/native/owner-scheduler.ts'
import { taskRanges } from '../jobs/task-rows.ts'
import { attempt } from '../submit/local-paths.ts'
import { removeEarlyState } from '../submit/share/early-copies.ts'
import { openPathRules } from '../submit/share/path-rules.ts'
import { lockedReceipt, writeReceipt } from './append-output.ts'
import { openCommits, openTrees } from './batched-requests.ts'
import { unlessRefused } from './check/validation/abort-run.ts'
import { closeCopies, closeOutdated } from './early/close-copies.ts'
import { finalStates, lossNote, requireRecord } from './lost-records.ts'
import type { Task, TaskOutcome } from './merge-state.ts'
import { rowsOf } from './open-jobs.ts'
import { openOutputNames, type IsOutputPath } from './output-names.ts'
import type { JobRecord, Overdue, Records } from './records.ts'
import {
  appendToErrorFile,
  memoryNote,
  outcomeText,
  replacedNotes,
  reportToHome,
  totalsWith,
} from './report-outcome.ts'
import { localPath, statusOf } from './result-paths.ts'
import { copyTaskBack, unchanged, withShortfall } from './task-results.ts'
import { markDiscardedRun, writeStreams, type BatchTask } from './write-streams.ts'

/**
 * Copies back the results of all finished tasks. If a copy fails, prints a warning and leaves it
 * for the next command to retry (`blocked`). Returns `busy` if another process is still copying.
 */
export async function copyBack(
  context: Context,
  records: Records,
  rows: readonly BatchRow[],
): Promise<'copied' | 'blocked' | 'busy'> {
  let isBlocked = false
  try {
    if (!(await closeOutdated(context, records, rows))) return 'busy'
  } catch (error) {
    if (hasCode(error, 'unreachable')) throw error
    isBlocked = true
    await warn(context, `cannot close the early copies of a run yet: ${messageOf(error)}`)
  }
  const isOutputPath = openOutputNames(records)
  for (const row of rows.toSorted(inEndedOrder)) {
    let record = records.get(row.job)
    try {
      if (!record && records.isOpen(row.job)) record = await requireRecord(context, records, row)
      if (!record) continue
      if (record.whole || !hasNewResults(record, row)) {
        // A process was killed before its report. [COMMIT-6] The first one announces the copy-back.
        const isDue = row.copyBack ? row.copyBack.tasksPending > 0 : !record.whole && !row.native
        if (isDue) await reportToHome(context, record)
        continue
      }
      const release = await records.lockFiles()
      if (!release) return isBlocked ? 'blocked' : 'busy'
      await copyJobBack(context, records, row, isOutputPath).finally(release)
    } catch (error) {
      if (hasCode(error, 'unreachable')) throw error
      isBlocked = true
      const message = messageOf(error)
      await warn(context, `job ${shownId(row)}: cannot copy results back yet: ${message}`)
      if (record) await reportToHome(context, records.get(row.job) ?? record, message)
    }
  }
  return isBlocked ? 'blocked' : 'copied'
}

/** Active jobs come last: their finished tasks may have changed the results of a finished parent. */
function inEndedOrder(a: BatchRow, b: BatchRow): number {
  const endOf = (row: BatchRow): number => row.endedEpochMs ?? Number.MAX_SAFE_INTEGER
  return endOf(a) - endOf(b) || a.submittedEpochMs - b.submittedEpochMs
}

/** [COMMIT-4] A row may be older than the copy-back. */
export function withRejection<Row extends TaskRow>(row: Row, record: JobRecord | undefined): Row {
  return record?.rejected?.includes(row.task) ? asRejected(row) : row
}

export function asRejected<Row extends TaskRow>(row: Row): Row {
  return row.state === 'done' ? { ...row, state: 'failed', exitCode: uncommittedExitCode } : row
}

function hasNewResults(record: JobRecord, row: BatchRow): boolean {
  const brought = new Set(record.brought)
  return (
    row.endedEpochMs !== undefined ||
    row.uncommitted !== undefined ||
    row.taskRows.some(({ task, state }) => finalStates.includes(state) && !brought.has(task))
  )
}

async function copyJobBack(
  context: Context,
  records: Records,
  known: BatchRow,
  isOutputPath: IsOutputPath,
): Promise<void> {
  // Another process may have copied some tasks while this one waited for the lock.
  const stored = records.get(known.job)
  if (!stored || stored.whole) return
  const { sent, lost } = sentFiles(records, stored)
  let record = lost === undefined ? stored : { ...stored, lost }
  const [row = known] = known.uncommitted ? await rowsOf(context, [known.job]) : []
  const uncommitted = taskRanges(row.uncommitted ?? '')
  const rules = openPathRules(record.top ?? record.root, context.terminal)
  const ended = row.taskRows
    .filter(({ state, task }) => finalStates.includes(state) || rangesHave(uncommitted, task))
    .toSorted((a, b) => (a.endedEpochMs ?? 0) - (b.endedEpochMs ?? 0))
  const crowded = new Set<string>()
  const overdue = records.overdue(row.job)
  const brought = new Set(record.brought)
  const needed = ended.flatMap(({ task, inPlace }) => (inPlace || brought.has(task) ? [] : task))
  const [treeOf, commits] = [openTrees(context, row.job, needed), openCommits(context, row.job)]
  try {
    for (const taskRow of ended) {
      const { task, state, reason } = taskRow
      const isUncommitted = rangesHave(uncommitted, task)
      if (!brought.has(task)) {
        const one: Task = {
          rules,
          record,
          sent,
          row,
          task,
          crowded,
          isUncommitted,
          hasSucceeded:
            isUncommitted || state === 'done' || commitReasons.some((code) => code === reason),
          receivesOutput: (location) => isOutputPath(location, row, taskRow),
          tree: () => treeOf(task),
        }
        const copied = await copyOne(context, records, one, overdue)
        // A small task needs no request, and the process must serve its timers and other duties.
        await nextTurn()
        if (!copied) continue
        record = copied
      }
      if (isUncommitted) commits.add(task)
    }
  } finally {
    await commits.flush()
  }
  if (row.endedEpochMs !== undefined && row.mergeFailure !== undefined) {
    // Under the plain scheduler, these tasks would have run.
    const task = Number.parseInt(row.dropped ?? row.waiting) || 0
    const outcome = unchanged([`the job did not run: ${row.mergeFailure}`])
    await copyAndNote(records, { record, row, task }, async () => outcome)
    record = { ...record, totals: totalsWith({ record, row, task }, outcome) }
  }
  // Other tasks may have ended since the row was read.
  const isComplete = commits.hasEnded() && record.brought.length === row.tasks.total
  const latest = { ...record, whole: row.endedEpochMs !== undefined || isComplete }
  if ((await reportToHome(context, latest)) && latest.whole) records.put(latest)
}

/** [COMMIT-6] Without the listing, a merge cannot tell a task's changes from the user's. */
function sentFiles(
  records: Records,
  { job, lost }: JobRecord,
): { readonly sent: TreeListing; readonly lost: string | undefined } {
  const none = { files: [], directories: [] }
  try {
    return { sent: lost === undefined ? records.listing(job) : none, lost }
  } catch (error) {
    if (!hasCode(error, 'lost_record')) throw error
    return { sent: none, lost: messageOf(error) }
  }
}

/** Returns the job's new record, or undefined if the task runs again. */
async function copyOne(
  context: Context,
  records: Records,
  one: Task,
  overdue: Overdue | undefined,
): Promise<JobRecord | undefined> {
  const { record, row, task } = one
  const { inPlace, tranche } = row.taskRows.find((other) => other.task === task)!
  // [FORWARD-5] Slurm runs such a job again.
  const isDiscarded = row.proxy?.returnedBecause !== undefined
  if (isDiscarded) await markDiscardedRun(records, one)
  const copy =
    inPlace || isDiscarded
      ? copyNothing
      : record.lost !== undefined || (overdue && (await isSuperseded(records, one, overdue)))
        ? copyOnlyStreams
        : copyTaskBack
  const early = await closeCopies(context, one, copy === copyTaskBack ? tranche : undefined)
  // [MISS-8] A declared job of `gridnode submit` has the exit codes of its script.
  const isJudged = !record.returnsOnlyRoots || (record.snapshot ?? record.lost) !== undefined
  const mayFail = one.hasSucceeded && isJudged
  const outcome = await copyAndNote(records, one, async () => {
    const found = await copy(context, one)
    const isFailed = mayFail && found?.fails !== undefined
    return found && { ...found, isFailed, notes: [...found.notes, ...(early ?? [])] }
  })
  if (!outcome) return undefined
  const fails = mayFail && outcome.fails
  if (outcome.fails && isJudged) {
    records.keepReceipts(row.job, task)
    // The daemon may refuse this, so the batch commands also read `rejected`.
    const checked = { task, fails: outcome.fails }
    await updateNative(context, row.job, { checked }).catch(unlessRefused)
  }
  const isLate = fails && !one.isUncommitted
  const copied = {
    ...record,
    brought: [...record.brought, task],
    totals: totalsWith(one, outcome),
    ...(fails && { rejected: [...(record.rejected ?? []), task] }),
    ...(isLate && { rejectedEpochMs: context.terminal.nowEpochMs() }),
  }
  records.put(copied)
  if (early) removeEarlyState(context.terminal, { job: row.job, task })
  return copied
}

/** A repeated merge can have other messages, so the retry of a note uses the stored outcome. */
async function copyAndNote(
  records: Records,
  one: BatchTask,
  copy: () => Promise<TaskOutcome | undefined>,
): Promise<TaskOutcome | undefined> {
  const key = { ...one, key: 'outcome' }
  const stored = lockedReceipt(records, key)
  const outcome = stored ? (JSON.parse(stored) as TaskOutcome) : await copy()
  if (!outcome) return undefined
  const text = outcomeText(one, outcome)
  if (text !== '' && !stored) writeReceipt(records, key, JSON.stringify(outcome))
  const all = replacedNotes(records, one) + memoryNote(one) + text
  if (all !== '') await appendToErrorFile(records, one, { key: 'notes', text: all })
  if (text !== '') records.addNotes(one.row.job, text)
  return outcome
}

async function copyNothing(): Promise<TaskOutcome> {
  return unchanged([])
}

/** The scheduler's own commands report no submission, so a later job is recognized by its files. */
async function isSuperseded(
  records: Records,
  one: Task,
  { tasks, superseded, epochMs = Infinity }: Overdue,
): Promise<boolean> {
  if (!tasks.includes(one.task)) return false
  // An interrupted merge has changed the files itself.
  const key = { ...one, key: 'late merge' }
  if (lockedReceipt(records, key) !== undefined) return false
  if (superseded.includes(one.task)) return true
  const tree = await one.tree()
  const paths = (tree ? changedFiles(one, tree) : []).map((path) => localPath(one.record, path))
  if (paths.some((path) => (attempt(() => statusOf(path))?.ctimeMs ?? 0) > epochMs)) return true
  writeReceipt(records, key, '')
  return false
}

function changedFiles(one: Task, tree: ResultTree): string[] {
  const sent = new Map((tree.given ?? one.sent).files.map(([path, digest]) => [path, digest]))
  return tree.files.flatMap(({ path, digest }) =>
    streamNames.includes(path) || sent.get(path) === digest ? [] : path,
  )
}

/** Leaves the files at the home, for a lost record or a superseded task (cancelled-jobs.ts). */
async function copyOnlyStreams(context: Context, one: Task): Promise<TaskOutcome | undefined> {
  const tree = await one.tree()
  if (!tree) return copyTaskBack(context, one)
  await writeStreams(context, one, tree)
  const { lost } = one.record
  const note =
    lost !== undefined
      ? lossNote(one.row, lost)
      : 'its changes to files were not copied back, because they arrived after it was cancelled and ' +
        `another job was submitted from its directory or has changed its files; download them with 'gridnode fetch ${jobLabel(one.row)}'`
  return withShortfall(unchanged([note], changedFiles(one, tree).length))
}

async function warn(context: Context, text: string): Promise<void> {
  await context.terminal.err.write(`gridnode: ${printable(text)}\n`)
}
