// Simulates the jobs that users have submitted to their home's scheduler, and the daemon's polls of
// them [NATIVE-2]. As in Slurm, a task that is released queues behind the others.

import type { JobId } from '../../../protocol/base/ids.ts'
import { formatRanges, rangesOf, rangesValues, type Ranges } from '../../../protocol/base/ranges.ts'
import type { NativeRow } from '../../../protocol/rules/jobs/native/native-job.ts'
import type { Random } from '../random.ts'
import type { EasyMachine } from '../swf/federation.ts'
import type { TraceJob } from '../swf/workload.ts'

export interface OwnTask {
  state: 'ready' | 'blocked' | 'held' | 'running' | 'exited' | 'cancelled'
  dequeue?: (() => void) | undefined
  startedMs?: number
}

export interface OwnJob {
  readonly id: JobId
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
  const unreported = new Set<OwnJob>()
  const open = new Set<OwnJob>()
  let isPollDue = false
  /** The controller responds to nothing until then. */
  let silentUntilMs = 0

  const poll = (): void => {
    isPollDue = false
    if (!machine.process) return
    if (time.now() < silentUntilMs) return report()
    for (const job of unreported) {
      const event = { kind: 'nativeObserved', job: job.id, isIncomplete: false } as const
      machine.process?.loop.push({ ...event, rows: rowsOf(job) })
    }
    unreported.clear()
  }
  const report = (...jobs: OwnJob[]): void => {
    for (const job of jobs) unreported.add(job)
    if (!isPollDue) time.after(random.between(...pollMs), poll)
    isPollDue = true
  }
  const rowsOf = ({ tasks }: OwnJob): NativeRow[] =>
    tasks.map(({ state, startedMs }, task) => ({
      tasks: formatRanges([[task, task]]),
      state,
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
    let left = job.throttle - job.tasks.filter(({ state }) => state === 'running').length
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
      time.after(job.trace.runMs, () => {
        task.state = 'exited'
        review(job)
      })
      return job.trace.runMs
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
    inState,
    submit(id: JobId, trace: TraceJob, throttle = Infinity): OwnJob {
      const tasks = Array.from({ length: trace.tasks ?? 1 }, (): OwnTask => ({ state: 'blocked' }))
      const job = { id, trace, tasks, throttle }
      open.add(job)
      review(job)
      return job
    },
    hold: (job: OwnJob, tasks: Ranges) =>
      change(job, inState(job, tasks, 'ready', 'blocked'), 'held'),
    release: (job: OwnJob, tasks: Ranges) => change(job, inState(job, tasks, 'held'), 'blocked'),
    cancel: (job: OwnJob, tasks: Ranges) =>
      change(job, inState(job, tasks, 'ready', 'blocked', 'held'), 'cancelled'),
    setThrottle(job: OwnJob, tasks: number): void {
      job.throttle = tasks
      review(job)
    },
    /** The daemon reports a job again if its tasks have changed there, and all jobs after a restart. */
    report,
    reportAll: () => report(...open),
    forget: (job: OwnJob) => void open.delete(job),
    silence(milliseconds: number): void {
      silentUntilMs = Math.max(silentUntilMs, time.now() + milliseconds)
    },
    silentMs: (): number => Math.max(0, silentUntilMs - time.now()),
  }
}
