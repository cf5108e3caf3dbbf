// Starts the user's agent. The first submission starts it, and it exits after the last job. Every
// command that queries jobs also copies results back.

import { closeSync, openSync, writeFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { Context } from '../base/command.ts'
import { exitCodes, messageOf, usageFailure } from '../base/failure.ts'
import { hasNativeJobs } from '../base/state-directory.ts'
import { openTable } from '../base/state-table.ts'
import type { Terminal } from '../base/terminal.ts'
import { agentFiles, agentStatus, hasAgent, type AgentPlace } from './agent/agent-files.ts'
import { openAgentLog } from './agent/agent-log.ts'
import { requestRestarts, takeLaunches } from './agent/restarts.ts'
import { expiredJobs, openRecords, type JobRecord } from './records.ts'
import { reportToHome } from './report-outcome.ts'

const program = fileURLToPath(new URL('../main.ts', import.meta.url))
/** A login node has an agent for each user. A small young generation saves a third of its memory. */
const nodeFlags = ['--disable-warning=ExperimentalWarning', '--max-semi-space-size=1']

/** Returns false if $GRIDNODE_BATCH_HELPER=off. In that case only commands copy results back. */
export function agentMayRun({ env }: Pick<Terminal, 'env'>): boolean {
  return env['GRIDNODE_BATCH_HELPER'] !== 'off'
}

/** Begins the copy-back of a job that the daemon has just accepted. */
export async function beginCopyBack(context: Context, record: JobRecord): Promise<void> {
  openRecords(context.terminal).supersedeOverdue(record.root)
  await startAgent(context)
  await reportToHome(context, record)
}

/** Starts the agent if jobs need it. */
export async function resumeAgent(
  context: Context,
  { printsExpired }: { readonly printsExpired: boolean },
): Promise<void> {
  const { terminal, directory } = context
  const records = openRecords(terminal)
  const hasJobs = (): boolean =>
    (hasNativeJobs(terminal) && nativeJobIds(context).length > 0) ||
    records.open().some(({ node }) => node === directory)
  if (agentMayRun(terminal) && !hasAgent(context) && hasJobs()) await startAgent(context)
  const notes = printsExpired && !context.json ? records.takeNotes([expiredJobs]) : ''
  if (notes !== '') await terminal.err.write(notes)
}

/** Returns undefined if none of these jobs needs the agent, or if it works without errors. */
export async function agentProblem(context: Context, jobs: readonly string[]) {
  if (!agentMayRun(context.terminal)) return undefined
  const records = openRecords(context.terminal)
  const needing = () => {
    const open = new Set([...records.openIds(), ...nativeJobIds(context)])
    return new Set(jobs.filter((job) => open.has(job)))
  }
  if (needing().size === 0) return undefined
  const agent = await agentStatus(context)
  if (agent.state === 'running' && !agent.error) return undefined
  // The agent may just have completed its last job.
  const affected = needing()
  return affected.size > 0 ? { agent, affected } : undefined
}

/** Lists the user's jobs and placeholders in the scheduler of this daemon's site. */
function nativeJobIds(context: Context): string[] {
  return ['native', 'native-held', 'native-settled'].flatMap((name) =>
    openTable(context, name).keys(),
  )
}

/** `own/resume`: starts the agents that the user has asked restart-agents.sh to restart. */
export async function resumeAgents(
  { terminal }: Context,
  [entries]: readonly string[],
): Promise<number> {
  if (entries === undefined) throw usageFailure('expected the directory of the entries')
  for (const { directory, env } of takeLaunches(terminal, entries)) {
    await startAgent({ directory, terminal: { ...terminal, env: { ...terminal.env, ...env } } })
  }
  return exitCodes.done
}

/** A failure is reported and not thrown, because the job has been submitted. */
export async function startAgent({ terminal, directory }: AgentPlace): Promise<void> {
  if (!agentMayRun(terminal)) return
  // The agent runs in another directory.
  const env = { ...terminal.env }
  for (const name of ['GRIDNODE_USER_KEY', 'GRIDNODE_TOKEN_FILE']) {
    env[name] &&= resolve(terminal.cwd, env[name])
  }
  const place = { directory, terminal: { ...terminal, env } }
  try {
    if (hasAgent(place)) return
    agentFiles(place).create()
    const log = openAgentLog(place)
    // This also bounds the log of an agent that crashes at once.
    log.note('starting')
    // The session may end before the agent has started. The agent repeats this, and reports a failure.
    await requestRestarts(place).catch((error: unknown) =>
      log.note(`cannot arrange restarts: ${messageOf(error)}`),
    )
    await spawnAgent(place)
  } catch (error) {
    await terminal.err.write(`gridnode: cannot start your agent: ${messageOf(error)}\n`)
  }
}

function spawnAgent(place: AgentPlace): Promise<void> {
  const files = agentFiles(place)
  const command = ['compat', '--dir', place.directory, '--as', 'own/bring', '--']
  // Loaded here, because most submissions find the agent running.
  const { spawn } = process.getBuiltinModule('node:child_process')
  const log = openSync(files.log, 'a', 0o600)
  const child = spawn(process.execPath, [...nodeFlags, program, ...command], {
    detached: true,
    stdio: ['ignore', log, log],
    cwd: '/',
    env: place.terminal.env,
  })
  closeSync(log)
  child.unref()
  if (child.pid) writeFileSync(files.starting, String(child.pid), { mode: 0o600 })
  return new Promise((done, fail) => child.once('spawn', done).once('error', fail))
}
