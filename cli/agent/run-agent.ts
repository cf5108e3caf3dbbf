// Runs the agent: the one process that acts for a user at a site.
//
// Invariant: there is one agent per user, daemon and login node, and it misses no job. A submission
// stores its record before it checks for the agent, and the agent checks for records again after
// it releases its lock.

import type { Context } from '../base/command.ts'
import { exitCodes, messageOf } from '../base/failure.ts'
import { openRecords } from '../results/records.ts'
import { runDuties, type Reporter } from './loop.ts'
import { nativeDuties } from './native/duties.ts'
import { resultDuties } from './result-duties.ts'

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
