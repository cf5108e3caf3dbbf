// [FORWARD-5] Requeues a job in its own partitions, with the reason in its comment.
//
// Invariant: the proxy lives until the partitions have changed, so that it restarts an agent that dies.

import { appendFileSync } from 'node:fs'
import type { SlurmJob } from '../../../node/overflow/slurm-job.ts'
import { isUnreachable } from '../../base/failure.ts'
import { printable } from '../../base/output.ts'
import { asDetail, updateNative } from '../../jobs/native/owner-scheduler.ts'
import { openRecords } from '../../results/records.ts'
import { attempt } from '../../submit/local-paths.ts'
import { changeJob } from './changes.ts'
import { requirePhase, showPhase, type Agent, type Tracked, waitedMs } from './forwarded.ts'
import { forceRequeue, restoreRequeueFlag } from './requeue.ts'
import { endProxy, errorPath, requestLimit, type Proxy, isRecorded } from './spool.ts'

const recordMsMax = 10_000
const refusedRetryMs = 60_000
/** An unreachable host confirms no cancellation. */
const withdrawalMsMax = 120_000

/** Takes the next step, and returns whether the return is complete. */
export async function returnHome(
  agent: Agent,
  one: Tracked,
  proxy: Proxy | undefined,
): Promise<boolean> {
  const { slurm } = agent
  const { returning, partition, restarts } = one.stored!
  if (one.since.refused && waitedMs(agent, one, 'refused') < refusedRetryMs) return false
  one.since.refused = undefined
  if (!(await isWithdrawn(agent, one, returning!.why))) return false
  const isEarly = proxy && one.seen?.state === 'running' && !isRecorded(agent.spool, one.id)
  if (isEarly && waitedMs(agent, one, 'recorded') < recordMsMax) return false
  const job = await slurm.job(one.id)
  if (job?.state === 'running' && job.partitions.includes(partition)) {
    if (proxy) requestLimit(proxy, undefined)
    const refusal = await forceRequeue(agent, one, job)
    if (refusal === undefined) return false
    await reportStranded(agent, one, proxy, refusal)
    if (proxy) endProxy(proxy, 1)
    return true
  }
  const isRequeued =
    job?.state === 'pending' || (job?.state === 'completing' && job.restarts > restarts)
  if (isRequeued && job.partitions.includes(partition)) await move(agent, one, job, proxy)
  if (proxy) endProxy(proxy)
  if (!isRequeued || one.since.refused) return !isRequeued
  const moved = await slurm.job(one.id)
  if (moved?.state === 'completing') return false
  // Slurm delays a requeued job, which is necessary only on the node that it has left.
  if (moved?.state === 'pending' && !moved.partitions.includes(partition)) {
    await changeJob(agent, moved, ['StartTime=now'], 'start')
  }
  return true
}

/** Cancels the job at the daemon. Returns whether the files of its run have been removed. */
export async function isWithdrawn(agent: Agent, one: Tracked, why: string): Promise<boolean> {
  const [{ context }, { job, unsent }] = [agent, one.stored!]
  if (job === undefined || one.row === null) return true
  if (one.row?.proxy?.returnedBecause === undefined) {
    await updateNative(context, job, { stays: asDetail(why) }).catch((error: unknown) => {
      if (isUnreachable(error) && !unsent) throw error
    })
  }
  const records = openRecords(context.terminal)
  if (unsent) records.remove(job)
  // A job that has not started has written nothing, and its host may take long to confirm.
  if (!one.hasStarted || records.get(job)?.whole !== false) return true
  return waitedMs(agent, one, 'withdrawn') > withdrawalMsMax
}

async function move(agent: Agent, one: Tracked, job: SlurmJob, proxy: Proxy | undefined) {
  const { slurm } = agent
  const { returning, partition, minutes, homes = [] } = one.stored!
  const own = [...new Set([...job.partitions, ...homes])].filter((name) => name !== partition)
  await restoreRequeueFlag(agent, one, job)
  if (minutes !== undefined && job.minutes !== minutes && one.stored!.extendedMinutes) {
    await slurm.update(job, `TimeLimit=${minutes}`)
  }
  if (own.length === 0 && returning!.isTemporary) {
    return requirePhase(agent, one, `waiting: ${returning!.why}`)
  }
  const targets = (await slurm.partitions()).filter(({ name, isDefault }) =>
    own.length > 0 ? own.includes(name) : isDefault && name !== partition,
  )
  // A job without a limit has taken that of the proxy partition, which its own would not accept.
  const usual = Math.min(...targets.map((target) => target.minutes ?? Infinity))
  // Once Slurm has reset it, the job gets the limit of the partition in which it starts.
  const isReset = targets.length > 1 && job.fields.TimeLimit === 'UNLIMITED'
  const limit = minutes === undefined && usual < Infinity && !isReset ? [`TimeLimit=${usual}`] : []
  await requirePhase(agent, one, `returned: ${returning!.why}`)
  const names = own.length > 0 ? own.join(',') : targets[0]?.name
  const refusal =
    names === undefined
      ? 'the cluster has no default partition'
      : await changeJob(agent, job, [...limit, `Partition=${names}`], 'return')
  if (refusal === undefined) return
  // Its own partitions have accepted it before, and may only be closed for maintenance.
  if (own.length > 0) return void waitedMs(agent, one, 'refused')
  // The job may have started or been cancelled meanwhile.
  const state = (await slurm.job(one.id))?.state
  if (state !== 'pending' && state !== 'completing') return
  await reportStranded(agent, one, proxy, refusal)
  await slurm.cancel(job)
}

/** A job that can run nowhere must not stay in the queue. */
async function reportStranded(
  agent: Agent,
  one: Tracked,
  proxy: Proxy | undefined,
  refusal: string,
): Promise<void> {
  const text = `not run: ${one.stored!.returning!.why}; it cannot return to this cluster: ${refusal}`
  if (proxy) attempt(() => appendFileSync(errorPath(proxy), `gridnode: ${printable(text)}\n`))
  await showPhase(agent, one, text)
}
