// Defines the job fields of squeue, sacct and scontrol: the letter for `squeue --format`, the name
// for `squeue --Format` and `sacct --format`, the heading, the width, and the value.

import { shownTaskId } from '../../../protocol/base/decimal-id.ts'
import { two } from '../../base/output.ts'
import {
  directoryOf,
  elapsedSeconds,
  isPending,
  type Line,
  type LineState,
} from '../../batch/rows.ts'
import { hoursText, slurmInstant } from '../batch/value-text.ts'
import { federationCluster } from './clusters.ts'
import { pendingReasons } from './pending-reasons.ts'

const signalsMax = 64

export interface SlurmField {
  /** The sacct field name. squeue's long names are the same, ignoring case. */
  readonly name: string
  /** The letter for `squeue --format`. */
  readonly letter?: string
  readonly squeueTitle?: string
  /** A negative width aligns to the left. */
  readonly sacctWidth?: number
  /** Never truncated, because a prefix of an id is a different id. */
  readonly whole?: true
  value(line: Line, nowEpochMs: number): string
  /** Returns the value for squeue, if it differs from sacct's. */
  squeueValue?(line: Line, nowEpochMs: number): string
}

interface StateNames {
  readonly short: string
  readonly long: string
}

export const slurmStates: Readonly<Record<LineState, StateNames>> = {
  waiting: { short: 'PD', long: 'PENDING' },
  parked: { short: 'PD', long: 'PENDING' },
  held: { short: 'PD', long: 'PENDING' },
  running: { short: 'R', long: 'RUNNING' },
  suspended: { short: 'S', long: 'SUSPENDED' },
  returning: { short: 'CG', long: 'COMPLETING' },
  done: { short: 'CD', long: 'COMPLETED' },
  failed: { short: 'F', long: 'FAILED' },
  cancelled: { short: 'CA', long: 'CANCELLED' },
  walltime: { short: 'TO', long: 'TIMEOUT' },
  memory: { short: 'OOM', long: 'OUT_OF_MEMORY' },
  lost: { short: 'DL', long: 'DEADLINE' },
}

/** sacct fields that no site reports. */
const notMeasured =
  'AdminComment AssocID AveCPUFreq AveDiskRead AveDiskWrite AvePages ' +
  'AveVMSize BlockID Constraints ConsumedEnergy ConsumedEnergyRaw Container DBIndex ' +
  'FailedNode Flags Layout MaxDiskRead MaxDiskReadNode MaxDiskReadTask MaxDiskWrite ' +
  'MaxDiskWriteNode MaxDiskWriteTask MaxPages MaxPagesNode MaxPagesTask MaxRSSNode ' +
  'MaxRSSTask MaxVMSize MaxVMSizeNode MaxVMSizeTask McsLabel MinCPU MinCPUNode MinCPUTask ' +
  'Planned PlannedCPU PlannedCPURAW QOSRAW ReqCPUFreq ReqCPUFreqGov ReqCPUFreqMax ' +
  'ReqCPUFreqMin ReqNodes ReservationId Reserved ResvCPU ResvCPURAW Suspended ' +
  'SystemComment SystemCPU UserCPU WCKeyID'
const usages = ['In', 'Out'].flatMap((way) =>
  ['Ave', 'Max', 'MaxNode', 'MaxTask', 'Min', 'MinNode', 'MinTask', 'Tot'].map(
    (kind) => `TRESUsage${way}${kind}`,
  ),
)

/** sacct's widths of these fields, where they are neither 10 nor the length of the name. */
const widths: Readonly<Record<string, number>> = {
  AdminComment: 15,
  AssocID: 7,
  AveDiskRead: 14,
  AveDiskWrite: 14,
  BlockID: 16,
  Constraints: 19,
  Container: 19,
  Flags: 19,
  Layout: 9,
  MaxDiskRead: 12,
  MaxPages: 8,
  MaxPagesTask: 14,
  MaxVMSizeNode: 14,
  MaxVMSizeTask: 14,
  McsLabel: 12,
  QOSRAW: 6,
  ReqNodes: 8,
  ReservationId: 8,
  SystemComment: 15,
}

function widthOf(name: string): number {
  return widths[name] ?? Math.max(10, name.length)
}

/** squeue fields for node and CPU selection, which the host decides. */
const notChosen: Readonly<Record<string, readonly [name: string, title: string, value: string]>> = {
  d: ['MinTmpDisk', 'MIN_TMP_DISK', '0'],
  H: ['Sockets', 'SOCKETS_PER_NODE', '*'],
  I: ['Cores', 'CORES_PER_SOCKET', '*'],
  J: ['Threads', 'THREADS_PER_CORE', '*'],
  n: ['RequiredNodes', 'REQ_NODES', ''],
  O: ['Contiguous', 'CONTIGUOUS', '0'],
  s: ['SelectJobInfo', '', ''],
  w: ['WCKey', 'WCKEY', '(null)'],
  x: ['ExcNodes', 'EXC_NODES', ''],
  X: ['CoreSpec', 'CORE_SPEC', 'N/A'],
  y: ['Nice', 'NICE', '0'],
  Y: ['SchedNodes', 'SCHEDNODES', '(null)'],
  z: ['SCT', 'S:C:T', '*:*:*'],
}

export const slurmFields: readonly SlurmField[] = [
  { ...field('JobID', 'i', 'JOBID', -12, taskId), whole: true },
  { ...field('JobIDRaw', 'A', 'JOBID', -12, plainId), whole: true },
  { ...field('ArrayJobID', 'F', 'ARRAY_JOB_ID', 15, ({ id }) => id), whole: true },
  field('ArrayTaskID', 'K', 'ARRAY_TASK_ID', 12, ({ task, waiting }) =>
    task === undefined ? waiting || 'N/A' : String(task),
  ),
  field('JobName', 'j', 'NAME', 10, ({ row }) => row.name),
  field('Name', undefined, undefined, 10, ({ row }) => row.name),
  field('User', 'u', 'USER', 9, ({ row }) => row.user),
  field('UserName', undefined, undefined, 9, ({ row }) => row.user),
  field('Account', 'a', 'ACCOUNT', 10, account, (line) => account(line) || 'N/A'),
  field('Partition', 'P', 'PARTITION', 10, partition),
  field('QOS', 'q', 'QOS', 10, () => qos),
  {
    ...field('State', 'T', 'STATE', 10, (line) =>
      line.state === 'cancelled' ? `CANCELLED by ${uid()}` : sacctState(line),
    ),
    squeueValue: (line) => slurmStates[line.state].long,
  },
  field('StateCompact', 't', 'ST', 10, (line) => slurmStates[line.state].short),
  field('ExitCode', undefined, undefined, 8, exitCode),
  field('DerivedExitCode', undefined, undefined, 15, exitCode),
  field(
    'Elapsed',
    'M',
    'TIME',
    10,
    (line, now) => sacctTime(elapsedSeconds(line, now)),
    (line, now) => squeueTime(elapsedSeconds(line, now)),
  ),
  field('ElapsedRaw', undefined, undefined, 10, (line, now) => String(elapsedSeconds(line, now))),
  field('TimeUsed', undefined, undefined, 10, (line, now) => squeueTime(elapsedSeconds(line, now))),
  field(
    'Timelimit',
    'l',
    'TIME_LIMIT',
    10,
    ({ row }) => sacctTime(row.walltimeSeconds),
    ({ row }) => squeueTime(row.walltimeSeconds),
  ),
  field('TimeLeft', 'L', 'TIME_LEFT', 10, (line, now) =>
    squeueTime(Math.max(0, line.row.walltimeSeconds - elapsedSeconds(line, now))),
  ),
  field('Submit', 'V', 'SUBMIT_TIME', 19, ({ row }) => slurmInstant(row.submittedEpochMs)),
  field('SubmitTime', undefined, undefined, 19, ({ row }) => slurmInstant(row.submittedEpochMs)),
  field('Eligible', undefined, undefined, 19, eligibleTime),
  field('Start', 'S', 'START_TIME', 19, startTime, expectedStart),
  field('StartTime', undefined, undefined, 19, startTime, expectedStart),
  field('End', 'e', 'END_TIME', 19, endTime, (line) => endTime(line).replace('Unknown', 'N/A')),
  field('EndTime', undefined, undefined, 19, endTime),
  field('AllocCPUS', undefined, undefined, 10, cpus),
  field('ReqCPUS', undefined, undefined, 8, cpus),
  field('NCPUS', undefined, undefined, 10, cpus),
  field('NumCPUs', 'C', 'CPUS', 10, cpus),
  field('MinCPUs', 'c', 'MIN_CPUS', 10, cpus),
  field('NTasks', undefined, undefined, 8, () => '1'),
  field('NNodes', 'D', 'NODES', 8, ({ row }) => String(row.nodes)),
  field('AllocNodes', undefined, undefined, 10, ({ row }) => String(row.nodes)),
  field('NumNodes', undefined, undefined, 8, ({ row }) => String(row.nodes)),
  field('ReqMem', 'm', 'MIN_MEMORY', 10, ({ row }) => memory(row.memoryMib)),
  field('MinMemory', undefined, undefined, 10, ({ row }) => memory(row.memoryMib)),
  field(
    'NodeList',
    'N',
    'NODELIST',
    15,
    ({ site }) => site || 'None assigned',
    ({ site }) => site,
  ),
  field('ReasonList', 'R', 'NODELIST(REASON)', 20, nodesOrReason),
  field('Reason', 'r', 'REASON', 22, reason),
  field('Priority', 'Q', 'PRIORITY', 10, ({ row }) =>
    String(row.effectivePriority ?? row.priority),
  ),
  field('PriorityFraction', 'p', 'PRIORITY', 10, priorityFraction),
  field('WorkDir', 'Z', 'WORK_DIR', 20, directoryOf),
  field('Command', 'o', 'COMMAND', 20, ({ record }) => record?.command ?? ''),
  field(
    'Comment',
    'k',
    'COMMENT',
    14,
    (line) => comment(line) ?? '',
    (line) => comment(line) ?? '(null)',
  ),
  field('SubmitLine', undefined, undefined, 20, ({ record }) => record?.submitLine ?? ''),
  field('Cluster', undefined, undefined, 10, ({ cluster }) => cluster ?? federationCluster),
  field('UID', 'U', 'UID', 6, () => String(uid())),
  field('GID', 'G', 'GROUP', 6, () => String(process.getgid?.() ?? 0)),
  field('Group', 'g', 'GROUP', 9, () => ''),
  field('Dependency', 'E', 'DEPENDENCY', 20, dependency),
  field('TresPerNode', 'b', 'TRES_PER_NODE', 13, ({ row }) =>
    row.gpus > 0 ? `gres:gpu:${row.gpus}` : 'N/A',
  ),
  field('Licenses', 'W', 'LICENSES', 12, () => '(null)'),
  field('Features', 'f', 'FEATURES', 12, () => '(null)'),
  field('Reservation', 'v', 'RESERVATION', 20, () => '(null)'),
  field('OverSubscribe', 'h', 'OVER_SUBSCRIBE', 14, () => 'OK'),
  field('CPUTimeRAW', undefined, undefined, 10, (line, now) =>
    String(line.row.cores * elapsedSeconds(line, now)),
  ),
  field('CPUTime', undefined, undefined, 10, (line, now) =>
    sacctTime(line.row.cores * elapsedSeconds(line, now)),
  ),
  ...['TotalCPU', 'AveCPU'].map((name) =>
    field(name, undefined, undefined, 10, ({ cpuMs }) =>
      cpuMs === undefined ? '' : cpuTime(cpuMs),
    ),
  ),
  ...['MaxRSS', 'AveRSS'].map((name) =>
    field(name, undefined, undefined, 10, ({ memoryBytesPeak }) =>
      memoryBytesPeak === undefined ? '' : `${Math.ceil(memoryBytesPeak / 1_024)}K`,
    ),
  ),
  field('TimelimitRaw', undefined, undefined, 12, ({ row }) =>
    String(Math.ceil(row.walltimeSeconds / 60)),
  ),
  ...['AllocTRES', 'ReqTRES'].map((name) =>
    field(
      name,
      undefined,
      undefined,
      10,
      ({ row }) =>
        `billing=${row.cores},cpu=${row.cores},${row.gpus > 0 ? `gres/gpu=${row.gpus},` : ''}mem=${row.memoryMib}M,node=${row.nodes}`,
    ),
  ),
  field('BatchHost', 'B', 'EXEC_HOST', 10, ({ site }) => site || 'n/a'),
  ...[...notMeasured.split(' '), ...usages].map((name) =>
    field(
      name,
      undefined,
      undefined,
      widthOf(name),
      /^TRESUsageIn(Ave|Max|Min|Tot)$/.test(name) ? tresUsage : () => '',
    ),
  ),
  ...Object.entries(notChosen).map(([letter, [name, title, value]]) =>
    field(name, letter, title, 10, () => value),
  ),
]

function field(
  name: string,
  letter: string | undefined,
  squeueTitle: string | undefined,
  sacctWidth: number,
  value: SlurmField['value'],
  squeueValue?: SlurmField['value'],
): SlurmField {
  return {
    name,
    sacctWidth,
    value,
    ...(letter !== undefined && { letter }),
    ...(squeueTitle !== undefined && { squeueTitle }),
    ...(squeueValue && { squeueValue }),
  }
}

export function findField(name: string): SlurmField | undefined {
  const lowerName = name.toLowerCase()
  return slurmFields.find((one) => one.name.toLowerCase() === lowerName)
}

/** Finds a sacct field by name or prefix. An ambiguous prefix selects the alphabetically first. */
export function findSacctField(name: string): SlurmField | undefined {
  const exact = findField(name)
  if (exact || name === '') return exact
  const lowerName = name.toLowerCase()
  return slurmFields
    .filter((one) => !squeueOnly.has(one.name))
    .toSorted((a, b) => (a.name.toLowerCase() < b.name.toLowerCase() ? -1 : 1))
    .find((one) => one.name.toLowerCase().startsWith(lowerName))
}

const squeueOnly: ReadonlySet<string> = new Set([
  'ArrayJobID',
  'ArrayTaskID',
  'Name',
  'UserName',
  'StateCompact',
  'TimeUsed',
  'TimeLeft',
  'SubmitTime',
  'StartTime',
  'EndTime',
  'NumCPUs',
  'MinCPUs',
  'NumNodes',
  'MinMemory',
  'ReasonList',
  'PriorityFraction',
  'Command',
  'Dependency',
  'TresPerNode',
  'Features',
  'OverSubscribe',
  'BatchHost',
])

export function findLetter(letter: string): SlurmField | undefined {
  return slurmFields.find((one) => one.letter === letter)
}

/** Returns whether the line has a running step. Its only step is `batch`. */
export function hasStep({ state }: Line): boolean {
  return state === 'running' || state === 'suspended'
}

/** Returns the field as it describes a step. */
export function ofStep(one: SlurmField): SlurmField {
  if (one.letter === 'j' || one.name === 'Name') return { ...one, value: () => 'batch' }
  if (one.letter !== 'i') return one
  return { ...one, squeueTitle: 'STEPID', value: (line) => `${taskId(line)}.batch` }
}

/** Returns the conditions that a pending job still waits for. */
export function dependency(line: Line): string {
  const { list = [], isAny } = (isPending(line) && line.row.dependencies) || {}
  const texts = list.map(({ kind, id, delaySeconds }) => {
    const delay = delaySeconds > 0 ? `+${Math.ceil(delaySeconds / 60)}` : ''
    return `${kind}${id === '' ? '' : `:${id}`}${delay}(unfulfilled)`
  })
  return texts.join(isAny ? '?' : ',') || '(null)'
}

/** sacct has no state for a job whose files are being copied back. */
export function sacctState({ state }: Line): string {
  return state === 'returning' ? 'RUNNING' : slurmStates[state].long
}

function taskId({ id, task, waiting }: Line): string {
  if (task !== undefined) return `${id}_${task}`
  return waiting === '' ? id : `${id}_[${waiting}]`
}

/** Returns the raw id, which is distinct for each array task. */
export function plainId({ row, id, task, waiting }: Line): string {
  return task === undefined || waiting !== '' ? id : shownTaskId(row, task)
}

/**
 * Returns `CODE:SIGNAL`. A job that was killed at a limit or cancelled never appears successful.
 */
export function exitCode({ state, exitCode: code }: Line): string {
  if (state === 'cancelled' || state === 'walltime') return '0:15'
  if (state === 'memory') return '0:9'
  // Shells and hosts report termination by a signal as 128 plus the signal number.
  return code > 128 && code <= 128 + signalsMax ? `0:${code - 128}` : `${code}:0`
}

export function partition({ row }: Line): string {
  return row.queue || partitionDefault
}

export const partitionDefault = 'gridnode'
/** The QOS of every job; there is only one. */
export const qos = 'normal'

export function account({ row }: Line): string {
  return row.project
}

export function cpus(line: Line): string {
  return String(line.row.cores)
}

function memory(mib: number): string {
  return mib % 1_024 === 0 ? `${mib / 1_024}G` : `${mib}M`
}

export function startTime(line: Line): string {
  return line.startedEpochMs === undefined ? 'Unknown' : slurmInstant(line.startedEpochMs)
}

/** Returns the start time, or the estimate for a pending job. Estimates in the past are ignored. */
function expectedStart(line: Line, nowEpochMs: number): string {
  const { startedEpochMs, expectedStartEpochMs: expected = 0 } = line
  const start = startedEpochMs ?? (expected > nowEpochMs ? expected : undefined)
  return start === undefined ? 'N/A' : slurmInstant(start)
}

/** Returns the eligible time, or undefined while the job is held or waiting for a dependency. */
export function eligibleEpochMs({ state, wait, row, startedEpochMs }: Line): number | undefined {
  if (state === 'held' || state === 'parked') return wait?.untilEpochMs
  // The time is recorded per job, and other array tasks may have been released after this one.
  const { eligibleEpochMs: eligible = row.submittedEpochMs } = row
  return Math.max(row.submittedEpochMs, Math.min(eligible, startedEpochMs ?? eligible))
}

export function eligibleTime(line: Line): string {
  const epochMs = eligibleEpochMs(line)
  return epochMs === undefined ? 'Unknown' : slurmInstant(epochMs)
}

export function endTime(line: Line): string {
  return line.endedEpochMs === undefined ? 'Unknown' : slurmInstant(line.endedEpochMs)
}

/** The effective priority has no maximum, so its fraction approaches 1. */
function priorityFraction({ row: { priority, effectivePriority: value } }: Line): string {
  return (value === undefined ? priority / 4_096 : value / (value + 3_072)).toFixed(10)
}

export function reason({ state, wait }: Line): string {
  switch (state) {
    case 'waiting':
    case 'parked':
      return pendingReasons[wait?.reason ?? 'resources']
    case 'held':
      return 'JobHeldUser'
    case 'walltime':
      return 'TimeLimit'
    case 'memory':
      return 'OutOfMemory'
    case 'failed':
      return 'NonZeroExitCode'
    default:
      return 'None'
  }
}

function nodesOrReason(line: Line): string {
  return isPending(line) ? `(${reason(line)})` : line.site
}

export function uid(): number {
  return process.getuid?.() ?? 0
}

/** Formats a duration as `[D-]HH:MM:SS`. */
export function sacctTime(seconds: number): string {
  const days = Math.floor(seconds / 86_400)
  const clock = hoursText(seconds % 86_400)
  return days > 0 ? `${days}-${clock}` : clock
}

/** As in Slurm, the utilization is the sum over the task's GPUs. */
function tresUsage({ row, cpuMs, memoryBytesPeak, gpuPercent, gpuMemoryBytesPeak }: Line): string {
  return [
    cpuMs !== undefined && `cpu=${sacctTime(Math.floor(cpuMs / 1_000))}`,
    gpuMemoryBytesPeak !== undefined && `gres/gpumem=${Math.ceil(gpuMemoryBytesPeak / 2 ** 20)}M`,
    gpuPercent !== undefined && `gres/gpuutil=${gpuPercent * row.gpus}`,
    memoryBytesPeak !== undefined && `mem=${Math.ceil(memoryBytesPeak / 1_024)}K`,
  ]
    .filter(Boolean)
    .join(',')
}

/** Formats CPU time as `[D-][HH:]MM:SS.mmm`, with milliseconds only below one hour. */
function cpuTime(ms: number): string {
  const seconds = Math.floor(ms / 1_000)
  if (seconds >= 3_600) return sacctTime(seconds)
  return `${sacctTime(seconds).slice(3)}.${String(ms % 1_000).padStart(3, '0')}`
}

/** Formats a duration as `[[D-]H:]M:SS`. */
function squeueTime(seconds: number): string {
  const [days, hours] = [Math.floor(seconds / 86_400), Math.floor(seconds / 3_600) % 24]
  const rest = `${Math.floor(seconds / 60) % 60}:${two(seconds % 60)}`
  if (days > 0) return `${days}-${two(hours)}:${rest.padStart(5, '0')}`
  return hours > 0 ? `${hours}:${rest.padStart(5, '0')}` : rest
}

export function comment({ record, rejection }: Line): string | undefined {
  return record?.comment && rejection
    ? `${record.comment}; ${rejection}`
    : (rejection ?? record?.comment)
}
