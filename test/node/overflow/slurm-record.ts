// Formats a running job as squeue does for the agent.

import { jobFormat } from '../../../node/overflow/slurm-job.ts'

const plain = {
  JobID: '7',
  State: 'RUNNING',
  Partition: 'grid',
  RestartCnt: '0',
  StartTime: '1795197600',
  TimeLimit: '5:00',
  Requeue: '1',
  NumNodes: '1',
  NumTasks: '1',
  'cpus-per-task': '1',
  MinCpus: '1',
  MinMemory: '1M',
  MinTmpDisk: '0',
}

export function slurmRecord(fields: object): string {
  const values: Record<string, string> = { ...plain, ...fields }
  return `${jobFormat.replaceAll(/,?([\w-]+):/g, (_, name: string) => values[name] ?? 'N/A')}\n`
}
