// [EARLY-6] Records the files that `gridnode job put` has delivered to a task. The merge compares the
// task's result with such a file as if it had been sent, so the local file is no conflict.
//
// Invariant: a delivery is recorded only after it has succeeded, under the lock on the user's files.

import { readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import type { BatchRow, TreeListing } from '../../protocol/api/batch.ts'
import { replaceThrough, revalidate } from '../base/shared-files.ts'
import type { Terminal } from '../base/terminal.ts'
import { examine, readEarlyStates, versionOfBytes } from '../submit/share/early-copies.ts'
import { isMissingFile } from '../submit/share/file-hashes.ts'
import type { JobRecord } from './records.ts'
import { safePath } from './result-paths.ts'
import { isAsSent, localEntry, sentEntries, type SentFile } from './tree-entries.ts'
import { createUndoDirectory, undoDirectory } from './undo-log.ts'

interface Run {
  readonly job: string
  readonly task: number
  readonly tranche: string | undefined
}

export interface Delivery {
  /** The path in the task's tree. */
  readonly path: string
  readonly content: Buffer
  readonly mode: number
}

export function runOf({ job, taskRows }: BatchRow, task: number): Run {
  return { job, task, tranche: taskRows.find((one) => one.task === task)?.tranche }
}

/** If the user has no version of their own at the path, the file returns like any other result. */
export async function recordDelivery(
  terminal: Terminal,
  { record, sent, run }: { readonly record: JobRecord; sent: TreeListing; readonly run: Run },
  { path, content, mode }: Delivery,
): Promise<void> {
  const location = safePath(record, path)
  const local = location === undefined ? undefined : localEntry(location)
  const known = deliveredFiles(terminal, run)
  const others = known.filter((one) => one.path !== path)
  const given = sentEntries(sent, { links: [] }).get(path)
  const isEarlyCopy = readEarlyStates(terminal)
    .flatMap(({ files }) => files)
    .some((one) => one.location === location && examine(one).state === 'intact')
  const isOwn = local?.status.isFile() && !isEarlyCopy && !(await isAsSent(local, given))
  if (run.tranche === undefined || (!isOwn && others.length === known.length)) return
  const list = listOf(terminal, run)
  const version = versionOfBytes(content)
  // `gridnode job restore` needs the content if the task changes or deletes the file.
  const backup = join(dirname(list), `content-${version.digest}`)
  createUndoDirectory(dirname(list))
  if (isOwn) replaceThrough({ path: backup, part: `${backup}.part` }, content)
  const file: SentFile = { path, ...version, mode, executable: (mode & 0o100) !== 0, backup }
  const files = isOwn ? [...others, file] : others
  replaceThrough({ path: list, part: `${list}.part` }, JSON.stringify({ ...run, files }))
}

/** Returns the files that this run has received. An earlier run's files were discarded with it. */
export function deliveredFiles(terminal: Terminal, run: Run): readonly SentFile[] {
  const list = listOf(terminal, run)
  revalidate([list])
  try {
    const stored = JSON.parse(readFileSync(list, 'utf8')) as Run & { files: SentFile[] }
    return stored.tranche === run.tranche ? stored.files : []
  } catch (error) {
    if (isMissingFile(error)) return []
    throw error
  }
}

function listOf(terminal: Terminal, { job, task }: Run): string {
  return join(undoDirectory(terminal, job), `delivered-${task}`)
}
