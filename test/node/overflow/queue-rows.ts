// Builds the output of squeue as the overflow service requests it.

import { parseQueue, type QueuedJob } from '../../../node/overflow/service/slurm.ts'

export const separator = '|aZ09_-xy'

const pending = {
  JobID: '7',
  ArrayJobID: '7',
  ArrayTaskID: 'N/A',
  UserID: '1000',
  Account: 'physics',
  State: 'PENDING',
  Reason: 'Priority',
  Partition: 'main',
  PriorityLong: '1',
  Nice: '0',
  RestartCnt: '0',
  SubmitTime: '1000',
  AccrueTime: '1000',
  StartTime: 'N/A',
  TimeLimit: '30:00',
  NumCPUs: '1',
  NumNodes: '1',
  MinMemory: '1536M',
  tres: 'cpu=1,mem=1.50G,node=1,billing=1,gres/gpu=2',
  perJob: 'N/A',
  perNode: 'N/A',
  perTask: 'N/A',
  NumTasks: '1',
  BatchFlag: '1',
  Requeue: '1',
  HetJobID: 'N/A',
  Licenses: '(null)',
  ReqNodes: '',
  Feature: '(null)',
  OverSubscribe: 'OK',
  Exclusive: '',
  Reservation: '(null)',
  Comment: '(null)',
  GroupID: '100',
  QOS: 'normal',
  Name: 'job',
  cpusPerTask: '1',
  EligibleTime: '1000',
  EndTime: 'N/A',
  PreemptTime: 'N/A',
  Dependency: '(null)',
}

export function queueRow(fields: Partial<typeof pending> = {}): string {
  return `${Object.values({ ...pending, ...fields }).join(separator)}${separator}\n`
}

export function queued(fields: Partial<typeof pending> = {}): QueuedJob {
  return parseQueue(queueRow(fields), separator)[0]!
}

/** Packs numbers and strings as the controller does in its saved state. */
export function savedRecord(...values: readonly (number | string)[]): Buffer {
  const word = (value: number) => Buffer.from(value.toString(16).padStart(8, '0'), 'hex')
  return Buffer.concat(
    values.flatMap((one) =>
      typeof one === 'number'
        ? word(one)
        : [word(Buffer.byteLength(one) + 1), Buffer.from(`${one}\0`)],
    ),
  )
}
