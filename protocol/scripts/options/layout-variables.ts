// Names the variables that describe a task's processes, and adapts them to another number of cores.

export type Variables = readonly { readonly name: string; readonly value: string }[]

export const layoutVariables = {
  processes: 'SLURM_NTASKS',
  processesPerNode: 'SLURM_NTASKS_PER_NODE',
  coresPerProcess: 'SLURM_CPUS_PER_TASK',
  slots: 'GRIDNODE_SLOTS',
} as const

export function isLayoutVariable(name: string): boolean {
  return Object.values<string>(layoutVariables).includes(name)
}

/**
 * Returns the variables for `cores` cores on one node, because scripts pass them to their programs.
 * A single process gets all cores. Otherwise, the number of processes changes.
 */
export function rescaledVariables(variables: Variables, cores: number): Variables {
  const { processes, processesPerNode, coresPerProcess } = layoutVariables
  const countOf = (name: string): number =>
    Number(variables.find((one) => one.name === name)?.value) || 1
  const each = countOf(processes) === 1 ? cores : Math.min(cores, countOf(coresPerProcess))
  const count = Math.floor(cores / each)
  const values = { [processes]: count, [processesPerNode]: count, [coresPerProcess]: each }
  const stated = new Set(variables.map(({ name }) => name))
  if (stated.has(processes)) stated.add(coresPerProcess)
  return Object.entries(values).flatMap(([name, value]) =>
    stated.has(name) ? { name, value: String(value) } : [],
  )
}
