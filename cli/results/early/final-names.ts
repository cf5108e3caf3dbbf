// [EARLY-3] Accounts for early copies under their final names, when their run is merged or discarded.
//
// Invariant: no such file is removed or reverted, except by the results of the run that wrote it.

import { renameSync } from 'node:fs'
import { conflictCopyNames } from '../../../protocol/rules/jobs/inherit.ts'
import {
  examine,
  readEarlyState,
  type EarlyFile,
  type EarlyState,
} from '../../submit/share/early-copies.ts'
import type { Merge } from '../merge-state.ts'
import type { JobRecord } from '../records.ts'
import { parentsOf, statusOf } from '../result-paths.ts'
import { fileOf, isSame, localEntry, type Entry } from '../tree-entries.ts'
import { openUndoLog, type Displaced } from '../undo-log.ts'

type Run = Pick<Merge, 'context' | 'share' | 'job' | 'task' | 'sent'> &
  Partial<Pick<Merge, 'returned'>>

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

/** Returns the message about the copies of a run whose results are not applied. */
export function keptCopyNotes({ files }: EarlyState): string[] {
  return files
    .map(examine)
    .filter(({ file, state }) => file.written && state !== 'missing')
    .map(({ file }) => `${file.location} was written by a run whose results were not applied`)
}

/**
 * Version 0.5.0 keeps a replaced file under a hidden name. A local program may still write to it, so
 * it gets a visible name. Returns the messages.
 */
export function revealBackups(files: readonly EarlyFile[], record: JobRecord | EarlyState) {
  return files.flatMap(({ location, before }) => {
    if (!before || !statusOf(before.backup)) return []
    const name = conflictCopyNames(location, record).find((one) => !statusOf(one)) ?? before.backup
    renameSync(before.backup, name)
    return `the version of ${location} from before the run is in ${name}`
  })
}
