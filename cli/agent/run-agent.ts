// Runs the agent: the one process that acts for a user at a site.
//
// Invariant: there is one agent per user, daemon and login node, and it misses no job. A submission
// stores its record before it checks for the agent, and the agent checks for records again after
// it releases its lock.

import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { minuteMs } from '../../protocol/base/units.ts'
import type { Context } from '../base/command.ts'
import { exitCodes } from '../base/failure.ts'
import { lock } from '../base/lock-file.ts'
import { prune, stateDirectory } from '../base/state-directory.ts'
import { withStoredScheduler } from '../jobs/native/scheduler-location.ts'
import { agentFiles } from '../results/agent/agent-files.ts'
import { openAgentLog, type AgentLog } from '../results/agent/agent-log.ts'
import {
  cancelRestarts,
  postponeRestarts,
  renewEntryMs,
  requestRestarts,
} from '../results/agent/restarts.ts'
import { openRecords } from '../results/records.ts'
import type { Duty } from './duty.ts'
import { runDuties } from './loop.ts'
import { nativeDuties } from './native/duties.ts'
import { resultDuties } from './result-duties.ts'

/** Limit on what killed processes and former containers have left. */
const leftoversMax = 1_000
const exitSubject = 'the agent has exited'

/** Runs the agent until no job that was submitted to this daemon needs it. */
export async function runAgent(given: Context): Promise<number> {
  const log = openAgentLog(given)
  const err = { ...given.terminal.err, write: async (text: unknown) => log.warn(String(text)) }
  const context = withStoredScheduler({ ...given, terminal: { ...given.terminal, err } })
  const onCrash = (error: unknown): void => log.failed(exitSubject, error)
  process.once('uncaughtExceptionMonitor', onCrash)
  try {
    await serve(context, log)
    return exitCodes.done
  } catch (error) {
    onCrash(error)
    postponeRestarts(context)
    return exitCodes.failed
  } finally {
    process.off('uncaughtExceptionMonitor', onCrash)
  }
}

async function serve(context: Context, log: AgentLog): Promise<void> {
  const { terminal } = context
  const files = agentFiles(context)
  files.create()
  const records = openRecords(terminal)
  for (const one of [...files.directories, join(stateDirectory(terminal), 'parts')]) {
    prune(one, leftoversMax)
  }
  const duties = [...resultDuties(context, records), ...nativeDuties(context), upkeep(context, log)]
  do {
    const release = await lock(files.lock, terminal, 0)
    rmSync(files.starting, { force: true })
    if (!release) return
    try {
      log.note(`started as process ${process.pid} for ${context.directory}`)
      await runDuties(context, duties, { reporter: log })
      log.note('no job needs the agent')
      rmSync(files.errors, { force: true })
      cancelRestarts(context)
    } finally {
      release()
    }
  } while (duties.some((duty) => duty.isNeeded()))
}

function upkeep(context: Context, log: AgentLog): Duty {
  return {
    name: 'upkeep',
    isNeeded: () => false,
    jobs: () => [],
    round({ failed, succeeded }) {
      const subject = 'arranging its restart'
      log.expire()
      return requestRestarts(context).then(
        () => (succeeded(subject), renewEntryMs),
        (error: unknown) => (failed(subject, error), 5 * minuteMs),
      )
    },
  }
}
