// Locates and bounds the directories in which commands keep a user's records of jobs.

import { existsSync, opendirSync, readdirSync, rmSync, statSync } from 'node:fs'
import { homedir } from 'node:os'
import { join } from 'node:path'
import { minuteMs } from '../../protocol/base/units.ts'
import { loginsDirectory } from './site-selection.ts'
import type { Terminal } from './terminal.ts'

/** Removes the oldest entries of a directory that has more than `max`, and returns their names. */
export function prune(directory: string, max: number): string[] {
  const names = readdirSync(directory)
  if (names.length <= max) return []
  const aged = names.map((name) => ({
    name,
    at: statSync(join(directory, name), { throwIfNoEntry: false })?.mtimeMs ?? 0,
  }))
  aged.sort((a, b) => a.at - b.at)
  const oldest = aged.slice(0, names.length - max * 0.9).map(({ name }) => name)
  return oldest.filter((name) => removeOld(join(directory, name)))
}

/** Returns whether the entry is gone. One that stays must not prevent the record of a new job. */
export function removeOld(path: string): boolean {
  try {
    rmSync(path, { force: true, recursive: true })
    return true
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException
    process.stderr.write(`gridnode: cannot remove the old record ${path} (${code})\n`)
    return false
  }
}

const prunePeriodMs = 10 * minuteMs

/**
 * Call this before adding an entry. It prunes only before the directory's first change in each
 * period, because listing it every time would make each job cost as much as all before it.
 */
export function makeRoom(directory: string, max: number): string[] {
  const changed = statSync(directory, { throwIfNoEntry: false })
  const periodOf = (epochMs: number): number => Math.floor(epochMs / prunePeriodMs)
  return changed && periodOf(changed.mtimeMs) !== periodOf(Date.now()) ? prune(directory, max) : []
}

export function stateDirectory(
  terminal: Pick<Terminal, 'env'>,
  name: 'batch' | 'tes' | 'submissions' = 'batch',
): string {
  return join(stateRoot(terminal), name)
}

export function stateRoot({ env }: Pick<Terminal, 'env'>): string {
  return join(env['XDG_STATE_HOME'] || join(env['HOME'] || homedir(), '.local/state'), 'gridnode')
}

/** The format of the last step in cli/migrations. */
export const stateFormat = 1

export function formatFile(terminal: Terminal, format = stateFormat): string {
  return join(stateRoot(terminal), `format-${format}`)
}

/** [STATE-1] Every command calls this. */
export function isMigrationDue(terminal: Terminal): boolean {
  if (existsSync(formatFile(terminal))) return false
  return existsSync(stateRoot(terminal)) || existsSync(loginsDirectory(terminal))
}

export function cacheDirectory({ env }: Pick<Terminal, 'env'>): string {
  return join(env['XDG_CACHE_HOME'] || join(env['HOME'] || homedir(), '.cache'), 'gridnode')
}

/** [EARLY-2] Returns the directory with the provisional files of a job's running tasks. */
export function provisionalDirectory(terminal: Pick<Terminal, 'env'>, job: string): string {
  return join(stateDirectory(terminal), 'running', job)
}

/** Returns whether this account has jobs that need its agent. It creates nothing. */
export function hasOpenJobs(terminal: Terminal): boolean {
  return awaitsCopyBack(terminal) || hasNativeJobs(terminal)
}

/** Returns whether it has jobs that the daemon runs, and whose copy-back is not complete. */
export function awaitsCopyBack(terminal: Terminal): boolean {
  return hasOwnFiles(join(stateDirectory(terminal), 'open'))
}

/** Returns whether it has jobs or placeholders in the scheduler of a home. */
export function hasNativeJobs(terminal: Terminal): boolean {
  return ['native', 'native-held', 'native-settled'].some((name) =>
    hasOwnFiles(join(stateDirectory(terminal), name)),
  )
}

export function hasUnreadNotes(terminal: Terminal): boolean {
  return hasOwnFiles(join(stateDirectory(terminal), 'notes'))
}

/** Under sudo, the directory may be that of the invoking user. */
function hasOwnFiles(directory: string): boolean {
  try {
    const isForeign = process.getuid?.() === 0 && statSync(directory).uid !== 0
    if (isForeign) return false
    // Every command asks this, and there may be thousands of files.
    const entries = opendirSync(directory, { bufferSize: 1 })
    try {
      return entries.readSync() !== null
    } finally {
      entries.closeSync()
    }
  } catch {
    return false
  }
}
