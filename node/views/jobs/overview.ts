// Keeps an index of jobs and tasks: how many tasks of each job are in which state, and all jobs by
// time of submission. The loop passes each write before it is applied. So a list costs only what it
// shows, however many tasks there are.
//
// Invariant: what it says is what a count of the records would say (test/sim/checks/check-index.ts).

import type { JobId } from '../../../protocol/base/ids.ts'
import type { Tables, Write } from '../../../protocol/base/tables.ts'
import type { HomeTask, Job } from '../../../protocol/machine/model/home-records.ts'
import { taskKey } from '../../../protocol/machine/model/tables.ts'
import { get } from '../../loop/tables.ts'
import { openKeptLists, type KeptLists } from './cached-lists.ts'

export type TaskState = HomeTask['state']
export type TaskCounts = Readonly<Record<TaskState, number>>

/** Tasks that a host has, by what they do there. */
export const activeStates = ['queued', 'held', 'running', 'suspended', 'returning'] as const
export type ActiveState = (typeof activeStates)[number]
export type Place = 'home' | 'away'

export interface JobCounts {
  readonly states: TaskCounts
  /** The task with the smallest number of those that failed. */
  readonly failed: HomeTask | undefined
}

/** Of tasks whose processor time was measured. */
export interface Used {
  readonly tasks: number
  readonly cpuMs: number
  readonly ranMs: number
  readonly memoryBytesPeak: number
}

interface Entry {
  /** Task records of the job, and its own record. */
  records: number
  readonly states: Record<TaskState, number>
  /** Undefined: none has failed; NaN: it has to be looked up. */
  firstFailed: number | undefined
  /** Numbers of tasks that failed, or that a host has. */
  readonly telling: Set<number>
  /** Its peak is NaN when it has to be looked up. */
  used: Used
}

export interface Overview {
  readonly lists: KeptLists
  /** Before the writes are applied to the tables. */
  writing(writes: readonly Write[]): void
  countsOf(job: JobId): JobCounts
  /** Numbers of tasks that failed or have not ended at their host, in no order. */
  tellingOf(job: JobId): ReadonlySet<number>
  usedOf(job: JobId): Used
  /** Ids by time of submission, the newest first; of the same time by id. */
  newestFirst(): Iterable<JobId>
  /** Ids of jobs that have not ended. */
  open(): ReadonlySet<JobId>
  active(state: ActiveState, place: Place): number
}

/** Finds the index of given tables. */
const overviews = new WeakMap<Tables, Overview>()

/** Undefined for tables without a loop. */
export function overviewOf(tables: Tables): Overview | undefined {
  return overviews.get(tables)
}

const noTasks = (): Record<TaskState, number> => ({
  queued: 0,
  running: 0,
  returning: 0,
  done: 0,
  failed: 0,
  cancelled: 0,
  waiting: 0,
})

function activeState({ state, report }: HomeTask): ActiveState | undefined {
  if (state === 'queued') return report?.halt === 'held' ? 'held' : 'queued'
  if (state === 'running') return report?.halt === 'suspended' ? 'suspended' : 'running'
  return state === 'returning' ? state : undefined
}

const nothingUsed: Used = { tasks: 0, cpuMs: 0, ranMs: 0, memoryBytesPeak: 0 }

/** What tasks used, by their records. */
export function usedBy(tasks: readonly HomeTask[]): Used {
  return tasks.reduce((all, task) => withTask(all, task, 1), nothingUsed)
}

function withTask(used: Used, { report }: HomeTask, by: 1 | -1): Used {
  if (report?.cpu_ms === undefined) return used
  const ranMs = Math.max(0, report.ended_ms - report.started_ms)
  const peak = (report.memory_kib ?? 0) * 1_024
  const { memoryBytesPeak: most } = used
  return {
    tasks: used.tasks + by,
    cpuMs: used.cpuMs + by * report.cpu_ms,
    ranMs: used.ranMs + by * ranMs,
    memoryBytesPeak: by === 1 ? Math.max(most, peak) : peak > 0 && peak === most ? NaN : most,
  }
}

/** What a task has used stays the same while its results come back. */
function isSameUse(old: HomeTask['report'], now: HomeTask['report']): boolean {
  return (
    old === now ||
    (old?.cpu_ms === now?.cpu_ms &&
      old?.memory_kib === now?.memory_kib &&
      old?.started_ms === now?.started_ms &&
      old?.ended_ms === now?.ended_ms)
  )
}

export function isTelling({ state }: HomeTask): boolean {
  return state !== 'waiting' && state !== 'done' && state !== 'cancelled'
}

/** Counts the tasks of a job without the index. */
export function countTasks(tasks: readonly HomeTask[]): JobCounts {
  const states = noTasks()
  for (const { state } of tasks) states[state]++
  return { states, failed: tasks.find(({ state }) => state === 'failed') }
}

/** Counts the records that are there, and then every change. */
export function openOverview(tables: Tables, own: string): Overview {
  const entries = new Map<JobId, Entry>()
  const order: Pick<Job, 'id' | 'submittedEpochMs'>[] = []
  const open = new Set<JobId>()
  const active = new Map<string, number>()
  const lists = openKeptLists(tables)

  const entryOf = (job: JobId): Entry => {
    let entry = entries.get(job)
    if (!entry) {
      entries.set(
        job,
        (entry = {
          records: 0,
          states: noTasks(),
          firstFailed: undefined,
          telling: new Set(),
          used: nothingUsed,
        }),
      )
    }
    return entry
  }

  const countTask = (task: HomeTask, by: 1 | -1): void => {
    const entry = entryOf(task.job)
    entry.states[task.state] += by
    entry.records += by
    if (by === -1) entry.telling.delete(task.task)
    else if (isTelling(task)) entry.telling.add(task.task)
    const shown = activeState(task)
    if (shown) {
      const key = `${shown}/${task.host === own ? 'home' : 'away'}`
      active.set(key, (active.get(key) ?? 0) + by)
    }
    if (task.state !== 'failed') return
    if (by === 1) entry.firstFailed = Math.min(entry.firstFailed ?? Infinity, task.task)
    else if (entry.states.failed === 0) entry.firstFailed = undefined
    else if (entry.firstFailed === task.task) entry.firstFailed = NaN
  }

  const noteJob = (old: Job | undefined, now: Job | undefined): void => {
    const { id } = (now ?? old)!
    if (!old && now) {
      order.splice(placeOf(order, now), 0, { id, submittedEpochMs: now.submittedEpochMs })
    }
    if (old && !now) order.splice(placeOf(order, old), 1)
    if (now && now.state.kind !== 'ended') open.add(id)
    else open.delete(id)
    entryOf(id).records += Number(now !== undefined) - Number(old !== undefined)
  }

  const forget = (job: JobId): void => {
    if (entries.get(job)?.records === 0) entries.delete(job)
  }

  const writing = (writes: readonly Write[]): void => {
    lists.writing(writes)
    for (const { table, key, value } of writes) {
      if (table === 'jobs') {
        const old = get(tables, 'jobs', key)
        if (old || value !== undefined) noteJob(old, value as Job | undefined)
        forget(key as JobId)
      } else if (table === 'homeTasks') {
        const [old, now] = [get(tables, 'homeTasks', key), value as HomeTask | undefined]
        const job = (now ?? old)?.job
        if (job === undefined) continue
        if (old) countTask(old, -1)
        if (now) countTask(now, 1)
        if (!isSameUse(old?.report, now?.report)) {
          const entry = entryOf(job)
          if (old) entry.used = withTask(entry.used, old, -1)
          if (now) entry.used = withTask(entry.used, now, 1)
        }
        forget(job)
      }
    }
  }

  for (const job of (tables.get('jobs') ?? new Map()).values()) noteJob(undefined, job as Job)
  for (const task of (tables.get('homeTasks') ?? new Map()).values() as Iterable<HomeTask>) {
    countTask(task, 1)
    const entry = entryOf(task.job)
    entry.used = withTask(entry.used, task, 1)
  }

  /** Seldom: where the largest one has gone. */
  const tasksOf = (job: JobId): HomeTask[] =>
    [
      ...((tables.get('homeTasks') ?? new Map<string, unknown>()).values() as Iterable<HomeTask>),
    ].filter((task) => task.job === job)

  const firstFailed = (job: JobId, entry: Entry): HomeTask | undefined => {
    if (entry.firstFailed === undefined) return undefined
    if (Number.isNaN(entry.firstFailed)) {
      entry.firstFailed = Infinity
      for (const task of entry.telling) {
        if (task > entry.firstFailed) continue
        const { state } = get(tables, 'homeTasks', taskKey(job, task))!
        if (state === 'failed') entry.firstFailed = task
      }
    }
    return get(tables, 'homeTasks', taskKey(job, entry.firstFailed))
  }

  const overview: Overview = {
    lists,
    writing,
    countsOf(job) {
      const entry = entries.get(job)
      return entry
        ? { states: entry.states, failed: firstFailed(job, entry) }
        : { states: noTasks(), failed: undefined }
    },
    tellingOf: (job) => entries.get(job)?.telling ?? new Set(),
    usedOf(job) {
      const entry = entries.get(job)
      if (entry && Number.isNaN(entry.used.memoryBytesPeak)) entry.used = usedBy(tasksOf(job))
      return entry?.used ?? nothingUsed
    },
    *newestFirst() {
      for (let at = order.length - 1; at >= 0; at--) yield order[at]!.id
    },
    open: () => open,
    active: (state, place) => active.get(`${state}/${place}`) ?? 0,
  }
  overviews.set(tables, overview)
  return overview
}

/** The index of a job in the order from the oldest to the newest. */
function placeOf(
  order: readonly Pick<Job, 'id' | 'submittedEpochMs'>[],
  job: Pick<Job, 'id' | 'submittedEpochMs'>,
): number {
  let [low, high] = [0, order.length]
  while (low < high) {
    const middle = (low + high) >>> 1
    const one = order[middle]!
    const isBefore =
      one.submittedEpochMs < job.submittedEpochMs ||
      (one.submittedEpochMs === job.submittedEpochMs && one.id > job.id)
    if (isBefore) low = middle + 1
    else high = middle
  }
  return low
}
