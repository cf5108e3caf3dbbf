// Simulates a site's batch scheduler: cores, memory, GPUs, first come first served, and walltime.
// It survives crashes of the daemon. A task's outcome depends only on the seed and the task's name.
// Invariants: it counts every start of every task of every tag permanently, so that a second start
// is detected; it ignores a command older than the last one for its tag, and delivers no signal
// twice.
//
// Like Slurm, it reserves cores for a submission with a start time, refuses a reservation that does
// not fit, and deletes it when the task ends. It preempts tasks that have a notice period.

import type { TrancheId } from '../../../protocol/base/ids.ts'
import { parseRanges, rangesHave, type Ranges } from '../../../protocol/base/ranges.ts'
import type { CapacityRecord } from '../../../protocol/machine/model/capacity-records.ts'
import type { ControlCommand } from '../../../protocol/machine/model/control-records.ts'
import type { ObservedTask } from '../../../protocol/machine/model/events.ts'
import type { RequestShape } from '../../../protocol/machine/model/request-records.ts'
import type { CalendarNode } from '../../../protocol/rules/market/calendar.ts'
import { seededRandom } from '../random.ts'
import type { VirtualTime } from '../virtual-time.ts'
import {
  failureOf,
  freeNode,
  quickFailureMs,
  type Cluster,
  type Defect,
  type Owned,
} from './defects.ts'
import { limitMs, simulatedGates, type Gates } from './gates.ts'
import { earliestBeside, fitsBeside, type Claim } from './reservations.ts'

export interface Size {
  readonly cores: number
  readonly memoryMib: number
  readonly gpus?: number
  readonly walltimeSecondsMax: number
  /** No task delays the first one that waits for cores or memory (EASY backfill). */
  readonly isStrict?: true
}

export interface Submission {
  readonly tag: TrancheId
  readonly tasks: readonly number[]
  readonly cores: number
  readonly memoryMib: number
  readonly gpus?: number
  readonly walltimeSeconds: number
  /** [COPY-1] The only task is a copy. */
  readonly hasGate?: boolean
  /** Queues behind the site's own tasks. */
  readonly guest: boolean
  /** [RENT-7] The start of a rental, by the scheduler's clock. */
  readonly startsEpochMs?: number
  /** [SPARE-3] Set if the tasks may be preempted. */
  readonly noticeSeconds?: number
  readonly job?: Owned
  readonly excludedNodes?: readonly string[]
}

/** The history of a task that has started. Times are by the scheduler's clock. */
export interface Started {
  readonly submission: Submission
  readonly task: number
  readonly startedEpochMs: number
  endedEpochMs?: number
  how?: Ended['how']
  isPreempted?: true
  readonly node?: string | undefined
  readonly failure?: Defect['kind'] | undefined
}

export interface Outcome {
  readonly durationMs: number
  readonly exitCode: number
  readonly missing: readonly string[]
  /** The time after which the task's machine restarts, or undefined for never. */
  readonly lostAfterMs: number | undefined
}

export interface BatchScheduler {
  /** False while the scheduler is unresponsive. */
  reachable: boolean
  submit(submission: Submission): 'submitted' | 'known' | 'refused' | 'busy'
  /** Applies to all tasks of the tag if `some` is omitted. */
  cancel(tag: TrancheId, some?: Ranges): void
  /** Returns '' on success, and otherwise the reason for the failure. */
  control?(tag: TrancheId, order: ControlCommand): string
  forget(tag: TrancheId): void
  readonly gates: Pick<Gates, 'open' | 'waits'>
  observe(): ObservedTask[]
  capacity(nowEpochMs: number): CapacityRecord
  /** Estimates how long a new task would wait. */
  waitSeconds?(request: RequestShape): number
  /** [RENT-16] The cluster is one node. */
  calendar?(): CalendarNode
  /** The number of starts of each task, keyed by `tag/task`. */
  readonly starts: ReadonlyMap<string, number>
  readonly submitted: ReadonlySet<TrancheId>
  readonly history?: readonly Started[]
  /** The reservations that have not been deleted, in virtual time. */
  readonly reservations?: ReadonlyMap<TrancheId, Claim>
  /** Preempts the youngest interruptible task, as for a local user who bypasses the daemon. */
  preempt?(): void
  /** Native jobs take every core that is or becomes free, and all end after this time. */
  fill?(milliseconds: number): void
  /** Loses all running tasks, as when their machine fails. */
  loseRunning?(): void
  /** Whether no task is queued or running. */
  idle(): boolean
  /** If present, increases with every change, so an unchanged value means that nothing is new. */
  readonly changes?: number
}

const noExtras = {
  licences: [],
  queues: [],
  attributes: [],
}

type Status = ObservedTask['status']
type Ended = Extract<Status, { kind: 'ended' }>

interface Task {
  readonly submission: Submission
  readonly task: number
  status: Status
  callOff?: () => void
  started?: Started
  node?: string | undefined
  /** Set for a machine of a rental whose node is down, so that it never starts [RENT-11]. */
  isStuck?: true
  /** While suspended: the task's remaining run time, and its outcome. */
  left?: { readonly ms: number; readonly fate: () => void }
  due?: { readonly atMs: number; readonly fate: () => void }
}

/** The random source of task outcomes. */
export interface Fates {
  readonly seed: number
  /** A fixed outcome for every task. */
  readonly outcome?: Outcome
  /** If set, every task takes its whole walltime at this speed. */
  readonly wholeAtPermille?: number
}

export function outcomeOf(
  fates: Fates,
  name: { readonly tag: string; readonly task: number },
  lostPermille = 0,
): Outcome {
  if (fates.outcome) return fates.outcome
  const random = seededRandom(fates.seed, `task ${name.tag}/${name.task}`)
  const durationMs = random.bernoulli(100) ? random.between(0, 900) : random.between(1_000, 45_000)
  const exitCode = random.bernoulli(60) ? random.between(1, 255) : 0
  const missing = random.bernoulli(40) ? ['out.txt'] : []
  const lost = random.bernoulli(lostPermille)
  const lostAfterMs = lost ? random.between(1, durationMs + 1) : undefined
  return { durationMs, exitCode, missing, lostAfterMs }
}

export function batchScheduler(options: {
  readonly time: VirtualTime
  readonly fates: Fates
  readonly size: Size
  /** Lost tasks and refused submissions, per thousand. */
  readonly mischief: { readonly lost: number; readonly refused: number }
  /** How far the scheduler's clock is ahead of virtual time. */
  readonly offsetMs?: number
  /** A maintenance reservation keeps all tasks pending for this long, although cores are free. */
  readonly maintenanceMs?: number | undefined
  readonly cluster?: Cluster | undefined
  readonly log: (text: string) => void
}): BatchScheduler {
  const { time, size, fates, mischief, offsetMs = 0, cluster } = options
  const nodes = cluster?.nodes
  const clock = (): number => time.now() + offsetMs
  const reservations = new Map<TrancheId, Claim>()
  const history: Started[] = []
  const tags = new Map<TrancheId, Task[]>()
  const waiting: Task[] = []
  const starts = new Map<string, number>()
  const submitted = new Set<TrancheId>()
  const refusals = new Map<TrancheId, boolean>()
  const orders = new Map<TrancheId, number>()
  const gates = simulatedGates(time)
  /** The tasks that run or wait at their gates, and when they got their cores. */
  const allocated = new Map<Task, number>()
  let [coresFree, memoryFree, gpusFree] = [size.cores, size.memoryMib, size.gpus ?? 0]

  const end = (task: Task, how: Ended['how'], exitCode: number, words?: string): void => {
    const { status, submission } = task
    if (status.kind === 'ended') return
    const endedEpochMs = clock()
    const startedEpochMs = status.kind === 'running' ? status.startedEpochMs : endedEpochMs
    task.callOff?.()
    if (allocated.delete(task)) {
      coresFree += submission.cores
      memoryFree += submission.memoryMib
      gpusFree += submission.gpus ?? 0
    } else {
      waiting.splice(waiting.indexOf(task), 1)
    }
    if (task.started) Object.assign(task.started, { endedEpochMs, how })
    // A rented machine is the only task of its tranche.
    reservations.delete(submission.tag)
    const times = { startedEpochMs, endedEpochMs }
    // Reports carry these fields, and verification fails if they reach the meter of a claim.
    const metrics = task.task % 4 === 0 && ({ gpuPercent: 40, partial: ['gpu'] } as const)
    task.status = {
      kind: 'ended',
      how,
      exitCode,
      ...times,
      ...metrics,
      ...(task.started?.node && { node: task.started.node }),
      ...(how === 'lost' && task.started?.failure === 'setup' && { isSetupFailure: true }),
      ...(words !== undefined && { words }),
    }
    options.log(`task ${submission.tag}/${task.task} ended: ${how} ${exitCode}`)
    startMore()
  }

  const opensMs = time.now() + (options.maintenanceMs ?? 0)
  if (options.maintenanceMs) time.after(options.maintenanceMs, () => startMore())

  let fullUntilMs = 0
  const isFull = (): boolean => time.now() < fullUntilMs

  const startMore = (): void => {
    if (time.now() < opensMs || isFull()) return
    const planned: Claim[] = []
    for (const task of waiting.slice()) {
      const { submission, status } = task
      if (status.kind === 'queued' && status.held) continue
      const { cores, memoryMib, gpus = 0, startsEpochMs } = submission
      if (startsEpochMs !== undefined && (task.isStuck || clock() < startsEpochMs)) continue
      const isTooLarge = cores > coresFree || memoryMib > memoryFree
      if (isTooLarge && size.isStrict && planned.length === 0)
        planned.push(earliestBeside(claims(), claimOf(submission, time.now(), 1), size))
      if (isTooLarge || gpus > gpusFree) continue
      const isInWay =
        startsEpochMs === undefined &&
        reservations.size + planned.length > 0 &&
        !fitsBeside([...claims(), ...planned], claimOf(submission, time.now(), 1), size)
      if (isInWay) continue
      const node = nodes ? nodeFor(nodes, submission) : undefined
      if (nodes && node === undefined) continue
      waiting.splice(waiting.indexOf(task), 1)
      allocate(task, node)
    }
  }

  const nodeFor = (count: number, { excludedNodes: excluded }: Submission): string | undefined => {
    const used = (node: string): number =>
      [...allocated.keys()].filter((one) => one.node === node).length
    return freeNode(count, { coresEach: size.cores / count, used, excluded })
  }

  const runningTasks = (): Started[] =>
    history.filter(({ endedEpochMs }) => endedEpochMs === undefined)

  /** Returns the reservations, and the other running tasks until their walltime. */
  const claims = (): Claim[] => [
    ...reservations.values(),
    ...[...allocated]
      .filter(([{ submission }]) => submission.startsEpochMs === undefined)
      .map(([{ submission }, sinceMs]) => claimOf(submission, sinceMs, 1)),
  ]

  const reserve = (submission: Submission, startsEpochMs: number): boolean => {
    const fromMs = Math.max(time.now(), startsEpochMs - offsetMs)
    const claim = claimOf(submission, fromMs, submission.tasks.length)
    if (!fitsBeside(claims(), claim, size)) return false
    reservations.set(submission.tag, claim)
    for (const ms of [claim.fromMs, claim.untilMs]) time.after(ms - time.now(), startMore)
    return true
  }

  /** An administrator deletes a waiting machine, or its node is down at the start. */
  const sabotage = (task: Task, startsEpochMs: number): void => {
    const random = seededRandom(fates.seed, `machine ${task.submission.tag}/${task.task}`)
    if (!random.bernoulli(mischief.lost)) return
    task.isStuck = true
    if (random.bernoulli(500)) return
    const afterMs = random.int(Math.max(1, startsEpochMs - clock()))
    task.callOff = time.after(afterMs, () => end(task, 'lost', -1))
  }

  /** Returns the cores that become free by the end of the notice period. */
  const preempt = (): number => {
    const started = runningTasks().findLast(
      ({ submission, isPreempted }) => submission.noticeSeconds !== undefined && !isPreempted,
    )
    const task = started && tags.get(started.submission.tag)?.find((one) => one.started === started)
    if (!started || !task) return 0
    const { tag, cores, noticeSeconds = 0 } = task.submission
    started.isPreempted = true
    options.log(`task ${tag}/${task.task} is preempted`)
    // Half of the tasks ignore SIGTERM.
    const afterMs = started.startedEpochMs % 2 === 0 ? noticeSeconds * 1_000 : 100
    time.after(afterMs, () => end(task, 'stopped', 143, 'preempted'))
    return cores
  }

  const preemptFor = (tasks: readonly Task[]): void => {
    const queued = tasks.filter(({ status }) => status.kind === 'queued')
    let needed = queued.reduce((sum, { submission }) => sum + submission.cores, 0)
    for (let freed = 1; needed > 0 && freed > 0; needed -= freed) freed = preempt()
  }

  const allocate = (task: Task, node: string | undefined): void => {
    const { submission } = task
    coresFree -= submission.cores
    memoryFree -= submission.memoryMib
    gpusFree -= submission.gpus ?? 0
    allocated.set(task, time.now())
    task.node = node
    if (!gates.isClosed(submission)) return start(task)
    task.status = { kind: 'queued', isAtGate: true }
    options.log(`task ${submission.tag}/${task.task} is at its gate`)
    task.callOff = gates.wait(submission, {
      passed: () => start(task),
      expired: () => end(task, 'stopped', -1),
    })
  }

  const start = (task: Task): void => {
    const { submission, node } = task
    const key = `${submission.tag}/${task.task}`
    starts.set(key, (starts.get(key) ?? 0) + 1)
    task.callOff?.()
    task.status = { kind: 'running', startedEpochMs: clock(), ...(node && { node }) }
    const run = { node, starts: starts.size, task: task.task }
    const failure = cluster && failureOf(cluster, submission.job!, run)
    task.started = { submission, task: task.task, startedEpochMs: clock(), node, failure }
    history.push(task.started)
    options.log(`task ${key} starts`)
    if (failure === 'setup') return plan(task, quickFailureMs, () => end(task, 'lost', -1, 'bwrap'))
    if (failure) return plan(task, quickFailureMs, () => end(task, 'exited', 126))
    const walltimeMs = submission.walltimeSeconds * 1_000
    const drawn = outcomeOf(fates, { tag: submission.tag, task: task.task }, mischief.lost)
    // Most machines of short rentals sleep until their end. Long ones would make runs expensive.
    const isShortRental = submission.startsEpochMs !== undefined && walltimeMs <= 120_000
    const sleeps = isShortRental && drawn.durationMs % 3 !== 0
    const fate =
      fates.wholeAtPermille === undefined
        ? { ...drawn, ...(sleeps && !fates.outcome && { durationMs: Infinity }) }
        : {
            ...drawn,
            durationMs: Math.min(walltimeMs, (walltimeMs * 1_000) / fates.wholeAtPermille),
          }
    const after = Math.min(fate.durationMs, walltimeMs)
    const lost = fate.lostAfterMs
    if (lost !== undefined && lost < after) plan(task, lost, () => end(task, 'lost', -1))
    else
      plan(task, after, () =>
        fate.durationMs > walltimeMs
          ? end(task, 'walltime', 143)
          : end(task, 'exited', fate.exitCode),
      )
  }

  const plan = (task: Task, ms: number, then: () => void): void => {
    task.due = { atMs: time.now() + ms, fate: then }
    task.callOff = time.after(ms, then)
  }

  /** A suspended task makes no progress, but its walltime keeps running. */
  const suspend = (task: Task): void => {
    const { status, due } = task
    if (status.kind !== 'running' || status.suspended || !due) return
    task.callOff?.()
    task.left = { ms: Math.max(0, due.atMs - time.now()), fate: due.fate }
    const walltimeMs = status.startedEpochMs - offsetMs + task.submission.walltimeSeconds * 1_000
    task.callOff = time.after(Math.max(0, walltimeMs - time.now()), () =>
      end(task, 'walltime', 143),
    )
    task.status = { ...status, suspended: true }
    options.log(`task ${task.submission.tag}/${task.task} is suspended`)
  }

  const resume = (task: Task): void => {
    const { status, left } = task
    if (status.kind !== 'running' || !status.suspended || !left) return
    task.callOff?.()
    const { suspended: _, ...running } = status
    task.status = running
    const walltimeMs = status.startedEpochMs - offsetMs + task.submission.walltimeSeconds * 1_000
    const byWalltime = time.now() + left.ms > walltimeMs
    plan(
      task,
      byWalltime ? Math.max(0, walltimeMs - time.now()) : left.ms,
      byWalltime ? () => end(task, 'walltime', 143) : left.fate,
    )
    options.log(`task ${task.submission.tag}/${task.task} is resumed`)
  }

  const controlOne = (task: Task, verb: ControlCommand['verb']): void => {
    const { status } = task
    if (verb === 'cancel' || verb === 'requeue') end(task, 'cancelled', 143)
    else if (verb === 'suspend') suspend(task)
    else if (verb === 'resume') resume(task)
    // As in Slurm, a job hold has no effect on a task that has its cores.
    else if (allocated.has(task)) return
    else if (verb === 'hold' && status.kind === 'queued') task.status = { ...status, held: true }
    else if (verb === 'release' && status.kind === 'queued') task.status = { kind: 'queued' }
  }

  return {
    reachable: true,
    starts,
    submitted,
    history,
    gates,
    reservations,
    preempt: () => void preempt(),
    fill(milliseconds) {
      fullUntilMs = time.now() + milliseconds
      time.after(milliseconds, startMore)
    },
    calendar() {
      const owners = new Map([...reservations].map(([tag, claim]) => [claim, tag]))
      const uses = claims().map((claim) => ({
        cores: claim.cores,
        memoryMib: claim.memoryMib,
        fromEpochMs: 0,
        untilEpochMs: claim.untilMs + offsetMs,
        ...(owners.has(claim) && {
          tranche: owners.get(claim)!,
          fromEpochMs: claim.fromMs + offsetMs,
        }),
      }))
      return { ...size, uses }
    },
    loseRunning() {
      const lost = [...tags.values()].flat().filter((task) => allocated.has(task))
      for (const task of lost) end(task, 'lost', -1)
    },
    submit(submission) {
      const { tag, startsEpochMs } = submission
      if (tags.has(tag)) return 'known'
      if (submitted.has(tag)) {
        throw new Error(`law 2: ${tag} is submitted again after it was forgotten`)
      }
      const refused =
        refusals.get(tag) ?? seededRandom(fates.seed, `refuse ${tag}`).bernoulli(mischief.refused)
      refusals.set(tag, refused)
      if (cluster?.rejectsGuests && submission.guest) return 'refused'
      if (refused || submission.walltimeSeconds > size.walltimeSecondsMax) return 'refused'
      if (startsEpochMs !== undefined && !reserve(submission, startsEpochMs)) return 'busy'
      submitted.add(tag)
      const tasks = submission.tasks.map((task): Task => ({
        submission,
        task,
        // [RUN-16] Some tasks wait with a reason that is reported to the home.
        status: {
          kind: 'queued',
          ...(task % 7 === 3 && { words: 'pulling', isDelayed: true, expectedEpochMs: 2e12 }),
        },
      }))
      tags.set(tag, tasks)
      waiting.push(...tasks)
      options.log(`tranche ${tag} submitted: ${tasks.length} tasks`)
      if (startsEpochMs !== undefined) for (const task of tasks) sabotage(task, startsEpochMs)
      startMore()
      const isOrdinary = startsEpochMs === undefined && submission.noticeSeconds === undefined
      if (isOrdinary && !submission.guest) preemptFor(tasks)
      return 'submitted'
    },
    cancel(tag, some) {
      for (const task of tags.get(tag) ?? []) {
        if (!some || rangesHave(some, task.task)) end(task, 'cancelled', 143)
      }
    },
    control(tag, { n, verb, signal, tasks }) {
      const newest = orders.get(tag) ?? 0
      if (n < newest || (n === newest && verb === 'signal')) {
        throw new Error(`CONTROL-1: order ${n} of ${tag}, ${verb}, comes after order ${newest}`)
      }
      orders.set(tag, n)
      const ranges = parseRanges(tasks, { last: 1_000_000_000 }) ?? []
      for (const task of tags.get(tag) ?? []) {
        if (rangesHave(ranges, task.task)) controlOne(task, verb)
      }
      if (verb === 'signal') options.log(`${tag}: signal ${signal} to ${tasks}`)
      startMore()
      return ''
    },
    forget(tag) {
      for (const task of tags.get(tag) ?? []) end(task, 'cancelled', 143)
      tags.delete(tag)
    },
    observe: () =>
      [...tags].flatMap(([tranche, tasks]) =>
        tasks.map(({ task, status, submission }) => ({
          tranche,
          task,
          status,
          ...(submission.startsEpochMs !== undefined && { isRental: true as const }),
        })),
      ),
    capacity: (nowEpochMs) => ({
      observedEpochMs: nowEpochMs,
      coresTotal: size.cores,
      coresFree: isFull() ? 0 : coresFree,
      memoryMibTotal: size.memoryMib,
      memoryMibFree: memoryFree,
      tasksQueued: waiting.length,
      tasksRunning: allocated.size + (isFull() ? coresFree : 0),
      coresPerTaskMax: size.cores,
      memoryMibPerTaskMax: size.memoryMib,
      walltimeSecondsMax: size.walltimeSecondsMax,
      spoolBytesFree: 10 ** 12,
      reachable: true,
      ...((nodes ?? size.gpus) && {
        more: {
          ...noExtras,
          abilities: size.gpus ? ['gpus'] : [],
          nodesTotal: nodes ?? 1,
          gpusTotal: size.gpus ?? 0,
          gpusFree,
        },
      }),
    }),
    idle: () => allocated.size === 0 && waiting.length === 0,
  }
}

function claimOf(submission: Submission, fromMs: number, tasks: number): Claim {
  return {
    fromMs,
    untilMs: fromMs + limitMs(submission),
    cores: submission.cores * tasks,
    memoryMib: submission.memoryMib * tasks,
  }
}
