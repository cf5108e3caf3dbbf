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
import { setGroup, setMode } from '../../base/file-modes.ts'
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
import { tryPath } from '../merge-state.ts'
import { rowsOf } from '../open-jobs.ts'
import type { Records } from '../records.ts'
import { requireUnchanged, type Entries } from '../tree-entries.ts'
import type { BatchTask } from '../write-streams.ts'
import { isClosed, isCurrent } from './close-copies.ts'
import { firstFinal, newFileMode, partOf, type FirstCopy } from './final-names.ts'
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

export interface Changes {
  readonly updates: readonly Update[]
  /** The paths of copies whose files the task no longer has. */
  readonly deleted: readonly string[]
}

export const filesMax = 64
const bytesMax = 2 * earlyBytesMax
/** For all of a user's tasks, because the home directory usually has a small quota. */
const provisionalBytesMax = 256 * 2 ** 20

export function keyOf({ record, task }: Run): EarlyKey {
  return { job: record.job, task, isProvisional: record.earlyNames !== 'final' }
}

/** Returns false if nothing was written because the run has ended or the files are locked. */
export async function writeCopies(
  context: Context,
  records: Records,
  run: Run,
  { updates, deleted }: Changes,
): Promise<boolean> {
  const { terminal } = context
  const { record, task, tranche } = run
  const release = await records.lockFiles()
  if (!release) return false
  using held = new DisposableStack()
  held.defer(release)
  const key = keyOf(run)
  if (isClosed(records, key) || !isCurrent(run, (await rowsOf(context, [record.job]))[0]))
    return false
  const known = readEarlyState(terminal, key)
  if (key.isProvisional) prepareProvisional(terminal, run, known, { updates, deleted })
  else if (!known)
    writeEarlyState(terminal, { ...key, tranche, files: [], directories: [], notes: [] })
  else if (known.tranche !== tranche) return false
  const others = readEarlyStates(terminal, key.isProvisional).filter(
    (one) => one.job !== key.job || one.task !== task,
  )
  for (const update of updates) {
    const own = readEarlyState(terminal, key)!
    await tryPath(new Map(), update.path, () => write({ terminal, run, own, others }, update))
  }
  return true
}

/** Stores the state of this run, without the files that the task no longer has. */
function prepareProvisional(
  terminal: Terminal,
  run: Run,
  known: EarlyState | undefined,
  { updates, deleted }: Changes,
): void {
  const { record, row, task, tranche } = run
  if (known && known.tranche !== tranche) removeProvisional(terminal, known)
  const all = known?.tranche === tranche ? known.files : []
  // A file may have become a directory, or the reverse.
  const isReplaced = (path: string): boolean =>
    updates.some((one) => one.path.startsWith(`${path}/`) || path.startsWith(`${one.path}/`))
  const gone = all.filter(({ path }) => deleted.includes(path) || isReplaced(path))
  for (const { location } of gone) rmSync(location, { force: true })
  const location = taskDirectory(terminal, record.job, row.array ? task : undefined)
  writeEarlyState(terminal, {
    ...keyOf(run),
    tranche,
    files: all.filter((one) => !gone.includes(one)),
    directories: [{ path: '', location, mode: 0o700 }],
    notes: [],
  })
}

interface Writer {
  readonly terminal: Terminal
  readonly run: Run
  readonly own: EarlyState
  readonly others: readonly EarlyState[]
}

async function write(writer: Writer, { path, content, follows }: Update): Promise<void> {
  const { terminal, run, own, others } = writer
  const { isProvisional } = own
  const rest = own.files.filter((one) => one.path !== path)
  const usedBytes = bytesOf(rest) + content.length
  const othersBytes = isProvisional ? bytesOf(others.flatMap(({ files }) => files)) : 0
  if (rest.length >= filesMax || usedBytes > bytesMax) return
  if (usedBytes + othersBytes > provisionalBytesMax) return
  const known = own.files.find((one) => one.path === path && examine(one).file.written)
  const first = known
    ? undefined
    : isProvisional
      ? firstProvisional(own, path)
      : await firstFinal(run, path, [own, ...others])
  if (!known && !first) return
  const { file, status, state, content: present } = examine(known ?? first!.file)
  const version = versionOfBytes(content)
  if (known && (state === 'edited' || (state === 'missing' && !isProvisional))) return
  if (known && state === 'intact' && file.written!.digest !== follows) return
  if (state === 'intact' && file.written!.digest === version.digest) return
  // A local program has written the file since it was compared.
  if (state === 'edited' && !isProvisional) return
  const { location } = file
  const added = first?.directories.filter((one) => !own.directories.includes(one)) ?? []
  const directories = [...own.directories, ...added]
  const store = (one: EarlyFile): void =>
    void writeEarlyState(terminal, { ...own, directories, files: [...rest, one] })

  const isExtension = state === 'intact' && present.equals(content.subarray(0, present.length))
  if (isExtension && status!.nlink === 1) {
    const tail = content.subarray(present.length)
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
    if (isProvisional && status?.isDirectory()) rmSync(location, { recursive: true })
    store({ ...file, pending: version })
    mkdirSync(dirname(location), { recursive: true, mode: directories.at(-1)?.mode })
    const part = partOf(own, location)
    rmSync(part, { force: true })
    writeFileSync(part, content, { mode: file.mode, flag: 'wx' })
    if (status?.isFile()) setGroup(part, status.gid)
    if (status?.isFile()) setMode(part, status.mode & 0o7777)
    requireUnchanged(location, status && { status })
    renameSync(part, location)
  }
  store({ ...file, written: version })
}

function firstProvisional({ directories }: EarlyState, path: string): FirstCopy {
  const location = join(directories[0]!.location, path)
  return { file: { path, location, mode: newFileMode }, directories }
}

function bytesOf(files: readonly EarlyFile[]): number {
  return files.reduce((sum, { written }) => sum + (written?.sizeBytes ?? 0), 0)
}
