// Retracts early copies: removes them, and restores the files that they have replaced.
//
// Invariants: a copy that was changed locally stays, and so does the earlier file unless the copy
// contains it. Each function can be interrupted at any point and repeated.

import { renameSync, rmdirSync, rmSync, unlinkSync } from 'node:fs'
import { dirname, join } from 'node:path'
import type { BatchRow } from '../../../protocol/api/batch.ts'
import { shownId } from '../../../protocol/base/decimal-id.ts'
import { isNewer } from '../../../protocol/rules/jobs/file-attributes.ts'
import { conflictCopyNames } from '../../../protocol/rules/jobs/inherit.ts'
import { ancestorsOf, treePathOf } from '../../../protocol/rules/jobs/roots.ts'
import type { Context } from '../../base/command.ts'
import { failure } from '../../base/failure.ts'
import { setDirectoryMode, setMode } from '../../base/file-modes.ts'
import { printable } from '../../base/output.ts'
import type { Terminal } from '../../base/terminal.ts'
import { attempt } from '../../submit/local-paths.ts'
import {
  examine,
  readStart,
  readEarlyState,
  readEarlyStates,
  removeEarlyState,
  writeEarlyState,
  type EarlyFile,
  type EarlyState,
  type Examined,
  type Version,
} from '../../submit/share/early-copies.ts'
import { partPrefix } from '../../submit/share/select-files.ts'
import { layoutOf } from '../../submit/share/share.ts'
import { tryPath, type Merge } from '../merge-state.ts'
import { expiredJobs, openRecords, type Records } from '../records.ts'
import { statusOf } from '../result-paths.ts'
import { fileOf, requireUnchanged, versionOf } from '../tree-entries.ts'

type Task = Pick<EarlyState, 'job' | 'task'>

const notesMax = 64

/** Returns the temporary name under which a task's next version of a file is written. */
export function partOf({ job, task }: Task, location: string): string {
  return join(dirname(location), `${partPrefix}${job}-${task}.early`)
}

/**
 * [EARLY-3] Retracts the copies of the merged task, and those of other tasks that are in its way.
 * Returns what the task's copies that were changed locally already had of its files.
 */
export async function retractForMerge(
  merge: Pick<Merge, 'context' | 'share' | 'job' | 'task' | 'sent' | 'returned'>,
): Promise<Map<string, Version>> {
  const { context, sent, returned } = merge
  const pathOf = (location: string): string => treePathOf(layoutOf(merge.share), location) ?? ''
  const differs = (path: string): boolean =>
    versionOf(sent.get(path)) !== versionOf(returned.get(path))
  const isInTheWay = ({ location, before }: EarlyFile): boolean => {
    const path = pathOf(location)
    const [given, left] = [fileOf(sent.get(path)), fileOf(returned.get(path))]
    // A task that was sent the copy has changed the copy.
    if (path === '' || given?.digest !== before?.digest) return false
    if (differs(path) || (left && isNewer(left, given))) return true
    return ancestorsOf(path).some((one) => differs(one) && returned.get(one)?.kind !== 'directory')
  }
  const kept = new Map<string, Version>()
  for (const known of readEarlyStates(context.terminal)) {
    const isOwn = known.job === merge.job && known.task === merge.task
    // A directory that is among the results stays.
    const directories = known.directories.filter(({ location, mode }) => {
      const entry = returned.get(pathOf(location))
      if (entry?.kind !== 'directory' || sent.has(pathOf(location))) return true
      const isAsCreated = ((statusOf(location)?.mode ?? 0) & 0o777) === mode
      if (isAsCreated && entry.mode !== undefined) setDirectoryMode(location, entry.mode)
      return false
    })
    const selected = known.files.filter((file) => isOwn || isInTheWay(file))
    if (!isOwn && selected.length === 0 && directories.length === known.directories.length) continue
    const { files } = await retract(context.terminal, { ...known, directories }, selected)
    for (const { path, written } of isOwn ? files : []) if (written) kept.set(path, written)
  }
  return kept
}

/**
 * Ends the early copies of a task whose outcome is about to be stored, and returns their messages.
 *
 * @param keeps the copies stay, because a later job may have been sent them
 */
export async function closeEarlyCopies(
  terminal: Terminal,
  task: Task,
  keeps: boolean,
): Promise<readonly string[]> {
  const known = readEarlyState(terminal, task)
  if (!known) return []
  if (!keeps) return (await retract(terminal, known, known.files)).notes
  const { files, notes } = await retract(terminal, known, known.files, keeps)
  return [...notes, ...files.map(({ location }) => `${location} is from before the task ended`)]
}

/** Returns the states that belong to no current run, as far as the rows and the records show. */
function outdatedStates(
  terminal: Terminal,
  records: Records,
  rows: readonly BatchRow[],
): EarlyState[] {
  return readEarlyStates(terminal).filter((state) => {
    if (isClosed(records, state)) return true
    const row = rows.find(({ job }) => job === state.job)
    return row !== undefined && state.tranche !== '' && !isCurrent(state, row)
  })
}

export function isCurrent({ task, tranche }: EarlyState, row: BatchRow | undefined): boolean {
  return row?.taskRows.some((one) => one.task === task && one.tranche === tranche) ?? false
}

/**
 * [EARLY-4] Retracts the copies of runs that were discarded. Returns false if another process holds
 * the lock on the user's files.
 */
export async function retractDiscarded(
  context: Context,
  records: Records,
  rows: readonly BatchRow[],
): Promise<boolean> {
  const { terminal } = context
  for (const outdated of outdatedStates(terminal, records, rows)) {
    const { job } = outdated
    const release = await records.lockFiles(records.get(job)?.root ?? '/')
    if (!release) return false
    try {
      const state = readEarlyState(terminal, outdated)
      if (!state) continue
      if (isClosed(records, state)) await forget(terminal, records, state)
      // The rows may be older than the state.
      else if (!isCurrent(state, await currentRow(context, job))) await discard(terminal, state)
    } finally {
      release()
    }
  }
  return true
}

/**
 * Call this before a task of the job can start in the user's directory.
 *
 * @throws CommandFailure `busy`
 */
export async function requireRetracted(context: Context, job: string): Promise<void> {
  if (!readEarlyStates(context.terminal).some((one) => one.job === job)) return
  const row = await currentRow(context, job)
  if (await retractDiscarded(context, openRecords(context.terminal), row ? [row] : [])) return
  throw failure('busy', 'another command is copying results back')
}

export async function currentRow(context: Context, job: string): Promise<BatchRow | undefined> {
  const query = { jobs: job, state: 'all' } as const
  return (await context.client().call('GET /v1/batch', { query }))[0]
}

/** Retracts all copies of a run. Only the messages remain, in a state that belongs to no run. */
export async function discard(terminal: Terminal, state: EarlyState): Promise<EarlyState> {
  const { files, notes } = await retract(terminal, state, state.files)
  const kept = files.map(
    ({ location }) => `${location} was changed here, and may have output of a discarded run`,
  )
  const all = [...notes, ...kept].slice(0, notesMax)
  const left = { ...state, tranche: '', files: [], directories: [], notes: all }
  if (all.length > 0) writeEarlyState(terminal, left)
  else removeEarlyState(terminal, state)
  return left
}

function isClosed(records: Records, { job, task }: Task): boolean {
  const record = records.get(job)
  return !record || record.whole || record.brought.includes(task)
}

async function forget(terminal: Terminal, records: Records, state: EarlyState): Promise<void> {
  const record = records.get(state.job)
  // A process of an earlier version may have found a copy equal to the result, and kept it.
  const { notes } = record?.brought.includes(state.task)
    ? await retract(terminal, { ...state, directories: [], notes: [] }, state.files, true)
    : await discard(terminal, state)
  const lines = notes.map((one) => `gridnode: job ${shownId(record ?? state)}: ${printable(one)}\n`)
  if (lines.length > 0) records.addNotes(expiredJobs, lines.join(''))
  removeEarlyState(terminal, state)
}

/**
 * Stores and returns the state without the selected files. Those that stay are marked `isKept`.
 *
 * @param keeps treats every copy as changed locally
 */
export async function retract(
  terminal: Terminal,
  state: EarlyState,
  selected: readonly EarlyFile[],
  keeps = false,
): Promise<EarlyState> {
  const files = state.files.filter((one) => one.isKept || !selected.includes(one))
  const notes = [...state.notes]
  for (const one of selected.filter(({ isKept }) => !isKept)) {
    const failed = new Map<string, string>()
    let file = one
    const stays = await tryPath(failed, one.path, () => {
      rmSync(partOf(state, one.location), { force: true })
      const examined = examine(one)
      file = examined.file
      if (examined.state === 'intact' && !keeps && removeCopy(examined)) return false
      const renamedTo = releaseBackup(terminal, state, examined)
      if (renamedTo) notes.push(`the version of ${one.location} that was sent is in ${renamedTo}`)
      return file.written !== undefined && ['intact', 'edited'].includes(examined.state)
    })
    if (stays ?? true) files.push({ ...file, isKept: true })
    for (const why of failed.values()) {
      const backup = one.before ? `; the version that was sent is in ${one.before.backup}` : ''
      notes.push(`the early copy ${one.location} was not removed, ${why}${backup}`)
    }
  }
  for (const { location } of state.directories.toReversed()) attempt(() => rmdirSync(location))
  const directories = state.directories.filter(({ location }) => statusOf(location))
  return writeEarlyState(terminal, {
    ...state,
    files,
    directories,
    notes: notes.slice(0, notesMax),
  })
}

/** Returns false if the earlier file is gone. */
function removeCopy({ file: { location, before, mode }, status }: Examined): boolean {
  if (before && !statusOf(before.backup)) return false
  requireUnchanged(location, status && { status })
  if (!before) unlinkSync(location)
  else {
    if ((status!.mode & 0o7777) !== mode) setMode(before.backup, status!.mode & 0o7777)
    renameSync(before.backup, location)
  }
  return true
}

/** Returns the new name of the earlier file, or undefined if the path has all of its content. */
function releaseBackup(
  terminal: Terminal,
  { job }: Task,
  { file: { location, before }, status, content }: Examined,
): string | undefined {
  const size = before && statusOf(before.backup)?.size
  if (!before || size === undefined) return undefined
  const isContained =
    status?.isFile() &&
    size <= content.length &&
    readStart(before.backup, size).equals(content.subarray(0, size))
  if (isContained) {
    unlinkSync(before.backup)
    return undefined
  }
  const names = conflictCopyNames(location, openRecords(terminal).get(job) ?? { job })
  const name = names.find((one) => !statusOf(one)) ?? before.backup
  renameSync(before.backup, name)
  return name
}
