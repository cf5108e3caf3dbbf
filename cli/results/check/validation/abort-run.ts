// [COMMIT-2] Has a task run again whose run does not count: with other inputs, or at its home.

import type { ResultTree } from '../../../../protocol/api/batch.ts'
import { shownId } from '../../../../protocol/base/decimal-id.ts'
import type { Checked } from '../../../../protocol/rules/jobs/data/lookups.ts'
import type { Context } from '../../../base/command.ts'
import { CommandFailure, hasCode, isUnreachable } from '../../../base/failure.ts'
import { printable } from '../../../base/output.ts'
import { asDetail, updateNative } from '../../../jobs/native/owner-scheduler.ts'
import { reportStay } from '../../../jobs/stay-causes.ts'
import { resolveLinks } from '../../../submit/local-paths.ts'
import { lockedReceipt, writeReceipt } from '../../append-output.ts'
import { runOf } from '../../delivered-files.ts'
import type { Task } from '../../merge-state.ts'
import { expiredJobs, openRecords } from '../../records.ts'
import { markDiscardedRun, outputFilesOf, type BatchTask } from '../../write-streams.ts'
import { findMisses, missText } from '../misses/find-misses.ts'
import { openedInputs, rememberMisses } from '../misses/memory.ts'
import { missCause } from '../misses/miss-cause.ts'
import { sendMissed } from '../misses/repair.ts'
import type { Review } from './review-run.ts'
import type { Verdict } from './verdict.ts'

interface Judged {
  readonly tree: ResultTree
  readonly review: Review
  readonly verdict: Verdict | undefined
}

export const runningPerJob = 64
/** Other jobs may keep changing the files of a directory, so that it can never be sent. */
const uploadsMax = 3

export function failureFor({ code, text }: Verdict): NonNullable<Checked['fails']> {
  return {
    reason: code === 'unapplied' ? 'results_not_applied' : 'invalid_run',
    detail: asDetail(text),
  }
}

/** A run that the home knows as invalid stays so, whatever becomes of the files. */
export function storedVerdict({ terminal }: Context, one: BatchTask): Verdict | undefined {
  const stored = lockedReceipt(openRecords(terminal), verdictKey(one))
  return stored === undefined ? undefined : (JSON.parse(stored) as Verdict)
}

function verdictKey({ record, row, task }: BatchTask) {
  return { record, task, key: `verdict ${runOf(row, task).tranche}` }
}

/** Remembers the verdict for the script. A task with a verdict that does not run again has failed. */
export async function runsAgain(context: Context, one: Task, judged: Judged): Promise<boolean> {
  const { tree, review, verdict } = judged
  const { key, hasHome: mayRunInPlace } = one.record.snapshot ?? {}
  const isLasting = verdict && !verdict.isTransient && review.misses.length === 0
  if (key !== undefined && tree.lookups)
    rememberMisses(context, key, review.misses, {
      verdict: isLasting ? verdict.text : undefined,
      opened: openedInputs(tree.lookups.entries, review.job),
    })
  if (!verdict) return false
  const records = openRecords(context.terminal)
  if (verdict.code !== 'unapplied') writeReceipt(records, verdictKey(one), JSON.stringify(verdict))
  const isMiss = verdict.code === 'missed' && review.misses.length > 0
  const mayHelp =
    isMiss ||
    (!mayRunInPlace &&
      !['unrecorded', 'withheld'].includes(verdict.code) &&
      !review.followsRejected)
  const isSent = mayHelp && (await sendAgain(context, one, judged))
  const text = isMiss ? missText(review.misses, review.job, { advises: !isSent }) : verdict.text
  if (isMiss && !isSent)
    await reportStay(context, one.row.job, missCause(review.misses, review.job))
  if (!(await requestRerun(context, one, { text, isSent, fails: failureFor(verdict) })))
    return false
  await markDiscardedRun(records, one)
  return true
}

async function sendAgain(context: Context, one: Task, { tree, review }: Judged): Promise<boolean> {
  for (let uploads = 0; uploads < uploadsMax; uploads++) {
    try {
      const inputs = await sendMissed(context, one.record, {
        misses: review.misses,
        missesWith: (given) => findMisses({ ...tree.lookups!, given }, review.job),
        repaired: undefined,
        outputs: currentOutputs(one),
      })
      return inputs !== undefined
    } catch (error) {
      if (!hasCode(error, 'inputs_changed')) return unlessRefused(error) ?? false
    }
  }
  return false
}

/** Returns false if the daemon refuses. */
export async function requestRerun(
  context: Context,
  { row, task }: Pick<BatchTask, 'row' | 'task'>,
  { text, isSent, ...others }: { text: string; isSent: boolean } & Pick<Checked, 'fails'>,
): Promise<boolean> {
  const checked = { task, miss: asDetail(text), ...(isSent && { is_sent: 1 }) }
  const reported = updateNative(context, row.job, { checked: { ...checked, ...others } })
  if (!(await reported.then(() => true, unlessRefused))) return false
  const what = row.array ? `task ${task} of job ${shownId(row)}` : `job ${shownId(row)}`
  const how = isSent ? 'with other inputs' : 'here'
  const note = `gridnode: ${what} runs again ${how}; the first time, it ${printable(text)}\n`
  openRecords(context.terminal).addNotes(expiredJobs, note)
  return true
}

/** A task would otherwise find the output of its discarded run among its inputs. */
export function currentOutputs({ record, row, task }: BatchTask): string[] {
  const running = row.taskRows.filter(({ state }) => state === 'running' || state === 'returning')
  return [task, ...running.slice(0, runningPerJob).map((one) => one.task)]
    .flatMap((one) => outputFilesOf({ record, row, task: one }))
    .flatMap(({ appends, target }) => (appends ? [] : resolveLinks(target).real))
}

export function unlessRefused(error: unknown): undefined {
  if (!(error instanceof CommandFailure)) throw error
  if (['busy', 'inputs_changed'].includes(error.code) || isUnreachable(error)) throw error
}
