// Requeues a job regardless of its `Requeue` flag, and restores the flag that its owner has set.

import type { SlurmJob } from '../../../node/overflow/slurm-job.ts'
import { askService } from './changes.ts'
import { store, type Agent, type Tracked } from './forwarded.ts'

/** Returns Slurm's refusal, if any. */
export async function forceRequeue(
  agent: Agent,
  one: Tracked,
  job: SlurmJob,
): Promise<string | undefined> {
  if (job.fields.Requeue === '0') {
    store(agent, one, { isRequeueForced: true })
    if ((await agent.slurm.update(job, 'Requeue=1')) !== undefined)
      return askService(agent, job, 'requeue')
  }
  const refusal = await agent.slurm.requeue(job)
  if (refusal !== undefined && one.stored!.isRequeueForced) {
    await agent.slurm.update(job, 'Requeue=0')
  }
  return refusal
}

export async function restoreRequeueFlag(agent: Agent, one: Tracked, job: SlurmJob): Promise<void> {
  if (one.stored!.isRequeueForced && job.fields.Requeue !== '0') {
    await agent.slurm.update(job, 'Requeue=0')
  }
}

/** The owner may have cleared the flag since the job was sent. */
export async function mayRunAgain({ slurm }: Agent, one: Tracked): Promise<boolean> {
  return one.stored!.mayRequeue && (await slurm.job(one.id))?.fields.Requeue !== '0'
}
