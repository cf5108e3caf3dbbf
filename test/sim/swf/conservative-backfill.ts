// Selects the jobs that start now under Slurm's backfill, which reserves cores for every waiting job
// in the order of their priorities. Only cores are planned.

interface Running {
  readonly cores: number
  readonly endsEpochMs: number
}

interface Waiting {
  readonly cores: number
  readonly walltimeMs: number
}

/** The default of `bf_max_job_test`. */
export const testedMax = 500

/** Returns the positions in the queue. */
export function backfilled(
  { coresFree, nowEpochMs }: { readonly coresFree: number; readonly nowEpochMs: number },
  running: () => Running[],
  queue: readonly Waiting[],
): number[] {
  const tested = queue.slice(0, testedMax)
  let last = tested.findLastIndex(({ cores }) => cores <= coresFree)
  if (last < 0) return []
  // From `times[i]` until the next, `free[i]` cores are neither used nor reserved.
  const [times, free] = [[nowEpochMs], [coresFree]]
  for (const { cores, endsEpochMs } of running().sort((a, b) => a.endsEpochMs - b.endsEpochMs)) {
    times.push(Math.max(endsEpochMs, nowEpochMs + 1))
    free.push(free.at(-1)! + cores)
  }
  const fitsNow = ({ cores, walltimeMs }: Waiting): boolean => {
    for (let step = 0; step < times.length && times[step]! < nowEpochMs + walltimeMs; step++) {
      if (free[step]! < cores) return false
    }
    return true
  }
  const starts: number[] = []
  for (let at = 0; at <= last; at++) {
    const { cores, walltimeMs } = tested[at]!
    let [from, to] = [0, 0]
    for (; to < times.length && (to === from || times[to]! < times[from]! + walltimeMs); to++) {
      if (free[to]! < cores) from = to + 1
    }
    const endsEpochMs = times[from]! + walltimeMs
    if (times[to] !== endsEpochMs) {
      times.splice(to, 0, endsEpochMs)
      free.splice(to, 0, free[to - 1]!)
    }
    for (let step = from; step < to; step++) free[step]! -= cores
    if (from === 0) starts.push(at)
    // Reservations matter only as long as a later job could still start now.
    while (last > at && !fitsNow(tested[last]!)) last--
  }
  return starts
}
