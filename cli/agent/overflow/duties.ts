// [FORWARD-1] The agent's duties on the proxy machine: the hand-overs of the jobs that the service
// lists, and the work for their proxies. Its working directory is the user's spool.

import { statSync } from 'node:fs'
import { readSettings } from '../../../node/overflow/settings.ts'
import { siteClient } from '../../base/client.ts'
import type { Context } from '../../base/command.ts'
import { failure, messageOf } from '../../base/failure.ts'
import { openTable } from '../../base/state-table.ts'
import { rowsOf } from '../../results/open-jobs.ts'
import type { Duty, Round } from '../duty.ts'
import { handOverDuty } from '../native/hand-overs.ts'
import { openChanges } from './changes.ts'
import { openOwnRecords, showPhase, tableName, type Agent, type Tracked } from './forwarded.ts'
import { proxyCustody } from './proxy-placeholder.ts'
import { withSharedRequests } from './shared-requests.ts'
import { openSlurm } from './slurm.ts'
import { announceAgent, bellOf, proxyIds, writePulse } from './spool.ts'
import { tendProxy } from './tend-proxy.ts'
import { waitingDuties } from './waiting.ts'

interface Scheduled extends Tracked {
  dueMs: number
  pauseMs: number
  isBusy: boolean
  failingMs?: number | undefined
}

const tickMs = 100
/** A longer tick is a stall. */
const tickMsMax = 1_000
const pauseMsMax = 2_000
/** The next job of a workflow then finds the agent running. */
const idleMsMax = 60_000
const unreportedMsMax = 20_000
const launchesMax = 500

export async function forwardingDuties(given: Context): Promise<Duty[]> {
  // The loop's client waits for a daemon that is down, but the proxies need attention meanwhile.
  const { remote } = given.client()
  const client = withSharedRequests(
    siteClient({ ...given, isLocal: true, ...(remote && { remote }) }, { retries: false }),
  )
  const context = { ...given, client: () => client }
  const [spool, settings] = [context.terminal.cwd, readSettings()]
  if (!settings) throw failure('not_set_up', 'overflow is not set up on this machine')
  announceAgent(spool)
  const all = new Map<number, Scheduled>()
  const agent: Agent = {
    context,
    spool,
    partition: settings.partition,
    slurm: await openSlurm(context),
    change: openChanges(context, spool),
    records: openOwnRecords(context),
    table: openTable(context, tableName, Infinity, { isSynced: true }),
    launches: openTable(context, 'forwarded-launches', launchesMax),
    listed: new Map(),
    tracked: all,
    steps: new Map(),
    activeMs: tickMs,
  }
  const wake = (id: number): void => {
    const known = all.get(id) ?? {
      id,
      stored: agent.table.get(String(id)),
      tending: {},
      isBusy: false,
    }
    all.set(id, Object.assign(known, { dueMs: 0, pauseMs: tickMs }))
  }
  for (const key of agent.table.keys()) wake(Number(key))
  let [bell, scanMs, busyMs, pulseMs, tickedMs] = [
    bellOf(spool),
    0,
    0,
    -Infinity,
    performance.now(),
  ]
  const proxies: Duty = {
    name: 'proxies',
    isNeeded: () => agent.activeMs - busyMs < idleMsMax,
    jobs: () => [],
    async round(round) {
      agent.activeMs += Math.min(tickMsMax, Math.ceil(performance.now() - tickedMs))
      tickedMs = performance.now()
      const [rung, now] = [bellOf(spool), agent.activeMs]
      if (rung !== bell || now >= scanMs) {
        for (const id of proxyIds(spool)) if (rung !== bell || !all.has(id)) wake(id)
        ;[bell, scanMs] = [rung, now + pauseMsMax]
      }
      if (all.size + agent.listed.size > 0) busyMs = now
      for (const one of all.values())
        if (!one.isBusy && one.dueMs <= now) void step(agent, one, all, round)
      if (now - pulseMs >= tickMsMax) writePulse(spool, (pulseMs = now))
      return all.size > 0 ? tickMs : 3 * tickMs
    },
  }
  return untilReplaced(spool, [
    proxies,
    rowsDuty(agent, wake),
    ...waitingDuties(agent),
    handOverDuty(context, 'forwarded jobs', proxyCustody(agent)),
  ])
}

/** The agent may outlive `overflow remove`. The next setup has a new spool, with an agent of its own. */
function untilReplaced(spool: string, duties: readonly Duty[]): Duty[] {
  const { ino } = statSync(spool)
  const isOwn = (): boolean => (statSync(spool, { throwIfNoEntry: false })?.ino ?? ino) === ino
  return duties.map((duty) => ({
    ...duty,
    isNeeded: () => isOwn() && duty.isNeeded(),
    round: async (round) => (isOwn() ? await duty.round(round) : idleMsMax),
  }))
}

async function step(
  agent: Agent,
  one: Scheduled,
  all: Map<number, Scheduled>,
  round: Round,
): Promise<void> {
  const subject = `the proxy of job ${one.id}`
  const before = one.stored
  Object.assign(one, { isBusy: true, dueMs: Infinity })
  // The daemon or the controller may be down, so every failure is retried.
  const next = await tendProxy(agent, one).catch(async (error: unknown) => {
    round.failed(subject, error)
    await showFailure(agent, one, error).catch((cause: unknown) => round.failed(subject, cause))
  })
  if (next) {
    one.failingMs = undefined
    round.succeeded(subject)
  }
  if (next === 'never') all.delete(one.id)
  one.pauseMs = one.stored === before ? Math.min(pauseMsMax, one.pauseMs * 1.1) : tickMs
  const now = agent.activeMs
  // Jobs that are due together share their queries.
  const dueMs = next === 'soon' ? now + one.pauseMs : now + pauseMsMax - (now % pauseMsMax)
  Object.assign(one, { isBusy: false, dueMs: Math.min(one.dueMs, dueMs) })
}

/** [FORWARD-3] */
async function showFailure(agent: Agent, one: Scheduled, error: unknown): Promise<void> {
  const now = agent.activeMs
  if (now - (one.failingMs ??= now) < unreportedMsMax) return
  if (one.seen?.state !== 'running' || one.tending.hasOutcome) return
  await showPhase(agent, one, `retrying: ${messageOf(error)}`)
}

/** Keeps the daemon's row of each job that has left current until its proxy has exited, with one request for all. */
function rowsDuty({ context, tracked }: Agent, wake: (id: number) => void): Duty {
  const jobs = (): string[] =>
    [...tracked.values()].flatMap(({ stored }) => (stored?.isDone ? [] : (stored?.job ?? [])))
  return {
    name: 'following forwarded jobs',
    isPaced: true,
    isNeeded: () => false,
    jobs,
    async round() {
      const asked = new Set(jobs())
      const rows = new Map((await rowsOf(context, [...asked])).map((row) => [row.job, row]))
      for (const one of tracked.values()) {
        const { job = '' } = one.stored ?? {}
        const row = rows.get(job) ?? null
        if (
          !asked.has(job) ||
          one.stored?.isDone ||
          JSON.stringify(row) === JSON.stringify(one.row)
        )
          continue
        one.row = row
        wake(one.id)
      }
      return unreportedMsMax
    },
  }
}
