// Keeps the reason why the daemon did not start, so that `health` and other commands can name it.

import { readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'

const fileName = 'start-failure'

export function recordStartFailure(directory: string, message: string): void {
  try {
    writeFileSync(join(directory, fileName), message, { mode: 0o600 })
  } catch {
    // The caller reports the failure itself, which may be a full disk.
  }
}

export function clearStartFailure(directory: string): void {
  rmSync(join(directory, fileName), { force: true })
}

export function readStartFailure(directory: string): string | undefined {
  try {
    return readFileSync(join(directory, fileName), 'utf8') || undefined
  } catch {
    // Only the daemon's account can read it.
    return undefined
  }
}
