// Computes how many machines a batch scheduler can reserve at each start, from its *calendar*: the
// running jobs and the reservations on each node [RENT-16]. Pending jobs are not part of it, because
// a reservation takes precedence over them.

export interface NodeResources {
  readonly cores: number
  /** The slots of all queues of the node, if the scheduler limits them together. */
  readonly sharedSlots?: number
  readonly memoryMib?: number
  readonly gpus?: number
}

/** The part of a job or reservation that is on one node. */
export interface NodeUse extends NodeResources {
  /** 0 for a running job. */
  readonly fromEpochMs: number
  /** Excluded. `neverMs` if there is no time limit. */
  readonly untilEpochMs: number
  /** The numbers of the cores, if the reservation is bound to them. They replace `cores`. */
  readonly coreIds?: readonly number[]
  /** Set for the reservation of one of this site's rented machines. */
  readonly tranche?: string
}

/** An omitted resource is not limited. */
export interface CalendarNode extends NodeResources {
  readonly walltimeSecondsMax: number
  /** A reservation takes a multiple of this many cores. Default: 1. */
  readonly threadsPerCore?: number
  readonly uses: readonly NodeUse[]
}

export interface QueueCalendar {
  /** Absent for the default queues. */
  readonly queue?: string
  readonly nodes: readonly CalendarNode[]
}

/** What a machine needs of one node. */
export interface NodeNeed {
  readonly cores: number
  readonly memoryMib: number
  readonly gpus: number
  readonly walltimeSeconds: number
  /** The length of the reservation. */
  readonly durationMs: number
  /** `whole`: the node must be otherwise unused. `once`: a node counts at most once. */
  readonly sharing: 'whole' | 'once' | 'any'
}

/** For reservations that begin at `epochMs` or later, `by` more fit. It may be negative. */
export interface FitChange {
  readonly epochMs: number
  readonly by: number
}

export const neverMs = 9_000_000_000_000

const resourceNames = ['cores', 'sharedSlots', 'memoryMib', 'gpus'] as const
type Amounts = Record<(typeof resourceNames)[number], number>

export function isLargeEnough(node: CalendarNode, need: Omit<NodeNeed, 'sharing'>): boolean {
  return timesFitting(node, sumOf([]), { ...need, sharing: 'any' }) > 0
}

/** Returns how often the need fits on the node, as changes from 0 in the order of time. */
export function fitChanges(node: CalendarNode, need: NodeNeed): FitChange[] {
  const jobs = node.uses.filter(isJob).sort((a, b) => b.untilEpochMs - a.untilEpochMs)
  const reservations = node.uses.filter((use) => !isJob(use))
  const times = new Set([
    0,
    ...node.uses.map(({ untilEpochMs }) => untilEpochMs),
    ...reservations.map(({ fromEpochMs }) => fromEpochMs - need.durationMs + 1),
  ])
  const running = sumOf(jobs)
  const changes: FitChange[] = []
  let before = 0
  for (const epochMs of [...times].sort((a, b) => a - b)) {
    while (jobs.length > 0 && jobs.at(-1)!.untilEpochMs <= epochMs) add(running, jobs.pop()!, -1)
    const used = peakOf(
      reservations.filter(
        (use) => use.fromEpochMs < epochMs + need.durationMs && use.untilEpochMs > epochMs,
      ),
    )
    // The cores of a job are unknown, so they may differ from those of a later reservation.
    add(used, running, 1)
    const count = timesFitting(node, used, need)
    if (count !== before) changes.push({ epochMs, by: count - before })
    before = count
  }
  return changes
}

function isJob({ fromEpochMs }: NodeUse): boolean {
  return fromEpochMs === 0
}

function timesFitting(node: CalendarNode, used: Amounts, need: NodeNeed): number {
  if (need.walltimeSeconds > node.walltimeSecondsMax) return 0
  if (need.sharing === 'whole' && used.cores > 0) return 0
  const { threadsPerCore = 1 } = node
  const cores = Math.ceil(need.cores / threadsPerCore) * threadsPerCore
  const each: Amounts = { cores, sharedSlots: cores, memoryMib: need.memoryMib, gpus: need.gpus }
  let count = need.sharing === 'any' ? Infinity : 1
  for (const name of resourceNames) {
    const free = (node[name] ?? Infinity) - used[name]
    if (each[name] > 0) count = Math.min(count, Math.floor(free / each[name]))
  }
  return Math.max(0, count)
}

/** Returns the most that the reservations take at once, plus all cores that they are bound to. */
function peakOf(reservations: readonly NodeUse[]): Amounts {
  const [current, peak] = [sumOf([]), sumOf([])]
  if (reservations.length === 0) return peak
  const edges = reservations
    .filter(({ coreIds }) => !coreIds)
    .flatMap((use) => [
      { use, epochMs: use.fromEpochMs, sign: 1 },
      { use, epochMs: use.untilEpochMs, sign: -1 },
    ])
  for (const { use, sign } of edges.sort((a, b) => a.epochMs - b.epochMs || a.sign - b.sign)) {
    add(current, use, sign)
    for (const name of resourceNames) peak[name] = Math.max(peak[name], current[name])
  }
  peak.cores += new Set(reservations.flatMap(({ coreIds = [] }) => coreIds)).size
  return peak
}

function sumOf(uses: readonly NodeUse[]): Amounts {
  const sum = { cores: 0, sharedSlots: 0, memoryMib: 0, gpus: 0 }
  for (const use of uses) add(sum, use, 1)
  return sum
}

function add(sum: Amounts, use: NodeResources, sign: number): void {
  for (const name of resourceNames) sum[name] += sign * (use[name] ?? 0)
}
