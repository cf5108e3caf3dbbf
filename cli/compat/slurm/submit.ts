// Emulates `sbatch`: submits a job, and prints only the single line that its callers parse.

import type { Context } from '../../base/command.ts'
import { exitCodes, failure } from '../../base/failure.ts'
import { requireOwnProcess } from '../../base/served-command.ts'
import { keepExitCodeOf } from '../../base/terminal.ts'
import { submitNative } from '../../batch/native/submit-native.ts'
import { submitBatch } from '../../batch/submission.ts'
import { waitForJob } from '../../batch/wait.ts'
import { federationCluster, sitesOfClusters } from './clusters.ts'

export async function sbatch(context: Context, args: readonly string[]): Promise<number> {
  const read = await submitNative(context, 'slurm', args)
  if (typeof read === 'number') return read
  requireOwnProcess()
  const { job, directives } = read
  const { switches } = directives
  const { out } = context.terminal
  const sites = await sitesOfClusters(context, 'sbatch', switches.clusters)
  const options = { ...job.options, ...(sites && { sites }) }
  if (switches.testOnly) {
    return (await import('./test-only.ts')).testJob(context, { ...job, options })
  }
  const id = read.id ?? (await submitBatch(context, { ...job, options })).id
  keepExitCodeOf('sbatch')
  // With several sites, the auction decides later, so report the federation as the cluster.
  const cluster =
    switches.clusters === undefined ? undefined : sites?.length === 1 ? sites[0] : federationCluster
  const line = switches.parsable
    ? `${cluster ? `${id};${cluster}` : id}\n`
    : `Submitted batch job ${id}${cluster ? ` on cluster ${cluster}` : ''}\n`
  if (!switches.quiet) await out.write(line)
  return switches.wait ? waitForJob(context, id) : exitCodes.done
}

/** Exists because clients check for srun before they submit. Job scripts use a different srun. */
export function srun(): Promise<number> {
  throw failure(
    'unsupported',
    'srun: error: interactive jobs are not supported; srun works as usual inside a script ' +
      'submitted with sbatch',
  )
}
