// [EARLY-4] Ends the early copies of runs that are over. Provisional files are removed. Files under
// their final names stay, and are reported unless the run's results complete them.

import type { BatchRow } from '../../../protocol/api/batch.ts'
import { shownId } from '../../../protocol/base/decimal-id.ts'
import type { Context } from '../../base/command.ts'
import { printable } from '../../base/output.ts'
import {
  readEarlyState,
  readEarlyStates,
  removeEarlyState,
  writeEarlyState,
  type EarlyKey,
  type EarlyState,
} from '../../submit/share/early-copies.ts'
import type { Task } from '../merge-state.ts'
import { expiredJobs, type Records } from '../records.ts'
import { sentEntries } from '../tree-entries.ts'
import { adoptCopies, keptCopyNotes, removeParts } from './final-names.ts'
import { removeProvisional } from './provisional-files.ts'

/**
 * Call this before the outcome of a task is stored, under the lock on the user's files. Returns the
 * messages about its copies under final names, or undefined if it has none.
 *
 * @param merged the tranche of the run whose results are about to be merged
 */
export async function closeCopies(
  context: Context,
  { record, task, sent }: Pick<Task, 'record' | 'task' | 'sent'>,
  merged: string | undefined,
): Promise<readonly string[] | undefined> {
  const { terminal } = context
  const { job } = record
  const provisional = readEarlyState(terminal, { job, task, isProvisional: true })
  if (provisional) removeProvisional(terminal, provisional)
  const state = readEarlyState(terminal, { job, task })
  if (!state) return undefined
  removeParts(state)
  if (state.tranche === merged) return state.notes
  await adoptCopies({ context, share: record, job, task, sent: sentEntries(sent, { links: [] }) })
  const notes = [...state.notes, ...keptCopyNotes(state)]
  return writeEarlyState(terminal, { ...state, files: [], directories: [], notes }).notes
}

/**
 * Ends the copies that `closeCopies` does not reach: provisional files of discarded runs, and those
 * of closed jobs. Returns false if another process holds the lock on the user's files.
 */
export async function closeOutdated(
  { terminal }: Context,
  records: Records,
  rows: readonly BatchRow[],
): Promise<boolean> {
  const isOutdated = (state: EarlyState): boolean => {
    if (isClosed(records, state)) return true
    const row = state.isProvisional && rows.find(({ job }) => job === state.job)
    // If the rows are older than the state, the next visit copies the files again.
    return !!row && !isCurrent(state, row)
  }
  const all = [...readEarlyStates(terminal), ...readEarlyStates(terminal, true)]
  for (const outdated of all.filter(isOutdated)) {
    const record = records.get(outdated.job)
    const release = await records.lockFiles()
    if (!release) return false
    using held = new DisposableStack()
    held.defer(release)
    const state = readEarlyState(terminal, outdated)
    if (state?.isProvisional) removeProvisional(terminal, state)
    if (!state || state.isProvisional) continue
    removeParts(state)
    const notes = record?.brought.includes(state.task)
      ? []
      : [...state.notes, ...keptCopyNotes(state)]
    const id = shownId(record ?? state)
    for (const one of notes)
      records.addNotes(expiredJobs, `gridnode: job ${id}: ${printable(one)}\n`)
    removeEarlyState(terminal, state)
  }
  return true
}

export function isCurrent(
  { task, tranche }: Pick<EarlyState, 'task' | 'tranche'>,
  row: BatchRow | undefined,
): boolean {
  return row?.taskRows.some((one) => one.task === task && one.tranche === tranche) ?? false
}

export function isClosed(records: Records, { job, task }: EarlyKey): boolean {
  const record = records.get(job)
  return !record || record.whole || record.brought.includes(task)
}
