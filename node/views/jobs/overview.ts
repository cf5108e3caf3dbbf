// Maintains an index of the resident jobs and tasks: the number of tasks of each job by state, and the
// jobs by submission time. The loop passes each write here before applying it. The cost of a list thus
// depends on its rows and not on the number of tasks.
//
// Invariant: the index equals a count of the records (test/sim/checks/check-index.ts).

import type { JobId } from '../../../protocol/base/ids.ts'
import { rangesSize, rangesValues } from '../../../protocol/base/ranges.ts'
import type { Tables, Write } from '../../../protocol/base/tables.ts'
import { taskRecordsOf } from '../../../protocol/machine/home/archive/job-records.ts'
import {
  nothingUsed,
  resultBytesOf,
  usedBy,
  withTask,
} from '../../../protocol/machine/home/archive/task-totals.ts'
import {
  isProfiled,
  profileTasksMin,
  tallyProfile,
  type ProfileTally,
} from '../../../protocol/machine/home/archive/usage-profile.ts'
import { hasWaiting } from '../../../protocol/machine/home/users/queues.ts'
import type { TaskUsage } from '../../../protocol/machine/model/archive-records.ts'
import type { HomeTask, Job } from '../../../protocol/machine/model/home-records.ts'
import { taskKey, type CoreTables } from '../../../protocol/machine/model/tables.ts'
import type { UsageProfile } from '../../../protocol/rules/jobs/usage/usage-summary.ts'
import { get, resident, viewOf } from '../../loop/tables.ts'
import { addCount } from '../../system/add-count.ts'
import { openCachedLists, type CachedLists } from './cached-lists.ts'
import { openJobOrder, type JobOrder } from './lists/job-order.ts'
import { delayOf, shownState } from './task-row.ts'

type TaskState = HomeTask['state']
export type TaskCounts = Readonly<Record<TaskState, number>>

/** The states of a task that is at a host. */
export const activeStates = ['queued', 'held', 'running', 'suspended', 'returning'] as const
type ActiveState = (typeof activeStates)[number]
export type Place = 'home' | 'away'

export interface JobCounts {
  readonly states: TaskCounts
  /** The failed task with the lowest number. */
  readonly failed: HomeTask | undefined
  /** The queued task with the lowest number that its host cannot start. */
  readonly delayed?: HomeTask | undefined
  /** The queued tasks that are held, and the running ones that are suspended. Absent if 0. */
  readonly held?: number
  readonly suspended?: number
}

interface Entry {
  /** Number of the job's task records, plus its own record. */
  records: number
  user: string
  readonly states: Record<TaskState, number>
  /** Undefined if no task has failed; NaN if the value must be recomputed. */
  firstFailed: number | undefined
  /** Numbers of the tasks that have failed or are at a host. */
  readonly failedOrActive: Set<number>
  /** Numbers of the delayed tasks. Most jobs never have any. */
  delayed?: Set<number>
  held?: number
  suspended?: number
  /** Its peak is NaN if it must be recomputed. */
  used: TaskUsage
  /** Built on the first request, and discarded if one of its tasks changes. */
  tally?: ProfileTally | undefined
}

export interface Overview {
  readonly lists: CachedLists
  /** Must be called before the writes are applied to the tables. */
  writing(writes: readonly Write[]): void
  countsOf(job: JobId): JobCounts
  /** Returns the numbers of the tasks that have failed or are still at a host, unordered. */
  failedOrActiveOf(job: JobId): ReadonlySet<number>
  usedOf(job: JobId): TaskUsage
  profileOf(job: JobId): UsageProfile
  readonly order: Omit<JobOrder, 'note'>
  /** Returns the user names under which a key has signed resident jobs. */
  usersOf(key: string): Iterable<string>
  /** Returns the size of the results of the resident jobs of a user, or of all users. */
  resultBytesOf(user: string | undefined): number
  /** Returns the sum of the input sizes of a user's open jobs. */
  inputBytesOf(user: string): number
  /** Returns the number of unplaced tasks that are eligible for placement. */
  waitingTasks(): number
  active(state: ActiveState, place: Place): number
}

/** The index of each set of tables. */
const overviews = new WeakMap<Tables, Overview>()

/** Returns undefined for tables that do not belong to a loop. */
export function overviewOf(tables: Tables): Overview | undefined {
  return overviews.get(tables)
}

/** For tables that do not belong to a loop, the result is valid until the next write. */
export function overviewFor(tables: Tables): Overview {
  return overviews.get(tables) ?? indexOf(tables, '')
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

/** A task's usage does not change while its results are being returned. */
function isSameUse(old: HomeTask['report'], now: HomeTask['report']): boolean {
  return (
    old === now ||
    (old?.cpu_ms === now?.cpu_ms &&
      old?.memory_kib === now?.memory_kib &&
      old?.started_ms === now?.started_ms &&
      old?.ended_ms === now?.ended_ms)
  )
}

export function isFailedOrActive({ state }: HomeTask): boolean {
  return state !== 'waiting' && state !== 'done' && state !== 'cancelled'
}

/** Counts the tasks of a job without the index. */
export function countTasks(tasks: readonly HomeTask[]): JobCounts {
  const states = noTasks()
  for (const { state } of tasks) states[state]++
  const delayed = tasks.find((task) => delayOf(task) !== undefined)
  const failed = tasks.find(({ state }) => state === 'failed')
  const [held, suspended] = ['held', 'suspended'].map(
    (state) => tasks.filter((task) => shownState(task) === state).length,
  )
  return {
    states,
    failed,
    ...(delayed && { delayed }),
    ...(held && { held }),
    ...(suspended && { suspended }),
  }
}

/** Builds the index from the existing records. It is then updated on every write. */
export function openOverview(tables: Tables, own: string): Overview {
  const overview = indexOf(tables, own)
  overviews.set(tables, overview)
  return overview
}

function indexOf(tables: Tables, own: string): Overview {
  const entries = new Map<JobId, Entry>()
  const order = openJobOrder()
  /** By key and user: the number of jobs. */
  const signers = new Map<string, Map<string, number>>()
  const resultBytes = new Map<string | undefined, number>()
  const inputBytes = new Map<string, number>()
  const active = new Map<string, number>()
  let waitingTasks = 0
  const lists = openCachedLists(tables)

  const entryOf = (job: JobId): Entry => {
    let entry = entries.get(job)
    if (!entry) {
      entries.set(
        job,
        (entry = {
          records: 0,
          user: '',
          states: noTasks(),
          firstFailed: undefined,
          failedOrActive: new Set(),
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
    if (by === -1) entry.failedOrActive.delete(task.task)
    else if (isFailedOrActive(task)) entry.failedOrActive.add(task.task)
    if (by === -1) entry.delayed?.delete(task.task)
    else if (delayOf(task) !== undefined) (entry.delayed ??= new Set()).add(task.task)
    const bytes = by * resultBytesOf(task)
    if (bytes !== 0) for (const user of [entry.user, undefined]) addCount(resultBytes, user, bytes)
    const shown = shownState(task)
    if (shown === 'held' || shown === 'suspended') entry[shown] = (entry[shown] ?? 0) + by
    if (activeStates.some((state) => state === shown)) {
      addCount(active, `${shown}/${task.host === own ? 'home' : 'away'}`, by)
    }
    if (task.state !== 'failed') return
    if (by === 1) entry.firstFailed = Math.min(entry.firstFailed ?? Infinity, task.task)
    else if (entry.states.failed === 0) entry.firstFailed = undefined
    else if (entry.firstFailed === task.task) entry.firstFailed = NaN
  }

  const noteJob = (old: Job | undefined, now: Job | undefined): void => {
    const { id } = (now ?? old)!
    order.note(old, now)
    waitingTasks += waitingOf(now) - waitingOf(old)
    const bytes = inputBytesOf(now) - inputBytesOf(old)
    if (bytes !== 0) addCount(inputBytes, (now ?? old)!.user, bytes)

    if (now) entryOf(id).user = now.user
    entryOf(id).records += Number(now !== undefined) - Number(old !== undefined)
  }

  const countNote = ({ document: { key, user } }: CoreTables['jobNotes'], by: 1 | -1): void => {
    const users = signers.get(key) ?? signers.set(key, new Map()).get(key)!
    addCount(users, user, by)
    if (users.size === 0) signers.delete(key)
  }

  const evict = (job: JobId): void => {
    if (entries.get(job)?.records === 0) entries.delete(job)
  }

  const writing = (writes: readonly Write[]): void => {
    lists.writing(writes)
    // The results of a task count for the user of its job.
    for (const { table, key, value } of writes) {
      if (table !== 'jobs') continue
      const old = resident(tables, 'jobs', key)
      if (old || value !== undefined) noteJob(old, value as Job | undefined)
      evict(key as JobId)
    }
    for (const { table, key, value } of writes) {
      if (table === 'jobNotes') {
        const old = resident(tables, 'jobNotes', key)
        if (old) countNote(old, -1)
        if (value !== undefined) countNote(value as CoreTables['jobNotes'], 1)
      } else if (table === 'homeTasks') {
        const [old, now] = [resident(tables, 'homeTasks', key), value as HomeTask | undefined]
        const job = (now ?? old)?.job
        if (job === undefined) continue
        if (old) countTask(old, -1)
        if (now) countTask(now, 1)
        if (old && isProfiled(old)) entryOf(job).tally = undefined
        else if (now) entryOf(job).tally?.add(now)
        if (!isSameUse(old?.report, now?.report)) {
          const entry = entryOf(job)
          if (old) entry.used = withTask(entry.used, old, -1)
          if (now) entry.used = withTask(entry.used, now, 1)
        }
        evict(job)
      }
    }
  }

  const view = viewOf(tables)
  const jobs = Array.from(view.entries('jobs'), ([, job]) => job)
  for (const job of jobs.sort((a, b) => a.submittedEpochMs - b.submittedEpochMs))
    noteJob(undefined, job)
  for (const [, note] of view.entries('jobNotes')) countNote(note, 1)
  for (const task of (tables.get('homeTasks') ?? new Map()).values() as Iterable<HomeTask>) {
    countTask(task, 1)
    const entry = entryOf(task.job)
    entry.used = withTask(entry.used, task, 1)
  }

  const firstFailed = (job: JobId, entry: Entry): HomeTask | undefined => {
    if (entry.firstFailed === undefined) return undefined
    if (Number.isNaN(entry.firstFailed)) {
      entry.firstFailed = Infinity
      for (const task of entry.failedOrActive) {
        if (task > entry.firstFailed) continue
        const { state } = get(tables, 'homeTasks', taskKey(job, task))!
        if (state === 'failed') entry.firstFailed = task
      }
    }
    return get(tables, 'homeTasks', taskKey(job, entry.firstFailed))
  }

  return {
    lists,
    writing,
    countsOf(job) {
      const entry = entries.get(job)
      if (!entry) {
        const { states, failed: [[first] = []] = [] } = get(tables, 'archivedJobs', job) ?? {}
        const failed =
          first === undefined ? undefined : get(tables, 'homeTasks', taskKey(job, first))
        return { states: { ...noTasks(), ...states }, failed }
      }
      let number = Infinity
      for (const task of entry.delayed ?? []) number = Math.min(number, task)
      const delayed = number < Infinity && get(tables, 'homeTasks', taskKey(job, number))
      const { states, held, suspended } = entry
      return {
        states,
        failed: firstFailed(job, entry),
        ...(delayed && { delayed }),
        ...(held && { held }),
        ...(suspended && { suspended }),
      }
    },
    failedOrActiveOf: (job) =>
      entries.get(job)?.failedOrActive ??
      new Set(rangesValues(get(tables, 'archivedJobs', job)?.failed ?? [])),
    usedOf(job) {
      const entry = entries.get(job)
      if (entry && Number.isNaN(entry.used.memoryBytesPeak))
        entry.used = usedBy(taskRecordsOf(viewOf(tables), job))
      return entry?.used ?? get(tables, 'archivedJobs', job)?.used ?? nothingUsed
    },
    profileOf(job) {
      const entry = entries.get(job)
      const known = entry ? entry.tally?.profile() : get(tables, 'archivedJobs', job)?.profile
      if (known) return known
      const tally = tallyProfile(viewOf(tables), job)
      if (entry && get(tables, 'jobs', job)!.total >= profileTasksMin) entry.tally = tally
      return tally.profile()
    },
    order,
    usersOf: (key) => signers.get(key)?.keys() ?? [],
    resultBytesOf: (user) => resultBytes.get(user) ?? 0,
    inputBytesOf: (user) => inputBytes.get(user) ?? 0,
    waitingTasks: () => waitingTasks,
    active: (state, place) => active.get(`${state}/${place}`) ?? 0,
  }
}

function waitingOf(job: Job | undefined): number {
  return job && hasWaiting(job) ? rangesSize(job.waiting) : 0
}

/** The inputs of a job are released when it finishes. */
function inputBytesOf(job: Job | undefined): number {
  return job?.state.kind === 'ended' ? 0 : (job?.inputBytes ?? 0)
}
