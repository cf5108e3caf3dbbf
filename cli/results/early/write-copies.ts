// [EARLY-2] Writes new versions of a running task's files.
//
// Invariants: a copy that was changed locally is not written again. A file that grows is extended in
// place, so that `tail -f` works. Any other change is atomic.

import {
  closeSync,
  constants,
  openSync,
  mkdirSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs'
import { dirname, join } from 'node:path'
import type { Context } from '../../base/command.ts'
import type { Terminal } from '../../base/terminal.ts'
import {
  earlyBytesMax,
  examine,
  readEarlyState,
  readEarlyStates,
  versionOfBytes,
  writeEarlyState,
  type EarlyFile,
  type EarlyKey,
  type EarlyState,
} from '../../submit/share/early-copies.ts'
import { partPrefix } from '../../submit/share/select-files.ts'
import { tryPath } from '../merge-state.ts'
import { rowsOf } from '../open-jobs.ts'
import type { Records } from '../records.ts'
import { statusOf } from '../result-paths.ts'
import { requireUnchanged, type Entries } from '../tree-entries.ts'
import type { BatchTask } from '../write-streams.ts'
import { isClosed, isCurrent } from './close-copies.ts'
import { removeProvisional, taskDirectory } from './provisional-files.ts'

export interface Run extends BatchTask {
  readonly tranche: string
  readonly sent: Entries
}

export interface Update {
  readonly path: string
  readonly content: Buffer
  /** The digest of the copy that this version follows. Another login node may have updated it. */
  readonly follows: string | undefined
}

export const filesMax = 64
const bytesMax = 2 * earlyBytesMax
/** For all of a user's tasks, because the home directory usually has a small quota. */
const provisionalBytesMax = 256 * 2 ** 20
/** The host does not list modes, and the file may be private. */
const newFileMode = 0o600

export function keyOf({ record, task }: Run): EarlyKey {
  return { job: record.job, task, isProvisional: true }
}

/**
 * Returns false if nothing was written because the run has ended or the files are locked.
 *
 * @param deleted the paths of copies whose files the task no longer has
 */
export async function writeCopies(
  context: Context,
  records: Records,
  run: Run,
  {
    updates,
    deleted,
  }: { readonly updates: readonly Update[]; readonly deleted: readonly string[] },
): Promise<boolean> {
  const { terminal } = context
  const { record, row, task, tranche } = run
  const release = await records.lockFiles(record.root)
  if (!release) return false
  using held = new DisposableStack()
  held.defer(release)
  const key = keyOf(run)
  if (isClosed(records, key) || !isCurrent(run, (await rowsOf(context, [record.job]))[0]))
    return false
  let state = readEarlyState(terminal, key)
  if (state?.tranche !== tranche) {
    if (state) removeProvisional(terminal, state)
    const location = taskDirectory(terminal, record.job, row.array ? task : undefined)
    const directories = [{ path: '', location, mode: 0o700 }]
    state = writeEarlyState(terminal, { ...key, tranche, files: [], directories, notes: [] })
  }
  // A file may have become a directory, or the reverse.
  const isReplaced = (path: string): boolean =>
    updates.some((one) => one.path.startsWith(`${path}/`) || path.startsWith(`${one.path}/`))
  const gone = state.files.filter(({ path }) => deleted.includes(path) || isReplaced(path))
  for (const { location } of gone) rmSync(location, { force: true })
  writeEarlyState(terminal, { ...state, files: state.files.filter((one) => !gone.includes(one)) })
  const others = readEarlyStates(terminal, true).filter(
    (one) => one.job !== key.job || one.task !== task,
  )
  for (const update of updates) {
    const own = readEarlyState(terminal, key)!
    await tryPath(new Map(), update.path, () => write({ terminal, own, others }, update))
  }
  return true
}

interface Writer {
  readonly terminal: Terminal
  readonly own: EarlyState
  readonly others: readonly EarlyState[]
}

function write({ terminal, own, others }: Writer, { path, content, follows }: Update): void {
  const rest = own.files.filter((one) => one.path !== path)
  const usedBytes = bytesOf(rest) + content.length
  if (rest.length >= filesMax || usedBytes > bytesMax) return
  if (usedBytes + bytesOf(others.flatMap(({ files }) => files)) > provisionalBytesMax) return
  const known = own.files.find((one) => one.path === path)
  const version = versionOfBytes(content)
  const examined = examine(
    known ?? { path, location: join(own.directories[0]!.location, path), mode: newFileMode },
  )
  const { file, status, state } = examined
  if (known && state === 'edited') return
  if (state === 'intact' && (file.written!.digest !== follows || version.digest === follows)) return
  const { location } = file
  const store = (one: EarlyFile): void =>
    void writeEarlyState(terminal, { ...own, files: [...rest, one] })

  if (state === 'intact' && examined.content.equals(content.subarray(0, examined.content.length))) {
    const tail = content.subarray(examined.content.length)
    store({ ...file, pending: { tail: tail.toString('base64') } })
    requireUnchanged(location, status && { status })
    const { O_APPEND, O_NOFOLLOW, O_WRONLY } = constants
    const descriptor = openSync(location, O_APPEND | O_NOFOLLOW | O_WRONLY)
    try {
      writeFileSync(descriptor, tail)
    } finally {
      closeSync(descriptor)
    }
  } else {
    if (statusOf(location)?.isDirectory()) rmSync(location, { recursive: true })
    store({ ...file, pending: version })
    mkdirSync(dirname(location), { recursive: true, mode: 0o700 })
    const part = join(dirname(location), `${partPrefix}${own.job}-${own.task}.early`)
    rmSync(part, { force: true })
    writeFileSync(part, content, { mode: newFileMode, flag: 'wx' })
    renameSync(part, location)
  }
  store({ ...file, written: version })
}

function bytesOf(files: readonly EarlyFile[]): number {
  return files.reduce((sum, { written }) => sum + (written?.sizeBytes ?? 0), 0)
}
