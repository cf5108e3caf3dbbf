// [MISS-9] Applies the results of a run that did not count, or saves them to another directory.
//
// Invariant: the merge shares its receipts with the task's copy-back, so no bytes are appended twice.

import { mkdirSync } from 'node:fs'
import { basename, dirname, join, normalize } from 'node:path'
import type { BatchRow, ResultTree } from '../../protocol/api/batch.ts'
import { pathErrorOf } from '../../protocol/rules/jobs/manifest.ts'
import { streamNames } from '../../protocol/rules/jobs/results.ts'
import { overflowText, unreturnedLines } from '../../protocol/rules/jobs/unreturned-text.ts'
import type { Context } from '../base/command.ts'
import { failure } from '../base/failure.ts'
import { resultMode } from '../base/file-modes.ts'
import { revalidate } from '../base/shared-files.ts'
import { resolveLinks } from '../submit/local-paths.ts'
import { openPathRules } from '../submit/share/path-rules.ts'
import { readReceipt, removeReceipt } from './append-output.ts'
import { deliveredFiles } from './delivered-files.ts'
import { resultBytes, writeSparse } from './download-results.ts'
import { mergeResults } from './merge-results.ts'
import { openOutputNames } from './output-names.ts'
import { endRecordName, openRecords, type Records } from './records.ts'
import { localPath, statusOf } from './result-paths.ts'
import { entriesOf, isAsSent, openLocalTree, sentEntries, versionOf } from './tree-entries.ts'
import { outputFilesOf, type BatchTask } from './write-streams.ts'

export interface Applied {
  readonly outcome: 'applied' | 'partial' | 'saved' | 'failed'
  readonly notes: readonly string[]
}

type KeptTree = ResultTree & Required<Pick<ResultTree, 'kept' | 'given'>>

interface TaskId {
  readonly job: string
  readonly task: number
}

export async function applyRun(context: Context, row: BatchRow, task: number): Promise<Applied> {
  const { terminal } = context
  const { job } = row
  const records = openRecords(terminal)
  const record = records.get(job)
  const refusal = (code: string, why: string) => failure(code, `${why}; --to DIR saves the files`)
  if (!record) throw refusal('not_found', 'the job was not submitted from this account and machine')
  if (!record.whole && !record.brought.includes(task))
    throw refusal('conflict', 'the task runs again; cancel it, or wait until it has finished')
  const tree = await keptTree(context, { job, task })
  if (tree.kept.root !== record.root || !statusOf(record.root))
    throw refusal('not_found', `${tree.kept.root} is no longer the job's directory`)
  const release = await records.lockFiles(record.root)
  if (!release) throw failure('busy', 'another command is copying results back; try again later')
  using held = new DisposableStack()
  held.defer(release)
  const one = { record, row, task }
  records.keepReceipts(job, task)
  await forgetUndoneAppends(records, one, tree)
  const isOutputPath = openOutputNames(records)
  const taskRow = row.taskRows.find((other) => other.task === task)!
  const outputFiles = outputFilesOf(one).map(({ target }) => resolveLinks(target).real)
  const merge = {
    context,
    share: record,
    rules: openPathRules(record.top ?? record.root, terminal),
    job,
    task,
    isArray: row.array,
    isKept: true,
    number: row.number,
    record,
    outputFiles,
    crowded: new Set<string>(),
    receivesOutput: (location: string) => isOutputPath(location, row, taskRow),
  } as const
  const files = tree.files.filter(
    ({ path }) => !streamNames.includes(path) && !basename(path).startsWith(endRecordName),
  )
  const links = tree.links?.map(({ path, target, actualTarget: actual }) => ({
    path,
    target: actual && normalize(actual) === actual ? actual : target,
  }))
  const delivered = deliveredFiles(terminal, { job, task, tranche: tree.kept.tranche })
  const outcome = await mergeResults(
    merge,
    tree.given,
    { ...tree, files, ...(links && { links }) },
    delivered,
  )
  const local = openLocalTree(record)
  const isLeft = deletedPaths(tree).some(
    (path) => local(path) && !outputFiles.includes(local(path)!.location),
  )
  const isPartial = outcome.unapplied + outcome.conflicts.length > 0 || isLeft || tree.unreturned
  const notes = [...omissionNotes(tree), ...outcome.notes, ...outcome.conflicts]
  return { outcome: isPartial ? 'partial' : 'applied', notes }
}

/** Links are only listed, so that nothing is written outside the directory. */
export async function saveRun(context: Context, id: TaskId, into: string): Promise<Applied> {
  const tree = await keptTree(context, id)
  const sent = sentEntries(tree.given, tree)
  const notes = omissionNotes(tree)
  for (const [path, entry] of entriesOf(tree)) {
    if (versionOf(entry) === versionOf(sent.get(path))) continue
    const location = join(into, path)
    mkdirSync(entry.kind === 'directory' ? location : dirname(location), { recursive: true })
    if (entry.kind === 'link') notes.push(`the run created the link ${path} -> ${entry.target}`)
    if (entry.kind !== 'file') continue
    const bytes = resultBytes({ context, ...id, isKept: true }, entry.file)
    await writeSparse(location, bytes, resultMode(entry.file))
  }
  const deleted = deletedPaths(tree).map((path) => `the run deleted ${path}`)
  return { outcome: 'saved', notes: [...notes, ...deleted] }
}

async function keptTree({ client }: Context, { job, task }: TaskId): Promise<KeptTree> {
  const tree = await client().call('GET /v1/jobs/:id/tree', {
    id: job,
    query: { task, run: 'kept' },
  })
  const bad = [...entriesOf(tree).keys()].find((path) => pathErrorOf(path))
  if (bad !== undefined)
    throw failure('bad_path', `the daemon returned an invalid result path '${bad}'`)
  return tree as KeptTree
}

function deletedPaths(tree: KeptTree): string[] {
  const [sent, returned] = [sentEntries(tree.given, tree), entriesOf(tree)]
  const { deleted = [...sent.keys()], complete = true } = tree.changes ?? {}
  return deleted.filter((path) => sent.has(path) && !(complete && returned.has(path)))
}

function omissionNotes({ unreturned }: ResultTree): string[] {
  if (!unreturned) return []
  const { overflow } = unreturned
  return [...(overflow ? [overflowText(overflow)] : []), ...unreturnedLines(unreturned)]
}

/** A file that was restored or removed no longer has the bytes that its receipt records. */
async function forgetUndoneAppends(
  records: Records,
  one: BatchTask,
  tree: KeptTree,
): Promise<void> {
  const [sent, local] = [sentEntries(tree.given, tree), openLocalTree(one.record)]
  for (const { path, digest } of tree.files) {
    const key = { ...one, key: JSON.stringify([path, digest]) }
    if (readReceipt(records, key) === undefined) continue
    revalidate([localPath(one.record, path)])
    const entry = local(path)
    if (!entry || (await isAsSent(entry, sent.get(path)))) await removeReceipt(records, key)
  }
}
