// [HOST-6] Decides from a task's record whether this host has spoiled its run.

import type { EventOf } from '../../../protocol/machine/model/events.ts'
import { taskKey } from '../../../protocol/machine/model/tables.ts'
import { checkOf } from '../../../protocol/rules/jobs/data/lookups.ts'
import { notableCostMs, type Spoiler } from '../../../protocol/rules/jobs/data/spoiled-runs.ts'
import { peerBytesMax } from '../../../protocol/rules/jobs/run.ts'
import { get } from '../../loop/tables.ts'
import { exhaustedLine } from '../lookups/read-record.ts'
import type { HostParts, Work } from '../tranche-work.ts'

/** A task with more memory keeps further cores from being used. */
const gibPerCore = 4

export async function spoiledRun(
  { loop, site, waivers, jobsSpace }: HostParts,
  { tranche, document }: Work,
  { task, record }: { readonly task: number; readonly record: Buffer | undefined },
): Promise<Pick<EventOf<'taskCollected'>, 'spoiled' | 'peer'>> {
  const run = get(loop.tables, 'hostTasks', taskKey(tranche.id, task))
  if (!run) return {}
  const waive = (): boolean =>
    !!waivers?.grant(
      { home: tranche.home, user: document.user },
      Math.max(run.core_s, run.gib_s / gibPerCore),
    )
  if (!record) {
    // Without a record, only the state of the disk can explain a failure.
    const hasFailed = run.how === 'exited' && run.exit_code !== 0 && tranche.home !== site
    const lacksSpace = hasFailed && (await jobsSpace.check()).fault !== undefined
    return lacksSpace ? { spoiled: { by: 'space', isFree: waive() } } : {}
  }
  const { waits, stops } = checkOf(document)!
  // [MISS-10] An agent also knows the time that it has added to the limit.
  const isTimedOut = run.how === 'walltime' && !waits
  const by = spoilerOf(record, isTimedOut ? run.ended_ms - run.started_ms : Infinity)
  const peer = peerIn(record, by === 'network' ? 'blocked' : 'connected')
  if (!by) return peer
  // A miss is charged.
  return { ...peer, spoiled: { by, isFree: !!stops && by !== 'file' && waive() } }
}

function peerIn(record: Buffer, kind: 'blocked' | 'connected'): { readonly peer?: string } {
  const prefix = `\n${kind} /`
  const at = record.indexOf(prefix) + prefix.length
  if (at < prefix.length) return {}
  const end = Math.min(at + peerBytesMax, record.indexOf('\n', at))
  return { peer: record.toString('latin1', at, end) || 'an unknown address' }
}

/** @param limitMs the time limit, if the task has reached it */
export function spoilerOf(record: Buffer, limitMs: number): Spoiler | undefined {
  if (record.includes(`\n${exhaustedLine}\n`)) return 'space'
  // A run that has connected on another node has had its effect.
  if (record.includes('\nblocked /') && !record.includes('\nconnected /')) return 'network'
  const costMs = Number(/\ncost \/(\d+)\n$/.exec(record.subarray(-64).toString())?.[1] ?? 0)
  if (record.includes('\ntraced /') || costMs >= notableCostMs(limitMs)) return 'recorder'
  return record.includes('\nwithheld /') ? 'file' : undefined
}
