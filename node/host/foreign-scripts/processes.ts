// How many processes the launcher of a Slurm script starts on its nodes, and with how many cores
// each. Pure.
//
// A host with Slurm asks it for just these, and the script's variables say just these. So srun,
// mpirun and torchrun start what they start under plain sbatch, in every version of Slurm.

import type { JobDocument } from '../../../protocol/rules/jobs/job.ts'

export interface Processes {
  readonly count: number
  readonly coresEach: number
}

/**
 * Undefined for a script that does not count its processes, for one of another scheduler, and for
 * a heterogeneous job, whose components have numbers of their own.
 */
export function processesOf({
  dialect,
  environment,
  chunks = [],
  cores,
}: Pick<JobDocument, 'dialect' | 'environment' | 'chunks' | 'cores'>): Processes | undefined {
  if (dialect !== 'slurm') return undefined
  const said = (name: string): number | undefined => {
    const value = environment.find((variable) => variable.name === name)?.value ?? ''
    return /^[1-9][0-9]{0,6}$/.test(value) ? Number(value) : undefined
  }
  const count = said('SLURM_NTASKS')
  const nodes = nodesOf(chunks)
  if (count === undefined || count < nodes || said('SLURM_HET_SIZE') !== undefined) return undefined
  const byGpus = said('SLURM_CPUS_PER_GPU') === undefined ? 1 : Math.floor(cores / count)
  const coresEach = said('SLURM_CPUS_PER_TASK') ?? byGpus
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

/** As Slurm writes it: `4(x2),3`; the nodes with one more come first. */
export function tasksPerNode(document: Parameters<typeof processesOf>[0]): string {
  const nodes = nodesOf(document.chunks ?? [])
  const count = processesOf(document)?.count ?? nodes
  const more = count % nodes
  const piles = [
    [Math.ceil(count / nodes), more],
    [Math.floor(count / nodes), nodes - more],
  ]
  return piles
    .filter(([, many]) => many! > 0)
    .map(([tasks, many]) => (many === 1 ? `${tasks}` : `${tasks}(x${many})`))
    .join(',')
}
