// Defines the job attributes of `qstat -f`: their names in OpenPBS and Torque and their values, in
// the order in which both print them.

import {
  directoryOf,
  elapsedSeconds,
  filesOf,
  type Line,
  type LineState,
} from '../../batch/rows.ts'
import { ctime, hoursText } from '../batch/value-text.ts'

export type PbsFlavor = 'pbs' | 'torque'

/** A job or a subjob, or an array with all its subjobs. */
export interface PbsJob {
  /** Job id without the server name: `12`, `12[]` or `12[3]`. */
  readonly number: string
  readonly lines: readonly Line[]
  /** The line that determines the state of the entire job; see `order`. */
  readonly line: Line
}

export interface PbsView {
  readonly flavor: PbsFlavor
  readonly server: string
  /** The home's own server, whose jobs keep their IDs at other sites. */
  readonly nativeServer?: string | undefined
  readonly nowEpochMs: number
}

const letters: Readonly<Record<LineState, string>> = {
  waiting: 'Q',
  parked: 'H',
  held: 'H',
  running: 'R',
  suspended: 'S',
  returning: 'E',
  done: 'F',
  failed: 'F',
  cancelled: 'F',
  walltime: 'F',
  memory: 'F',
  lost: 'F',
}

/** Precedence of states for an array that is shown as one job. */
const order: readonly LineState[] = [
  'running',
  'returning',
  'suspended',
  'waiting',
  'parked',
  'held',
  'done',
  'failed',
  'cancelled',
  'walltime',
  'memory',
  'lost',
]

export function pbsJobs(lines: readonly Line[], subjobs: (line: Line) => boolean): PbsJob[] {
  const jobs: PbsJob[] = []
  for (const [id, all] of Map.groupBy(lines, (line) => line.id)) {
    const { row } = all[0]!
    if (!row.array) jobs.push(...all.map((line) => ({ number: id, lines: [line], line })))
    else {
      const own = all.filter(subjobs)
      for (const line of own) {
        const inner = line.task === undefined ? '' : String(line.task)
        jobs.push({ number: `${id}[${inner}]`, lines: [line], line })
      }
      if (own.length > 0) continue
      const sorted = all.toSorted((a, b) => order.indexOf(a.state) - order.indexOf(b.state))
      jobs.push({ number: `${id}[]`, lines: all, line: sorted[0]! })
    }
  }
  return jobs
}

/**
 * Returns the state letter. A finished job is C in Torque and F in PBS; a started array is B in
 * PBS.
 */
export function pbsState({ line, lines, number }: PbsJob, { flavor }: PbsView): string {
  const letter = letters[line.state]
  if (letter === 'F') return flavor === 'torque' ? 'C' : 'F'
  const begun = number.endsWith('[]') && lines.some(({ state }) => letters[state] !== 'Q')
  return begun && flavor === 'pbs' && letter !== 'H' ? 'B' : letter
}

export function isPbsJobFinished({ line }: PbsJob): boolean {
  return letters[line.state] === 'F'
}

/** Returns the PBS exit status: 256 plus the signal number if killed, so 271 for a deleted job. */
function pbsExit({ lines }: PbsJob): number {
  return Math.max(
    ...lines.map(({ state, exitCode }) =>
      state === 'cancelled' || state === 'walltime' || state === 'memory'
        ? 271
        : state === 'lost'
          ? 1
          : exitCode,
    ),
  )
}

export function pbsId(job: PbsJob, { server, nativeServer }: PbsView): string {
  return `${job.number}.${(job.line.row.native && nativeServer) ?? server}`
}

export const pbsQueue = 'gridnode'

interface Attribute {
  readonly pbs?: string
  readonly torque?: string
  /** Returns undefined if the attribute is omitted. */
  value(job: PbsJob, view: PbsView): string | undefined
}

const attributes: readonly Attribute[] = [
  both('Job_Name', ({ line }) => line.row.name),
  both('Job_Owner', ({ line }, { server }) => `${line.row.user}@${server}`),
  both('resources_used.cput', ({ line: { cpuMs } }) =>
    cpuMs === undefined ? undefined : hoursText(Math.floor(cpuMs / 1_000)),
  ),
  both('resources_used.mem', ({ line: { memoryBytesPeak } }) =>
    memoryBytesPeak === undefined ? undefined : `${Math.ceil(memoryBytesPeak / 1_024)}kb`,
  ),
  both('resources_used.walltime', used),
  both('job_state', pbsState),
  both('queue', ({ line }) => line.row.queue || pbsQueue),
  both('server', (_, { server }) => server),
  both('ctime', ({ line }) => ctime(line.row.submittedEpochMs)),
  both('Error_Path', (job, view) => path(job, view, 'error')),
  both('exec_host', ({ line }) => (line.site === '' ? undefined : `${line.site}/0`)),
  both('Hold_Types', holdTypes),
  both('Join_Path', ({ line }) => (line.record?.streams.join ? 'oe' : 'n')),
  both('mtime', ({ line }) =>
    ctime(line.endedEpochMs ?? line.startedEpochMs ?? line.row.submittedEpochMs),
  ),
  both('Output_Path', (job, view) => path(job, view, 'out')),
  both('Priority', ({ line }) => String(line.row.priority - 1_024)),
  both('qtime', ({ line }) => ctime(line.row.submittedEpochMs)),
  both('Rerunable', () => 'True'),
  both('Resource_List.mem', ({ line }) => `${line.row.memoryMib}mb`),
  both('Resource_List.ncpus', ({ line }) => String(line.row.cores)),
  both('Resource_List.nodect', ({ line }) => String(line.row.nodes)),
  { torque: 'Resource_List.nodes', value: ({ line }) => `${line.row.nodes}:ppn=${line.row.cores}` },
  {
    pbs: 'Resource_List.select',
    value: ({ line: { row } }) => `1:ncpus=${row.cores}:mem=${row.memoryMib}mb`,
  },
  both('Resource_List.walltime', ({ line }) => hoursText(line.row.walltimeSeconds)),
  both('stime', ({ line }) =>
    line.startedEpochMs === undefined ? undefined : ctime(line.startedEpochMs),
  ),
  both('obittime', ({ line }) =>
    line.endedEpochMs === undefined ? undefined : ctime(line.endedEpochMs),
  ),
  both('etime', ({ line }) => ctime(line.row.submittedEpochMs)),
  both(
    'Variable_List',
    ({ line }, { server }) => `PBS_O_WORKDIR=${directoryOf(line)},PBS_O_HOST=${server}`,
  ),
  both('comment', ({ line }) => (line.detail === '' ? undefined : line.detail)),
  {
    pbs: 'Exit_status',
    torque: 'exit_status',
    value: (job) => (isPbsJobFinished(job) ? String(pbsExit(job)) : undefined),
  },
  both('array', ({ number }) => (number.endsWith('[]') ? 'True' : undefined)),
  both('Submit_arguments', ({ line }) => line.record?.command),
]

function both(name: string, value: Attribute['value']): Attribute {
  return { pbs: name, torque: name, value }
}

/** Returns the attribute names and values in output order. */
export function pbsAttributes(job: PbsJob, view: PbsView): (readonly [string, string])[] {
  return attributes.flatMap((attribute) => {
    const name = attribute[view.flavor]
    const value = name === undefined ? undefined : attribute.value(job, view)
    return name === undefined || value === undefined ? [] : [[name, oneLine(value)] as const]
  })
}

function oneLine(text: string): string {
  return text.replace(/[\r\n\t]+/g, ' ')
}

function used({ line }: PbsJob, { nowEpochMs }: PbsView): string | undefined {
  return line.startedEpochMs === undefined ? undefined : hoursText(elapsedSeconds(line, nowEpochMs))
}

function path({ line }: PbsJob, { server }: PbsView, which: 'out' | 'error'): string | undefined {
  if (!line.record) return undefined
  const file = filesOf(line)[which]
  return `${server}:${file.startsWith('/') ? file : `${line.record.directory}/${file}`}`
}

export function holdTypes({ line: { state } }: PbsJob): string {
  return state === 'held' ? 'u' : state === 'parked' ? 's' : 'n'
}
