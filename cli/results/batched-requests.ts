// [COMMIT-5] Sends the requests for the tasks of one job together.

import { tasksPerRequestMax, type ResultTree } from '../../protocol/api/batch.ts'
import type { Context } from '../base/command.ts'
import { hasCode } from '../base/failure.ts'
import { noteContent } from './download-results.ts'
import { inBatches } from './open-jobs.ts'

/** A report does not wait for the results of the next task, which may be large. */
const reportDelayMs = 250
/** The run of an older tree may have been discarded meanwhile. */
const treeAgeMsMax = 1_000

/**
 * Returns a function that fetches a task's tree, together with those of the next tasks.
 *
 * @param order the tasks whose trees may be needed
 */
export function openTrees(context: Context, job: string, order: readonly number[]) {
  const client = context.client()
  let fetched = new Map<number, ResultTree | undefined>()
  let fetchedEpochMs = 0
  /** Since the last request. Slow tasks would leave most of a larger response unused. */
  let used = tasksPerRequestMax
  const fetchFrom = async (first: number): Promise<void> => {
    const at = order.indexOf(first)
    const count = Math.min(2 * used, tasksPerRequestMax)
    const query = { tasks: [first, ...order.slice(at + 1, at + count)] }
    used = 0
    try {
      const { tasks, contents } = await client.call('GET /v1/jobs/:id/trees', { id: job, query })
      fetchedEpochMs = context.terminal.nowEpochMs()
      fetched = new Map(tasks.map(({ task, tree }) => [task, tree]))
      for (const file of tasks.flatMap(({ tree }) => tree?.files ?? [])) {
        const content = contents[file.digest]
        if (content !== undefined) noteContent(file, Buffer.from(content, 'base64'))
      }
    } catch (error) {
      // The job has been purged meanwhile.
      if (!hasCode(error, 'not_found')) throw error
    }
  }
  return async (task: number): Promise<ResultTree | undefined> => {
    if (Math.abs(context.terminal.nowEpochMs() - fetchedEpochMs) > treeAgeMsMax) fetched.clear()
    if (!fetched.has(task)) await fetchFrom(task)
    used++
    return (
      fetched.get(task) ??
      client
        .call('GET /v1/jobs/:id/tree', { id: job, query: { task } })
        .catch((error: unknown): undefined => {
          if (!hasCode(error, 'not_found')) throw error
        })
    )
  }
}

/** Reports commits in the background. `flush` must follow, and throws if any report has failed. */
export function openCommits(context: Context, job: string) {
  const waiting: number[] = []
  let sent = Promise.resolve()
  let hasEnded = false
  let timer: NodeJS.Timeout | undefined
  const report = async (tasks: readonly number[]): Promise<void> => {
    const request = { id: job, body: { tasks } }
    ;({ hasEnded } = await context.client().call('PUT /v1/jobs/:id/commits', request))
  }
  const flush = (): Promise<void> => {
    clearTimeout(timer)
    timer = undefined
    for (const tasks of inBatches(waiting.splice(0), tasksPerRequestMax))
      sent = sent.then(() => report(tasks))
    return sent
  }
  return {
    flush,
    /** Returns whether the job is known to have ended with the last report. */
    hasEnded: () => hasEnded,
    add(task: number): void {
      waiting.push(task)
      timer ??= setTimeout(() => void flush().catch(() => undefined), reportDelayMs)
    },
  }
}
