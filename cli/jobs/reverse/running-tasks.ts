// Finds the running tasks to which a reverse forwarding applies: those of one job, or those of the
// user's jobs whose name matches a pattern, including jobs that are submitted later.

import type { JobDetail } from '../../../protocol/api/jobs.ts'
import { toHex } from '../../../protocol/base/crypto.ts'
import type { Context } from '../../base/command.ts'
import { hasCode } from '../../base/failure.ts'
import { openUser } from '../../base/user-key.ts'
import { allJobs } from '../job-filter.ts'
import { localJob, type JobHome, type JobReader } from '../job-home.ts'
import { taskRowsOf } from '../task-rows.ts'

export interface RunningTask {
  readonly home: JobReader & Pick<JobHome, 'job' | 'site'>
  readonly task: number
  readonly host: string
}

/** Returns undefined once no further task can start. */
export type FindTasks = () => Promise<readonly RunningTask[] | undefined>

/** @param tasks ranges; by default all tasks */
export function tasksOfJob(home: JobHome, tasks: string | undefined): FindTasks {
  return async () => {
    const detail = await home.status()
    return detail.endedEpochMs === undefined ? runningOf(home, detail, tasks) : undefined
  }
}

export function tasksByName(
  context: Context,
  like: string,
  note: (text: string) => void,
): FindTasks {
  const { signer } = openUser(context.terminal)
  const isToken = context.terminal.credentials?.key instanceof Uint8Array
  const owner = toHex(signer.key.publicKey)
  const read = async (job: string): Promise<readonly RunningTask[]> => {
    const home = { ...localJob(context.client(), job), job, site: '' }
    const detail = await home.status()
    // The holder of a token, such as a portal or a host, chooses the names of its jobs.
    if (isToken || (detail.token ?? detail.parent) === undefined) return runningOf(home, detail)
    note(`ignoring job ${job}, which a token has submitted; specify its id instead of --name`)
    return []
  }
  /** By the job's summary, so that its tasks are read only after a change. */
  let known = new Map<string, readonly RunningTask[]>()
  return async () => {
    const current: typeof known = new Map()
    for (const { job, tasks, sites } of await allJobs(context, { state: 'open', like, owner })) {
      if (tasks.running === 0) continue
      const key = JSON.stringify([job, tasks, sites])
      current.set(key, known.get(key) ?? (await read(job).catch(ignorePurged)))
    }
    known = current
    return [...current.values()].flat()
  }
}

function ignorePurged(error: unknown): readonly RunningTask[] {
  if (hasCode(error, 'not_found')) return []
  throw error
}

async function runningOf(
  home: RunningTask['home'],
  detail: JobDetail,
  tasks?: string,
): Promise<RunningTask[]> {
  const shown = detail.taskRows.filter(({ state }) => state === 'running')
  const isComplete = tasks === undefined && shown.length >= detail.tasks.running
  const rows = isComplete ? shown : await taskRowsOf(home, detail, tasks)
  return rows.flatMap(({ task, state, site }) =>
    state === 'running' ? [{ home, task, host: site }] : [],
  )
}
