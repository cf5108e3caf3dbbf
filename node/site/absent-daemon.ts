// Explains why a site's socket does not respond, where starting a daemon is not the remedy [SETUP-7].

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { lockHolder } from './lock.ts'
import { readStartFailure } from './start-failure.ts'

/** Returns the rest of a sentence about the daemon. */
export function whyAbsent(directory: string): string | undefined {
  try {
    const machine = lockHolder(directory)?.otherMachine
    if (machine !== undefined)
      return `is not running on this machine, but on ${machine}. Run the command there ('ssh ${machine}').`
  } catch {
    // Only the daemon's account can read the lock.
  }
  const failure = readStartFailure(directory)
  if (failure !== undefined) return `is not running. Its last start failed: ${failure}`
  try {
    // Loading the config's parser would delay every command that waits for a daemon.
    const text = readFileSync(join(directory, 'gridnode.toml'), 'utf8')
    if (!/^\s*own_sites\s*=\s*\[\s*["']/m.test(text)) return undefined
  } catch {
    return undefined
  }
  return (
    "is not running. Run 'gridnode sites connect' on your laptop, or read its messages if it is " +
    'running. Submitted jobs continue, and their results return then.'
  )
}
