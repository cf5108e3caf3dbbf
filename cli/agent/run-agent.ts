// Runs the agent: the one process that acts for a user at a site.
//
// Invariant: there is one agent per user, daemon and login node, and it misses no job. A submission
// stores its record before it checks for the agent, and the agent checks for records again after
// it releases its lock.

import type { Context } from '../base/command.ts'
import { exitCodes, messageOf } from '../base/failure.ts'
import { openRecords } from '../results/records.ts'
import type { Duty } from './duty.ts'
import { runDuties, type Reporter } from './loop.ts'
import { nativeCompanion } from './native/tend-jobs.ts'
import { resultDuties } from './result-duties.ts'

export interface Companion {
  isNeeded(): boolean
  run(signal: AbortSignal): Promise<void>
}

/** Runs the agent until no job that was submitted to this daemon needs it. */
export async function runAgent(context: Context): Promise<number> {
  const records = openRecords(context.terminal)
  const note = (text: string): void => void context.terminal.err.write(`${text}\n`)
  const reporter: Reporter = {
    note,
    failed: (subject, error) => note(`${subject}: ${messageOf(error)}`),
    succeeded() {},
  }
  const duties = [...resultDuties(context, records), ...nativeDuties(context)]
  while (duties.some((duty) => duty.isNeeded())) {
    const release = await records.helperLock(context.directory)
    if (!release) break
    await runDuties(context, duties, { reporter }).finally(release)
  }
  return exitCodes.done
}

function nativeDuties(context: Context): Duty[] {
  const companion = nativeCompanion(context)
  const round: Duty['round'] = ({ signal }) => companion.run(signal).then(() => 0)
  return [{ name: 'native jobs', isNeeded: companion.isNeeded, jobs: () => [], round }]
}
