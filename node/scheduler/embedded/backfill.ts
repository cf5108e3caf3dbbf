// Selects the queued tasks that can start now: first come, first served, with EASY backfill (Lifka,
// "The ANL/IBM SP scheduling system", 1995). A later task starts early only if it cannot delay the
// first pending task.
//
// Invariants: pure. The earliest start time of the first pending task, as computed from the
// walltimes, is never postponed.

export interface Need {
  readonly cores: number
  readonly memoryBytes: number
}

export interface RunningTask extends Need {
  /** Time at which the task's walltime expires. */
  readonly endsEpochMs: number
}

/** Tasks with identical requirements at one position in the queue. */
export interface QueueEntry extends Need {
  readonly count: number
  readonly walltimeMs: number
}

/** Maximum number of queue entries to examine, which limits the cost of a scheduling pass. */
const entriesMax = 100

/** Returns the number of tasks to start now for each examined entry of `queue`. */
export function startable(state: {
  readonly free: Need
  readonly running: () => readonly RunningTask[]
  readonly queue: readonly QueueEntry[]
  readonly nowEpochMs: number
}): number[] {
  let { cores, memoryBytes } = state.free
  const starts: number[] = []
  const started: RunningTask[] = []
  let shadow: Shadow | undefined
  for (const entry of state.queue.slice(0, entriesMax)) {
    let count = Math.min(entry.count, fits({ cores, memoryBytes }, entry))
    const endsEpochMs = state.nowEpochMs + entry.walltimeMs
    if (shadow && endsEpochMs > shadow.epochMs) {
      count = Math.min(count, fits(shadow.spare, entry))
      shadow.spare.cores -= count * entry.cores
      shadow.spare.memoryBytes -= count * entry.memoryBytes
    }
    cores -= count * entry.cores
    memoryBytes -= count * entry.memoryBytes
    starts.push(count)
    if (shadow) continue
    for (let i = 0; i < count; i++) started.push({ ...need(entry), endsEpochMs })
    if (count === entry.count) continue
    // This is the first entry that cannot start completely. No later entry may delay its next task.
    if (state.queue.length === starts.length) break
    shadow = reserve({ cores, memoryBytes }, [...state.running(), ...started], entry)
  }
  return starts
}

interface Shadow {
  /** Latest start time of the first pending task. */
  readonly epochMs: number
  /** Resources that remain free when that task starts. */
  readonly spare: { cores: number; memoryBytes: number }
}

function reserve(free: Need, running: readonly RunningTask[], first: Need): Shadow {
  const spare = { ...free }
  let epochMs = 0
  for (const task of running.toSorted((a, b) => a.endsEpochMs - b.endsEpochMs)) {
    if (fits(spare, first) > 0) break
    spare.cores += task.cores
    spare.memoryBytes += task.memoryBytes
    epochMs = task.endsEpochMs
  }
  spare.cores -= first.cores
  spare.memoryBytes -= first.memoryBytes
  return { epochMs, spare }
}

/** Returns how many tasks of size `each` can run in `free`. */
function fits(free: Need, each: Need): number {
  const byCores = Math.floor(free.cores / each.cores)
  const byMemory = each.memoryBytes > 0 ? Math.floor(free.memoryBytes / each.memoryBytes) : byCores
  return Math.max(0, Math.min(byCores, byMemory))
}

function need(entry: Need): Need {
  return { cores: entry.cores, memoryBytes: entry.memoryBytes }
}
