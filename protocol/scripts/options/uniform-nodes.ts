// Implements `--nodes` and `--ntasks-per-node`, which request identical nodes. The job gets the same
// layout and variables as from a scheduler's directives.

import type { Dialect } from '../../rules/jobs/job.ts'
import { isPerNode, type JobOptions } from './job-options.ts'
import { isLayoutVariable, layoutVariables, type Variables } from './layout-variables.ts'

/** Returns the cores and processes of one node. A process has one core, unless the script sets more. */
export function nodeOf(options: JobOptions): {
  readonly cores: number
  readonly processes: number
} {
  const { runVariables = [], processesPerNode } = options
  const stated = runVariables.find(({ name }) => name === layoutVariables.coresPerProcess)
  const coresEach = Number(stated?.value) || 1
  const cores = options.cores ?? (processesPerNode ?? 1) * coresEach
  return { cores, processes: processesPerNode ?? Math.max(1, Math.floor(cores / coresEach)) }
}

/** Returns the variables from which srun and mpirun take the number of processes. */
export function runVariablesOf(options: JobOptions, dialect: Dialect = 'slurm'): Variables {
  const { runVariables = [], nodes = 1 } = options
  if (!isPerNode(options)) return runVariables
  const { cores, processes } = nodeOf(options)
  const values =
    dialect === 'slurm'
      ? {
          [layoutVariables.processes]: nodes * processes,
          [layoutVariables.processesPerNode]: processes,
          [layoutVariables.coresPerProcess]: Math.floor(cores / processes),
        }
      : {}
  return [
    ...runVariables.filter(({ name }) => !isLayoutVariable(name) && name !== 'SLURM_HET_SIZE'),
    ...Object.entries(values).map(([name, value]) => ({ name, value: String(value) })),
  ]
}

/** Returns the processes on each node, for a script that takes them from a file of nodes. */
export function slotsOf(options: JobOptions, dialect: Dialect = 'slurm'): JobOptions['slots'] {
  if (!isPerNode(options)) return options.slots
  const slots = [{ nodes: options.nodes ?? 1, processes: nodeOf(options).processes }]
  return dialect === 'slurm' ? undefined : slots
}
