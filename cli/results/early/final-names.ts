// Selects the paths that early copies may take under their final names [EARLY-5], and accounts for
// these copies when their run is merged or discarded [EARLY-3].
//
// Invariant: no such file is removed or reverted, except by the results of the run that wrote it.

import { unlinkSync } from 'node:fs'
import { ownUmask } from '../../base/file-modes.ts'
import { revalidate } from '../../base/shared-files.ts'
import { attempt, isOwn } from '../../submit/local-paths.ts'
import {
  earlyBytesMax,
  examine,
  readEarlyState,
  type EarlyFile,
  type EarlyState,
} from '../../submit/share/early-copies.ts'
import { isLocked } from '../files-in-use.ts'
import type { Merge } from '../merge-state.ts'
import type { JobRecord } from '../records.ts'
import {
  localPath,
  parentsOf,
  safePath,
  statusOf,
  treeParentsOf,
  partBeside,
} from '../result-paths.ts'
import {
  fileOf,
  isSame,
  isWithheld,
  localEntry,
  type Entries,
  type Entry,
  type LocalEntry,
} from '../tree-entries.ts'
import { openUndoLog, type Displaced } from '../undo-log.ts'

type Run = Pick<Merge, 'context' | 'share' | 'job' | 'task' | 'sent'> &
  Partial<Pick<Merge, 'returned'>>

/** The entry of a path before its first copy, and the directories that the copy needs. */
export interface FirstCopy {
  readonly file: EarlyFile
  readonly directories: EarlyState['directories']
}

interface Sent {
  readonly record: JobRecord
  readonly sent: Entries
}

/** The host does not list modes, and the file may be private. */
export const newFileMode = 0o600

/** Returns the local entry if a first copy may take its place: false if not, undefined if absent. */
export async function replaceable(
  { record, sent }: Sent,
  path: string,
): Promise<LocalEntry | undefined | false> {
  revalidate([localPath(record, path)])
  const location = safePath(record, path)
  if (location === undefined) return false
  const [local, before] = [localEntry(location), sent.get(path)]
  if (!local) {
    const isRemoved = (one: string): boolean => sent.has(one) && !statusOf(localPath(record, one))
    const isGone = !statusOf(record.root) || treeParentsOf(record, path).some(isRemoved)
    return before || isGone ? false : undefined
  }
  // [SUPPLY-8] The home has no copy from which to restore it.
  if (isWithheld(before)) return false
  const { status } = local
  const isPlain = status.isFile() && isOwn(status) && (status.mode & 0o600) === 0o600
  if (!isPlain || status.size > earlyBytesMax || !(await isSame(local, before))) return false
  return !isLocked(local, status) && local
}

/** @param states those of this task and of all others with copies under final names */
export async function firstFinal(
  { record, sent }: Sent,
  path: string,
  [own, ...others]: readonly [EarlyState, ...EarlyState[]],
): Promise<FirstCopy | undefined> {
  const location = localPath(record, path)
  const isTaken = others.some(({ files }) => files.some((one) => one.location === location))
  const local = !isTaken && (await replaceable({ record, sent }, path))
  if (local === false) return undefined
  const mode = 0o777 & ~(record.umask ?? 0) & ~ownUmask()
  const directories = treeParentsOf(record, path)
    .map((parent) => ({ path: parent, location: localPath(record, parent), mode }))
    .filter((one) => !statusOf(one.location))
    .filter((one) => !own.directories.some((known) => known.path === one.path))
  const file = { path, location, mode: newFileMode }
  if (!local) return { file, directories }
  const written = { sizeBytes: local.status.size, digest: fileOf(sent.get(path))!.digest }
  return { file: { ...file, mode: local.status.mode & 0o7777, written }, directories }
}

/**
 * Returns what the task's copies have put at their paths. The merge compares the results with these
 * entries instead of the sent ones, which go to the undo log here.
 */
export async function adoptCopies(run: Run): Promise<Map<string, Entry>> {
  const { context, share, job, task, sent, returned } = run
  const { files = [], directories = [] } = readEarlyState(context.terminal, { job, task }) ?? {}
  const entries = new Map<string, Entry>()
  const displaced: Displaced[] = []
  for (const { path, mode } of directories) {
    if (!sent.has(path)) entries.set(path, { kind: 'directory', mode })
  }
  for (const { path, location, mode, written } of files.map((one) => examine(one).file)) {
    const [local, before, result] = [localEntry(location), sent.get(path), returned?.get(path)]
    // The owner has removed a new copy, or has restored the earlier file.
    if (!written || (await isSame(local, before))) continue
    const given = fileOf(before)
    // A result that equals the copy is no later change.
    const isResult = fileOf(result)?.digest === written.digest
    const modifiedEpochUs = isResult ? fileOf(result)!.modifiedEpochUs : undefined
    const file = { path, executable: false, mode, ...given, ...written, modifiedEpochUs }
    entries.set(path, { kind: 'file', file })
    if (!given || !local) continue
    displaced.push({
      task,
      path,
      location,
      root: parentsOf(share, path)[0]!,
      gid: local.status.gid,
      before: {
        kind: 'file',
        file: { ...given, mode, modifiedEpochUs: given.modifiedEpochUs ?? 0 },
      },
      after: returned ? result : entries.get(path),
    })
  }
  if (displaced.length > 0) openUndoLog(run).add(displaced)
  return entries
}

/** The temporary file from which a copy is renamed to `location`. */
export function partOf(state: EarlyState, location: string): string {
  return partBeside(state, location, 'early')
}

/** Removes the temporary files that interrupted writes have left. */
export function removeParts(state: EarlyState): void {
  for (const { location } of state.files) attempt(() => unlinkSync(partOf(state, location)))
}

/** Returns the message about the copies of a run whose results are not applied. */
export function keptCopyNotes({ files }: EarlyState): string[] {
  return files
    .map(examine)
    .filter(({ file, state }) => file.written && state !== 'missing')
    .map(({ file }) => `${file.location} was written by a run whose results were not applied`)
}
