// [FORWARD-8] Repeats the delivery of an outcome, or a requeue, if the controller has crashed before
// saving it. Slurm would otherwise run the job a second time, or wait for a proxy that is gone.

import type { SlurmJob } from '../../../node/overflow/slurm-job.ts'
import { hourMs } from '../../../protocol/base/units.ts'
import {
  showPhase,
  store,
  waitedMs,
  type Agent,
  type Forwarded,
  type Tracked,
} from './forwarded.ts'

/** The controller saves its state every few seconds, and a node repeats its report every 15 s. */
export const saveMsMax = 20_000

/** Returns whether a job whose proxy has exited with its code needs nothing more. */
export async function isEndSaved(
  agent: Agent,
  one: Tracked,
  job: SlurmJob | undefined,
): Promise<boolean> {
  const [{ slurm, context }, stored] = [agent, one.stored!]
  if (job && (job.state === 'pending' || job.restarts > stored.restarts)) {
    if (!(await isOutcomeLost(agent, stored))) return true
    store(agent, one, { isDone: false })
    return false
  }
  const now = context.terminal.nowEpochMs()
  if (now - stored.deliveredEpochMs! < saveMsMax) return false
  if (job?.state !== 'running') return true
  // Slurm would miss the proxy only when its node next registers.
  if (!(await isOutcomeLost(agent, stored)) || now - (await slurm.bootEpochMs()) < saveMsMax)
    return false
  await requeue(agent, one)
  return false
}

/** Handles a job that Slurm lists as running in the proxy partition, although it has no proxy. */
export async function repeatLostRequeue(agent: Agent, one: Tracked, job: SlurmJob): Promise<void> {
  if (waitedMs(agent, one, 'orphaned') < saveMsMax) return
  one.since.orphaned = undefined
  const bootEpochMs = await agent.slurm.bootEpochMs()
  if (agent.context.terminal.nowEpochMs() - bootEpochMs < saveMsMax) return
  // The proxy of a later start may still be in the prolog.
  if (job.startEpochMs <= bootEpochMs) await requeue(agent, one)
}

async function requeue(agent: Agent, one: Tracked): Promise<void> {
  const refusal = await agent.change(one.id, 'requeue')
  // Slurm also refuses if the job has ended or been requeued meanwhile.
  if (refusal !== undefined && (await agent.slurm.job(one.id))?.state === 'running') {
    await showPhase(agent, one, `retrying: the proxy is lost, and the requeue failed: ${refusal}`)
  }
  one.seenAt = ''
}

export async function isOutcomeLost(
  { slurm }: Agent,
  { deliveredEpochMs }: Forwarded,
): Promise<boolean> {
  const laterMs = (await slurm.bootEpochMs()) + 1_000 - (deliveredEpochMs ?? Infinity)
  return laterMs > 0 && laterMs < hourMs
}
