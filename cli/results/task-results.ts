// Copies back one finished task: first its output streams, then its changes to files.

import { basename } from 'node:path'
import type { BatchRow, ResultTree, TreeListing } from '../../protocol/api/batch.ts'
import { uploadedText, uploadWarnings } from '../../protocol/rules/jobs/data/upload-text.ts'
import { pathErrorOf } from '../../protocol/rules/jobs/manifest.ts'
import { streamNames } from '../../protocol/rules/jobs/results.ts'
import { isRootPath } from '../../protocol/rules/jobs/roots.ts'
import { overflowText, unreturnedLines } from '../../protocol/rules/jobs/unreturned-text.ts'
import type { Context } from '../base/command.ts'
import { failure, hasCode } from '../base/failure.ts'
import { resolveLinks } from '../submit/local-paths.ts'
import type { PathRules } from '../submit/share/path-rules.ts'
import { mergeResults, type Merge } from './merge-results.ts'
import { endRecordName, type JobRecord } from './records.ts'
import { outputFilesOf, writeStreams } from './write-streams.ts'

export interface Task {
  readonly rules: PathRules

  readonly record: JobRecord
  /** The directory listing that was sent to the task. */
  readonly sent: TreeListing
  readonly row: BatchRow
  readonly task: number
  /** Files for which this job has reached the limit on conflict copies. */
  readonly crowded: Set<string>
}

export interface TaskOutcome extends Pick<Merge, 'notes' | 'conflicts'> {
  /** The numbers of local files and links that `gridnode job restore` can bring back. */
  readonly deleted: number
  readonly replaced: number
  /** The number of result files that exist only at the home site. */
  readonly unapplied: number
}

const noChanges = { deleted: 0, replaced: 0, unapplied: 0 }

export async function copyTaskBack(context: Context, one: Task): Promise<TaskOutcome> {
  const { rules, record, row, task, crowded } = one
  const client = context.client()
  let tree: ResultTree
  try {
    tree = await client.call('GET /v1/jobs/:id/tree', { id: row.job, query: { task } })
  } catch (error) {
    // The task never ran, or its results could not be fetched. There is nothing to copy.
    if (!hasCode(error, 'not_found')) throw error
    const notes = row.isPurged ? ['its results were purged before they were copied back'] : []
    return { ...noChanges, notes, conflicts: [] }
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

  return { ...noChanges, notes, conflicts: merge.conflicts }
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
