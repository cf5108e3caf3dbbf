// Runs the removal of settled tranches, and delays the staging of a home's new tranches while the
// removal of its old ones is behind [CLAIM-7]. A tranche that waits keeps its slots, so the host
// also bids for less.
//
// Invariant: a removal that has failed no longer counts, so it cannot stop admission.

import type { Lanes } from '../../loop/lanes.ts'

export interface Removals {
  /** Queues the removal of a tranche, unless it is already queued or running. */
  run(tranche: Removal, work: () => Promise<void>): void
  /** Calls `start` as soon as the backlog of the home is within its limit. */
  admit(home: string, tranche: string, start: () => void): void
}

export interface Removal {
  readonly id: string
  readonly home: string
  readonly tasks: number
}

interface Backlog {
  tasks: number
  /** By tranche, in order of arrival. */
  readonly waiting: Map<string, () => void>
}

/** Twice the largest tranche, so that the removal of one tranche never delays the next. */
export const backlogTasksMax = 2_000
/** The records and files of a tranche itself cost about as much as those of this many tasks. */
export const trancheTasksMin = 10

export function openRemovals(lanes: Pick<Lanes, 'run'>): Removals {
  const backlogs = new Map<string, Backlog>()
  const queued = new Set<string>()
  return {
    run({ id, home, tasks }, work) {
      if (queued.has(id)) return
      queued.add(id)
      const backlog = backlogs.get(home) ?? { tasks: 0, waiting: new Map<string, () => void>() }
      backlogs.set(home, backlog)
      const weight = Math.max(trancheTasksMin, tasks)
      backlog.tasks += weight
      const finish = (): void => {
        queued.delete(id)
        backlog.tasks -= weight
        if (backlog.tasks === 0) backlogs.delete(home)
        if (backlog.tasks >= backlogTasksMax) return
        const starts = [...backlog.waiting.values()]
        backlog.waiting.clear()
        for (const start of starts) start()
      }
      lanes.run(`remove ${id}`, () => work().finally(finish), home)
    },
    admit(home, tranche, start) {
      const backlog = backlogs.get(home)
      if (backlog && backlog.tasks >= backlogTasksMax) backlog.waiting.set(tranche, start)
      else start()
    },
  }
}
