// [VAR-10] Separates the scheduler variables that a job brings from those of the host's allocation.

import {
  decodeVariables,
  isPlainName,
  isSchedulerVariable,
  mpiTypeVariable,
} from '../../../protocol/rules/jobs/job-variables.ts'
import type { JobDocument } from '../../../protocol/rules/jobs/job.ts'

/** The layout of the job's processes, which the launchers use instead of the allocation's. */
const layoutNames = /^SLURM_(HET_SIZE|NTASKS|\w+_PER_(NODE|TASK|GPU|CPU|SOCKET|CORE))$/

/**
 * Returns whether only the preface may set a job's variable, after it has saved the host's value.
 * A launcher would otherwise take the job's ID at its home for a job of the host.
 */
export function isSetByPreface(name: string): boolean {
  const isScheduler = isSchedulerVariable(name) || name === 'JOB_ID'
  return isScheduler && isPlainName(name) && !layoutNames.test(name)
}

/** Returns whether srun would select a cluster, a job or a step by this variable. */
export function selectsJob(name: string): boolean {
  return /^SLURM_(CONF|CLUSTER|WORKING_CLUSTER|JOB|STEP)/.test(name) && isSetByPreface(name)
}

/**
 * [VAR-11] Returns the MPI plugin without which a task must not start at a Slurm host. With another
 * plugin, each process of an MPI program may run alone and succeed.
 */
export function requiredMpiPlugin(document: JobDocument): string | undefined {
  const { script, args, cores, chunks = [] } = document
  const isMultiNode = chunks.reduce((sum, chunk) => sum + chunk.nodes, 0) > 1
  const hasSteps = isMultiNode || [script, ...args].some((text) => /\bsrun\b/.test(text))
  const plugin = decodeVariables(document).named.get(mpiTypeVariable)
  return cores > 1 && hasSteps && plugin !== 'none' ? plugin : undefined
}
