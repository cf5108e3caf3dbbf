// Takes the next step for one job, from the state of its proxy, its Slurm job and its job at the daemon.

import { readFileSync } from 'node:fs'
import {
  isOverflowPartition,
  markOf,
  minutesOf,
  type SlurmJob,
} from '../../../node/overflow/slurm-job.ts'
import { sha256Hex } from '../../../protocol/base/crypto.ts'
import { messageOf } from '../../base/failure.ts'
import { copyCancelledBack } from '../../results/cancelled-jobs.ts'
import { openRecords } from '../../results/records.ts'
import { attempt } from '../../submit/local-paths.ts'
import { request, showPhase, store, waitedMs, type Agent, type Tracked } from './forwarded.ts'
import { isEndSaved, isOutcomeLost, repeatLostRequeue, saveMsMax } from './lost-outcome.ts'
import { deliver } from './outcome.ts'
import { extendLimit, followRun } from './remote-run.ts'
import { isWithdrawn, returnHome } from './return-home.ts'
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
  grantOf,
} from './spool.ts'

/** `soon`: the next step waits for something that nothing reports, and that takes little time. */
export type Next = 'soon' | 'later' | 'never'

/** The intervals of the queries for a job with a proxy, and for one without. */
const [attachedPollMs, detachedPollMs] = [60_000, 4_000]
/** [FORWARD-4] The job has no place in the queue while its proxy waits for another copy. */
const copyMsMax = 60_000

export async function tendProxy(agent: Agent, one: Tracked): Promise<Next> {
  const found = readProxy(agent.spool, one.id)
  if (found?.isDone) {
    if (one.stored && !one.stored.isDone) store(agent, one, { isDone: true })
    if (!found.isAlive) removeProxy(agent.spool, one.id)
    return 'soon'
  }
  if (found?.claimant === 'proxy') {
    const isOver = !one.stored || (await isWithdrawn(agent, one, 'its proxy has returned it'))
    return isOver ? forget(agent, one, found) : 'later'
  }
  const proxy = found?.isAlive ? found : undefined
  // [FORWARD-8] A query would not show yet whether the controller has saved the end.
  const doneMs = agent.context.terminal.nowEpochMs() - (one.stored?.deliveredEpochMs ?? 0)
  if (!found && one.stored?.isDone && Math.abs(doneMs) < saveMsMax) return 'later'
  const job = await observe(agent, one, proxy)
  if (proxy && job?.state === 'running') await attach(agent, one, proxy, job)
  const { stored } = one
  if (!stored) {
    if (proxy) endProxy(proxy)
    // A proxy creates its directory before it has written all files.
    return job?.state === 'running' && isOnProxyNodes(agent, job)
      ? 'later'
      : forget(agent, one, found)
  }
  if (stored.isDone)
    return (await isEndSaved(agent, one, job)) ? forget(agent, one, found) : 'later'
  one.hasStarted ||= one.row?.taskRows.some(({ startedEpochMs }) => startedEpochMs) ?? false
  const isAttached = proxy !== undefined && job?.state === 'running'
  if (isAttached && stored.job !== undefined && !proxy.claimant && !claim(proxy)) return 'soon'
  if (isAttached && (!stored.returning || one.hasStarted)) extendLimit(agent, one, proxy)
  if (stored.returning) {
    return (await returnHome(agent, one, proxy)) ? forget(agent, one, found) : 'soon'
  }
  if (isAttached) return advance(agent, one, proxy)
  const isOver = await settleDetached(agent, one, job)
  if (isOver && !one.hasOutcome && stored.job !== undefined) await showEnd(agent, one)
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
  const isRerun =
    stored && (proxy.isRerun || stored.isDone) && !(await isOutcomeLost(agent, stored))
  const { pid, empty: emptied } = proxy
  if (stored?.digest === digest && stored.job !== undefined && !isRerun) {
    const cleared = { isDone: false, deliveredEpochMs: undefined }
    store(agent, one, { restarts, pid, emptied, ...cleared })
  } else {
    if (stored?.job !== undefined) await request(agent, one, 'cancel')
    const [partition = ''] = job.partitions
    Object.assign(one, { row: undefined, hasStarted: false, hasOutcome: false })
    const mayRequeue = one.seen!.fields.Requeue !== '0'
    one.stored = { partition, minutes, mayRequeue, restarts, pid, digest }
    store(agent, one, {})
  }
  Object.assign(one, { since: {}, phase: undefined, launch: undefined })
}

async function advance(agent: Agent, one: Tracked, proxy: Proxy): Promise<Next> {
  const { row, stored } = one
  if (stored!.job === undefined) awaitCopy(agent, one, proxy)
  else if (row === null || row?.proxy?.returnedBecause !== undefined) {
    const { returnedBecause: why = 'the daemon no longer has its results', isTemporary = false } =
      row?.proxy ?? {}
    store(agent, one, { returning: { why, isTemporary } })
  } else if (row) {
    const isEnded = row.endedEpochMs !== undefined
    if (isEnded && openRecords(agent.context.terminal).get(row.job)?.whole !== false) {
      await deliver(agent, one, proxy, row)
    } else await followRun(agent, one, proxy, row)
    if (!isEnded) return 'later'
  }
  return 'soon'
}

function awaitCopy(agent: Agent, one: Tracked, proxy: Proxy): void {
  try {
    one.launch ??= readLaunch(proxy)
  } catch (error) {
    if (readProxy(agent.spool, one.id)?.isAlive)
      store(agent, one, { returning: { why: messageOf(error) } })
  }
  if (waitedMs(agent, one, 'copy') < copyMsMax) return
  const why = 'no other site had cores for it when its proxy started'
  store(agent, one, { returning: { why, isTemporary: true } })
}

function isOnProxyNodes({ partition }: Agent, { partitions }: SlurmJob): boolean {
  return partitions.some((name) => isOverflowPartition(name, partition))
}

/** Handles a job that has no running proxy. Returns whether it needs nothing more. */
async function settleDetached(
  agent: Agent,
  one: Tracked,
  job: SlurmJob | undefined,
): Promise<boolean> {
  const { job: id, restarts } = one.stored!
  if (job?.state === 'running' && isOnProxyNodes(agent, job)) {
    await repeatLostRequeue(agent, one, job)
    return false
  }
  one.since.orphaned = undefined
  const isEnded =
    !job || job.state === 'ended' || (job.state === 'completing' && job.restarts === restarts)
  if (id === undefined) {
    if (!isEnded) await agent.change(one.id, 'retry its proxy has failed')
    return true
  }
  // The service moves a pending job again if a crash of the controller has undone that.
  if (
    job &&
    !(job.state === 'pending' ? grantOf(agent.spool, one.id) : isOnProxyNodes(agent, job))
  ) {
    return isWithdrawn(agent, one, 'it was moved to a partition of this cluster')
  }
  if (isEnded) {
    // [FORWARD-7] Slurm waits for the proxy until KillWait.
    await request(agent, one, 'cancel')
    await copyCancelledBack(agent.context, [{ job: id }])
    return true
  }
  // A crash of the controller can undo the comment.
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
  Object.assign(one, { stored: undefined, seenAt: '' })
  const current = readProxy(spool, one.id)
  if (current?.isAlive || current?.pid !== proxy?.pid) return 'later'
  removeProxy(spool, one.id)
  return 'never'
}
