// Computes how many processes the launcher of a Slurm script starts, and the cores per process.
// Pure.
//
// A Slurm host requests exactly these values, and the script's variables contain the same ones. As
// a result, srun, mpirun and torchrun behave as under plain sbatch in every version of Slurm.

import type { JobDocument } from '../../../protocol/rules/jobs/job.ts'

export type ProcessFields = Pick<JobDocument, 'dialect' | 'environment' | 'chunks' | 'cores'>

export interface Processes {
  readonly count: number
  readonly coresEach: number
}

/**
 * Returns undefined for a script that does not specify a process count, for a script of another
 * scheduler, and for a heterogeneous job, whose components have their own counts.
 */
export function processesOf({
  dialect,
  environment,
  chunks = [],
  cores,
}: ProcessFields): Processes | undefined {
  if (dialect !== 'slurm') return undefined
  const numberOf = (name: string): number | undefined => {
    const value = environment.find((variable) => variable.name === name)?.value ?? ''
    return /^[1-9][0-9]{0,6}$/.test(value) ? Number(value) : undefined
  }
  const count = numberOf('SLURM_NTASKS')
  const nodes = nodesOf(chunks)
  if (count === undefined || count < nodes || numberOf('SLURM_HET_SIZE') !== undefined)
    return undefined
  const byGpus = numberOf('SLURM_CPUS_PER_GPU') === undefined ? 1 : Math.floor(cores / count)
  const coresEach = numberOf('SLURM_CPUS_PER_TASK') ?? byGpus
  const fits = (chunks.length > 0 ? chunks : [{ cores }]).every(
    (chunk) => Math.floor(count / nodes) * coresEach <= chunk.cores,
  )
  return fits && count * coresEach <= cores ? { count, coresEach } : undefined
}

function nodesOf(chunks: readonly { readonly nodes: number }[]): number {
  return Math.max(
    1,
    chunks.reduce((sum, chunk) => sum + chunk.nodes, 0),
  )
}

/**
 * Formats the tasks per node in Slurm's notation, such as `4(x2),3`, with the larger counts first.
 */
export function tasksPerNode(document: Parameters<typeof processesOf>[0]): string {
  const nodes = nodesOf(document.chunks ?? [])
  const count = processesOf(document)?.count ?? nodes
  const remainder = count % nodes
  const groups = [
    [Math.ceil(count / nodes), remainder],
    [Math.floor(count / nodes), nodes - remainder],
  ]
  return groups
    .filter(([, repeats]) => repeats! > 0)
    .map(([tasks, repeats]) => (repeats === 1 ? `${tasks}` : `${tasks}(x${repeats})`))
    .join(',')
}
