// Excludes the user's other commands with a file that holds the id of the owning process.

import { linkSync, readFileSync, renameSync, rmSync, statSync, writeFileSync } from 'node:fs'
import type { Terminal } from './terminal.ts'

const lockPollMs = 40
const emptyMsMax = 60_000

/** Returns the function that releases the lock, or undefined if it is still held after `waitMs`. */
export async function lock(
  file: string,
  terminal: Terminal,
  waitMs: number,
): Promise<(() => void) | undefined> {
  const until = terminal.nowEpochMs() + waitMs
  for (;;) {
    try {
      writeFileSync(file, String(process.pid), { flag: 'wx', mode: 0o600 })
      return () => rmSync(file, { force: true })
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'EEXIST') throw error
    }
    if (isStale(file)) {
      removeStaleLock(file)
      continue
    }
    if (terminal.nowEpochMs() >= until) return undefined
    await terminal.sleep(lockPollMs)
  }
}

/** Returns whether the process that holds the lock has exited. */
export function isStale(file: string): boolean {
  try {
    const text = readFileSync(file, 'utf8')
    // An empty file was either just created, or its creator died before writing the pid.
    if (text === '') return Date.now() - statSync(file).mtimeMs > emptyMsMax
    process.kill(Number(text), 0)
    return false
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'ESRCH'
  }
}

/** Removes a stale lock, and restores it if another process has acquired it in the meantime. */
function removeStaleLock(file: string): void {
  const aside = `${file}.${process.pid}`
  try {
    renameSync(file, aside)
    if (!isStale(aside)) linkSync(aside, file)
  } catch {
    // Another process won the race.
  }
  rmSync(aside, { force: true })
}
