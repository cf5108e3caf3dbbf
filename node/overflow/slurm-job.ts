// Reads Slurm's record of a job, and composes its comment.

import { clip } from '../../protocol/base/clip.ts'
import { printable } from '../../protocol/base/printable.ts'
import { parseExpression } from '../../protocol/scripts/node-facts.ts'
import { readSlurmTime } from '../../protocol/scripts/options/quantities.ts'
import { listedPhaseOf } from '../scheduler/slurm/output.ts'

export { isOverflowPartition } from '../scheduler/native/slurm-proxies.ts'

/** Fields of `squeue --Format`. Slurm leaves those empty that it lacks: Container and Exclusive. */
const fields = [
  ...(['JobID', 'ArrayJobID', 'ArrayTaskID', 'State', 'Partition', 'RestartCnt'] as const),
  ...(['StartTime', 'TimeLimit', 'Requeue', 'Account', 'NumNodes', 'NumTasks'] as const),
  ...(['cpus-per-task', 'MinCpus', 'MinMemory', 'MinTmpDisk', 'OverSubscribe', 'Feature'] as const),
  ...(['tres-per-node', 'tres-per-job', 'tres-per-task', 'tres-per-socket'] as const),
  ...(['cpus-per-tres', 'mem-per-tres', 'Licenses', 'Reservation', 'HetJobID'] as const),
  ...(['BurstBuffer', 'Container', 'Reason', 'WorkDir', 'Command', 'Name', 'Comment'] as const),
  ...(['Exclusive', 'STDIN', 'STDOUT', 'STDERR'] as const),
] as const

export type Field = (typeof fields)[number]

export interface SlurmJob {
  readonly id: number
  /** Selects only this job. The ID of an array's last task would select the entire array. */
  readonly name: string
  readonly state: 'pending' | 'running' | 'completing' | 'ended'
  /** A running job lists only the partition in which it runs. */
  readonly partitions: readonly string[]
  readonly restarts: number
  readonly startEpochMs: number
  /** Undefined if the job has no time limit. */
  readonly minutes: number | undefined
  /** A field without a value is ''. */
  readonly fields: Readonly<Record<Field, string>>
}

export const emptyFields = Object.fromEntries(
  fields.map((name) => [name, '']),
) as SlurmJob['fields']

/** Names and comments can contain any printable character, and line breaks. */
const [fieldEnd, recordEnd] = ['\u001F', '\u001E']
export const jobFormat = fields.map((name) => `${name}:${fieldEnd}`).join(',') + recordEnd

/** The backfill scheduler gives this limit to a job that has none. */
export const yearMinutes = 365 * 24 * 60
const phaseBytesMax = 600
export const endedStates =
  /^(COMPLETED|CANCELLED|FAILED|TIMEOUT|NODE_FAIL|PREEMPTED|BOOT_FAIL|DEADLINE|OUT_OF_MEMORY)$/

export function parseJobs(text: string): SlurmJob[] {
  return text.split(`${fieldEnd}${recordEnd}\n`).flatMap((record) => {
    const values = record.split(fieldEnd).map((one) => one.replace(/^(\(null\)|N\/A)$/, ''))
    if (values.length < fields.length || !/^\d+$/.test(values[0]!)) return []
    const named = Object.fromEntries(fields.map((name, at) => [name, values[at]]))
    const { JobID, ArrayJobID, ArrayTaskID, ...rest } = named as SlurmJob['fields']
    return {
      id: Number(JobID),
      name: ArrayTaskID === '' ? JobID : `${ArrayJobID}_${ArrayTaskID}`,
      state: stateOf(rest.State),
      partitions: rest.Partition.split(','),
      restarts: Number(rest.RestartCnt),
      startEpochMs: Number(rest.StartTime) * 1_000,
      minutes: minutesOf(rest.TimeLimit),
      fields: named as SlurmJob['fields'],
    }
  })
}

function stateOf(state: string): SlurmJob['state'] {
  if (state === 'COMPLETING') return 'completing'
  if (endedStates.test(state)) return 'ended'
  return listedPhaseOf(state) === 'queued' ? 'pending' : 'running'
}

/**
 * Returns with whom a job must not share its nodes: NO, NODE, USER, MCS or TOPO. Before Slurm 26.05,
 * OverSubscribe shows this, and its NO means NODE. Since then, it is NO for most jobs.
 */
export function exclusivityOf({
  Exclusive,
  OverSubscribe,
}: Readonly<Record<'Exclusive' | 'OverSubscribe', string>>): string {
  if (Exclusive !== '') return Exclusive
  return OverSubscribe === 'NO' ? 'NODE' : OverSubscribe.replace(/^(OK|YES)$/, 'NO')
}

/** [FACT-7] Returns how many proxy nodes the exclusive jobs may take from all others. */
export function wholeNodesMax(proxyNodes: number, areShared = false): number {
  return areShared ? Infinity : Math.floor(proxyNodes / 2)
}

/** Returns whether a node satisfies a job's constraint. One that cannot be read is left to Slurm. */
export function hasFeatures(features: readonly string[], constraint: string): boolean {
  const alternatives = parseExpression(constraint)
  return !alternatives || alternatives.some((names) => names.every((one) => features.includes(one)))
}

export function resourcesIn(text: string): string[] {
  return text.split(',').flatMap((one) => one.replace(/^gres[:/]/, '').replace('=', ':') || [])
}

/** Returns the GPUs among the resources as a value for sbatch, such as `a100:2`. */
export function gpusIn(text: string): string {
  return resourcesIn(text)
    .filter((one) => /^gpu(:|$)/.test(one))
    .map((one) => (/:\d+$/.test(one) ? one : `${one}:1`).slice('gpu:'.length))
    .join(',')
}

export function minutesOf(limit: string): number | undefined {
  const read = /^\d/.test(limit) ? readSlurmTime(limit) : undefined
  const minutes = read?.ok ? Math.ceil((read.value.walltimeSeconds ?? Infinity) / 60) : Infinity
  return minutes < yearMinutes ? minutes : undefined
}

/** [FORWARD-3] Workflow managers identify their jobs by the comment, so the owner's text stays. */
export function commentWith(current: string, phase: string): string {
  const own = current.replace(/(^|; )gridnode: .*$/s, '')
  if (phase === '') return own
  return `${own}${own === '' ? '' : '; '}gridnode: ${clip(printable(phase), phaseBytesMax)}`
}

/** Begins a phase that ends when the job leaves or starts at home. */
export const pendingPrefix = 'not forwarded yet: '
export const leavingPhase = 'leaving for another site'
/** Begins the phase of a job that cannot leave. */
export const stayPrefix = 'it stays at home: '

/** Returns gridnode's part of a comment. */
export function phaseIn(comment: string): string | undefined {
  return /(?:^|; )gridnode: (.*)$/s.exec(comment)?.[1]
}

const marks = ['returned', 'reattaching', 'transfer'] as const

/** The first word of a phase on which the service acts. A job that stays counts as `returned`. */
export type Mark = (typeof marks)[number]

export function markOf(comment: string): Mark | undefined {
  if (comment.includes(`gridnode: ${stayPrefix}`)) return 'returned'
  return marks.find((mark) => comment.includes(`gridnode: ${mark}`))
}
