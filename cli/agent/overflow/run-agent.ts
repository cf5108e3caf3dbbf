// [FORWARD-1] Runs the agent: the process that acts for all proxies of one user. A proxy starts it in
// that user's spool directory, under a lock.

import type { Context } from '../../base/command.ts'
import { exitCodes, messageOf } from '../../base/failure.ts'
import { openTable, type Table } from '../../base/state-table.ts'
import { repeatOnChanges } from '../../results/job-changes.ts'
import { rowsOf } from '../../results/open-jobs.ts'
import { startAgent } from '../../results/start-agent.ts'
import { attempt } from '../../submit/local-paths.ts'
import { showPhase, type Agent, type Forwarded, type Tracked } from './forwarded.ts'
import { openSlurm } from './slurm.ts'
import { bellOf, proxyIds, writePulse } from './spool.ts'
import { tendProxy } from './tend-proxy.ts'

interface Scheduled extends Tracked {
  dueMs: number
  pauseMs: number
  isBusy: boolean
  failingMs?: number | undefined
}

const tickMs = 50
/** A longer tick is a stall. */
const tickMsMax = 1_000
const pauseMsMax = 2_000
/** The next job of a workflow then finds the agent running. */
const idleMsMax = 60_000
const unreportedMsMax = 20_000
const snapshotsMax = 4
const logLinesMax = 1_000

export async function runAgent(context: Context): Promise<number> {
  const { terminal } = context
  const [spool, table] = [terminal.cwd, openForwarded(context)]
  const slurm = await openSlurm(context)
  const agent = { context, spool, table, slurm, activeMs: tickMs, inTurn: limiter() }
  const all = new Map<number, Scheduled>()
  const wake = (id: number): void => {
    const known = all.get(id) ?? { id, stored: table.get(String(id)), since: {}, isBusy: false }
    all.set(id, Object.assign(known, { dueMs: 0, pauseMs: tickMs }))
  }
  let logged = 0
  const log = (id: number, error: unknown): void => {
    if (logged++ < logLinesMax) void terminal.err.write(`job ${id}: ${messageOf(error)}\n`)
  }
  const stop = new AbortController()
  const following = followRows(context, all, { wake, signal: stop.signal })
  for (const key of table.keys()) wake(Number(key))
  let [bell, scanMs, busyMs, pulseMs] = [bellOf(spool), 0, 0, 0]
  for (let tickedMs = performance.now(); agent.activeMs - busyMs < idleMsMax;) {
    const [rung, now] = [bellOf(spool), agent.activeMs]
    if (rung !== bell || now >= scanMs) {
      for (const id of proxyIds(spool)) if (rung !== bell || !all.has(id)) wake(id)
      ;[bell, scanMs] = [rung, now + pauseMsMax]
      if (submittedJobs(all).length > 0) await startAgent(context)
    }
    for (const one of all.values()) {
      busyMs = now
      if (!one.isBusy && one.dueMs <= now) void step(agent, one, { all, log })
    }
    if (now - pulseMs >= tickMsMax) writePulse(spool, (pulseMs = now))
    await terminal.sleep(tickMs)
    agent.activeMs += Math.min(tickMsMax, Math.ceil(performance.now() - tickedMs))
    tickedMs = performance.now()
  }
  stop.abort()
  await following
  return exitCodes.done
}

async function step(
  agent: Agent,
  one: Scheduled,
  { all, log }: { all: Map<number, Scheduled>; log(id: number, error: unknown): void },
): Promise<void> {
  const before = one.stored
  Object.assign(one, { isBusy: true, dueMs: Infinity })
  // The daemon or the controller may be down, so every failure is retried.
  const next = await tendProxy(agent, one).catch(async (error: unknown) => {
    log(one.id, error)
    await showFailure(agent, one, error)
  })
  if (next) one.failingMs = undefined
  if (next === 'never') all.delete(one.id)
  one.pauseMs = one.stored === before ? Math.min(pauseMsMax, one.pauseMs * 1.1) : tickMs
  const now = agent.activeMs
  // Jobs that are due together share their queries.
  const dueMs = next === 'soon' ? now + one.pauseMs : now + pauseMsMax - (now % pauseMsMax)
  Object.assign(one, { isBusy: false, dueMs: Math.min(one.dueMs, dueMs) })
}

/** [FORWARD-3] The service reads the comment of a requeued job, so that one stays. */
async function showFailure(agent: Agent, one: Scheduled, error: unknown): Promise<void> {
  const now = agent.activeMs
  if (now - (one.failingMs ??= now) < unreportedMsMax) return
  if (one.seen?.state !== 'running' || one.stored?.returning || one.hasOutcome) return
  await showPhase(agent, one, `retrying: ${messageOf(error)}`).catch(() => undefined)
}

function submittedJobs(all: ReadonlyMap<number, Tracked>): string[] {
  return [...all.values()].flatMap(({ stored }) => (stored?.unsent ? [] : (stored?.job ?? [])))
}

/** Keeps the daemon's row of each job current, with one request for all. */
async function followRows(
  context: Context,
  all: ReadonlyMap<number, Tracked>,
  { wake, signal }: { wake(id: number): void; readonly signal: AbortSignal },
): Promise<void> {
  const round = async () => {
    const asked = new Set(submittedJobs(all))
    if (asked.size === 0) return undefined
    const rows = new Map((await rowsOf(context, [...asked])).map((row) => [row.job, row]))
    for (const one of all.values()) {
      const { job = '' } = one.stored ?? {}
      const row = rows.get(job) ?? null
      if (!asked.has(job) || JSON.stringify(row) === JSON.stringify(one.row)) continue
      one.row = row
      wake(one.id)
    }
    return { hasProgress: false, needsRetry: false }
  }
  const jobs = (): string[] => submittedJobs(all)
  while (!signal.aborted) {
    if (jobs().length > 0) {
      await repeatOnChanges(context, { jobs, version: () => jobs().join(), round }).catch(() =>
        context.terminal.sleep(pauseMsMax),
      )
    }
    await context.terminal.sleep(4 * tickMs)
  }
}

/** Without a state directory, the submission fails and the job returns with that reason. */
function openForwarded(context: Context): Table<Forwarded> {
  const open = (): Table<Forwarded> => openTable(context, 'forwarded')
  return {
    keys: () => attempt(open)?.keys() ?? [],
    get: (key) => attempt(open)?.get(key),
    put: (key, value) => open().put(key, value),
    remove: (key) => attempt(open)?.remove(key),
  }
}

function limiter(): Agent['inTurn'] {
  const waiting: (() => void)[] = []
  let free = snapshotsMax
  return async (work) => {
    if (free-- <= 0) await new Promise<void>((resolve) => void waiting.push(resolve))
    return work().finally(() => {
      free++
      waiting.shift()?.()
    })
  }
}
