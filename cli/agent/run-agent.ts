// Runs the agent: the one process that acts for a user at a site.
//
// Invariant: there is one agent per user, daemon and login node, and it misses no job. A submission
// stores its record before it checks for the agent, and the agent checks for records again after
// it releases its lock.

import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { installedVersion, version } from '../../node/system/version.ts'
import { minuteMs } from '../../protocol/base/units.ts'
import type { Context } from '../base/command.ts'
import { exitCodes, messageOf, OtherVersion } from '../base/failure.ts'
import { isLocked, lock } from '../base/lock-file.ts'
import { prune, stateDirectory } from '../base/state-directory.ts'
import { outliveOutput } from '../base/terminal.ts'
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
import { startAgent } from '../results/start-agent.ts'
import type { Duty } from './duty.ts'
import { runDuties } from './loop.ts'
import { nativeDuties } from './native/duties.ts'
import { resultDuties } from './result-duties.ts'

/** Limit on what killed processes and former containers have left. */
const leftoversMax = 1_000
const successionMs = 2_000
const exitSubject = 'the agent has exited'

/** Runs the agent until no job that was submitted to this daemon needs it. */
export const runAgent = (context: Context): Promise<number> => run(context, false)

/** [FORWARD-1] Runs it with the duties of overflow as well. It replaces one that lacks them. */
export const runForwardingAgent = (context: Context): Promise<number> => run(context, true)

async function run(given: Context, forwards: boolean): Promise<number> {
  outliveOutput()
  const log = openAgentLog(given)
  const err = { ...given.terminal.err, write: async (text: unknown) => log.warn(String(text)) }
  const context = { ...given, terminal: { ...given.terminal, err }, isOnProxyMachine: forwards }
  const onCrash = (error: unknown): void => log.failed(exitSubject, error)
  process.once('uncaughtExceptionMonitor', onCrash)
  try {
    const more = forwards
      ? await (await import('./overflow/duties.ts')).forwardingDuties(context)
      : []
    await serve(withStoredScheduler(context), log, more)
    return exitCodes.done
  } catch (error) {
    // [VERSION-1] The overflow service restarts the agents that forward.
    if (error instanceof OtherVersion && !forwards && installedVersion() !== version) {
      log.note(`version ${installedVersion()} takes over`)
      await startAgent(context)
      return exitCodes.done
    }
    onCrash(error)
    // The log in the spool does not need the state directory.
    if (forwards) await given.terminal.err.write(`${messageOf(error)}\n`)
    postponeRestarts(context)
    return exitCodes.failed
  } finally {
    process.off('uncaughtExceptionMonitor', onCrash)
  }
}

async function serve(context: Context, log: AgentLog, forwarding: readonly Duty[]): Promise<void> {
  const { terminal } = context
  const files = agentFiles(context)
  files.create()
  const records = openRecords(terminal)
  for (const one of [...files.directories, join(stateDirectory(terminal), 'parts')]) {
    prune(one, leftoversMax)
  }
  const replaced = new AbortController()
  const succession: Duty = {
    name: 'succession',
    isNeeded: () => false,
    jobs: () => [],
    round: async () => (isLocked(files.successor) && replaced.abort(), successionMs),
  }
  const isSuccessor = forwarding.length > 0
  const more = isSuccessor ? forwarding : [succession]
  const duties = [
    ...resultDuties(context, records),
    ...nativeDuties(context),
    upkeep(context, log),
    ...more,
  ]
  do {
    const request = isSuccessor ? await lock(files.successor, terminal, 0) : undefined
    const release = await lock(files.lock, terminal, isSuccessor ? 2 * successionMs : 0).finally(
      request,
    )
    rmSync(files.starting, { force: true })
    // If the other agent is too busy to give way, both work, like those of two login nodes.
    if (!release && !isSuccessor) return
    try {
      log.note(`started as process ${process.pid} for ${context.directory}`)
      await runDuties(context, duties, { reporter: log, signal: replaced.signal })
      if (replaced.signal.aborted) return log.note('the agent for overflow takes over')
      log.note('no job needs the agent')
      rmSync(files.errors, { force: true })
      cancelRestarts(context)
    } finally {
      release?.()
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
