// Defines the scheduler variables that describe an entire array. Scripts divide their work by them,
// so a job that reruns some tasks must keep the values of the original array.

import type { Ranges } from '../base/ranges.ts'
import type { Dialect } from '../rules/jobs/job.ts'

const variables: Partial<Record<Dialect, Record<string, keyof ReturnType<typeof arrayOf>>>> = {
  slurm: {
    SLURM_ARRAY_TASK_COUNT: 'count',
    SLURM_ARRAY_TASK_MIN: 'first',
    SLURM_ARRAY_TASK_MAX: 'last',
    SLURM_ARRAY_TASK_STEP: 'step',
  },
  lsf: { LSB_JOBINDEX_STEP: 'step', LSB_JOBINDEX_END: 'last' },
  grid_engine: { SGE_TASK_FIRST: 'first', SGE_TASK_LAST: 'last', SGE_TASK_STEPSIZE: 'step' },
}

export function arrayVariables(
  dialect: Dialect | undefined,
  tasks: Ranges,
): (readonly [name: string, value: string])[] {
  const array = arrayOf(tasks)
  return Object.entries((dialect && variables[dialect]) ?? {}).map(([name, part]) => [
    name,
    String(array[part]),
  ])
}

/** Returns the first and last task number, the count and the step (1 if irregular) of an array. */
function arrayOf(tasks: Ranges): { first: number; last: number; count: number; step: number } {
  const first = tasks[0]?.[0] ?? 0
  const last = tasks.at(-1)?.[1] ?? 0
  const count = tasks.reduce((sum, [from, to]) => sum + to - from + 1, 0)
  const gap = tasks.length > 1 ? tasks[1]![0] - tasks[0]![1] : 1
  const isEven = tasks.every(
    ([from, to], i) => from === to && (i === 0 || from - tasks[i - 1]![1] === gap),
  )
  return { first, last, count, step: isEven ? gap : 1 }
}
