// Defines the job fields of bjobs: the name for `-o`, the heading, the default width, and the
// value.

import { two } from '../../base/output.ts'
import {
  directoryOf,
  elapsedSeconds,
  filesOf,
  isPending,
  type Line,
  type LineState,
} from '../../batch/rows.ts'

export interface LsfField {
  readonly name: string
  /** Alternative field name. */
  readonly alias?: string
  readonly title: string
  readonly width: number
  value(line: Line, view: LsfView): string
}

export interface LsfView {
  readonly home: string
  readonly nowEpochMs: number
}

const stats: Readonly<Record<LineState, string>> = {
  waiting: 'PEND',
  parked: 'PEND',
  held: 'PSUSP',
  running: 'RUN',
  suspended: 'USUSP',
  returning: 'RUN',
  done: 'DONE',
  failed: 'EXIT',
  cancelled: 'EXIT',
  walltime: 'EXIT',
  memory: 'EXIT',
  lost: 'EXIT',
}

export function lsfStat({ state }: Line): string {
  return stats[state]
}

/** Returns the exit code, or '' for a job that is unfinished or has succeeded. */
export function lsfExit({ state, exitCode }: Line): string {
  switch (state) {
    case 'failed':
    case 'lost':
      return String(exitCode)
    case 'cancelled':
      return '130'
    case 'walltime':
      return '140'
    case 'memory':
      return '137'
    default:
      return ''
  }
}

export function lsfReason({ state, rejection = '' }: Line): string {
  switch (state) {
    case 'cancelled':
      return 'TERM_OWNER: job killed by owner'
    case 'walltime':
      return 'TERM_RUNLIMIT: job killed after reaching LSF run time limit'
    case 'memory':
      return 'TERM_MEMLIMIT: job killed after reaching LSF memory usage limit'
    default:
      return rejection
  }
}

export const lsfQueue = 'gridnode'

export function lsfId({ id, task }: Line): string {
  return task === undefined ? id : `${id}[${task}]`
}

export const lsfFields: readonly LsfField[] = [
  field('jobid', 'JOBID', 7, ({ id }) => id, 'id'),
  field('jobindex', 'JOBINDEX', 8, ({ task }) => String(task ?? 0)),
  field('user', 'USER', 7, ({ row }) => row.user),
  field('stat', 'STAT', 5, lsfStat),
  field('queue', 'QUEUE', 10, ({ row }) => row.queue || lsfQueue),
  field('from_host', 'FROM_HOST', 11, (_, { home }) => home),
  field('exec_host', 'EXEC_HOST', 11, ({ site }) => site),
  field('first_host', 'FIRST_HOST', 11, ({ site }) => site),
  field('nexec_host', 'NEXEC_HOST', 10, ({ row }) => String(row.nodes)),
  field(
    'job_name',
    'JOB_NAME',
    10,
    ({ row, task }) => (task === undefined ? row.name : `${row.name}[${task}]`),
    'name',
  ),
  field('submit_time', 'SUBMIT_TIME', 12, ({ row }) => lsfTime(row.submittedEpochMs)),
  field('start_time', 'START_TIME', 12, ({ startedEpochMs }) => lsfTime(startedEpochMs)),
  field('finish_time', 'FINISH_TIME', 14, ({ endedEpochMs, startedEpochMs, row }) =>
    endedEpochMs !== undefined
      ? lsfTime(endedEpochMs)
      : startedEpochMs === undefined
        ? ''
        : `${lsfTime(startedEpochMs + row.walltimeSeconds * 1_000)} L`,
  ),
  field('time_left', 'TIME_LEFT', 11, (line, { nowEpochMs }) => {
    if (line.startedEpochMs === undefined || line.endedEpochMs !== undefined) return ''
    const left = Math.max(0, line.row.walltimeSeconds - elapsedSeconds(line, nowEpochMs))
    return `${Math.floor(left / 3_600)}:${Math.floor(left / 60) % 60} L`
  }),
  field('%complete', '%COMPLETE', 11, (line, { nowEpochMs }) =>
    line.startedEpochMs === undefined
      ? ''
      : `${((100 * elapsedSeconds(line, nowEpochMs)) / line.row.walltimeSeconds).toFixed(2)}% L`,
  ),
  field(
    'run_time',
    'RUN_TIME',
    15,
    (line, { nowEpochMs }) => `${elapsedSeconds(line, nowEpochMs)} second(s)`,
  ),
  field('cpu_used', 'CPU_USED', 10, ({ cpuMs }) =>
    cpuMs === undefined ? '' : `${(cpuMs / 1_000).toFixed(1)} second(s)`,
  ),
  field('exit_code', 'EXIT_CODE', 10, lsfExit),
  field('exit_reason', 'EXIT_REASON', 50, lsfReason),
  field('pend_reason', 'PEND_REASON', 11, (line) => (isPending(line) ? line.detail : '')),
  field('job_description', 'JOB_DESCRIPTION', 17, () => ''),
  field('proj_name', 'PROJ_NAME', 11, ({ row }) => row.project || 'default', 'project'),
  field('user_group', 'USER_GROUP', 15, () => ''),
  field('slots', 'SLOTS', 5, ({ row }) => String(row.cores)),
  field('min_req_proc', 'MIN_REQ_PROC', 12, ({ row }) => String(row.cores)),
  field('max_req_proc', 'MAX_REQ_PROC', 12, ({ row }) => String(row.cores)),
  field('mem', 'MEM', 15, () => ''),
  field('max_mem', 'MAX_MEM', 15, ({ memoryBytesPeak }) =>
    memoryBytesPeak === undefined ? '' : `${Math.ceil(memoryBytesPeak / 2 ** 20)} Mbytes`,
  ),
  field('memlimit', 'MEMLIMIT', 10, ({ row }) => `${row.memoryMib} M`),
  field('runtimelimit', 'RUNTIMELIMIT', 15, ({ row }) => `${row.walltimeSeconds / 60} min`),
  field('priority', 'PRIORITY', 10, ({ row }) => String(row.priority)),
  field('command', 'COMMAND', 15, ({ record, row }) => record?.command ?? row.name, 'cmd'),
  field('exec_cwd', 'EXEC_CWD', 10, directoryOf),
  field('sub_cwd', 'SUB_CWD', 10, directoryOf),
  field('output_file', 'OUTPUT_FILE', 15, (line) => filesOf(line).out),
  field('error_file', 'ERROR_FILE', 15, (line) => filesOf(line).error),
  field('input_file', 'INPUT_FILE', 10, () => '/dev/null'),
  field('dependency', 'DEPENDENCY', 15, () => ''),
  field('job_group', 'JOB_GROUP', 10, () => ''),
]

function field(
  name: string,
  title: string,
  width: number,
  value: LsfField['value'],
  alias?: string,
): LsfField {
  return { name, title, width, value, ...(alias !== undefined && { alias }) }
}

export function findLsfField(name: string): LsfField | undefined {
  const lowerName = name.toLowerCase()
  return lsfFields.find((one) => one.name === lowerName || one.alias === lowerName)
}

/** Formats a time as `Nov 20 18:00`, in the local time zone. */
export function lsfTime(epochMs: number | undefined): string {
  if (epochMs === undefined) return ''
  const at = new Date(epochMs)
  const month = at.toDateString().split(' ')[1]
  return (
    `${month} ${String(at.getDate()).padStart(2)} ${two(at.getHours())}:` + two(at.getMinutes())
  )
}
