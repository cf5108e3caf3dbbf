// Builds the JSON output of `squeue --json` and `sacct --json`, with the keys of Slurm 22.05. Times
// are in seconds since the epoch, or 0 if not yet known.

import { taskNumberOf } from '../../../protocol/base/decimal-id.ts'
import { directoryOf, elapsedSeconds, filesOf, type Line } from '../../batch/rows.ts'
import {
  account,
  eligibleEpochMs,
  exitCode,
  partition,
  qos,
  reason,
  sacctState,
  slurmStates,
  uid,
} from './fields.ts'

const meta = {
  plugin: { type: 'gridnode', name: 'gridnode' },
  Slurm: { version: { major: 22, minor: 5, micro: 0 }, release: '22.05.0-gridnode' },
}

function document(jobs: readonly unknown[]): string {
  return `${JSON.stringify({ meta, errors: [], jobs }, null, 2)}\n`
}

function seconds(epochMs: number | undefined): number {
  return epochMs === undefined ? 0 : Math.floor(epochMs / 1_000)
}

export function squeueDocument(lines: readonly Line[], now: number): string {
  return document(
    lines.map((line) => {
      const { row, record, task } = line
      const { out, error } = filesOf(line)
      return {
        account: account(line),
        array_job_id: row.array ? Number(line.id) : 0,
        array_task_id: task ?? null,
        array_task_string: line.waiting,
        batch_flag: true,
        batch_host: line.site,
        cluster: 'gridnode',
        command: record?.command ?? '',
        comment: record?.comment ?? '',
        cpus: row.cores,
        current_working_directory: directoryOf(line),
        eligible_time: seconds(eligibleEpochMs(line)),
        end_time: seconds(line.endedEpochMs),
        exit_code: line.exitCode,
        group_id: process.getgid?.() ?? 0,
        job_id: jsonId(line),
        job_state: slurmStates[line.state].long,
        memory_per_node: row.memoryMib,
        name: row.name,
        node_count: row.nodes,
        nodes: line.site,
        partition: partition(line),
        priority: row.priority,
        qos,
        standard_error: error,
        standard_input: '/dev/null',
        standard_output: out,
        start_time: seconds(line.startedEpochMs),
        state_description: line.detail,
        state_reason: reason(line),
        submit_time: seconds(row.submittedEpochMs),
        tasks: 1,
        time_limit: Math.ceil(row.walltimeSeconds / 60),
        time_used: elapsedSeconds(line, now),
        user_id: uid(),
        user_name: row.user,
      }
    }),
  )
}

export function sacctDocument(lines: readonly Line[], now: number): string {
  return document(
    lines.map((line) => {
      const { row, task } = line
      const [code = 0, signal = 0] = exitCode(line).split(':').map(Number)
      const status =
        signal > 0
          ? 'SIGNALED'
          : line.state === 'done'
            ? 'SUCCESS'
            : line.endedEpochMs === undefined
              ? 'PENDING'
              : 'ERROR'
      const tres = [
        { type: 'cpu', name: '', id: 1, count: row.cores },
        { type: 'mem', name: '', id: 2, count: row.memoryMib },
        { type: 'node', name: '', id: 4, count: row.nodes },
      ]
      return {
        account: account(line),
        cluster: 'gridnode',
        name: row.name,
        job_id: jsonId(line),
        array: {
          job_id: row.array ? Number(line.id) : 0,
          task_id: task ?? null,
          task: line.waiting,
        },
        exit_code: {
          status,
          return_code: code,
          ...(signal > 0 && { signal: { signal_id: signal, name: '' } }),
        },
        nodes: line.site,
        partition: partition(line),
        priority: row.priority,
        qos,
        required: { CPUs: row.cores, memory: row.memoryMib },
        state: { current: sacctState(line), reason: reason(line) },
        steps: [],
        time: {
          elapsed: elapsedSeconds(line, now),
          eligible: seconds(eligibleEpochMs(line)),
          end: seconds(line.endedEpochMs),
          limit: Math.ceil(row.walltimeSeconds / 60),
          start: seconds(line.startedEpochMs),
          submission: seconds(row.submittedEpochMs),
          total: { seconds: Math.floor((line.cpuMs ?? 0) / 1_000), microseconds: 0 },
        },
        tres: { allocated: tres, requested: tres },
        user: row.user,
        working_directory: directoryOf(line),
      }
    }),
  )
}

/** The long id of a task without a number is not exact in JSON, so it has the id of its array. */
function jsonId({ row, id, task }: Line): number {
  return (task === undefined ? undefined : taskNumberOf(row, task)) ?? Number(id)
}
