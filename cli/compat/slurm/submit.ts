// `sbatch`: submits a job, and prints only the one line that its callers read.

import type { Context } from '../../base/command.ts'
import { CommandFailure, exitCodes } from '../../base/failure.ts'
import { readBatchScript } from '../batch/script.ts'
import { submitBatch } from '../batch/submission.ts'
import { waitForJob } from '../batch/wait.ts'
import { federationCluster, sitesOfClusters } from './clusters.ts'

export async function sbatch(context: Context, args: readonly string[]): Promise<number> {
  const { job, directives } = await readBatchScript(context, 'slurm', args)
  const { switches } = directives
  const { out, err } = context.terminal
  if (switches.testOnly) {
    await err.write('sbatch: Job can be described; where it runs is decided when it is submitted\n')
    return exitCodes.done
  }
  const sites = await sitesOfClusters(context, 'sbatch', switches.clusters)
  const options = { ...job.options, ...(sites && { sites }) }
  const { id } = await submitBatch(context, { ...job, options })
  // Among several sites the auction decides later, so the federation stands for them.
  const cluster =
    switches.clusters === undefined ? undefined : sites?.length === 1 ? sites[0] : federationCluster
  const line = switches.parsable
    ? `${cluster ? `${id};${cluster}` : id}\n`
    : `Submitted batch job ${id}${cluster ? ` on cluster ${cluster}` : ''}\n`
  if (!switches.quiet) await out.write(line)
  return switches.wait ? waitForJob(context, id) : exitCodes.done
}

/** Clients look for this command before they submit. The srun in job scripts is another one. */
export function srun(): Promise<number> {
  throw new CommandFailure(
    1,
    'unsupported',
    'srun: error: gridnode runs no interactive jobs; ' +
      'within a script that is handed in with sbatch srun works as usual',
  )
}
