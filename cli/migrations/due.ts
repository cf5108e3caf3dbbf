// [STATE-1] Determines whether the user's state needs a migration. Every command loads this file.

import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { loginsDirectory } from '../base/site-selection.ts'
import { stateRoot } from '../base/state-directory.ts'
import type { Terminal } from '../base/terminal.ts'

/** The format of the last step. */
export const stateFormat = 1

export function formatFile(terminal: Terminal, format = stateFormat): string {
  return join(stateRoot(terminal), `format-${format}`)
}

export function isMigrationDue(terminal: Terminal): boolean {
  if (existsSync(formatFile(terminal))) return false
  return existsSync(stateRoot(terminal)) || existsSync(loginsDirectory(terminal))
}
