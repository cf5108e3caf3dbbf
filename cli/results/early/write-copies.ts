// [EARLY-2] Writes new versions of a running task's files to the user's directory.
//
// Invariants: only a path that is as it was sent, or has the task's unchanged copy, is written. A
// file that grows is extended in place, so that `tail -f` works. Any other change is atomic.

import {
  closeSync,
  constants,
  openSync,
  linkSync,
  mkdirSync,
  renameSync,
  rmSync,
  writeFileSync,
  type Stats,
} from 'node:fs'
import { basename, dirname, join } from 'node:path'
import type { Context } from '../../base/command.ts'
import { ownUmask, setGroup, setMode } from '../../base/file-modes.ts'
import { revalidate } from '../../base/shared-files.ts'
import type { Terminal } from '../../base/terminal.ts'
import { isOwn } from '../../submit/local-paths.ts'
import {
  earlyBytesMax,
  examine,
  readEarlyState,
  readEarlyStates,
  versionOfBytes,
  writeEarlyState,
  type EarlyFile,
  type EarlyState,
} from '../../submit/share/early-copies.ts'
import { partPrefix } from '../../submit/share/select-files.ts'
import { isLocked } from '../files-in-use.ts'
import { tryPath } from '../merge-state.ts'
import type { JobRecord, Records } from '../records.ts'
import { localPath, safePath, statusOf, treeParentsOf } from '../result-paths.ts'
import {
  fileOf,
  isSame,
  localEntry,
  requireUnchanged,
  type Entries,
  type LocalEntry,
} from '../tree-entries.ts'
import { currentRow, discard, isCurrent, partOf, retract } from './retract.ts'

export interface Run extends Pick<EarlyState, 'task' | 'tranche'> {
  readonly record: JobRecord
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
/** The host does not list modes, and the file may be private. */
const newFileMode = 0o600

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
  const { task, tranche } = run
  const { job, root } = run.record
  const release = await records.lockFiles(root)
  if (!release) return false
  using held = new DisposableStack()
  held.defer(release)
  const record = records.get(job)
  if (!record || record.whole || record.brought.includes(task) || !statusOf(root)) return false
  // [EARLY-4] The state exists before the run is confirmed, so a process that learns of the run's
  // end either finds the state or prevents the write.
  const empty = { job, task, tranche, files: [], directories: [], notes: [] }
  let state = readEarlyState(terminal, empty) ?? writeEarlyState(terminal, empty)
  const row = await currentRow(context, job)
  if (!isCurrent(empty, row)) return false
  if (state.tranche !== tranche) {
    state = writeEarlyState(terminal, { ...(await discard(terminal, state)), tranche })
  }
  const gone = state.files.filter(
    (one) => deleted.includes(one.path) || !(one.written ?? examine(one).file.written),
  )
  if (gone.length > 0) await retract(terminal, state, gone)
  const others = readEarlyStates(terminal).filter((one) => one.job !== job || one.task !== task)
  for (const update of updates) {
    const own = readEarlyState(terminal, empty)!
    await tryPath(new Map(), update.path, () => write({ terminal, run, own, others }, update))
  }
  return true
}

/** Returns the local entry if a first copy may take its place: false if not, undefined if absent. */
export async function replaceable(
  { record, sent }: Pick<Run, 'record' | 'sent'>,
  path: string,
): Promise<LocalEntry | undefined | false> {
  revalidate([localPath(record, path)])
  const location = safePath(record, path)
  if (location === undefined) return false
  const [local, before] = [localEntry(location), sent.get(path)]
  if (!local) {
    const isRemoved = (one: string): boolean => sent.has(one) && !statusOf(localPath(record, one))
    return before || treeParentsOf(record, path).some(isRemoved) ? false : undefined
  }
  const { status } = local
  const isPlain = status.isFile() && isOwn(status) && (status.mode & 0o600) === 0o600
  if (!isPlain || status.size > earlyBytesMax || !(await isSame(local, before))) return false
  return !isLocked(local, status) && local
}

interface Writer {
  readonly terminal: Terminal
  readonly run: Run
  readonly own: EarlyState
  readonly others: readonly EarlyState[]
}

async function write(writer: Writer, { path, content, follows }: Update): Promise<void> {
  const { terminal, own } = writer
  const rest = own.files.filter((one) => one.path !== path)
  const usedBytes = rest.reduce((sum, { written }) => sum + (written?.sizeBytes ?? 0), 0)
  if (rest.length >= filesMax || usedBytes + content.length > bytesMax) return
  const known = own.files.find((one) => one.path === path)
  const version = versionOfBytes(content)
  const examined = known && examine(known)
  if (examined && (examined.state !== 'intact' || known.isKept)) return
  if (examined?.file.written!.digest !== follows || version.digest === follows) return
  const first = examined ? undefined : await planFirst(writer, path, version.digest)
  const { file, status } = examined ?? first ?? {}
  if (!file) return
  const { location, before } = file
  const directories = [...own.directories, ...(first?.directories ?? [])]
  const store = (one: EarlyFile): void =>
    void writeEarlyState(terminal, { ...own, directories, files: [...rest, one] })

  if (examined?.content.equals(content.subarray(0, examined.content.length))) {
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
    store({ ...file, pending: version })
    for (const one of first?.directories ?? []) {
      if (!statusOf(one.location)) mkdirSync(one.location, { mode: one.mode })
    }
    const part = partOf(own, location)
    rmSync(part, { force: true })
    writeFileSync(part, content, { mode: newFileMode, flag: 'wx' })
    if (status) setGroup(part, status.gid)
    if (status) setMode(part, status.mode & 0o7777)
    if (first && before) linkSync(location, before.backup)
    requireUnchanged(location, status && { status })
    renameSync(part, location)
  }
  store({ ...file, written: version })
}

async function planFirst({ run, own, others }: Writer, path: string, digest: string) {
  const { record, sent } = run
  const location = localPath(record, path)
  const given = fileOf(sent.get(path))
  const isTaken = others.some(({ files }) => files.some((one) => one.location === location))
  const local = !isTaken && given?.digest !== digest && (await replaceable(run, path))
  if (local === false) return undefined
  const status: Stats | undefined = local?.status
  const name = `${partPrefix}${own.job}-${own.task}-sent-${basename(location)}`
  const backup = join(dirname(location), name)
  // This also fails if the name is too long.
  if (status && statusOf(backup)) return undefined
  const file: EarlyFile = {
    path,
    location,
    mode: status ? status.mode & 0o7777 : newFileMode,
    ...(status && { before: { sizeBytes: status.size, digest: given!.digest, backup } }),
  }
  const listed = (state: EarlyState, at: string) =>
    state.directories.find((one) => one.location === at)
  // The last task that leaves a common directory removes it.
  const directories = treeParentsOf(record, path).flatMap((parent) => {
    const at = localPath(record, parent)
    if (listed(own, at)) return []
    if (!statusOf(at)) return { path: parent, location: at, mode: directoryMode(record) }
    return others.flatMap((state) => listed(state, at) ?? []).slice(0, 1)
  })
  return { file, status, directories }
}

function directoryMode({ umask = 0 }: JobRecord): number {
  return 0o777 & ~umask & ~ownUmask()
}
