// Reports the outcome of a copy-back in the task's error file, and to the home, which shows it in
// `status` and the console.

import { statSync } from 'node:fs'
import { resolve } from 'node:path'
import { codeOf } from '../../node/system/failure.ts'
import { clip } from '../../protocol/base/clip.ts'
import { shownId } from '../../protocol/base/decimal-id.ts'
import {
  reportNoteBytesMax,
  reportNotesMax,
} from '../../protocol/rules/jobs/data/copy-back-report.ts'
import { uncommittedExitCode } from '../../protocol/rules/jobs/task-reason.ts'
import type { Context } from '../base/command.ts'
import { CommandFailure, isUnreachable } from '../base/failure.ts'
import { printable } from '../base/output.ts'
import { appendOutput } from './append-output.ts'
import type { TaskOutcome } from './merge-state.ts'
import type { JobRecord, Records, Totals } from './records.ts'
import { streamFiles, type NamedRow } from './stream-files.ts'
import { outputFilesOf, progressOf, unwritableCodes, type BatchTask } from './write-streams.ts'

interface NotedTask {
  readonly record: JobRecord
  readonly row: NamedRow
  readonly task: number
}

const noTotals: Totals = {
  deleted: 0,
  replaced: 0,
  conflicts: 0,
  unapplied: 0,
  notes: [],
  omitted: 0,
}
const linesMax = 20
const reportMsMax = 10_000

/** Returns false if the report should be repeated. A refusal is final, as for a purged job. */
export async function reportToHome(
  context: Context,
  { job, brought, whole, totals = noTotals, returnsOnlyRoots }: JobRecord,
  blocked?: string,
): Promise<boolean> {
  const body = {
    ...totals,
    tasks: brought.length,
    complete: Number(whole),
    ...(returnsOnlyRoots && { needs_fetch: 1 }),
    ...(blocked !== undefined && { blocked: clipped(blocked) }),
  }
  const signal = AbortSignal.timeout(reportMsMax)
  try {
    await context.client().call('PUT /v1/jobs/:id/copy-back', { id: job, body, signal })
    return true
  } catch (error) {
    if (signal.aborted) return false
    if (!(error instanceof CommandFailure)) throw error
    return error.code !== 'busy' && !isUnreachable(error)
  }
}

/** Returns the job's totals including this task. */
export function totalsWith({ record, row, task }: NotedTask, outcome: TaskOutcome): Totals {
  const { totals = noTotals } = record
  const added = [...outcome.notes, ...outcome.conflicts]
  const kept = added
    .slice(0, reportNotesMax - totals.notes.length)
    .map((note) => clipped(row.array ? `task ${task}: ${note}` : note))
  return {
    deleted: totals.deleted + outcome.deleted,
    replaced: totals.replaced + outcome.replaced,
    conflicts: totals.conflicts + outcome.conflicts.length,
    unapplied: totals.unapplied + outcome.unapplied,
    notes: [...totals.notes, ...kept],
    omitted: totals.omitted + added.length - kept.length,
  }
}

/** Returns '' for a task that has only deleted or replaced files, as it would at a scheduler. */
export function outcomeText({ row, task }: NotedTask, outcome: TaskOutcome): string {
  const first = (all: readonly string[]): readonly string[] =>
    all.length > linesMax
      ? [...all.slice(0, linesMax), `and ${all.length - linesMax} more such files`]
      : all
  return [
    ...first(outcome.notes),
    ...first(outcome.conflicts),
    ...(outcome.isFailed ? [`it therefore fails with exit code ${uncommittedExitCode}`] : []),
  ]
    .map((note) => noteLine(row, task, note))
    .join('')
}

/**
 * Returns the line that a scheduler adds to the error file of a job that has exceeded its memory. The
 * host's scheduler has added it to a file of its own, and the script may have printed nothing.
 */
export function memoryNote({ row, task }: BatchTask): string {
  const { reason, site, inPlace } = row.taskRows.find((one) => one.task === task) ?? {}
  const isKilled = reason === 'memory' && !inPlace && row.proxy?.returnedBecause === undefined
  return isKilled ? noteLine(row, task, `killed at ${site}: memory limit exceeded`) : ''
}

function noteLine(row: NamedRow, task: number, note: string): string {
  return `gridnode: job ${shownId(row)}${row.array ? `, task ${task}` : ''}: ${printable(note)}\n`
}

/** Returns the notes of earlier tasks if this task's output has replaced them in a common error file. */
export function replacedNotes(records: Records, one: BatchTask): string {
  const { record, row, task } = one
  const [earlier] = record.brought
  if (earlier === undefined || !record.totals?.notes.length) return ''
  const file = outputFilesOf(one).find(({ streams }) => streams.includes('stderr'))
  const isCommon = streamFiles(record, row, earlier).error === streamFiles(record, row, task).error
  if (!isCommon || !file || file.appends || !progressOf(records, file)?.isFinal) return ''
  const { notes, omitted } = record.totals
  return [...notes, ...(omitted > 0 ? [`and ${omitted} more such files`] : [])]
    .map((note) => `gridnode: job ${shownId(row)}, ${note}\n`)
    .join('')
}

/** Appends once for each task and key. */
export async function appendToErrorFile(
  records: Records,
  { record, row, task }: NotedTask,
  { key, text }: { readonly key: string; readonly text: string },
): Promise<void> {
  const { error: name } = streamFiles(record, row, task)
  if (name === '') return
  const target = resolve(record.directory, name)
  try {
    // The reader of a pipe has seen its end, so opening it again would block forever.
    if (statSync(target, { throwIfNoEntry: false })?.isFile() === false) return
    await appendOutput(records, { record, task, key, target }, (handle) => handle.writeFile(text))
  } catch (error) {
    if (!unwritableCodes.has(codeOf(error))) throw error
  }
}

function clipped(text: string): string {
  return clip(printable(text), reportNoteBytesMax)
}
