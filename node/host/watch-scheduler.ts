// Polls the local scheduler: one query for all tasks, and one for its capacity. It polls soon after
// a hint, and less and less often while nothing changes, down to the configured intervals. Only
// changes become events.
//
// Invariant: while the scheduler does not answer, no task changes. The site only stops bidding.

import { clip } from '../../protocol/base/clip.ts'
import type { TrancheId } from '../../protocol/base/ids.ts'
import type { ObservedTask } from '../../protocol/machine/model/events.ts'
import type {
  CapacityMore,
  CapacityRecord,
  QueueFigures,
} from '../../protocol/machine/model/tables.ts'
import { gpuModelAttributes } from '../../protocol/rules/jobs/gpu-model.ts'
import { abilityNames, type Ability } from '../../protocol/rules/jobs/needs.ts'
import type { Polling } from '../config/polling.ts'
import type { Loop } from '../loop/loop.ts'
import type {
  Capacity,
  Driver,
  Isolation,
  NamedQueue,
  Observation,
  TaskStatus,
} from '../scheduler/driver.ts'
import { largestTasks } from '../scheduler/largest.ts'
import { clock } from '../system/clock.ts'
import { messageOf } from '../system/failure.ts'
import type { Logger } from '../system/logger.ts'

export interface WatchOptions extends Polling {
  readonly driver: Driver
  readonly loop: Loop
  readonly logger: Logger
  /** The largest walltime, where the scheduler sets none itself. */
  readonly walltimeSecondsMax: number
  spoolBytesFree(): Promise<number>
}

export interface Watch {
  /** Polls at once, and again if a poll is running. */
  look(): void
  stop(): Promise<void>
}

const timeoutMs = 60_000
/** Of what a scheduler says about its capacity. */
const reasonsMax = 8
const reasonBytesMax = 500
const hintGapMs = 20
/** The site does not bid until the scheduler answers again. */
const retryMsMax = 10_000
/**
 * Polls may take a twentieth of the time, so that their number does not grow with that of tasks.
 * After a quiet time more is allowed, so that new tasks are seen soon.
 */
const pausePart = 20
const creditMs = 2_000
/** Polls come 2, 8 and 32 seconds after a change. One squeue is three calls to Slurm. */
const pausePerQuiet = 3

/** The capacity beyond cores and memory. */
function moreOf(driver: Driver, capacity: Capacity): { more: CapacityMore } {
  const { abilities } = driver
  const able: Readonly<Record<Ability, boolean>> = {
    nodes: abilities.nodes,
    chunks: abilities.chunks,
    gpus: abilities.gpus,
    licences: abilities.licences,
    seen_at: abilities.seenAt,
    // The site's map decides this, not the scheduler.
    accounts: false,
  }
  const words = abilityNames.filter((word) => able[word])
  const { nodesTotal = 1, gpusTotal = 0, gpusFree = 0, licences = [] } = capacity
  const queues = capacity.queues.map(({ name }) => name.slice(0, 64)).slice(0, 64)
  return {
    more: {
      abilities: words,
      nodesTotal,
      gpusTotal,
      gpusFree,
      licences: licences.slice(0, 64),
      queues,
      attributes: [...keptAs(driver), ...gpuModelAttributes(capacity.gpuModels ?? [])],
    },
  }
}

/** The names are those of requirements. */
function keptAs({ isolation, abilities }: Driver): CapacityMore['attributes'] {
  const byScheduler = abilities.memoryEnforced ? 'scheduler' : 'none'
  return [
    { name: 'sandbox', value: isolation?.sandbox ?? 'none' },
    { name: 'memory_kept_by', value: isolation?.memoryKeptBy ?? byScheduler },
    ...(isolation ? keptWithin(isolation) : []),
  ]
}

function keptWithin(isolation: Isolation): CapacityMore['attributes'] {
  const { connected, processesMax, openFilesMax, fileBytesMax } = isolation
  const fileMib = fileBytesMax && Math.floor(fileBytesMax / 2 ** 20)
  const limits = {
    processes_per_task_max: processesMax,
    open_files_max: openFilesMax,
    file_mib_max: fileMib,
  }
  return [
    { name: 'connectivity_out', value: String(connected) },
    ...Object.entries(limits).flatMap(([name, value]) =>
      value !== undefined && Number.isSafeInteger(value) ? [{ name, value }] : [],
    ),
  ]
}

function missingText({ name, capacity }: NamedQueue): string {
  const why = capacity.reasons?.join('; ') ?? 'the scheduler shows nothing of it'
  return `prices for the queue ${name} do not count: ${why}`
}

/** The parts of a status whose change is an event. */
function shownOf(status: TaskStatus): string {
  switch (status.kind) {
    case 'queued':
      return status.held ? 'held' : 'queued'
    case 'running':
      return status.suspended ? 'suspended' : 'running'
    default:
      return status.kind
  }
}

export function watchScheduler(options: WatchOptions): Watch {
  const { driver, loop, logger } = options
  const stopping = new AbortController()
  const seen = new Map<string, string>()
  let looking: Promise<void> | undefined
  let again = false
  let timer: { stop(): void } | undefined
  let last: CapacityRecord | undefined
  let failing = false
  let restUntilMs = 0
  /** Until when earlier polls need pauses. */
  let paidUntilMs = 0
  let capacityReadMs = -Infinity
  /** The time of the last hint or change of a task. */
  let activeMs = clock.now()
  /** How many times the capacity is to be read before its interval is over. */
  let capacityReadsOwed = 0

  const noteActivity = (reads = 1): void => {
    activeMs = clock.now()
    capacityReadsOwed = Math.max(capacityReadsOwed, reads)
  }
  const hasOpenTasks = (): boolean => [...seen.values()].some((kind) => kind !== 'ended')

  /**
   * Hints come all the time while tasks come and go, and the capacity needs commands of its own.
   * While some tasks are left another poll follows soon, so it need not be read each time.
   */
  const isCapacityDue = (): boolean => {
    const agoMs = clock.now() - capacityReadMs
    if (failing || agoMs < 0 || agoMs >= options.capacityMs) return true
    return capacityReadsOwed > 0 && (agoMs >= options.busyMs || !hasOpenTasks())
  }

  const lookOnce = async (): Promise<void> => {
    const signal = AbortSignal.any([stopping.signal, clock.deadline(timeoutMs)])
    try {
      const changed = changesIn(await driver.query(signal))
      // A node may still count the cores of a job that has just ended, so it is read twice.
      const hasEnds = changed.some(({ status }) => status.kind === 'ended')
      if (changed.length > 0) noteActivity(hasEnds ? 2 : 1)
      const askedMs = clock.now()
      let capacity: Capacity | undefined
      try {
        if (isCapacityDue()) {
          capacityReadsOwed = Math.max(0, capacityReadsOwed - 1)
          capacity = await driver.capacity(signal)
        }
      } finally {
        if (changed.length > 0) loop.push({ kind: 'tasksObserved', tasks: changed })
      }
      if (capacity) {
        pushCapacity(capacityRecord(capacity, await options.spoolBytesFree()))
        capacityReadMs = askedMs
      }
      if (failing) logger.info('the scheduler answers again')
      failing = false
    } catch (error) {
      if (stopping.signal.aborted) return
      if (!failing) logger.warn('the scheduler does not answer', { error: messageOf(error) })
      failing = true
      if (last?.reachable) pushCapacity({ ...last, reachable: false })
    }
  }

  const changesIn = (tasks: readonly Observation[]): readonly ObservedTask[] => {
    const changed: ObservedTask[] = []
    const present = new Set<string>()
    for (const { tag, taskIndex, status } of tasks) {
      const key = `${tag}/${taskIndex}`
      present.add(key)
      const shown = shownOf(status)
      if (seen.get(key) === shown) continue
      seen.set(key, shown)
      changed.push({ tranche: tag as TrancheId, task: taskIndex, status })
    }
    for (const key of seen.keys()) if (!present.has(key)) seen.delete(key)
    return changed
  }

  /** Undefined where the scheduler does not show the queue. */
  const figuresOf = ({ name, capacity }: NamedQueue): QueueFigures | undefined => {
    const queue = capacity.queues.find((one) => one.name === name)
    if (!queue || queue.coresTotal === 0) return undefined
    const together = largestTasks([queue], options.walltimeSecondsMax)
    return {
      name,
      coresTotal: queue.coresTotal,
      coresFree: queue.coresFree,
      memoryMibTotal: Math.floor(capacity.memoryBytesTotal / 2 ** 20),
      memoryMibFree: Math.floor(capacity.memoryBytesFree / 2 ** 20),
      coresPerTaskMax: queue.coresPerNodeMax,
      memoryMibPerTaskMax: Math.floor(queue.memoryBytesPerNodeMax / 2 ** 20),
      walltimeSecondsMax: Math.min(options.walltimeSecondsMax, queue.walltimeSecondsMax),
      nodesTotal: capacity.nodesTotal ?? 1,
      gpusTotal: capacity.gpusTotal ?? 0,
      gpusFree: capacity.gpusFree ?? 0,
      ...(together.length > 0 && { largest: together }),
    }
  }

  const capacityRecord = (capacity: Capacity, spoolBytesFree: number): CapacityRecord => {
    const { queues, node, named = [] } = capacity
    const figures = named.flatMap((one) => figuresOf(one) ?? [])
    const reasons = [
      ...(capacity.reasons ?? []),
      ...named.flatMap((one) =>
        figures.some(({ name }) => name === one.name) ? [] : [missingText(one)],
      ),
    ]
    const largest = (pick: (queue: Capacity['queues'][number]) => number): number =>
      queues.reduce((most, queue) => Math.max(most, pick(queue)), 0)
    const together = largestTasks(queues, options.walltimeSecondsMax)
    return {
      observedEpochMs: clock.now(),
      coresTotal: capacity.coresTotal,
      coresFree: capacity.coresFree,
      memoryMibTotal: Math.floor(capacity.memoryBytesTotal / 2 ** 20),
      memoryMibFree: Math.floor(capacity.memoryBytesFree / 2 ** 20),
      tasksQueued: capacity.tasksQueued,
      tasksRunning: capacity.tasksRunning,
      coresPerTaskMax: largest((queue) => queue.coresPerNodeMax),
      memoryMibPerTaskMax: Math.floor(largest((queue) => queue.memoryBytesPerNodeMax) / 2 ** 20),
      walltimeSecondsMax: Math.min(
        options.walltimeSecondsMax,
        largest((queue) => queue.walltimeSecondsMax),
      ),
      spoolBytesFree,
      reachable: true,
      ...(node && {
        node: { cores: node.cores, memoryMib: Math.floor(node.memoryBytes / 2 ** 20) },
      }),
      ...(together.length > 0 && { largest: together }),
      ...(figures.length > 0 && { queues: figures }),
      ...moreOf(driver, capacity),
      ...(reasons.length > 0 && {
        reasons: reasons.slice(0, reasonsMax).map((one) => clip(one, reasonBytesMax)),
      }),
    }
  }

  const pushCapacity = (capacity: CapacityRecord): void => {
    const told = last?.reasons ?? []
    const { reasons = [] } = capacity
    for (const reason of reasons.filter((one) => !told.includes(one))) logger.warn(reason)
    if (told.length > 0 && reasons.length === 0) {
      logger.info('the scheduler offers again what was set up')
    }
    const same =
      last &&
      JSON.stringify({ ...last, observedEpochMs: 0 }) ===
        JSON.stringify({ ...capacity, observedEpochMs: 0 })
    last = capacity
    if (!same) loop.push({ kind: 'capacityObserved', capacity })
  }

  const schedule = (milliseconds: number): void => {
    timer?.stop()
    if (!stopping.signal.aborted) timer = clock.after(milliseconds, look)
  }

  // The clock may have been set back.
  const soonMs = (): number =>
    Math.max(hintGapMs, Math.min(options.busyMs, restUntilMs - clock.now()))

  /** The pause grows while nothing changes. */
  const pauseMs = (): number => {
    const { busyMs, tasksMs, capacityMs } = options
    const now = clock.now()
    if (capacityReadsOwed > 0 && !failing) return busyMs
    const forTasks = Math.min(tasksMs, Math.max(busyMs, (now - activeMs) * pausePerQuiet))
    if (failing) return Math.min(forTasks, retryMsMax)
    const forCapacity = Math.min(capacityMs, Math.max(hintGapMs, capacityReadMs + capacityMs - now))
    return hasOpenTasks() ? Math.min(forTasks, forCapacity) : forCapacity
  }

  const look = (): void => {
    if (stopping.signal.aborted) return
    if (looking) {
      again = true
      return
    }
    again = false
    const beganMs = clock.now()
    looking = lookOnce().finally(() => {
      looking = undefined
      const endedMs = clock.now()
      const owedMs = Math.max(paidUntilMs, beganMs) + (endedMs - beganMs) * pausePart
      paidUntilMs = Math.min(owedMs, endedMs + options.busyMs + creditMs)
      restUntilMs = paidUntilMs - creditMs
      schedule(again ? soonMs() : pauseMs())
    })
  }

  driver.onHint(() => {
    noteActivity()
    if (looking) again = true
    else schedule(soonMs())
  })
  look()

  return {
    look() {
      noteActivity()
      look()
    },
    async stop() {
      stopping.abort(new Error('the node is stopping'))
      timer?.stop()
      await looking
    },
  }
}
