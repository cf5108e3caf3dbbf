// Takes the next step for one job, from the state of its proxy, its Slurm job and its job at the daemon.

import { readFileSync } from 'node:fs'
import { markOf, minutesOf, type SlurmJob } from '../../../node/overflow/slurm-job.ts'
import { sha256Hex } from '../../../protocol/base/crypto.ts'
import { copyCancelledBack } from '../../results/cancelled-jobs.ts'
import { openRecords } from '../../results/records.ts'
import { attempt } from '../../submit/local-paths.ts'
import { changeJob } from './changes.ts'
import { request, showPhase, store, type Agent, type Tracked } from './forwarded.ts'
import { isEndSaved, isOutcomeLost, isReturnSaved, repeatLostRequeue } from './lost-outcome.ts'
import { deliver } from './outcome.ts'
import { extendLimit, followRun } from './remote-run.ts'
import { restoreRequeueFlag } from './requeue.ts'
import { isWithdrawn, returnHome } from './return-home.ts'
import { prepare, returnFor, submit } from './send.ts'
import {
  accept,
  claim,
  endProxy,
  pendingSignals,
  readLaunch,
  readProxy,
  removeProxy,
  requestedLimit,
  type Proxy,
  markRunning,
} from './spool.ts'

/** `soon`: the next step waits for something that nothing reports, and that takes little time. */
export type Next = 'soon' | 'later' | 'never'

/** The intervals of the queries for a job with a proxy, and for one without. */
const [attachedPollMs, detachedPollMs] = [60_000, 4_000]

export async function tendProxy(agent: Agent, one: Tracked): Promise<Next> {
  const found = readProxy(agent.spool, one.id)
  if (found?.isDone) {
    if (one.stored && !one.stored.isDone) store(agent, one, { isDone: true })
    if (!found.isAlive) removeProxy(agent.spool, one.id)
    return 'soon'
  }
  if (found?.claimant === 'proxy') {
    const isOver =
      !one.sending && (!one.stored || (await isWithdrawn(agent, one, 'its proxy has returned it')))
    return isOver ? forget(agent, one, found) : 'later'
  }
  const proxy = found?.isAlive ? found : undefined
  const job = await observe(agent, one, proxy)
  if (proxy && job?.state === 'running' && !one.sending) await attach(agent, one, proxy, job)
  const { stored } = one
  if (!stored) {
    if (one.former && !found) return (await isReturnSaved(agent, one, job)) ? 'never' : 'later'
    if (proxy) endProxy(proxy)
    // A proxy creates its directory before it has written all files.
    return job?.state === 'running' && !one.former ? 'later' : forget(agent, one, found)
  }
  if (stored.isDone)
    return (await isEndSaved(agent, one, job)) ? forget(agent, one, found) : 'later'
  one.hasStarted ||= one.row?.taskRows.some(({ startedEpochMs }) => startedEpochMs) ?? false
  const isAttached = proxy !== undefined && job?.state === 'running'
  if (isAttached && stored.job !== undefined && !proxy.claimant && !claim(proxy)) return 'soon'
  if (isAttached && (!stored.returning || one.hasStarted)) extendLimit(agent, one, proxy)
  if (proxy) markRunning(proxy, (one.row?.tasks.running ?? 0) > 0)
  if (one.sending) {
    if (proxy && !isAttached) endProxy(proxy)
    return 'soon'
  }
  if (stored.returning) {
    return (await returnHome(agent, one, proxy)) ? forget(agent, one, found) : 'soon'
  }
  if (isAttached) return advance(agent, one, proxy)
  const isOver = await settleDetached(agent, one, job)
  if (isOver && !one.hasOutcome) await showEnd(agent, one)
  if (proxy) endProxy(proxy)
  return isOver ? forget(agent, one, found) : 'later'
}

/** Slurm signals a proxy whenever it takes its job away, so a quiet one needs few queries. */
async function observe(agent: Agent, one: Tracked, proxy: Proxy | undefined) {
  const pollMs = proxy && one.seen?.state === 'running' ? attachedPollMs : detachedPollMs
  const period = Math.floor(agent.context.terminal.nowEpochMs() / pollMs)
  const seenAt = `${period} ${proxy?.pid} ${proxy ? pendingSignals(proxy).join() : ''}`
  if (seenAt === one.seenAt) return one.seen
  if (proxy) accept(proxy)
  const job = await agent.slurm.job(one.id)
  // The host must not get the time that the proxy has added.
  const requested = proxy && !proxy.claimant && requestedLimit(proxy)
  one.seen = job && requested ? { ...job, minutes: minutesOf(requested) } : job
  one.seenAt = seenAt
  return one.seen
}

/** [FORWARD-8] Begins a new job, or continues the run of one that has been requeued. */
async function attach(agent: Agent, one: Tracked, proxy: Proxy, job: SlurmJob): Promise<void> {
  const { stored } = one
  if (stored?.pid === proxy.pid && stored.restarts === job.restarts) return
  const { restarts, minutes, fields } = job
  // An unreadable script makes the job return when it is sent.
  const script = attempt(() => readFileSync(proxy.scriptPath, 'latin1'))
  if (!readProxy(agent.spool, one.id)?.isAlive) return
  const digest = sha256Hex(JSON.stringify([script, proxy.args, fields.WorkDir]))
  if (stored?.digest === digest && stored.isRequeueForced) {
    await restoreRequeueFlag(agent, one, job)
    one.seen = { ...job, fields: { ...fields, Requeue: '0' } }
  }
  const isRerun =
    stored && (proxy.isRerun || stored.isDone) && !(await isOutcomeLost(agent, stored))
  const { pid, empty: emptied } = proxy
  if (stored?.digest === digest && stored.job !== undefined && !isRerun) {
    const cleared = { isDone: false, deliveredEpochMs: undefined, isRequeueForced: false }
    store(agent, one, { restarts, pid, emptied, ...cleared })
  } else {
    if (stored?.job !== undefined) await request(agent, one, 'cancel')
    const [partition = ''] = job.partitions
    Object.assign(one, { row: undefined, hasStarted: false, isHeld: false, hasOutcome: false })
    const mayRequeue = one.seen!.fields.Requeue !== '0'
    one.stored = { partition, minutes, mayRequeue, restarts, pid, digest }
    store(agent, one, {})
  }
  Object.assign(one, { since: {}, phase: undefined, former: undefined })
}

async function advance(agent: Agent, one: Tracked, proxy: Proxy): Promise<Next> {
  const { row, stored } = one
  if (stored!.job === undefined) {
    beginSending(agent, one, proxy)
    await showPhase(agent, one, 'sending files')
  } else if (stored!.unsent) await submit(agent, one)
  else if (row === null || row?.proxy?.returnedBecause !== undefined) {
    const why = row?.proxy!.returnedBecause ?? 'the daemon no longer has its results'
    store(agent, one, { returning: { why } })
  } else if (row) {
    const isEnded = row.endedEpochMs !== undefined
    if (isEnded && openRecords(agent.context.terminal).get(row.job)?.whole !== false) {
      await deliver(agent, one, proxy, row)
    } else await followRun(agent, one, proxy, row)
    if (!isEnded) return 'later'
  }
  return 'soon'
}

/** The proxy needs attention during a long upload too. */
function beginSending(agent: Agent, one: Tracked, proxy: Proxy): void {
  try {
    one.sending = prepare(agent, one, readLaunch(proxy)).finally(() => (one.sending = undefined))
  } catch (error) {
    if (!readProxy(agent.spool, one.id)?.isAlive) return
    store(agent, one, { returning: returnFor(error) })
  }
}

/** Handles a job that has no running proxy. Returns whether it needs nothing more. */
async function settleDetached(
  agent: Agent,
  one: Tracked,
  job: SlurmJob | undefined,
): Promise<boolean> {
  const { job: id, partition, restarts, unsent, homes = [] } = one.stored!
  if (job?.state === 'running' && job.partitions.includes(partition)) {
    await repeatLostRequeue(agent, one, job)
    return false
  }
  one.since.orphaned = undefined
  if (job && job.state !== 'ended') await restoreRequeueFlag(agent, one, job)
  if (id === undefined) return true
  if (job && !job.partitions.includes(partition)) {
    return isWithdrawn(agent, one, 'it was moved to a partition of this cluster')
  }
  if (!job || job.state === 'ended' || (job.state === 'completing' && job.restarts === restarts)) {
    if (unsent) return isWithdrawn(agent, one, 'it was cancelled')
    // [FORWARD-7] Slurm waits for the proxy until KillWait.
    await request(agent, one, 'cancel')
    await copyCancelledBack(agent.context, [{ job: id }])
    return true
  }
  // [FORWARD-8] The job would otherwise start here as well.
  const others = job.partitions.filter((name) => name !== partition)
  if (others.length > 0) {
    store(agent, one, { homes: [...new Set([...homes, ...others])] })
    await changeJob(agent, job, [`Partition=${partition}`], 'confine')
  }
  // The service needs this comment, which a crash of the controller can undo.
  if (markOf(job.fields.Comment) !== 'reattaching') one.phase = undefined
  await showPhase(agent, one, 'reattaching to its run at another site')
  return false
}

async function showEnd(agent: Agent, one: Tracked): Promise<void> {
  const site = one.hasStarted && one.row?.taskRows[0]?.site
  await showPhase(agent, one, site ? `stopped at ${site}` : 'not forwarded')
}

/** A proxy needs its directory until it has exited. */
function forget({ table, spool }: Agent, one: Tracked, proxy: Proxy | undefined): Next {
  const { stored } = one
  if (stored) table.remove(String(one.id))
  if (stored && (stored.returning || stored.job === undefined)) {
    Object.assign(one, { former: stored, seenAt: '' })
  }
  one.stored = undefined
  const current = readProxy(spool, one.id)
  if (current?.isAlive || current?.pid !== proxy?.pid) return 'later'
  removeProxy(spool, one.id)
  return one.former ? 'later' : 'never'
}
