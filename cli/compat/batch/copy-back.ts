// Copies the results of a job's tasks back into the submission directory. This runs in the user's
// own process, so it has only the user's permissions.
//
// Invariant: copy failures are reported in the task's error file and by the next batch command,
// because the copying process may have no terminal.

import { appendFile, stat } from 'node:fs/promises'
import { basename, resolve } from 'node:path'
import type { BatchRow, ResultTree, TreeListing } from '../../../protocol/api/batch.ts'
import { decimalOf } from '../../../protocol/base/decimal-id.ts'
import { uploadedText, uploadWarnings } from '../../../protocol/rules/jobs/data/upload-text.ts'
import { pathErrorOf } from '../../../protocol/rules/jobs/manifest.ts'
import { streamNames } from '../../../protocol/rules/jobs/results.ts'
import { isRootPath } from '../../../protocol/rules/jobs/roots.ts'
import { overflowText, unreturnedLines } from '../../../protocol/rules/jobs/unreturned-text.ts'
import type { Context } from '../../base/command.ts'
import { failure, hasCode, messageOf } from '../../base/failure.ts'
import { printable } from '../../base/output.ts'
import { resolveLinks } from '../../submit/local-paths.ts'
import { openPathRules, type PathRules } from '../../submit/share/path-rules.ts'
import { mergeResults, type Merge } from './merge-results.ts'
import { endRecordName, type JobRecord, type Records } from './records.ts'
import { streamFiles } from './stream-files.ts'
import { outputFilesOf, writeStreams } from './write-streams.ts'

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
    const release = await records.lock(root)
    if (!release) continue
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

interface Task {
  readonly rules: PathRules

  readonly record: JobRecord
  /** The directory listing that was sent to the task. */
  readonly sent: TreeListing
  readonly row: BatchRow
  readonly task: number
  /** Files for which this job has reached the limit on conflict copies. */
  readonly crowded: Set<string>
}

type Messages = Pick<Merge, 'notes' | 'conflicts'>

async function copyTaskBack(context: Context, one: Task): Promise<Messages> {
  const { rules, record, row, task, crowded } = one
  const client = context.client()
  let tree: ResultTree
  try {
    tree = await client.call('GET /v1/jobs/:id/tree', { id: row.job, query: { task } })
  } catch (error) {
    // The task never ran, or its results could not be fetched. There is nothing to copy.
    if (!hasCode(error, 'not_found')) throw error
    const notes = row.isPurged ? ['its results were purged before they were copied back'] : []
    return { notes, conflicts: [] }
  }
  for (const { path } of [...tree.files, ...(tree.links ?? [])]) requirePath(path)
  for (const path of tree.directories) requirePath(path)
  await writeStreams(context, one, tree)
  const files = tree.files.filter(
    ({ path }) => !streamNames.includes(path) && !basename(path).startsWith(endRecordName),
  )
  const results = returnedResults(record, { ...tree, files })
  const given = tree.given ?? one.sent
  // A sent file that is missing from partial results has not been deleted.
  const sent = record.hasPartialResults ? returnedPart(given, results) : given
  const { unreturned, uploads } = tree
  const hasFailed = row.taskRows.some((other) => other.task === task && other.state === 'failed')
  const notes = [
    ...(unreturned?.overflow ? [overflowText(unreturned.overflow)] : []),
    ...(unreturned ? unreturnedLines(unreturned) : []),
    ...(hasFailed ? (record.omissions ?? []) : []),
    ...(uploads?.files ? [uploadedText(uploads)] : []),
    ...(uploads ? uploadWarnings({ uploads, tasks: { total: 1 } }) : []),
  ]
  if (sent.links?.length && !tree.links && !record.directories?.length) {
    notes.push(
      'the host runs an earlier version of gridnode, which does not preserve symbolic links or ' +
        'file times',
    )
  }
  const source = { context, share: record, rules, job: row.job, task, isArray: row.array }
  const outputFiles = outputFilesOf(one).map(({ target }) => resolveLinks(target).real)
  const merge = { ...source, record: one.record, sent, outputFiles, crowded, notes, conflicts: [] }
  await mergeResults(merge, results)

  return merge
}

function returnedResults({ returnsOnlyRoots }: JobRecord, tree: ResultTree): ResultTree {
  if (!returnsOnlyRoots) return tree
  return {
    files: tree.files.filter(({ path }) => isRootPath(path)),
    directories: tree.directories.filter(isRootPath),
    links: tree.links?.filter(({ path }) => isRootPath(path)) ?? [],
  }
}

function returnedPart(sent: TreeListing, tree: ResultTree): TreeListing {
  const paths = new Set([...tree.files, ...(tree.links ?? [])].map(({ path }) => path))
  const directories = new Set(tree.directories)
  return {
    ...sent,
    files: sent.files.filter(([path]) => paths.has(path)),
    directories: sent.directories.filter((path) => directories.has(path)),
    links: sent.links?.filter(({ path }) => paths.has(path)) ?? [],
  }
}

function requirePath(path: string): void {
  const problem = pathErrorOf(path)
  if (problem)
    throw failure('bad_path', `the daemon returned an invalid result path '${path}' (${problem})`)
}

/**
 * Stores the messages for the next command and appends the notes to the task's error file.
 * Conflicts are not appended, because the conflict copy already makes them visible.
 */
async function storeNotes(
  records: Records,
  { record, row, task }: Task,
  { notes, conflicts }: Messages,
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
