// Records the time and location of the latest backup in the data directory, for `gridnode health`.

import { existsSync, readFileSync } from 'node:fs'
import { join, relative } from 'node:path'
import { shellWord } from '../../protocol/base/shell-word.ts'
import { replaceFile } from '../system/files.ts'

export const lastBackupName = 'last-backup'

interface LastBackup {
  readonly atEpochMs: number
  readonly target: string
}

export function recordBackup(directory: string, backup: LastBackup): void {
  replaceFile(join(directory, lastBackupName), `${JSON.stringify(backup)}\n`, 0o600)
}

/** Returns undefined if no backup was recorded or the record is unreadable. */
export function readLastBackup(directory: string): LastBackup | undefined {
  try {
    const text = readFileSync(join(directory, lastBackupName), 'utf8')
    const { atEpochMs, target } = JSON.parse(text) as Record<string, unknown>
    const isValid = Number.isSafeInteger(atEpochMs) && typeof target === 'string'
    return isValid ? { atEpochMs: Number(atEpochMs), target } : undefined
  } catch {
    return undefined
  }
}

/** Says how to get a file of the data directory back that every backup has. */
export function copyAdvice(directory: string, path: string): string {
  const [name, latest] = [relative(directory, path), readLastBackup(directory)?.target]
  const backup = latest !== undefined && existsSync(join(latest, name)) ? latest : 'BACKUP'
  const [from, to] = [join(backup, name), path].map(shellWord)
  return `copy it from a backup: cp ${from} ${to}`
}

/** Returns whether the latest backup has a file that is missing or different here. */
export function differsFromBackup(directory: string, name: string): boolean {
  const [ours, saved] = [directory, readLastBackup(directory)?.target].map((place) => {
    try {
      return place && readFileSync(join(place, name), 'latin1')
    } catch {
      return undefined
    }
  })
  return saved !== undefined && saved !== ours
}
