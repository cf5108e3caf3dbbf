// Records the local entries that copy-back deletes or replaces, for `gridnode job restore`. The log
// has one file for each task, and no contents: the home keeps those with the job's results. It has
// no private file [SUPPLY-8], so these are copied to the user's state directory.

import {
  constants,
  copyFileSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  rmSync,
} from 'node:fs'
import { dirname, join } from 'node:path'
import { mayAccess } from '../../node/system/access.ts'
import { checkedJson, parseChecked } from '../../node/system/checked-json.ts'
import { sha256Hex } from '../../protocol/base/crypto.ts'
import { shellWord } from '../../protocol/base/shell-word.ts'
import { dayMs } from '../../protocol/base/units.ts'
import { epochUsOf } from '../../protocol/rules/jobs/file-attributes.ts'
import { failure } from '../base/failure.ts'
import { replaceThrough, revalidate } from '../base/shared-files.ts'
import { makeRoom, stateDirectory } from '../base/state-directory.ts'
import type { Terminal } from '../base/terminal.ts'
import { isMissingFile } from '../submit/share/file-hashes.ts'
import type { TaskSource } from './download-results.ts'
import { parentsOf, statusOf } from './result-paths.ts'
import { fileOf, isWithheld, type Entries, type Entry, type LocalTree } from './tree-entries.ts'

export interface Displaced {
  readonly task: number
  /** The path in the task's tree. */
  readonly path: string
  /** The local path, and the job's root that contains it. */
  readonly location: string
  readonly root: string
  readonly gid: number
  readonly before: Entry
  /** Absent if the task deleted the entry. */
  readonly after?: Entry | undefined
}

export interface UndoLog {
  /** Stores entries before they are changed. Those of an interrupted attempt take precedence. */
  add(entries: readonly Displaced[]): void
  /** Removes the entries of paths that could not be changed. */
  withdraw(paths: readonly string[]): void
  counts(): { readonly deleted: number; readonly replaced: number }
}

const jobsMax = 20_000
/** For each task. Home directories have small quotas. */
const backupBytesMax = 64 * 2 ** 20
const backupMsMax = 30 * dayMs

/** @param created the paths that are the task's own, and so have no earlier version */
export function openUndoLog(
  { context, job, task }: Pick<TaskSource, 'context' | 'job' | 'task'>,
  created: ReadonlySet<string> = new Set(),
): UndoLog {
  const directory = undoDirectory(context.terminal, job)
  const file = join(directory, String(task))
  revalidate([file])
  const all = new Map(readEntries(file).map((one) => [one.path, one]))
  const store = (): void => {
    createUndoDirectory(directory)
    replaceThrough(
      { path: file, part: `${file}.part` },
      checkedJson(Object.fromEntries([...all.values()].entries())),
    )
  }
  return {
    add(entries) {
      const added = entries.filter(({ path }) => !all.has(path) && !created.has(path))
      for (const one of withBackups(context.terminal, job, added, [...all.values()]))
        all.set(one.path, one)
      if (added.length > 0) store()
    },
    withdraw(paths) {
      if (paths.filter((path) => all.delete(path)).length > 0) store()
    },
    counts() {
      const files = [...all.values()].filter(
        ({ before }) =>
          before.kind !== 'directory' && (!isWithheld(before) || fileOf(before)!.backup),
      )
      const deleted = files.filter(({ after }) => !after).length
      return { deleted, replaced: files.length - deleted }
    },
  }
}

/** Copies the private files that fit, and removes the expired copies of all jobs. */
function withBackups(
  terminal: Terminal,
  job: string,
  added: readonly Displaced[],
  earlier: readonly Displaced[],
): readonly Displaced[] {
  if (!added.some(({ before }) => isWithheld(before))) return added
  const directory = join(stateDirectory(terminal), 'undo-files')
  mkdirSync(directory, { recursive: true, mode: 0o700 })
  for (const path of readdirSync(directory).map((name) => join(directory, name)))
    if (terminal.nowEpochMs() - (statusOf(path)?.ctimeMs ?? 0) > backupMsMax)
      rmSync(path, { force: true })
  let bytes = 0
  for (const { before } of earlier) if (fileOf(before)?.backup) bytes += fileOf(before)!.sizeBytes!
  return added.map((one) => {
    const file = fileOf(one.before)
    if (!file || !isWithheld(one.before) || bytes + file.sizeBytes! > backupBytesMax) return one
    const backup = join(directory, `${job}-${one.task}-${sha256Hex(one.path).slice(0, 32)}`)
    // A plain run would also delete a file that its user cannot read.
    if (!mayAccess(one.location, 'read')) return one
    copyFileSync(one.location, backup, constants.COPYFILE_FICLONE)
    bytes += file.sizeBytes!
    return { ...one, before: { kind: 'file', file: { ...file, backup } } }
  })
}

/** Describes a sent entry that exists locally, with its local attributes. */
export function displacedEntry(
  merge: TaskSource & Readonly<{ sent: Entries; returned: Entries; local: LocalTree }>,
  path: string,
): Displaced {
  const { location, status } = merge.local(path)!
  const mode = status.mode & 0o7777
  const modifiedEpochUs = epochUsOf(status.mtimeMs)
  const before: Entry = status.isSymbolicLink()
    ? { kind: 'link', target: readlinkSync(location), time: { modifiedEpochUs } }
    : status.isDirectory()
      ? { kind: 'directory', mode }
      : { kind: 'file', file: { ...fileOf(merge.sent.get(path))!, mode, modifiedEpochUs } }
  const [root, after] = [parentsOf(merge.share, path)[0]!, merge.returned.get(path)]
  return { task: merge.task, path, location, root, gid: status.gid, before, after }
}

/** Returns the entries of all tasks of a job, in the order in which they were copied back. */
export function readUndoLog(terminal: Terminal, job: string): Displaced[] {
  const directory = undoDirectory(terminal, job)
  revalidate([directory])
  return (statusOf(directory) ? readdirSync(directory) : [])
    .filter((name) => /^\d+$/.test(name))
    .map((name) => ({ name, at: statusOf(join(directory, name))?.mtimeMs ?? 0 }))
    .toSorted((a, b) => a.at - b.at)
    .flatMap(({ name }) => readEntries(join(directory, name)))
}

export function undoDirectory(terminal: Terminal, job: string): string {
  return join(stateDirectory(terminal), 'undo', job)
}

export function createUndoDirectory(directory: string): void {
  if (!existsSync(directory)) makeRoom(dirname(directory), jobsMax)
  mkdirSync(directory, { recursive: true, mode: 0o700 })
}

function readEntries(file: string): Displaced[] {
  try {
    const entries = parseChecked<Record<number, Displaced>>(readFileSync(file, 'utf8'))
    if (entries) return Object.values(entries)
    const advice = `to continue without it, run: rm ${shellWord(file)}`
    throw failure('lost_record', `the list of the files that a task replaced is damaged; ${advice}`)
  } catch (error) {
    if (isMissingFile(error)) return []
    throw error
  }
}
