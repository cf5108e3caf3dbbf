// Polls the local scheduler, with one query for all tasks and one for capacity. It polls soon after
// a hint, and backs off to the configured intervals while nothing changes. Only changes produce
// events.
//
// Invariant: no task changes state while the scheduler is unreachable. The site only stops bidding.

import { clip } from '../../../protocol/base/clip.ts'
import type { TrancheId } from '../../../protocol/base/ids.ts'
import type {
  CapacityMore,
  CapacityRecord,
  QueueCapacityRecord,
} from '../../../protocol/machine/model/capacity-records.ts'
import type { ObservedTask } from '../../../protocol/machine/model/events.ts'
import { noNestedContainers } from '../../../protocol/rules/jobs/container-program.ts'
import { gpuModelAttributes } from '../../../protocol/rules/jobs/gpu-model.ts'
import { abilityNames, type Ability } from '../../../protocol/rules/jobs/needs.ts'
import { traitsOf } from '../../../protocol/rules/jobs/platform/scheduler-traits.ts'
import type { DataCapacity, SpaceCapacity } from '../../../protocol/rules/market/site-data.ts'
import type { Polling } from '../../config/polling.ts'
import type { Loop } from '../../loop/loop.ts'
import type { Capacity, NamedQueue, QueueCapacity } from '../../scheduler/capacity.ts'
import type { Driver, Isolation, Observation, TaskStatus } from '../../scheduler/driver.ts'
import { largestTasks } from '../../scheduler/largest.ts'
import { routeOptions } from '../../scheduler/routes.ts'
import type { JobsSpace, JobsSpaceState } from '../../staging/jobs-space.ts'
import { clock } from '../../system/clock.ts'
import { messageOf } from '../../system/failure.ts'
import type { Logger } from '../../system/logger.ts'
import type { PlatformWatch } from '../platform/watch-platform.ts'
import { expectedStarts, type ExpectedStarts } from './expected-starts.ts'
import { queryWithForgotten } from './forgotten-tasks.ts'

/** The walltime limit of a queue that has none. */
const unlimitedSeconds = Number.MAX_SAFE_INTEGER

interface WatchOptions extends Polling {
  readonly driver: Driver
  readonly loop: Loop
  readonly logger: Logger
  /** [CHILD-1] Whether tasks have a `gridnode` that reaches this site. */
  readonly allowsChildren?: boolean
  /** [OUTSIDE-3] */
  readonly allowsNetwork?: boolean
  /** [COPY-1] Whether other sites may queue copies here. Default: true. */
  acceptsCopies?(): boolean
  space(jobsBytesFree: number): Promise<SpaceCapacity>
  readonly jobsSpace?: Pick<JobsSpace, 'check'>
  /** Without it, the site accepts no jobs that have a data list. */
  dataCapacity?(): Promise<DataCapacity>
  readonly platform?: Pick<PlatformWatch, 'read'>
  /** Receives all tasks after each query. */
  onTasks?(tasks: readonly Observation[]): void
}

export interface Watch {
  /** Polls immediately, or after the poll in progress. */
  poll(): void
  /** Like `poll`, but within the duty cycle, for events that come with every job. */
  pollWhenRested(): void
  stop(): Promise<void>
}

const timeoutMs = 60_000
/** Limits on the reasons that a scheduler reports with its capacity. */
const reasonsMax = 8
const reasonBytesMax = 500
/** A poll waits for further hints, but a steady stream of them must not postpone it for long. */
const hintGapMs = 20
const hintDelayMsMax = 50
/**
 * Maximum retry delay. It is short because the site does not bid while the scheduler is
 * unreachable.
 */
const retryMsMax = 10_000
/**
 * Polls may use one twentieth of the time, so that their number does not grow with the number of
 * tasks. An idle period earns credit, so that new tasks are observed quickly.
 */
const dutyCycleDivisor = 20
const creditMs = 2_000
/** Polls follow 2, 8 and 32 seconds after a change. Each squeue makes three calls to Slurm. */
const backoffFactor = 3

/** Returns the capacity other than cores and memory. */
function extendedCapacity(
  { driver, allowsChildren = false, allowsNetwork = false }: WatchOptions,
  capacity: Capacity,
): { more: CapacityMore } {
  const { abilities } = driver
  const supports: Readonly<Record<Ability, boolean>> = {
    nodes: abilities.nodes,
    chunks: abilities.chunks,
    gpus: abilities.gpus,
    licences: abilities.licences,
    seen_at: abilities.seenAt,
    children: allowsChildren,
    network: allowsNetwork,

    // These depend on the site's configuration, not on the scheduler.
    accounts: false,
    data: false,
    image: false,
    roots: false,

    rentals: false,
    interruptible: false,
  }
  const supported = abilityNames.filter((name) => supports[name])
  const { nodesTotal = 1, gpusTotal = 0, gpusFree = 0, licences = [] } = capacity
  const queues = [...new Set(capacity.queues.map(({ name }) => name.slice(0, 64)))].slice(0, 64)
  return {
    more: {
      abilities: supported,
      nodesTotal,
      gpusTotal,
      gpusFree,
      licences: licences.slice(0, 64),
      queues,
      attributes: [...isolationAttributes(driver), ...gpuModelAttributes(capacity.gpuModels ?? [])],
    },
  }
}

/** Returns the isolation attributes, under the names that job requirements use. */
function isolationAttributes({ kind, isolation, abilities }: Driver): CapacityMore['attributes'] {
  const byScheduler = abilities.memoryEnforced ? 'scheduler' : 'none'
  const traits = traitsOf(kind)
  const sandbox = traits.sandbox === 'pod' ? 'pod' : (isolation?.sandbox ?? 'none')
  return [
    { name: 'sandbox', value: sandbox },
    // The hosts of another federation decide for themselves.
    ...(traits.tasksRun === 'forwarded'
      ? []
      : [{ name: 'guest_network', value: sandbox === 'none' ? 'shared' : 'private' }]),
    { name: 'memory_kept_by', value: isolation?.memoryKeptBy ?? byScheduler },
    ...(isolation ? limitAttributes(isolation) : []),
    ...(abilities.apptainer === 'setuid'
      ? [{ name: noNestedContainers, value: 'setuid Apptainer' }]
      : []),
  ]
}

function limitAttributes(isolation: Isolation): CapacityMore['attributes'] {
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

function limitedBy(jobs: JobsSpaceState | undefined, record: CapacityRecord): CapacityRecord {
  if (jobs?.fault === undefined) return record
  const reasons = [clip(jobs.fault, reasonBytesMax), ...(record.reasons ?? [])]
  return { ...withNothingFree(record), reasons: reasons.slice(0, reasonsMax) }
}

/** Homes retry their waiting jobs when the site offers free cores again. */
function withNothingFree(record: CapacityRecord): CapacityRecord {
  const { more, queues } = record
  return {
    ...record,
    coresFree: 0,
    ...(more && { more: { ...more, gpusFree: 0 } }),
    ...(queues && { queues: queues.map((one) => ({ ...one, coresFree: 0, gpusFree: 0 })) }),
  }
}

/** A module list is large, and its digest represents it. */
function comparable(capacity: CapacityRecord): string {
  const platform = { ...capacity.platform, modules: capacity.platform?.modules?.digest }
  return JSON.stringify({ ...capacity, platform, observedEpochMs: 0 })
}

function describeMissingQueue({ name, capacity }: NamedQueue): string {
  const why = capacity.reasons?.join('; ') ?? 'the scheduler does not report this queue'
  return `prices for queue ${name} do not apply: ${why}`
}

/** Returns the part of a status whose change produces an event. */
function observedState(status: TaskStatus): string {
  switch (status.kind) {
    case 'queued':
      if (status.isAtGate) return 'gate'
      return `${status.held ? 'held' : 'queued'}${status.isDelayed ? ` ${status.words}` : ''}`
    case 'running':
      return status.suspended ? 'suspended' : 'running'
    default:
      return status.kind
  }
}

export function watchScheduler(options: WatchOptions): Watch {
  const { driver, loop, logger } = options
  const stopping = new AbortController()
  const query = queryWithForgotten(driver, loop.tables)
  const seen = new Map<string, string>()
  let starts: ExpectedStarts = new Map()
  let polling: Promise<void> | undefined
  let isRepollDue = false
  /** An urgent hint has arrived since the last poll started. */
  let isUrged = false
  let timer: { stop(): void } | undefined
  let last: CapacityRecord | undefined
  let failing = false
  let restUntilMs = 0
  /** End of the pause that earlier polls have made necessary. */
  let paidUntilMs = 0
  let capacityReadMs = -Infinity
  /** Time of the first hint since the last poll began. */
  let hintedMs: number | undefined
  /** Time of the last hint or task change. */
  let activeMs = clock.now()
  /** Number of capacity reads that are due ahead of the regular interval. */
  let capacityReadsOwed = 0

  const noteActivity = (reads = 1): void => {
    activeMs = clock.now()
    capacityReadsOwed = Math.max(capacityReadsOwed, reads)
  }
  const hasOpenTasks = (): boolean => [...seen.values()].some((kind) => kind !== 'ended')

  /**
   * Hints are frequent while tasks start and finish, and reading the capacity takes extra commands.
   * While tasks remain, another poll follows soon, so not every poll needs to read it.
   */
  const isCapacityDue = (): boolean => {
    const agoMs = clock.now() - capacityReadMs
    if (failing || agoMs < 0 || agoMs >= options.capacityMs) return true
    return capacityReadsOwed > 0 && (agoMs >= options.busyMs || !hasOpenTasks())
  }

  const pollOnce = async (): Promise<void> => {
    const signal = AbortSignal.any([stopping.signal, clock.deadline(timeoutMs)])
    try {
      const tasks = await query(signal)
      const { changed, isActive } = changesIn(tasks)
      options.onTasks?.(tasks)
      // A node may still count the cores of a job that has just finished, so capacity is read
      // twice.
      const hasEnds = changed.some(({ status }) => status.kind === 'ended')
      if (isActive) noteActivity(hasEnds ? 2 : 1)
      const requestedMs = clock.now()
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
        const jobs = await options.jobsSpace?.check()
        const space = await options.space(jobs?.bytesFree ?? Infinity)
        const record = limitedBy(jobs, capacityRecord(capacity, space))
        const data = await options.dataCapacity?.()
        const platform = await options.platform?.read(capacity)
        pushCapacity({ ...record, ...(data && { data }), ...(platform && { platform }) })
        capacityReadMs = requestedMs
      }
      if (failing) logger.info('the scheduler is responding again')
      failing = false
    } catch (error) {
      if (stopping.signal.aborted) return
      if (!failing) logger.warn('the scheduler is not responding', { error: messageOf(error) })
      failing = true
      if (last?.reachable) pushCapacity({ ...withNothingFree(last), reachable: false })
    }
  }

  /** A new estimate alone is not activity, which would cause further calls to the scheduler. */
  const changesIn = (tasks: readonly Observation[]) => {
    const before = starts
    starts = expectedStarts(before, tasks, clock.now())
    let isActive = false
    const changed: ObservedTask[] = []
    const present = new Set<string>()
    for (const { tag, taskIndex, status, isRental } of tasks) {
      const key = `${tag}/${taskIndex}`
      present.add(key)
      const shown = observedState(status)
      const [old, expectedEpochMs] = [before.get(tag), starts.get(tag)].map((one) =>
        one?.task === taskIndex ? one.epochMs : undefined,
      )
      if (seen.get(key) !== shown) isActive = true
      else if (old === expectedEpochMs) continue
      seen.set(key, shown)
      changed.push({
        tranche: tag as TrancheId,
        task: taskIndex,
        status:
          status.kind === 'queued' && expectedEpochMs ? { ...status, expectedEpochMs } : status,
        ...(isRental && { isRental }),
      })
    }
    for (const key of seen.keys()) if (!present.has(key)) seen.delete(key)
    return { changed, isActive }
  }

  /** Returns undefined if the scheduler does not report the queue. */
  const queueCapacityOf = ({ name, capacity }: NamedQueue): QueueCapacityRecord | undefined => {
    // A queue occurs once for each route that leads to it.
    const own = capacity.queues.filter((one) => one.name === name)
    const largest = (pick: (queue: QueueCapacity) => number): number =>
      Math.max(0, ...own.map(pick))
    if (largest((queue) => queue.coresTotal) === 0) return undefined
    const together = largestTasks(own, unlimitedSeconds)
    const routes = routeOptions(capacity)
    return {
      name,
      coresTotal: largest((queue) => queue.coresTotal),
      coresFree: largest((queue) => queue.coresFree),
      memoryMibTotal: Math.floor(capacity.memoryBytesTotal / 2 ** 20),
      memoryMibFree: Math.floor(capacity.memoryBytesFree / 2 ** 20),
      coresPerTaskMax: largest((queue) => queue.coresPerNodeMax),
      memoryMibPerTaskMax: Math.floor(largest((queue) => queue.memoryBytesPerNodeMax) / 2 ** 20),
      walltimeSecondsMax: Math.min(
        unlimitedSeconds,
        largest((queue) => queue.walltimeSecondsMax),
      ),
      ...(routes.length > 0 && { routes }),
      nodesTotal: capacity.nodesTotal ?? 1,
      gpusTotal: capacity.gpusTotal ?? 0,
      gpusFree: capacity.gpusFree ?? 0,
      ...(capacity.reservesWholeNodes && { reservesWholeNodes: capacity.reservesWholeNodes }),
      ...(together.length > 0 && { largest: together }),
    }
  }

  const capacityRecord = (capacity: Capacity, space: SpaceCapacity): CapacityRecord => {
    const { queues, node, named = [], reservesWholeNodes } = capacity
    const capacities = named.flatMap((one) => queueCapacityOf(one) ?? [])
    const reasons = [
      ...(capacity.reasons ?? []),
      ...named.flatMap((one) =>
        capacities.some(({ name }) => name === one.name) ? [] : [describeMissingQueue(one)],
      ),
    ]
    const largest = (pick: (queue: Capacity['queues'][number]) => number): number =>
      queues.reduce((max, queue) => Math.max(max, pick(queue)), 0)
    const together = largestTasks(queues, unlimitedSeconds)
    const routes = routeOptions(capacity)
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
        unlimitedSeconds,
        largest((queue) => queue.walltimeSecondsMax),
      ),
      ...space,
      reachable: true,
      ...(node && {
        node: { cores: node.cores, memoryMib: Math.floor(node.memoryBytes / 2 ** 20) },
      }),
      ...(together.length > 0 && { largest: together }),
      ...(reservesWholeNodes && { reservesWholeNodes }),
      ...(routes.length > 0 && { routes }),
      ...(driver.calendar && { hasCalendar: true }),
      ...(driver.openGate && { gates: options.acceptsCopies?.() === false ? 'own' : 'all' }),
      ...(driver.test && { testsRequests: true }),
      ...(capacities.length > 0 && { queues: capacities }),
      ...extendedCapacity(options, capacity),
      ...(reasons.length > 0 && {
        reasons: reasons.slice(0, reasonsMax).map((one) => clip(one, reasonBytesMax)),
      }),
    }
  }

  const pushCapacity = (capacity: CapacityRecord): void => {
    const reported = last?.reasons ?? []
    const { reasons = [] } = capacity
    for (const reason of reasons.filter((one) => !reported.includes(one))) logger.warn(reason)
    if (reported.length > 0 && reasons.length === 0) {
      logger.info('all configured scheduler resources are available again')
    }
    const same = last && comparable(last) === comparable(capacity)
    last = capacity
    if (!same) loop.push({ kind: 'capacityObserved', capacity })
  }

  const schedule = (milliseconds: number): void => {
    timer?.stop()
    if (!stopping.signal.aborted) timer = clock.after(milliseconds, poll)
  }

  // The clock may have been set back.
  const soonMs = (): number =>
    Math.max(hintGapMs, Math.min(options.busyMs, restUntilMs - clock.now()))

  /** The interval grows while nothing changes. */
  const pauseMs = (): number => {
    const { busyMs, tasksMs, capacityMs } = options
    const now = clock.now()
    if (capacityReadsOwed > 0 && !failing) return busyMs
    const forTasks = Math.min(tasksMs, Math.max(busyMs, (now - activeMs) * backoffFactor))
    if (failing) return Math.min(forTasks, retryMsMax)
    const forCapacity = Math.min(capacityMs, Math.max(hintGapMs, capacityReadMs + capacityMs - now))
    return hasOpenTasks() ? Math.min(forTasks, forCapacity) : forCapacity
  }

  const poll = (): void => {
    if (stopping.signal.aborted) return
    if (polling) {
      isRepollDue = true
      return
    }
    isRepollDue = false
    isUrged = false
    hintedMs = undefined
    const startedMs = clock.now()
    polling = pollOnce().finally(() => {
      polling = undefined
      const endedMs = clock.now()
      const owedMs = Math.max(paidUntilMs, startedMs) + (endedMs - startedMs) * dutyCycleDivisor
      paidUntilMs = Math.min(owedMs, endedMs + options.busyMs + creditMs)
      restUntilMs = paidUntilMs - creditMs
      schedule(isUrged ? hintGapMs : isRepollDue ? soonMs() : pauseMs())
    })
  }

  driver.onHint((isUrgent) => {
    noteActivity()
    isUrged ||= isUrgent === true
    const isFirst = hintedMs === undefined
    hintedMs ??= clock.now()
    if (polling) isRepollDue = true
    else if (isUrged) poll()
    else if (isFirst || clock.now() + hintGapMs <= hintedMs + hintDelayMsMax) schedule(soonMs())
  })
  poll()

  return {
    poll() {
      noteActivity()
      poll()
    },
    pollWhenRested() {
      noteActivity()
      if (polling || isUrged || clock.now() >= restUntilMs) poll()
      else schedule(soonMs())
    },
    async stop() {
      stopping.abort(new Error('the daemon is stopping'))
      timer?.stop()
      await polling
    },
  }
}
