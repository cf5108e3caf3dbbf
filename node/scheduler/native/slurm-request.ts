// [NATIVE-15] Reads the request of a job from Slurm's record.

import { lsfMib, readSlurmTime } from '../../../protocol/scripts/options/quantities.ts'
import { requireSuccess } from '../batch/shell.ts'
import { secondsOf, type RequestReader, type TaskRequest } from './native-dialect.ts'

export const slurmRequests: RequestReader = {
  dialect: 'slurm',
  // Unlike scontrol, squeue does not show whether the memory is per CPU.
  async read(shell, { id }, signal) {
    const result = await shell.run({ argv: ['scontrol', '-o', 'show', 'job', String(id)] }, signal)
    if (result.code !== 0 && /invalid job id/i.test(result.stderr)) return []
    const lines = requireSuccess('scontrol', result).split('\n')
    return lines.filter((line) => line.startsWith('JobId=')).map(requestOf)
  },
}

function requestOf(line: string): TaskRequest {
  // The job's name, which can be any text, precedes these fields.
  const rest = line.slice(line.search(/ UserId=\S+\(\d+\) GroupId=/))
  const field = (name: string): string => new RegExp(` ${name}=(\\S*)`).exec(rest)?.[1] ?? ''
  const count = (name: string): number => Number.parseInt(field(name)) || 1
  // Some versions print 1536M as 1.50G, which sbatch itself would not accept.
  const mib = (name: string): number => {
    const read = lsfMib(field(name), 2 ** 20)
    return read.ok ? read.value : 0
  }
  const isPending = field('JobState') === 'PENDING'
  // Each component of a heterogeneous job has its own record, so its script states the layout.
  if (/^JobId=\d+ HetJobId=/.test(line)) return { isPending, cores: 1, memoryMib: {} }
  return {
    isPending,
    walltimeSeconds: secondsOf(readSlurmTime(field('TimeLimit'))),
    // NumCPUs is rounded up to this cluster's cores, or to entire nodes.
    cores: Math.max(count('NumTasks') * count('CPUs/Task'), count('MinCPUsNode')),
    memoryMib: { node: mib('MinMemoryNode'), core: mib('MinMemoryCPU') },
  }
}
