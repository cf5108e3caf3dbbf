// The batch scheduler of a simulated site that replays a workload: first come first served, guests
// last, with EASY backfill through the embedded executor's function, or with Slurm's. A task runs as long as its job
// did in the log, and the scheduler records each start and end. Native jobs bypass the daemon,
// which sees them only in the capacity and in estimates.
//
// Invariant: no more cores are in use than exist, and no task of a tag is started twice.

import { startable } from '../../../node/scheduler/embedded/backfill.ts'
import type { TrancheId } from '../../../protocol/base/ids.ts'
import { parseRanges, rangesHave, type Ranges } from '../../../protocol/base/ranges.ts'
import type { ObservedTask } from '../../../protocol/machine/model/events.ts'
import type { BatchScheduler, Size, Submission } from '../site/batch-scheduler.ts'
import { limitMs, simulatedGates } from '../site/gates.ts'
import type { VirtualTime } from '../virtual-time.ts'
import { backfilled } from './conservative-backfill.ts'

export interface EasyOptions {
  readonly time: VirtualTime
  readonly size: Size
  /** The task's run time if it is not terminated. */
  readonly runMs: (submission: Submission, task: number) => number
  readonly started: (submission: Submission, nowMs: number, task: number) => void
  readonly ended: (submission: Submission, nowMs: number, task: number, how: How) => void
  /** Whether a maintenance reservation keeps these tasks pending, although cores are free. */
  readonly isReserved?: (submission: Submission) => boolean
  /** Backfill delays no waiting job, instead of only the first. */
  readonly reservesForAll?: boolean
  /** Whether the scheduler rejects the daemon's submissions, and whether their tasks exit with 127. */
  readonly refuses?: () => boolean
  readonly failsAtOnce?: () => boolean
  /** Default: `last`, behind all of the site's own jobs. */
  readonly guests?: GuestOrder
  /** [BID-15] Whether the daemon may test requests. */
  readonly testsRequests?: boolean
}

export type GuestOrder = 'last' | 'in order'

/** The daemon's commands, other than polls. `holds` includes releases. */
export type Commands = Record<'submissions' | 'cancellations' | 'holds' | 'tests', number>

export interface EasyScheduler extends BatchScheduler {
  readonly commands: Readonly<Commands>
  /** `run` is called at the start, and returns the run time. The result cancels a pending job. */
  submitNative(
    job: Pick<Submission, 'cores' | 'walltimeSeconds' | 'guest'>,
    run: () => number,
  ): () => void
}

type How = 'exited' | 'walltime' | 'cancelled' | 'stopped'

interface Task {
  readonly submission: Submission
  readonly task: number
  readonly isReserved: boolean
  readonly runNative?: () => number
  status: ObservedTask['status']
  callOff?: () => void
}

const reservedReason = 'ReqNodeNotAvail, Reserved for maintenance'
/** The default of `scheduler.capacity_interval`. */
const capacityIntervalMs = 30_000

export function easyScheduler(options: EasyOptions): EasyScheduler {
  const { time, size } = options
  const tags = new Map<TrancheId, Task[]>()
  const queue: Task[] = []
  /** The tasks that run or wait at their gates, and when their time limits end. */
  const running = new Map<Task, number>()
  const gates = simulatedGates(time)
  const starts = new Map<string, number>()
  const submitted = new Set<TrancheId>()
  let [coresFree, memoryFree, changes] = [size.cores, size.memoryMib, 0]
  const commands: Commands = { submissions: 0, cancellations: 0, holds: 0, tests: 0 }
  let natives = 0

  /** The daemon notices its own tasks at once, and native jobs at its next periodic poll. */
  const noteChange = ({ runNative }: Task): void => {
    if (!runNative) changes++
    else time.after(capacityIntervalMs - (time.now() % capacityIntervalMs), () => changes++)
  }

  const placeFor = (isGuest: boolean): number => {
    if (isGuest || options.guests === 'in order') return queue.length
    return queue.findLastIndex(({ submission }) => !submission.guest) + 1
  }

  const isBroken = ({ runNative }: Task): boolean => !runNative && options.failsAtOnce?.() === true

  const end = (task: Task, how: How): void => {
    const { status, submission } = task
    if (status.kind === 'ended') return
    const endedEpochMs = time.now()
    const startedEpochMs = status.kind === 'running' ? status.startedEpochMs : endedEpochMs
    task.callOff?.()
    if (running.delete(task)) {
      coresFree += submission.cores
      memoryFree += submission.memoryMib
      if (status.kind === 'running' && !task.runNative) {
        options.ended(submission, endedEpochMs, task.task, how)
      }
    } else queue.splice(queue.indexOf(task), 1)
    const exitCode = how === 'exited' ? (isBroken(task) ? 127 : 0) : how === 'stopped' ? -1 : 143
    task.status = { kind: 'ended', how, exitCode, startedEpochMs, endedEpochMs }
    noteChange(task)
  }

  const tasksOf = (tag: TrancheId, some?: Ranges): Task[] =>
    (tags.get(tag) ?? []).filter(({ task }) => !some || rangesHave(some, task))

  const cancel = (tag: TrancheId, some?: Ranges): void => {
    const open = tasksOf(tag, some).filter(({ status }) => status.kind !== 'ended')
    for (const task of open) end(task, 'cancelled')
    if (open.length === 0) return
    commands.cancellations++
    startMore()
  }

  const startMore = (): void => {
    const eligible = queue.filter(isEligible)
    if (options.reservesForAll) {
      const starts = backfilled(
        { coresFree, nowEpochMs: time.now() },
        () =>
          [...running].map(([{ submission }, endsEpochMs]) => ({
            cores: submission.cores,
            endsEpochMs,
          })),
        eligible.map(({ submission }) => ({
          cores: submission.cores,
          walltimeMs: limitMs(submission),
        })),
      )
      for (const at of starts) allocate(eligible[at]!)
      return
    }
    const count = startable({
      free: { cores: coresFree, memoryBytes: memoryFree },
      running: () =>
        [...running].map(([{ submission }, endsEpochMs]) => ({
          cores: submission.cores,
          memoryBytes: submission.memoryMib,
          endsEpochMs,
        })),
      queue: eligible.map(({ submission }) => ({
        cores: submission.cores,
        memoryBytes: submission.memoryMib,
        count: 1,
        walltimeMs: limitMs(submission),
      })),
      nowEpochMs: time.now(),
    })
    for (const task of eligible.filter((_, at) => count[at] === 1)) allocate(task)
  }

  const allocate = (task: Task): void => {
    const { submission } = task
    queue.splice(queue.indexOf(task), 1)
    running.set(task, time.now() + limitMs(submission))
    coresFree -= submission.cores
    memoryFree -= submission.memoryMib
    if (coresFree < 0) throw new Error(`${submission.tag} starts on cores that are in use`)
    if (!gates.isClosed(submission)) return start(task)
    task.status = { kind: 'queued', isAtGate: true }
    changes++
    task.callOff = gates.wait(submission, {
      passed: () => start(task),
      expired() {
        end(task, 'stopped')
        startMore()
      },
    })
  }

  const start = (task: Task): void => {
    const { submission } = task
    const { tag, walltimeSeconds } = submission
    const key = `${tag}/${task.task}`
    if (starts.has(key)) throw new Error(`law 2: ${key} is started a second time`)
    starts.set(key, 1)
    noteChange(task)
    task.status = { kind: 'running', startedEpochMs: time.now() }
    if (!task.runNative) options.started(submission, time.now(), task.task)
    const runMs =
      task.runNative?.() ?? (isBroken(task) ? 500 : options.runMs(submission, task.task))
    const walltimeMs = walltimeSeconds * 1_000
    task.callOff = time.after(Math.min(runMs, walltimeMs), () => {
      end(task, runMs > walltimeMs ? 'walltime' : 'exited')
      startMore()
    })
  }

  return {
    reachable: true,
    starts,
    submitted,
    gates,
    commands,
    submitNative(job, runNative) {
      const tag = `native ${++natives}` as TrancheId
      const submission = { ...job, tag, tasks: [0], memoryMib: job.cores * 1_024 }
      const task: Task = {
        submission,
        task: 0,
        isReserved: false,
        runNative,
        status: { kind: 'queued' },
      }
      queue.splice(placeFor(job.guest), 0, task)
      noteChange(task)
      startMore()
      return () => {
        if (task.status.kind !== 'queued') return
        end(task, 'cancelled')
        startMore()
      }
    },
    // The time until enough walltimes have ended, plus the work that is queued ahead, spread over
    // all cores. Like `sbatch --test-only`, it foresees neither early ends nor backfill.
    waitSeconds({ cores, isGuest }) {
      commands.tests++
      let [free, waitMs] = [coresFree, 0]
      for (const [{ submission }, endsEpochMs] of [...running].toSorted((a, b) => a[1] - b[1])) {
        if (free >= cores) break
        free += submission.cores
        waitMs = endsEpochMs - time.now()
      }
      for (const { submission } of queue.slice(0, placeFor(isGuest)).filter(isEligible)) {
        waitMs += (limitMs(submission) * submission.cores) / size.cores
      }
      return Math.ceil(waitMs / 1_000)
    },
    get changes() {
      return changes
    },
    submit(submission) {
      const { tag, walltimeSeconds } = submission
      if (tags.has(tag)) return 'known'
      if (submitted.has(tag)) {
        throw new Error(`law 2: ${tag} is submitted again after it was forgotten`)
      }
      const isTooLarge = submission.cores > size.cores || walltimeSeconds > size.walltimeSecondsMax
      if (isTooLarge || options.refuses?.()) return 'refused'
      submitted.add(tag)
      const isReserved = options.isReserved?.(submission) === true
      const tasks = submission.tasks.map((task): Task => ({
        submission,
        task,
        isReserved,
        status: { kind: 'queued', ...(isReserved && { words: reservedReason }) },
      }))
      tags.set(tag, tasks)
      queue.splice(placeFor(submission.guest), 0, ...tasks)
      commands.submissions++
      changes++
      startMore()
      return 'submitted'
    },
    cancel,
    control(tag, { verb, tasks }) {
      const some = parseRanges(tasks, { last: 1_000_000_000 }) ?? []
      if (verb === 'cancel' || verb === 'requeue') cancel(tag, some)
      else if (verb === 'hold' || verb === 'release') {
        commands.holds++
        for (const task of tasksOf(tag, some)) {
          if (task.status.kind !== 'queued' || running.has(task)) continue
          const { held: _, ...queued } = task.status
          task.status = { ...queued, ...(verb === 'hold' && { held: true }) }
        }
        changes++
        startMore()
      } else return `unable: it cannot ${verb} tasks`
      return ''
    },
    forget(tag) {
      cancel(tag)
      tags.delete(tag)
      changes++
    },
    observe: () =>
      [...tags].flatMap(([tranche, tasks]) =>
        tasks.map(({ task, status }) => ({ tranche, task, status })),
      ),
    capacity: (nowEpochMs) => ({
      observedEpochMs: nowEpochMs,
      coresTotal: size.cores,
      coresFree,
      memoryMibTotal: size.memoryMib,
      memoryMibFree: memoryFree,
      tasksQueued: queue.length,
      tasksRunning: running.size,
      coresPerTaskMax: size.cores,
      memoryMibPerTaskMax: size.memoryMib,
      walltimeSecondsMax: size.walltimeSecondsMax,
      spoolBytesFree: 10 ** 12,
      reachable: true,
      ...(options.testsRequests && { testsRequests: true }),
    }),
    idle: () => running.size === 0 && queue.length === 0,
  }
}

function isEligible({ status, isReserved }: Task): boolean {
  return !isReserved && !(status.kind === 'queued' && status.held)
}
