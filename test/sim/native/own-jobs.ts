// Simulates the jobs that users have submitted to their home's scheduler, and the daemon's polls of
// them [NATIVE-2]. As in Slurm, a task that is released queues behind the others.

import type { JobId } from '../../../protocol/base/ids.ts'
import { formatRanges, rangesOf, rangesValues, type Ranges } from '../../../protocol/base/ranges.ts'
import type { NativeRow } from '../../../protocol/rules/jobs/native/native-job.ts'
import type { Random } from '../random.ts'
import type { EasyMachine } from '../swf/federation.ts'
import { runMsOf, type TraceJob } from '../swf/workload.ts'

/** What each of the agent's commands does once the controller executes it. */
export interface Placeholder {
  observe(tasks: Ranges): Ranges
  claim(tasks: Ranges): Ranges
  /** Replaces `claim` if that waits for more than a command. */
  awaitClaim?(tasks: Ranges, then: (held: Ranges) => void): void
  release(tasks: Ranges): void
  /** Updates the agent's record at once. Returns false if `release` is still needed. */
  releaseLocally?(): boolean
  /** [NATIVE-16] Replaces `release` if a claim pauses the entire array. */
  resume?(away: Ranges): void
  throttle(tasks: number): void
  finish(tasks: Ranges): void
  /** The daemon has received a report of the agent. */
  reported?(): void
  close(): void
}

export interface OwnTask {
  state: 'ready' | 'blocked' | 'held' | 'paused' | 'proxy' | 'running' | 'exited' | 'cancelled'
  dequeue?: (() => void) | undefined
  startedMs?: number
}

export interface OwnJob {
  /** The daemon's job, or for overflow a function that is called after each change. */
  readonly follower: JobId | (() => void)
  readonly trace: TraceJob
  readonly tasks: readonly OwnTask[]
  /** The limit on concurrent tasks that the scheduler has now. */
  throttle: number
}

export type OwnJobs = ReturnType<typeof openOwnJobs>

const pollMs = [1_000, 10_000] as const

export function openOwnJobs(
  machine: EasyMachine,
  random: Random,
  started: (job: OwnJob, task: number) => void,
) {
  const { time } = machine.world
  const unreported = new Map<JobId, OwnJob>()
  const open = new Set<OwnJob>()
  let isPollDue = false
  /** The controller responds to nothing until then. */
  let silentUntilMs = 0
  let bootEpochMs = 0

  const poll = (): void => {
    isPollDue = false
    if (!machine.process) return
    if (time.now() < silentUntilMs) return report()
    for (const [id, job] of unreported) {
      const event = { kind: 'nativeObserved', job: id, isIncomplete: false } as const
      machine.process?.loop.push({ ...event, rows: rowsOf(job) })
    }
    unreported.clear()
  }
  const report = (...jobs: OwnJob[]): void => {
    for (const job of jobs) {
      if (typeof job.follower === 'function') job.follower()
      else unreported.set(job.follower, job)
    }
    if (unreported.size === 0) return
    if (!isPollDue) time.after(random.between(...pollMs), poll)
    isPollDue = true
  }
  const rowsOf = ({ tasks }: OwnJob): NativeRow[] =>
    tasks.map(({ state, startedMs }, task) => ({
      tasks: formatRanges([[task, task]]),
      state: state === 'proxy' ? 'running' : state === 'paused' ? 'ready' : state,
      ...(startedMs !== undefined && { started_ms: startedMs }),
      ...(state === 'exited' && { exit_code: 0 }),
    }))

  const set = (task: OwnTask, state: OwnTask['state']): void => {
    const { dequeue } = task
    task.state = state
    task.dequeue = undefined
    dequeue?.()
  }
  /** Queues the first tasks that the array's limit allows, and withdraws the others. */
  const review = (job: OwnJob): void => {
    let left =
      job.throttle -
      job.tasks.filter(({ state }) => state === 'running' || state === 'proxy').length
    for (const [number, task] of job.tasks.entries()) {
      if (task.state !== 'ready' && task.state !== 'blocked') continue
      if (left-- <= 0) set(task, 'blocked')
      else if (task.state === 'blocked') enqueue(job, number)
    }
    report(job)
  }
  const enqueue = (job: OwnJob, number: number): void => {
    const task = job.tasks[number]!
    task.state = 'ready'
    const dequeue = machine.scheduler.submitNative({ ...job.trace, guest: false }, () => {
      Object.assign(task, { state: 'running', dequeue: undefined, startedMs: time.now() })
      started(job, number)
      report(job)
      time.after(runMsOf(job.trace, number), () => {
        task.state = 'exited'
        review(job)
      })
      return runMsOf(job.trace, number)
    })
    if (task.state === 'ready') task.dequeue = dequeue
  }
  const inState = (job: OwnJob, tasks: Ranges, ...states: OwnTask['state'][]): Ranges =>
    rangesOf([...rangesValues(tasks)].filter((task) => states.includes(job.tasks[task]!.state)))
  const change = (job: OwnJob, tasks: Ranges, state: OwnTask['state']): void => {
    for (const task of rangesValues(tasks)) set(job.tasks[task]!, state)
    review(job)
  }

  return {
    submit(follower: OwnJob['follower'], trace: TraceJob, throttle = Infinity): OwnJob {
      const tasks = Array.from({ length: trace.tasks ?? 1 }, (): OwnTask => ({ state: 'blocked' }))
      const job = { follower, trace, tasks, throttle }
      open.add(job)
      review(job)
      return job
    },
    placeholderOf: (job: OwnJob): Placeholder => ({
      observe: (tasks) => inState(job, tasks, 'ready'),
      claim(tasks) {
        change(job, inState(job, tasks, 'ready', 'blocked'), 'held')
        return inState(job, tasks, 'held')
      },
      release: (tasks) => change(job, inState(job, tasks, 'held'), 'blocked'),
      throttle(tasks) {
        job.throttle = tasks
        review(job)
      },
      finish: (tasks) => change(job, inState(job, tasks, 'ready', 'blocked', 'held'), 'cancelled'),
      reported: () => report(job),
      close: () => void open.delete(job),
    }),
    /** As in PBS, the commands apply to all pending tasks, except for a deletion. */
    pausesOf(job: OwnJob): Partial<Placeholder> {
      const all: Ranges = [[0, job.tasks.length - 1]]
      return {
        observe: (tasks) => inState(job, tasks, 'ready', 'paused'),
        claim(tasks) {
          change(job, inState(job, all, 'ready', 'blocked'), 'paused')
          return inState(job, tasks, 'paused')
        },
        resume(away) {
          change(job, inState(job, away, 'paused'), 'cancelled')
          change(job, inState(job, all, 'paused'), 'blocked')
        },
        throttle: () => undefined,
        finish: () => change(job, inState(job, all, 'paused'), 'cancelled'),
      }
    },
    startProxy: (job: OwnJob, tasks: Ranges) =>
      change(job, inState(job, tasks, 'ready', 'blocked'), 'proxy'),
    /** `blocked` requeues the tasks. */
    endProxy: (job: OwnJob, tasks: Ranges, state: 'blocked' | 'exited') =>
      change(job, inState(job, tasks, 'proxy'), state),
    /** The daemon reports a job again if its tasks have changed there, and all jobs after a restart. */
    report,
    reportAll: () => report(...open),
    silence(milliseconds: number): void {
      silentUntilMs = Math.max(silentUntilMs, time.now() + milliseconds)
    },
    /** The controller starts again at the end of its silence. */
    restart: (): void => void (bootEpochMs = silentUntilMs),
    bootEpochMs: (): number => bootEpochMs,
    silentMs: (): number => Math.max(0, silentUntilMs - time.now()),
  }
}
