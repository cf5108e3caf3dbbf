// [FORWARD-6] Gives the Slurm job the outcome of its run at another site, once the results are in place.

import { appendFileSync, statSync } from 'node:fs'
import type { BatchRow } from '../../../protocol/api/batch.ts'
import type { TaskRow } from '../../../protocol/api/jobs.ts'
import { formatBytes, formatDuration, minuteMs } from '../../../protocol/base/units.ts'
import { hasCode } from '../../base/failure.ts'
import { withRejection } from '../../results/copy-back.ts'
import { openRecords } from '../../results/records.ts'
import { outputFilesOf, writeAgain } from '../../results/write-streams.ts'
import { showPhase, store, waitedMs, type Agent, type Tracked } from './forwarded.ts'
import { endProxy, requestLimit, type Proxy } from './spool.ts'

/** Slurm checks time limits every 30 s, but OverTimeLimit may postpone that. */
const timeoutMsMax = 2 * minuteMs

export async function deliver(agent: Agent, one: Tracked, proxy: Proxy, row: BatchRow) {
  const { slurm, context } = agent
  const record = openRecords(context.terminal).get(row.job)
  const [job, [task]] = [one.seen!, row.taskRows.map((known) => withRejection(known, record))]
  const { minutes } = one.stored!
  const isLost = task?.reason === 'attempts_exhausted' && (await mayRunAgain(agent, one))
  if (row.state !== 'cancelled' && (isLost || !one.hasStarted)) {
    return store(agent, one, { returning: { why: task?.detail ?? row.note } })
  }
  await restoreOutput(agent, one, row)
  await showPhase(agent, one, task?.startedEpochMs ? outcomeText(task) : 'cancelled')
  one.hasOutcome = true
  if (!task || task.state === 'cancelled') return void (await slurm.cancel(job))
  const elapsedMinutes = (context.terminal.nowEpochMs() - job.startEpochMs) / minuteMs
  if (task.reason === 'walltime') {
    if (one.since.timeout === undefined) {
      requestLimit(proxy, undefined)
      // A proxy that has been replaced is younger than the run.
      const limit = Math.min(minutes ?? Infinity, Math.max(1, Math.floor(elapsedMinutes)))
      await agent.change(one.id, `limit ${limit}`)
    }
    if (waitedMs(agent, one, 'timeout') < timeoutMsMax) return
  }
  if (!one.stored!.deliveredEpochMs)
    store(agent, one, { deliveredEpochMs: context.terminal.nowEpochMs() })
  // Dependent jobs must not start without the files.
  const isIncomplete = row.isPurged === true
  endProxy(proxy, task.state === 'done' && !isIncomplete ? 0 : Math.max(1, task.exitCode ?? 1))
}

/** The owner may have cleared the flag since the job was sent. */
async function mayRunAgain({ slurm }: Agent, one: Tracked): Promise<boolean> {
  return one.stored!.mayRequeue && (await slurm.job(one.id))?.fields.Requeue !== '0'
}

/** Slurm measures only the proxy, so the comment has the real usage. */
function outcomeText(task: TaskRow): string {
  const { site, startedEpochMs = 0, endedEpochMs = 0, cpuMs, memoryBytesPeak, reason } = task
  const duration = (ms: number): string => formatDuration(Math.max(0, Math.round(ms / 1_000)))
  return [
    `ran at ${site} for ${duration(endedEpochMs - startedEpochMs)}`,
    ...(cpuMs === undefined ? [] : [`CPU time ${duration(cpuMs)}`]),
    ...(memoryBytesPeak ? [`memory ${formatBytes(memoryBytesPeak)}`] : []),
    ...(reason !== undefined && reason !== 'exit_code' ? [task.detail ?? reason] : []),
  ].join(', ')
}

/** [FORWARD-8] Slurm empties the output files when it starts a requeued job. */
async function restoreOutput(agent: Agent, one: Tracked, row: BatchRow): Promise<void> {
  const { context } = agent
  const records = openRecords(context.terminal)
  const [{ emptied }, record] = [one.stored!, records.get(row.job)]
  if (!emptied || !record) return
  const tree = await context
    .client()
    .call('GET /v1/jobs/:id/tree', { id: row.job, query: { task: 0 } })
    .catch((error: unknown) => {
      if (!hasCode(error, 'not_found')) throw error
    })
  for (const file of tree ? outputFilesOf({ record, row, task: 0 }) : []) {
    const bytes = tree!.files
      .filter(({ path }) => file.streams.some((stream) => stream === path))
      .reduce((sum, { sizeBytes }) => sum + sizeBytes, 0)
    const status = statSync(file.target, { throwIfNoEntry: false })
    if (!status?.isFile()) continue
    if (status.size < bytes || (bytes > 0 && emptied.includes(file.streams[0]!))) {
      await writeAgain(context, file, { tree: tree!, lostBytes: bytes - status.size })
    }
    if (status.size === 0 && file.streams.includes('stderr')) {
      appendFileSync(file.target, records.takeNotes([row.job]))
    }
  }
  store(agent, one, { emptied: undefined })
}
