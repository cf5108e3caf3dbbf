// Copies changes that a job's tasks made in their copies of the directory back into it. The user's
// own command does that, so it has only the user's rights. Three states are compared by content:
// the directory as the task got it, as the task left it, and as it is here now.
//
// Invariants: a file that the task did not change is not touched. A file that has changed here in
// the meantime is not overwritten: the task's file is put beside it, and the user is told. If many
// tasks of a job did that, those of the first ones are kept. A file appears complete or not at all.
// Nothing is written outside the directory, except output files that the user named.

import { mkdir, lstat, rm, rmdir, utimes } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import { decimalOf } from '../../../protocol/base/decimal-id.ts'
import { besideNames } from '../../../protocol/rules/jobs/inherit.ts'
import { pathFault } from '../../../protocol/rules/jobs/manifest.ts'
import type { BatchRow, ResultTree, TreeListing } from '../../../node/http/api/batch.ts'
import type { Client } from '../../console/client.ts'
import type { Context } from '../../console/command.ts'
import { CommandFailure, failure, messageOf } from '../../console/failure.ts'
import { printable } from '../../console/output.ts'
import { ignoreName } from './ignore-file.ts'
import type { JobRecord, Records } from './records.ts'
import { endRecordName } from './records.ts'
import type { Share } from './share.ts'
import { digestNow, shareAt } from './share.ts'
import { writeStreams } from './write-streams.ts'
import { writeWhole } from './write-whole.ts'

const overStates = ['done', 'failed', 'cancelled']

/**
 * Copies back the results of all tasks that have ended. Returns the jobs that are complete now.
 * What cannot be copied now is left to the next command, and the user is told.
 */
export async function copyBack(
  context: Context, records: Records, rows: readonly BatchRow[],
): Promise<void> {
  const byRoot = Map.groupBy(
    rows.flatMap((row) => {
      const record = records.get(row.job)
      return record && !record.whole && hasNews(record, row) ? [{ row, record }] : []
    }),
    ({ record }) => record.root,
  )
  for (const [root, found] of byRoot) {
    const release = await records.lock(root)
    if (!release) continue
    try {
      const ordered = found.toSorted((a, b) =>
        (a.row.endedEpochMs ?? 0) - (b.row.endedEpochMs ?? 0))
      // Another process may have copied some of them while we waited.
      for (const { row } of ordered) await copyJobBack(context, records, row)
    } finally {
      release()
    }
  }
}

/** Whether all files of a task are back, so that it may be shown as finished. */
export function isBack(record: JobRecord | undefined, task: number): boolean {
  return record === undefined || record.whole || record.brought.includes(task)
}

function hasNews(record: JobRecord, row: BatchRow): boolean {
  return row.endedEpochMs !== undefined || row.taskRows.some(({ task, state }) =>
    overStates.includes(state) && !record.brought.includes(task))
}

async function copyJobBack(context: Context, records: Records, row: BatchRow): Promise<void> {
  let record = records.get(row.job)
  if (!record || record.whole) return
  const share = shareAt(record.root)
  const sent = records.listing(row.job)
  const ended = row.taskRows.filter(({ state }) => overStates.includes(state))
    .toSorted((a, b) => (a.endedEpochMs ?? 0) - (b.endedEpochMs ?? 0))
  const crowded = new Set<string>()
  try {
    for (const { task } of ended) {
      if (record.brought.includes(task)) continue
      await bringTask(context, { share, record, sent, row, task, crowded })
      record = { ...record, brought: [...record.brought, task] }
      records.put(record)
    }
    if (row.endedEpochMs === undefined) return
    records.put({ ...record, whole: true })
  } catch (error) {
    if (error instanceof CommandFailure && error.code === 'unreachable') throw error
    const message = messageOf(error)
    await tell(context, `job ${decimalOf(row.job)}: its results are not back yet: ${message}`)
  }
}

interface Task {
  readonly share: Share
  readonly record: JobRecord
  /** The directory as the task got it. */
  readonly sent: TreeListing
  readonly row: BatchRow
  readonly task: number
  /** Files that already have as many versions beside them as this job may add. */
  readonly crowded: Set<string>
}

async function bringTask(context: Context, one: Task): Promise<void> {
  const { row, task } = one
  const client = context.client()
  let tree: ResultTree
  try {
    tree = await client.get<ResultTree>(`/v1/jobs/${row.job}/tree`, { task })
  } catch (error) {
    // It never ran, or its results could not be fetched. There is nothing to copy.
    if (error instanceof CommandFailure && error.code === 'not_found') return
    throw error
  }
  const results = tree.files.filter(({ path }) =>
    path !== 'stdout' && path !== 'stderr' && !basename(path).startsWith(endRecordName))
  for (const { path } of tree.files) demandPath(path)
  for (const path of tree.directories) demandPath(path)
  await writeStreams(context, one, tree)
  const sent = tree.given ?? one.sent
  await mergeTree(context, { ...one, sent }, { ...tree, files: results.toSorted(markersLast) })
}

/** Sorts hidden files last: some of them tell other programs that a task is done. */
function markersLast(a: { readonly path: string }, b: { readonly path: string }): number {
  const isHidden = ({ path }: { readonly path: string }): number => Number(/(^|\/)\./.test(path))
  return isHidden(a) - isHidden(b)
}

function demandPath(path: string): void {
  const fault = pathFault(path)
  if (fault) throw failure('bad_path', `the node names a result '${path}' (${fault})`)
}

async function mergeTree(context: Context, one: Task, tree: ResultTree): Promise<void> {
  const { share, row, task, crowded } = one
  const { root } = share
  const sent = new Map(one.sent.files.map(([path, digest, executable]) =>
    [path, { digest, executable }]))
  const left = new Map(tree.files.map((file) => [file.path, file]))
  // All get the same time, so that no file is older than the one that it was made from.
  const written: string[] = []
  for (const file of tree.files) {
    const before = sent.get(file.path)
    const same = before?.digest === file.digest && (before.executable === 1) === file.executable
    if (same || staysHere(share, file.path)) continue
    const target = await placeFor(root, file.path)
    const now = target && await digestNow(target)
    if (now === file.digest && before?.digest !== file.digest) continue
    const free = target !== undefined && now === before?.digest && !(await isOther(target, now))
    if (!free && crowded.has(file.path)) continue
    const into = free ? target : await besidePath(root, file, row)
    if (into === undefined) {
      crowded.add(file.path)
      await tell(context, `more tasks of job ${decimalOf(row.job)} changed ` +
        `${join(root, file.path)} than there are versions beside it; ` +
        `'gridnode fetch ${row.job}' has those of all`)
      continue
    }
    if (!free) {
      await tell(context, `${join(root, file.path)} was changed here while job ` +
        `${decimalOf(row.job)} changed it too; the job's is ${into}`)
    }
    await fetchInto(context.client(), { job: row.job, task, file, into })
    written.push(into)
  }
  const moment = new Date(context.terminal.nowEpochMs())
  for (const path of written) await utimes(path, moment, moment)
  await removeGone(share, sent, left)
  await mergeDirectories(one, tree)
}

/**
 * Paths that no task may change. Otherwise a site could make the next job send it files that are
 * kept from it.
 */
function staysHere(share: Share, path: string): boolean {
  return basename(path) === ignoreName || share.ignores(path, false)
}

/** Removes the files that the task has deleted, unless they were changed here. */
async function removeGone(
  share: Share,
  sent: ReadonlyMap<string, { readonly digest: string }>,
  left: ReadonlyMap<string, unknown>,
): Promise<void> {
  for (const [path, { digest }] of sent) {
    if (left.has(path) || path === 'stdout' || path === 'stderr') continue
    if (staysHere(share, path)) continue
    const target = await placeFor(share.root, path)
    if (target === undefined || await digestNow(target) !== digest) continue
    await rm(target, { force: true })
    await removeEmpty(share.root, dirname(path), left)
  }
}

/** Removes directories that the task has emptied, too. */
async function removeEmpty(
  root: string, directory: string, left: ReadonlyMap<string, unknown>,
): Promise<void> {
  for (let at = directory; at !== '.' && at !== ''; at = dirname(at)) {
    const stays = [...left.keys()].some((path) => path.startsWith(`${at}/`))
    if (stays) return
    try {
      await rmdir(join(root, at))
    } catch {
      return
    }
  }
}

async function mergeDirectories(one: Task, tree: ResultTree): Promise<void> {
  const { share: { root } } = one
  const sent = new Set(one.sent.directories)
  const left = new Set(tree.directories)
  for (const path of left) {
    if (sent.has(path)) continue
    const place = await placeFor(root, path)
    if (place !== undefined) await mkdir(place, { recursive: true }).catch(() => undefined)
  }
  const files = tree.files.map(({ path }) => path)
  for (const path of sent) {
    const stays = left.has(path) || files.some((file) => file.startsWith(`${path}/`)) ||
      [...left].some((other) => other.startsWith(`${path}/`))
    if (stays) continue
    const place = await placeFor(root, path)
    if (place !== undefined) await rmdir(place).catch(() => undefined)
  }
}

/** The path below the root. Undefined when a link or a file is on the way. */
async function placeFor(root: string, path: string): Promise<string | undefined> {
  const names = path.split('/')
  let at = root
  for (const name of names.slice(0, -1)) {
    at = join(at, name)
    const status = await lstat(at).catch(() => undefined)
    if (status && !status.isDirectory()) return undefined
  }
  return join(root, path)
}

/** Whether a directory, or anything else but a file, is there. */
async function isOther(target: string, digest: string | undefined): Promise<boolean> {
  if (digest !== undefined) return false
  return (await lstat(target).catch(() => undefined)) !== undefined
}

/**
 * A free name beside the file, or one that has this very content. Undefined when other tasks have
 * taken all names.
 */
async function besidePath(
  root: string, { path, digest }: { readonly path: string; readonly digest: string }, row: BatchRow,
): Promise<string | undefined> {
  for (const name of besideNames(path, row.job)) {
    const place = await placeFor(root, name) ?? join(root, name.replaceAll('/', '_'))
    const now = await digestNow(place)
    if (now === digest || (now === undefined && !(await isOther(place, now)))) return place
  }
  return undefined
}

interface OneFile {
  readonly job: string
  readonly task: number
  readonly file: { readonly path: string; readonly sizeBytes: number; readonly executable: boolean }
  readonly into: string
}

async function fetchInto(client: Client, { job, task, file, into }: OneFile): Promise<void> {
  await mkdir(dirname(into), { recursive: true })
  await writeWhole(into, file.executable ? 0o777 : 0o666, async (handle) => {
    let size = 0
    const pieces = client.bytes(`/v1/jobs/${job}/tree/file`, { task, path: file.path })
    for await (const piece of pieces) {
      await handle.writeFile(piece)
      size += piece.length
    }
    if (size !== file.sizeBytes) {
      throw failure('cut_short', `${file.path} came with ${size} of ${file.sizeBytes} bytes`)
    }
  })
}

async function tell(context: Context, text: string): Promise<void> {
  await context.terminal.err.write(`gridnode: ${printable(text)}\n`)
}
