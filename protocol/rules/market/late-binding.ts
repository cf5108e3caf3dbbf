// Decides how many of a job's waiting tasks each of its hosts may get. Until the end of the job is
// near there is no bound. Then tasks rather wait for a fast host than end later at a slow one
// [AWARD-5].

/** The slots of one host, as the home knows them. */
export interface Lanes {
  readonly taskMs: number
  /** When each slot has done its running and waiting tasks: milliseconds from now. */
  readonly freeMs: readonly number[]
}

/** Longer than any walltime. Times the number of a job's tasks it is still a safe integer. */
const taskMsMax = 4 * 10 ** 10
const freeMsMax = 10 ** 15

/**
 * The share of `waiting` tasks for each host, in the order of `hosts`. Together they are at least
 * `waiting`, and more when several slots would end at the same time; unless there is no host.
 */
export function sharesOf(waiting: number, hosts: readonly Lanes[]): number[] {
  const bounded = hosts.map(boundedLanes)
  const countBy = (timeMs: number): number[] =>
    bounded.map(({ taskMs, freeMs }) =>
      freeMs.reduce((sum, free) => sum + Math.max(0, Math.floor((timeMs - free) / taskMs)), 0),
    )
  const enough = (timeMs: number): boolean =>
    countBy(timeMs).reduce((sum, count) => sum + count, 0) >= waiting
  // A single slot would have done all tasks by then.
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
  const bound = (ms: number, { least, most }: { least: number; most: number }): number =>
    Math.min(most, Math.max(least, ms))
  return {
    taskMs: bound(taskMs, { least: 1, most: taskMsMax }),
    freeMs: freeMs.map((ms) => bound(ms, { least: 0, most: freeMsMax })),
  }
}

/**
 * Computes when the slots of a host are free. Each running task has one, and `queued` tasks come
 * before any others. More tasks may run than the `slots` that were promised. One that is overdue is
 * no further slot, because the report of its end may be on its way.
 */
export function lanesOf({
  slots,
  ranMs,
  queued,
  taskMs,
}: {
  readonly slots: number
  /** How long each running task has run. */
  readonly ranMs: readonly number[]
  readonly queued: number
  readonly taskMs: number
}): Lanes {
  const left = ranMs.map((ms) => leftMs(ms, taskMs)).sort((a, b) => a - b)
  const inTime = ranMs.filter((ms) => ms < taskMs).length
  const count = Math.max(1, slots, inTime)
  const idle = Array<number>(Math.max(0, count - left.length)).fill(0)
  const free = [...idle, ...left].slice(-count)
  const [each, more] = [Math.floor(queued / count), queued % count]
  return {
    taskMs,
    freeMs: free.map((ms, at) => ms + taskMs * (each + (at < more ? 1 : 0))),
  }
}

/** A task that is late is taken to run as long again as it is late. */
function leftMs(ranMs: number, taskMs: number): number {
  return Math.abs(taskMs - ranMs)
}
