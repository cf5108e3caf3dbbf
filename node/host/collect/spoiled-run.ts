// [HOST-6] Decides from a task's record whether this host has spoiled its run.

import type { EventOf } from '../../../protocol/machine/model/events.ts'
import { taskKey } from '../../../protocol/machine/model/tables.ts'
import { checkOf } from '../../../protocol/rules/jobs/data/lookups.ts'
import { notableCostMs, type Spoiler } from '../../../protocol/rules/jobs/data/spoiled-runs.ts'
import { get } from '../../loop/tables.ts'
import { exhaustedLine } from '../lookups/read-record.ts'
import type { HostParts, Work } from '../tranche-work.ts'

/** A task with more memory keeps further cores from being used. */
const gibPerCore = 4

export function spoiledRun(
  { loop, waivers }: HostParts,
  { tranche, document }: Work,
  { task, record }: { readonly task: number; readonly record: Buffer | undefined },
): Pick<EventOf<'taskCollected'>, 'spoiled'> {
  const run = get(loop.tables, 'hostTasks', taskKey(tranche.id, task))
  if (!record || !run) return {}
  const { waits, stops } = checkOf(document)!
  // [MISS-10] An agent also knows the time that it has added to the limit.
  const isTimedOut = run.how === 'walltime' && !waits
  const by = spoilerOf(record, isTimedOut ? run.ended_ms - run.started_ms : Infinity)
  if (!by) return {}
  const owner = { home: tranche.home, user: document.user }
  return {
    spoiled: {
      by,
      isFree: !!stops && !!waivers?.grant(owner, Math.max(run.core_s, run.gib_s / gibPerCore)),
    },
  }
}

/** @param limitMs the time limit, if the task has reached it */
export function spoilerOf(record: Buffer, limitMs: number): Spoiler | undefined {
  if (record.includes(`\n${exhaustedLine}\n`)) return 'space'
  const costMs = Number(/\ncost \/(\d+)\n$/.exec(record.subarray(-64).toString())?.[1] ?? 0)
  return record.includes('\ntraced /') || costMs >= notableCostMs(limitMs) ? 'recorder' : undefined
}
