// Copies back one finished task: first its output streams, then its changes to files.

import { basename, normalize } from 'node:path'
import type { BatchRow, ResultTree, TreeListing } from '../../protocol/api/batch.ts'
import { jobLabel } from '../../protocol/api/shown-state.ts'
import { shownId } from '../../protocol/base/decimal-id.ts'
import { uploadedText, uploadWarnings } from '../../protocol/rules/jobs/data/upload-text.ts'
import { pathErrorOf } from '../../protocol/rules/jobs/manifest.ts'
import { streamNames } from '../../protocol/rules/jobs/results.ts'
import { isRootPath } from '../../protocol/rules/jobs/roots.ts'
import {
  overflowText,
  rescueLines,
  unreturnedLines,
} from '../../protocol/rules/jobs/unreturned-text.ts'
import type { Context } from '../base/command.ts'
import { failure, hasCode } from '../base/failure.ts'
import { resolveLinks } from '../submit/local-paths.ts'
import type { PathRules } from '../submit/share/path-rules.ts'
import { deliveredFiles, runOf } from './delivered-files.ts'
import { mergeResults, type MergeOutcome } from './merge-results.ts'
import type { MergeTask } from './merge-state.ts'
import { missNotes } from './misses/find-misses.ts'
import { openOutdated } from './misses/outdated-files.ts'
import { sharedChangeNotes } from './misses/shared-changes.ts'
import { endRecordName, openRecords, type JobRecord } from './records.ts'
import { statusOf } from './result-paths.ts'
import { outputFilesOf, writeStreams } from './write-streams.ts'

export interface Task extends Pick<MergeTask, 'receivesOutput'> {
  readonly rules: PathRules
  readonly record: JobRecord
  /** The directory listing that was sent to the task. */
  readonly sent: TreeListing
  readonly row: BatchRow
  readonly task: number
  /** Files for which this job has reached the limit on conflict copies. */
  readonly crowded: Set<string>
}

export type TaskOutcome = MergeOutcome

/** Returns the outcome of a task that changes no local file. */
export function unchanged(notes: readonly string[], unapplied = 0): TaskOutcome {
  return { deleted: 0, replaced: 0, unapplied, notes, conflicts: [] }
}

export async function copyTaskBack(context: Context, one: Task): Promise<TaskOutcome> {
  const { rules, record, row, task, crowded, receivesOutput } = one
  const client = context.client()
  const failed = row.taskRows.find((other) => other.task === task && other.state === 'failed')
  let tree: ResultTree
  try {
    tree = await client.call('GET /v1/jobs/:id/tree', { id: row.job, query: { task } })
  } catch (error) {
    // The task never ran, or its results could not be fetched. There is nothing to copy.
    if (!hasCode(error, 'not_found')) throw error
    if (row.isPurged) return unchanged(['its results were purged before they were copied back'])
    return unchanged(
      failed ? [`the task failed without results: ${failed.detail ?? 'unknown cause'}`] : [],
    )
  }
  for (const { path } of [...tree.files, ...(tree.links ?? [])]) requirePath(path)
  for (const path of tree.directories) requirePath(path)
  if (!record.returnsOnlyRoots && !statusOf(record.root)) {
    const note =
      `nothing was copied back, because ${record.root} no longer exists; download the results ` +
      `with 'gridnode fetch ${jobLabel(row)}'`
    return unchanged([note], tree.files.length)
  }
  await writeStreams(context, one, tree)
  const files = tree.files.filter(
    ({ path }) => !streamNames.includes(path) && !basename(path).startsWith(endRecordName),
  )
  const links = tree.links?.map(({ path, target, actualTarget: actual }) => ({
    path,
    target: actual && normalize(actual) === actual ? actual : target,
  }))
  const results = returnedResults(record, { ...tree, files, ...(links && { links }) })
  const sent = tree.given ?? one.sent
  const { unreturned, uploads } = tree
  const notes = [
    ...(unreturned?.overflow ? [overflowText(unreturned.overflow)] : []),
    ...(unreturned ? unreturnedLines(unreturned) : []),
    ...(unreturned ? rescueLines(unreturned, { job: row.job, task }) : []),
    ...checkNotes(context, one, tree),
    ...(record.notes ?? []),
    ...(failed ? (record.omissions ?? []) : []),
    ...(uploads?.files ? [uploadedText(uploads)] : []),
    ...(uploads ? uploadWarnings({ uploads, tasks: { total: 1 } }) : []),
  ]
  if (sent.links?.length && !results.links && !tree.changes && !record.directories?.length) {
    notes.push(
      'the host runs an earlier version of gridnode, which does not preserve symbolic links or ' +
        'file times',
    )
  }
  const source = { context, share: record, rules, job: row.job, task, isArray: row.array }
  const outputFiles = outputFilesOf(one).map(({ target }) => resolveLinks(target).real)
  const merge = { ...source, number: row.number, record, outputFiles, crowded, receivesOutput }
  const delivered = deliveredFiles(context.terminal, runOf(row, task))
  const outcome = await mergeResults(merge, sent, results, delivered)
  return { ...outcome, notes: [...notes, ...outcome.notes] }
}

function checkNotes(context: Context, one: Task, tree: ResultTree): string[] {
  const { terminal } = context
  const { record, row, task } = one
  // The commands that wait for such a job, or fetch it, report its misses.
  if (record.returnsOnlyRoots) return []
  const { lookups, given } = tree
  const { startedEpochMs, site } = row.taskRows.find((other) => other.task === task)!
  if (lookups) {
    const outdated = openOutdated(context).get(row.job)?.[task]
    const own = { record, task, sent: given ?? one.sent, tree }
    return [
      ...missNotes({ ...lookups, ...(given && { given }) }, { ...one, startedEpochMs, outdated }),
      ...(row.array ? sharedChangeNotes(openRecords(terminal), own) : []),
    ]
  }
  const { isPartial, hasHome } = record.snapshot ?? {}
  const text = `${site} did not record whether it needed a file that was not sent`
  if (isPartial) return [`it got only part of its files, and ${text}`]
  if (hasHome && record.brought.length === 0)
    openRecords(terminal).addNotes(row.job, `gridnode: job ${shownId(row)}: ${text}\n`)
  return []
}

function returnedResults({ returnsOnlyRoots }: JobRecord, tree: ResultTree): ResultTree {
  if (!returnsOnlyRoots) return tree
  const { changes } = tree
  return {
    ...tree,
    files: tree.files.filter(({ path }) => isRootPath(path)),
    directories: tree.directories.filter(isRootPath),
    links: tree.links?.filter(({ path }) => isRootPath(path)) ?? [],
    ...(changes && { changes: { ...changes, deleted: changes.deleted.filter(isRootPath) } }),
  }
}

function requirePath(path: string): void {
  const problem = pathErrorOf(path)
  if (problem)
    throw failure('bad_path', `the daemon returned an invalid result path '${path}' (${problem})`)
}
