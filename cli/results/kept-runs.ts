// [MISS-9] Applies the results of a run that did not count, or saves them to another directory.
//
// Invariant: the merge shares its receipts with the task's copy-back, so no bytes are appended twice.

import { mkdirSync } from 'node:fs'
import { dirname, join } from 'node:path'
import type { BatchRow, ResultTree } from '../../protocol/api/batch.ts'
import { streamNames } from '../../protocol/rules/jobs/results.ts'
import type { Context } from '../base/command.ts'
import { failure } from '../base/failure.ts'
import { requestedMode } from '../base/file-modes.ts'
import { revalidate } from '../base/shared-files.ts'
import { openPathRules } from '../submit/share/path-rules.ts'
import { readReceipt, removeReceipt } from './append-output.ts'
import { appendKeyOf } from './append-results.ts'
import { deliveredFiles } from './delivered-files.ts'
import { resultBytes, writeSparse } from './download-results.ts'
import { mergeResults } from './merge-results.ts'
import { openOutputNames } from './output-names.ts'
import { openRecords, type Records } from './records.ts'
import { localPath, statusOf } from './result-paths.ts'
import { mergeTaskOf, returnedResults, unreturnedNotes, withoutStreams } from './task-results.ts'
import { entriesOf, isAsSent, openLocalTree, sentEntries, versionOf } from './tree-entries.ts'
import type { BatchTask } from './write-streams.ts'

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
  const release = await records.lockFiles()
  if (!release) throw failure('busy', 'another command is copying results back; try again later')
  using held = new DisposableStack()
  held.defer(release)
  const one = { record, row, task }
  records.keepReceipts(job, task)
  await forgetUndoneAppends(records, one, tree)
  const isOutputPath = openOutputNames(records)
  const taskRow = row.taskRows.find((other) => other.task === task)!
  const merge = mergeTaskOf(context, {
    ...one,
    rules: openPathRules(record.top ?? record.root, terminal),
    crowded: new Set(),
    receivesOutput: (location) => isOutputPath(location, row, taskRow),
  })
  const delivered = deliveredFiles(terminal, { job, task, tranche: tree.kept.tranche })
  const outcome = await mergeResults(
    { ...merge, isKept: true },
    tree.given,
    returnedResults(record, withoutStreams(tree, tree.given, record.root)),
    delivered,
  )
  const lost = unreturnedNotes(tree, { job, task })
  const isPartial = (lost[0] ?? outcome.shortfall) !== undefined
  return {
    outcome: isPartial ? 'partial' : 'applied',
    notes: [...lost, ...outcome.notes, ...outcome.conflicts],
  }
}

/** Links are only listed, so that nothing is written outside the directory. */
export async function saveRun(context: Context, id: TaskId, into: string): Promise<Applied> {
  const tree = await keptTree(context, id)
  const sent = sentEntries(tree.given, tree)
  const notes = unreturnedNotes(tree, id)
  const streams = tree.files.filter(({ path }) => streamNames.includes(path))
  const entries = [
    ...entriesOf(withoutStreams(tree, tree.given, tree.kept.root)),
    ...entriesOf({ files: streams, directories: [] }),
  ]
  for (const [path, entry] of entries) {
    if (versionOf(entry) === versionOf(sent.get(path))) continue
    const location = join(into, path)
    mkdirSync(entry.kind === 'directory' ? location : dirname(location), { recursive: true })
    if (entry.kind === 'link') notes.push(`the run created the link ${path} -> ${entry.target}`)
    if (entry.kind !== 'file') continue
    const bytes = resultBytes({ context, ...id, isKept: true }, entry.file)
    await writeSparse(location, bytes, requestedMode(entry.file))
  }
  const deleted = (tree.changes?.deleted ?? [])
    .filter((path) => sent.has(path))
    .map((path) => `the run deleted ${path}`)
  return { outcome: 'saved', notes: [...notes, ...deleted] }
}

async function keptTree({ client }: Context, { job, task }: TaskId): Promise<KeptTree> {
  const tree = await client().call('GET /v1/jobs/:id/tree', {
    id: job,
    query: { task, run: 'kept' },
  })
  return tree as KeptTree
}

/** A file that was restored or removed no longer has the bytes that its receipt records. */
async function forgetUndoneAppends(
  records: Records,
  one: BatchTask,
  tree: KeptTree,
): Promise<void> {
  const [sent, local] = [sentEntries(tree.given, tree), openLocalTree(one.record)]
  for (const { path, digest } of tree.files) {
    const key = { ...one, key: appendKeyOf({ path, digest }) }
    if (readReceipt(records, key) === undefined) continue
    revalidate([localPath(one.record, path)])
    const entry = local(path)
    if (!entry || (await isAsSent(entry, sent.get(path)))) await removeReceipt(records, key)
  }
}
