// Decides how many of a job's pending tasks each of its hosts may get. The limit matters only near
// the end of the job, when waiting for a fast host is better than finishing later at a slow one
// [AWARD-5].

/** The slots of one host, according to the home. */
export interface Lanes {
  readonly taskMs: number
  /** Milliseconds until each slot has finished its running and queued tasks. */
  readonly freeMs: readonly number[]
}

/** Exceeds any walltime, yet remains a safe integer when multiplied by a job's task count. */
const taskMsMax = 4 * 10 ** 10
const freeMsMax = 10 ** 15
/** A task's end is reported after its results are collected, so later than the next start. */
const reportLagMsMax = 5_000

/**
 * Returns each host's share of the `waiting` tasks, in the order of `hosts`. Unless there is no
 * host, the shares total at least `waiting`, and more if several slots would finish simultaneously.
 */
export function sharesOf(waiting: number, hosts: readonly Lanes[]): number[] {
  const bounded = hosts.map(boundedLanes)
  const countBy = (timeMs: number): number[] =>
    bounded.map(({ taskMs, freeMs }) =>
      freeMs.reduce((sum, free) => sum + Math.max(0, Math.floor((timeMs - free) / taskMs)), 0),
    )
  const enough = (timeMs: number): boolean =>
    countBy(timeMs).reduce((sum, count) => sum + count, 0) >= waiting
  // Upper bound: a single slot would finish all tasks by then.
  const latest = bounded.reduce(
    (least, { taskMs, freeMs }) =>
      freeMs.reduce((found, free) => Math.min(found, free + waiting * taskMs), least),
    Infinity,
  )
  if (waiting < 1 || latest === Infinity) return bounded.map(() => 0)
  let [tooEarly, inTime] = [0, latest]
  while (inTime - tooEarly > 1) {
    const middle = tooEarly + Math.floor((inTime - tooEarly) / 2)
    if (enough(middle)) inTime = middle
    else tooEarly = middle
  }
  return countBy(inTime).map((count) => Math.min(waiting, count))
}

function boundedLanes({ taskMs, freeMs }: Lanes): Lanes {
  const clamp = (ms: number, { least, most }: { least: number; most: number }): number =>
    Math.min(most, Math.max(least, ms))
  return {
    taskMs: clamp(taskMs, { least: 1, most: taskMsMax }),
    freeMs: freeMs.map((ms) => clamp(ms, { least: 0, most: freeMsMax })),
  }
}

/**
 * Computes when the slots of a host become free. Each running task occupies one, and `queued` tasks
 * precede new ones. More tasks may be running than the `slots` of the bid. An overdue task does not
 * imply an extra slot, because its final report may be in transit. The same applies to a task that
 * is almost due, if another has just started.
 */
export function lanesOf({
  slots,
  ranMs,
  queued,
  taskMs,
}: {
  readonly slots: number
  /** Elapsed time of each running task. */
  readonly ranMs: readonly number[]
  readonly queued: number
  readonly taskMs: number
}): Lanes {
  const left = ranMs.map((ms) => leftMs(ms, taskMs)).sort((a, b) => a - b)
  const inTime = ranMs.filter((ms) => ms < taskMs).length
  const lagMs = Math.min(reportLagMsMax, taskMs / 4)
  const ending = ranMs.filter((ms) => ms < taskMs && ms >= taskMs - lagMs).length
  const starting = ranMs.filter((ms) => ms < lagMs).length
  const count = Math.max(1, slots, inTime - Math.min(ending, starting))
  const idle = Array<number>(Math.max(0, count - left.length)).fill(0)
  const free = [...idle, ...left].slice(-count)
  const [each, more] = [Math.floor(queued / count), queued % count]
  return {
    taskMs,
    freeMs: free.map((ms, at) => ms + taskMs * (each + (at < more ? 1 : 0))),
  }
}

/** Estimates the remaining time. An overdue task is assumed to need its overrun once more. */
function leftMs(ranMs: number, taskMs: number): number {
  return Math.abs(taskMs - ranMs)
}
