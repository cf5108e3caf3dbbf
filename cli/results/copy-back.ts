// Copies the results of a job's tasks back into the submission directory. This runs in the user's
// own process, so it has only the user's permissions.
//
// Invariant: copy failures are reported in the task's error file and by the next batch command,
// because the copying process may have no terminal.

import { appendFile, stat } from 'node:fs/promises'
import { resolve } from 'node:path'
import type { BatchRow } from '../../protocol/api/batch.ts'
import { decimalOf } from '../../protocol/base/decimal-id.ts'
import type { Context } from '../base/command.ts'
import { hasCode, messageOf } from '../base/failure.ts'
import { printable } from '../base/output.ts'
import { openPathRules } from '../submit/share/path-rules.ts'
import type { JobRecord, Records } from './records.ts'
import { streamFiles } from './stream-files.ts'
import { copyTaskBack, type Task, type TaskOutcome } from './task-results.ts'

const finalStates = ['done', 'failed', 'cancelled']
const notesMax = 20

/**
 * Copies back the results of all finished tasks. If a copy fails, prints a warning and leaves it
 * for the next command to retry.
 */
export async function copyBack(
  context: Context,
  records: Records,
  rows: readonly BatchRow[],
): Promise<void> {
  const byRoot = Map.groupBy(
    rows.flatMap((row) => {
      const record = records.get(row.job)
      return record && !record.whole && hasNewResults(record, row) ? [{ row, record }] : []
    }),
    ({ record }) => record.root,
  )
  for (const [root, found] of byRoot) {
    const release = await records.lockFiles(root)
    if (!release) return
    try {
      const ordered = found.toSorted((a, b) => inEndedOrder(a.row, b.row))
      // Another process may have copied some of these while this one waited for the lock.
      for (const { row } of ordered) await copyJobBack(context, records, row)
    } finally {
      release()
    }
  }
}

/** Active jobs come last: their finished tasks may have changed the results of a finished parent. */
function inEndedOrder(a: BatchRow, b: BatchRow): number {
  const endOf = (row: BatchRow): number => row.endedEpochMs ?? Number.MAX_SAFE_INTEGER
  return endOf(a) - endOf(b) || a.submittedEpochMs - b.submittedEpochMs
}

/** Returns whether a task's files have been copied back, so that it may be shown as finished. */
export function isCopiedBack(record: JobRecord | undefined, task: number): boolean {
  return record === undefined || record.whole || record.brought.includes(task)
}

function hasNewResults(record: JobRecord, row: BatchRow): boolean {
  return (
    row.endedEpochMs !== undefined ||
    row.taskRows.some(
      ({ task, state }) => finalStates.includes(state) && !record.brought.includes(task),
    )
  )
}

async function copyJobBack(context: Context, records: Records, row: BatchRow): Promise<void> {
  let record = records.get(row.job)
  if (!record || record.whole) return
  const rules = openPathRules(record.top ?? record.root, context.terminal)
  const sent = records.listing(row.job)
  const ended = row.taskRows
    .filter(({ state }) => finalStates.includes(state))
    .toSorted((a, b) => (a.endedEpochMs ?? 0) - (b.endedEpochMs ?? 0))
  const crowded = new Set<string>()
  try {
    for (const { task } of ended) {
      if (record.brought.includes(task)) continue
      const one = { rules, record, sent, row, task, crowded }
      await storeNotes(records, one, await copyTaskBack(context, one))
      record = { ...record, brought: [...record.brought, task] }
      records.put(record)
    }
    if (row.endedEpochMs === undefined) return
    records.put({ ...record, whole: true })
  } catch (error) {
    if (hasCode(error, 'unreachable')) throw error
    const message = messageOf(error)
    await warn(context, `job ${decimalOf(row.job)}: cannot copy results back yet: ${message}`)
  }
}

/**
 * Stores the messages for the next command and appends the notes to the task's error file.
 * Conflicts are not appended, because the conflict copy already makes them visible.
 */
async function storeNotes(
  records: Records,
  { record, row, task }: Task,
  { notes, conflicts }: TaskOutcome,
): Promise<void> {
  if (notes.length + conflicts.length === 0) return
  const name = `job ${decimalOf(row.job)}${row.array ? `, task ${task}` : ''}`
  const textOf = (all: readonly string[]): string => {
    const more = all.length - notesMax
    return [...all.slice(0, notesMax), ...(more > 0 ? [`and ${more} more such files`] : [])]
      .map((note) => `gridnode: ${name}: ${printable(note)}\n`)
      .join('')
  }
  records.addNotes(row.job, textOf(notes) + textOf(conflicts))
  const { error } = streamFiles(record, row, task)
  if (error === '' || notes.length === 0) return
  const path = resolve(record.directory, error)
  // The reader of a pipe has seen its end, so opening it again would block forever.
  if ((await stat(path).catch(() => undefined))?.isFIFO()) return
  // If this fails, the next command still prints them.
  await appendFile(path, textOf(notes)).catch(() => undefined)
}

async function warn(context: Context, text: string): Promise<void> {
  await context.terminal.err.write(`gridnode: ${printable(text)}\n`)
}
