// [FORWARD-8] Delivers the outcome of a job again if the controller has crashed before saving it.
// Slurm would otherwise run the job a second time.

import { hourMs } from '../../../protocol/base/units.ts'
import { store, type Agent, type Forwarded, type Tracked } from './forwarded.ts'
import type { SlurmJob } from './slurm-job.ts'

/** The controller saves its state every few seconds, and a node repeats its report every 15 s. */
const saveMsMax = 20_000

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
  if (!stored.mayRequeue) await slurm.update(job, 'Requeue=1')
  await slurm.requeue(job)
  one.seenAt = ''
  return false
}

export async function isOutcomeLost(
  { slurm }: Agent,
  { deliveredEpochMs }: Forwarded,
): Promise<boolean> {
  const laterMs = (await slurm.bootEpochMs()) + 1_000 - (deliveredEpochMs ?? Infinity)
  return laterMs > 0 && laterMs < hourMs
}
