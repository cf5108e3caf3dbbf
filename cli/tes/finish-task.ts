// Determines the final state and the log of a TES task whose job has ended, and delivers its outputs.
//
// Invariant: a task is COMPLETE only if every output that its executors left is at its URL.

import { buffer } from 'node:stream/consumers'
import type { BatchRow, ResultTree } from '../../protocol/api/batch.ts'
import { jobLabel } from '../../protocol/api/shown-state.ts'
import { overflowText, unreturnedLines } from '../../protocol/rules/jobs/unreturned-text.ts'
import type { Context } from '../base/command.ts'
import { hasCode, isUnreachable, messageOf } from '../base/failure.ts'
import { resultBytes } from '../results/download-results.ts'
import { deliverOutput, findOutputs, type JobResults } from './deliver-outputs.ts'
import type { Delivery } from './place-files.ts'
import {
  timeText,
  type ExecutorLog,
  type OutputLog,
  type TaskLog,
  type TesState,
  type TesTask,
} from './task-document.ts'
import { resultsName, savedName, tailBytesMax } from './task-script.ts'
import type { TaskRequest } from './task-store.ts'

interface FinishedTask {
  readonly state: TesState
  readonly log: TaskLog
  /** Has the actual types of its outputs. */
  readonly task: TesTask
}

/** The codes of SIGKILL and SIGTERM, after which workflow managers retry with more resources. */
const limitExitCodes: Readonly<Record<string, number>> = { memory: 137, walltime: 143 }

/** Returns whether a request to the daemon may succeed if it is repeated. */
export function isTemporary(error: unknown): boolean {
  const codes = ['busy', 'stopping', 'timeout', 'peer_down', 'cut_short']
  return isUnreachable(error) || codes.some((code) => hasCode(error, code))
}

export async function finishTask(
  context: Context,
  request: TaskRequest,
  row: BatchRow,
  { signal, note }: Pick<JobResults & Delivery, 'signal' | 'note'>,
): Promise<FinishedTask> {
  const { task, directories } = request
  const { reason = '', detail = row.note } = row.taskRows[0] ?? {}
  const tree = await resultTree(context, row)
  const results = { context, job: row.job, tree, signal }
  const logs = await executorLogs(results, task, limitExitCodes[reason])
  const found = findOutputs(request, tree)
  const errors = tree.unreturned ? [...unreturnedLines(tree.unreturned)] : []
  if (tree.unreturned?.overflow) errors.push(overflowText(tree.unreturned.overflow))
  const notes: string[] = []
  const outputs: OutputLog[][] = []
  const isSaved = tree.files.some(({ path }) => path === savedName)
  // `changes.complete` does not apply, because executors write files that are not outputs.
  const isComplete = isSaved && row.state === 'done' && errors.length === 0
  const delivery = {
    ...results,
    number: row.number,
    submittedEpochMs: row.submittedEpochMs,
    isComplete,
    note,
  }
  for (const one of found) {
    try {
      if (one.entries.length > 0) outputs.push(await deliverOutput(delivery, one, directories))
      else if (isSaved) notes.push(`output ${one.output.path} was not created`)
    } catch (error) {
      if (isTemporary(error) || signal.aborted) throw error
      errors.push(`cannot store output ${one.output.path}: ${messageOf(error)}`)
    }
  }
  if (!isSaved && (tree.files.length > 0 || row.state === 'done')) {
    errors.push(
      `not all outputs were saved; see '${context.suggest('logs', jobLabel(row), '--stream', 'stderr')}'`,
    )
  }
  if (row.state !== 'done') errors.push(`job ${jobLabel(row)} ${row.state}: ${detail}`)
  const hasFailed = reason in limitExitCodes || (reason === 'exit_code' && logs.length > 0)
  const isDelivered = isSaved && errors.length === 0
  // [ARCHIVE-6] The results may then expire.
  if (isDelivered)
    await context.client().call('PUT /v1/jobs/:id/fetched', { id: row.job, body: {} })
  return {
    state: hasFailed ? 'EXECUTOR_ERROR' : isDelivered ? 'COMPLETE' : 'SYSTEM_ERROR',
    log: { logs, outputs: outputs.flat(), system_logs: [...notes, ...errors] },
    task: { ...task, ...(task.outputs && { outputs: found.map(({ output }) => output) }) },
  }
}

/** A job that has never started has no results. */
async function resultTree({ client }: Context, row: BatchRow): Promise<ResultTree> {
  try {
    return await client().call('GET /v1/jobs/:id/tree', { id: row.job, query: { task: 0 } })
  } catch (error) {
    if (row.state === 'done' || isTemporary(error)) throw error
    return { files: [], directories: [] }
  }
}

/** @param killedCode the exit code to report if the host has ended the task at a limit */
async function executorLogs(
  { context, job, tree }: JobResults,
  { executors }: TesTask,
  killedCode: number | undefined,
): Promise<ExecutorLog[]> {
  const read = async (name: string): Promise<string> => {
    const file = tree.files.find(({ path }) => path === `${resultsName}/executors/${name}`)
    if (!file || file.sizeBytes === 0 || file.sizeBytes > tailBytesMax) return ''
    return (await buffer(resultBytes({ context, job, task: 0 }, file))).toString()
  }
  const logs: ExecutorLog[] = []
  for (const index of executors.keys()) {
    const [, code, start, end] =
      /^(\d{1,3}) (\d*) (\d*)\n$/.exec(await read(`${index}.status`)) ?? []
    if (code === undefined) break
    logs.push({
      exit_code: Number(code),
      start_time: timeText(Number(start) * 1_000),
      end_time: timeText(Number(end) * 1_000),
      stdout: await read(`${index}.stdout`),
      stderr: await read(`${index}.stderr`),
    })
  }
  if (killedCode === undefined) return logs
  const hasStopped = logs.at(-1)?.exit_code && !executors[logs.length - 1]!.ignore_error
  const killed = hasStopped || logs.length === executors.length ? logs.pop() : undefined
  return [...logs, { ...killed, exit_code: killedCode }]
}
