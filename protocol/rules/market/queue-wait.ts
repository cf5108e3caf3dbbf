// Estimates the latest start of a new task from the walltimes of all running and queued tasks at a
// host. Each queued task gets a reservation in turn, without delaying earlier ones (conservative
// backfill: Mu'alem and Feitelson, "Utilization, predictability, workloads, and user runtime
// estimates in scheduling the IBM SP2 with backfilling", 2001). The bookings of rentals come
// before all queued tasks [RENT-2].

export interface TaskNeed {
  readonly cores: number
  readonly memoryMib: number
}

/** In seconds from now; `until` is excluded. */
export interface Interval {
  readonly from: number
  readonly until: number
}

export type Booked = TaskNeed & Interval

export interface HostQueue {
  /** Currently free resources. */
  readonly free: TaskNeed
  readonly running: readonly (TaskNeed & { readonly secondsLeft: number })[]
  /** In order of arrival; `count` tasks each. */
  readonly waiting: readonly (TaskNeed & {
    readonly count: number
    readonly walltimeSeconds: number
  })[]
  /** Rentals, whether they have started or not. `free` includes their resources. */
  readonly booked?: readonly Booked[]
  readonly coresTotal: number
}

/** The free resources from `at` seconds until the next step. */
interface Step {
  readonly at: number
  cores: number
  memoryMib: number
}

export type Profile = readonly Readonly<Step>[]

/** Number of queued tasks that get individual reservations. The rest count as aggregate work. */
const placedMax = 500
/** [BID-16] Stands for a wait that has no known bound. It misses every deadline. */
export const unknownWaitSeconds = 10 ** 9

/** Returns `unknownWaitSeconds` if the task needs resources whose release time is unknown. */
export function secondsUntilStart(
  queue: HostQueue,
  task: TaskNeed & { readonly walltimeSeconds: number },
): number {
  const { steps, workLeft } = plan(queue)
  const rest = Math.ceil(workLeft / Math.max(1, queue.coresTotal))
  const at = steps[firstFit(steps, task, task.walltimeSeconds)]?.at
  return Math.min(unknownWaitSeconds, rest + (at ?? unknownWaitSeconds))
}

/** Returns the resources that remain free beside all tasks and bookings. */
export function profileOf(queue: HostQueue): Profile {
  return plan(queue).steps
}

/** Returns how many such tasks can run together for the whole interval. */
export function tasksFitting(profile: Profile, need: TaskNeed, interval: Interval): number {
  const { cores, memoryMib } = leastFree(profile, interval)
  return Math.max(0, Math.floor(Math.min(cores / need.cores, memoryMib / need.memoryMib)))
}

export function isOvercommitted(profile: Profile, interval: Interval): boolean {
  const { cores, memoryMib } = leastFree(profile, interval)
  return cores < 0 || memoryMib < 0
}

function leastFree(profile: Profile, { from, until }: Interval): TaskNeed {
  let [cores, memoryMib] = [Infinity, Infinity]
  for (let at = indexAt(profile, from); at < profile.length && profile[at]!.at < until; at++) {
    cores = Math.min(cores, profile[at]!.cores)
    memoryMib = Math.min(memoryMib, profile[at]!.memoryMib)
  }
  return { cores, memoryMib }
}

/** Returns the step that contains the time. */
function indexAt(profile: Profile, seconds: number): number {
  return profile.findLastIndex(({ at }) => at <= seconds)
}

/** `workLeft` is the core-seconds of the queued tasks that got no reservation. */
function plan(queue: HostQueue): { readonly steps: Step[]; readonly workLeft: number } {
  const steps = stepsOf(queue)
  for (const booked of queue.booked ?? []) occupy(steps, booked, booked)
  let [placed, workLeft] = [0, 0]
  for (const { count, walltimeSeconds, ...need } of queue.waiting) {
    const each = Math.min(count, placedMax - placed)
    for (let one = 0; one < each; one++) reserve(steps, need, walltimeSeconds)
    placed += each
    workLeft += (count - each) * need.cores * walltimeSeconds
  }
  return { steps, workLeft }
}

function stepsOf({ free, running }: HostQueue): Step[] {
  const steps: Step[] = [{ at: 0, cores: free.cores, memoryMib: free.memoryMib }]
  for (const task of running.toSorted((a, b) => a.secondsLeft - b.secondsLeft)) {
    const last = steps.at(-1)!
    const [cores, memoryMib] = [last.cores + task.cores, last.memoryMib + task.memoryMib]
    if (last.at >= task.secondsLeft) Object.assign(last, { cores, memoryMib })
    else steps.push({ at: task.secondsLeft, cores, memoryMib })
  }
  return steps
}

/**
 * Returns the first step with capacity for the duration, or the number of steps if there is none.
 */
function firstFit(steps: readonly Step[], need: TaskNeed, seconds: number): number {
  for (let first = 0; first < steps.length; first++) {
    if (!fits(steps[first]!, need)) continue
    const end = steps[first]!.at + seconds
    let next = first + 1
    while (next < steps.length && steps[next]!.at < end && fits(steps[next]!, need)) next++
    if (next === steps.length || steps[next]!.at >= end) return first
    first = next
  }
  return steps.length
}

function reserve(steps: Step[], need: TaskNeed, seconds: number): void {
  const first = firstFit(steps, need, seconds)
  const start = steps[first]
  if (start) subtract(steps, need, { first, end: start.at + seconds })
}

function occupy(steps: Step[], need: TaskNeed, { from, until }: Interval): void {
  let first = indexAt(steps, from)
  if (steps[first]!.at < from) steps.splice(++first, 0, { ...steps[first - 1]!, at: from })
  subtract(steps, need, { first, end: until })
}

/** Takes the resources from the step `first` until the time `end`. */
function subtract(
  steps: Step[],
  need: TaskNeed,
  { first, end }: { readonly first: number; readonly end: number },
): void {
  let last = first
  while (last < steps.length && steps[last]!.at < end) last++
  if (steps[last]?.at !== end) steps.splice(last, 0, { ...steps[last - 1]!, at: end })
  for (const step of steps.slice(first, last)) {
    step.cores -= need.cores
    step.memoryMib -= need.memoryMib
  }
}

function fits(step: Step, need: TaskNeed): boolean {
  return step.cores >= need.cores && step.memoryMib >= need.memoryMib
}
