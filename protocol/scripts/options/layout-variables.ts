// Names the variables that describe a task's processes, and adapts them to another number of cores.

export type Variables = readonly { readonly name: string; readonly value: string }[]

export const layoutVariables = {
  processes: 'SLURM_NTASKS',
  processesPerNode: 'SLURM_NTASKS_PER_NODE',
  coresPerProcess: 'SLURM_CPUS_PER_TASK',
} as const

export function isLayoutVariable(name: string): boolean {
  return Object.values<string>(layoutVariables).includes(name)
}

/**
 * Returns the variables for `cores` cores on one node, because scripts pass them to their programs.
 * A single process gets all cores. Several processes lose threads if each can keep one, because each
 * may drive a GPU. Otherwise, the number of processes changes.
 */
export function rescaledVariables(variables: Variables, cores: number): Variables {
  const { processes, processesPerNode, coresPerProcess } = layoutVariables
  const countOf = (name: string): number =>
    Number(variables.find((one) => one.name === name)?.value) || 1
  const [before, threads] = [countOf(processes), countOf(coresPerProcess)]
  const keepsProcesses = before === 1 || (before <= cores && cores < before * threads)
  const each = keepsProcesses ? Math.floor(cores / before) : Math.min(cores, threads)
  const count = keepsProcesses ? before : Math.floor(cores / each)
  const values = { [processes]: count, [processesPerNode]: count, [coresPerProcess]: each }
  const stated = new Set(variables.map(({ name }) => name))
  if (stated.has(processes)) stated.add(coresPerProcess)
  return Object.entries(values).flatMap(([name, value]) =>
    stated.has(name) ? { name, value: String(value) } : [],
  )
}
