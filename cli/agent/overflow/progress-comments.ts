// [PROGRESS-3] Shows long transfers in the comments of a user's forwarded jobs, which take turns.

import { progressText } from '../../../protocol/api/shown-state.ts'
import type { ProgressRow } from '../../../protocol/api/transfers.ts'
import type { Duty } from '../duty.ts'
import type { Agent } from './forwarded.ts'

const [pollMs, commentGapMs] = [1_000, 10_000]

/** @param waiting returns the first transfer of each job that has not left */
export function progressDuty(
  agent: Pick<Agent, 'change' | 'tracked' | 'activeMs'>,
  waiting: () => Iterable<readonly [number, ProgressRow | undefined]>,
): Duty {
  /** In the order of their last turns. */
  const shown = new Set<number>()
  let dueMs = 0
  return {
    name: 'showing transfers',
    isNeeded: () => false,
    jobs: () => [],
    async round() {
      const transfers = new Map(waiting())
      for (const { id, row, stored, tending } of agent.tracked.values())
        if (stored?.job !== undefined)
          transfers.set(id, tending.hasOutcome ? undefined : row?.progress?.[0])
      const ended = [...shown].find((id) => !transfers.get(id))
      if (ended !== undefined) {
        await agent.change(ended, 'progress ')
        shown.delete(ended)
        delete agent.tracked.get(ended)?.phase
        return 0
      }
      const fresh = [...transfers.keys()].filter((id) => transfers.get(id) && !shown.has(id))
      const [next] = [...fresh, ...shown]
      if (next === undefined || agent.activeMs < dueMs) return pollMs
      dueMs = agent.activeMs + commentGapMs
      shown.delete(next)
      shown.add(next)
      await agent.change(next, `progress ${progressText(transfers.get(next)!)}`)
      return pollMs
    },
  }
}
