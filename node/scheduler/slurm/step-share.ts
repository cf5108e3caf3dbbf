// Generates the variables with which `srun` uses only one task's share of a job on a whole node. Pure.

import { mebibyte } from '../../../protocol/base/units.ts'
import type { Resources } from '../driver.ts'

/** By default a step takes all CPUs and memory of the job, and the other tasks' steps would wait. */
export function shareVariables({
  coresPerTask,
  memoryBytesPerTask,
  processes,
}: Resources): string[] {
  const count = processes?.count ?? 1
  const each = Math.floor(coresPerTask / count)
  return [
    `export SLURM_EXACT=1 SLURM_CPUS_ON_NODE=${coresPerTask} SLURM_TASKS_PER_NODE=${count}`,
    `export SLURM_NTASKS=${count} SLURM_NPROCS=${count}`,
    `export SLURM_CPUS_PER_TASK=${each} SRUN_CPUS_PER_TASK=${each}`,
    'unset SLURM_TRES_PER_TASK',
    `[ -n "$SLURM_MEM_PER_CPU" ] || export SLURM_MEM_PER_NODE=${Math.max(1, Math.ceil(memoryBytesPerTask / mebibyte))}`,
  ]
}
