// [FORWARD-9] Changes a job as its owner, or through the service if the site forbids that.

import type { SlurmJob } from '../../../node/overflow/slurm-job.ts'
import type { Change } from '../../../node/overflow/spool.ts'
import type { Context } from '../../base/command.ts'
import { failure } from '../../base/failure.ts'
import type { Slurm } from './slurm.ts'
import { readReply, removeChange, writeChange } from './spool.ts'

export interface Requester {
  readonly context: Context
  readonly spool: string
  readonly slurm: Slurm
  /** The service has made a change that Slurm refused to the owner. */
  isRestricted?: boolean
}

const pollMs = 100
const pollsMax = 200

/**
 * Applies the settings, or else requests `change`, which has the same effect. Returns the refusal.
 * @throws CommandFailure `service_down`
 */
export async function changeJob(
  agent: Requester,
  job: SlurmJob,
  settings: readonly string[],
  change: Change,
): Promise<string | undefined> {
  if (!agent.isRestricted && (await asOwner(agent, job, settings))) return undefined
  const refusal = await askService(agent, job, change)
  if (refusal === undefined) agent.isRestricted = true
  return refusal
}

async function asOwner({ slurm }: Requester, job: SlurmJob, settings: readonly string[]) {
  for (const setting of settings) if ((await slurm.update(job, setting)) !== undefined) return false
  // A filter can also undo a change and report success.
  const wanted = /^Partition=(.*)/.exec(settings.at(-1)!)?.[1]?.split(',')
  const after = wanted && (await slurm.job(job.id))
  return after?.partitions.every((name) => wanted!.includes(name)) ?? true
}

/** @throws CommandFailure `service_down` */
export async function askService(
  agent: Requester,
  { id }: SlurmJob,
  change: Change,
): Promise<string | undefined> {
  const { spool, context } = agent
  try {
    writeChange(spool, id, change)
    for (let left = pollsMax; left > 0; left--) {
      await context.terminal.sleep(pollMs)
      const reply = readReply(spool, id)
      if (reply !== undefined) return reply || undefined
    }
  } finally {
    removeChange(spool, id)
  }
  agent.isRestricted = false
  throw failure('service_down', 'the overflow service does not respond')
}
