// [ARCHIVE-3] Deletes the records and results of finished jobs. Their cost remains in the ledger.

import type { JobId } from '../../../base/ids.ts'
import { dayMs, hourMs } from '../../../base/units.ts'
import type { Job } from '../../model/home-records.ts'
import { taskKey } from '../../model/tables.ts'
import { change, setTimer, type Turn } from '../../model/turn.ts'
import { changeJob } from '../records.ts'
import { purgeTokenJob } from '../users/token-budgets.ts'
import { isWaitedFor } from '../waiting.ts'
import { awaitsDelivery, noteDelivery } from './delivery.ts'
import { isUnsettled, recordKeysOf, taskRecordsOf } from './job-records.ts'
import { isFinished, removeFromIndexes } from './move-job.ts'

/** The current retention period applies, also to jobs that ended under another. */
export function purgeTime({ self, view }: Turn, endedEpochMs: number): number {
  const retainedUntil = view.get('timers', 'retain/own') ?? 0
  return Math.max(endedEpochMs + self.keepResultsSeconds * 1_000, retainedUntil)
}

/** [ARCHIVE-6] A late delivery leaves time to complete it, and to restore the files that it has replaced. */
export function heldUntil({ self, view, now }: Turn, job: Job): number {
  const graceMs = Math.min(dayMs, self.keepResultsSeconds * 1_000)
  if (typeof job.delivered === 'number') return job.delivered + graceMs
  return awaitsDelivery(view, job) ? now + self.keepResultsSeconds * 1_000 + hourMs : 0
}

export function onPurgeDue(turn: Turn, id: JobId): void {
  const job = turn.view.get('jobs', id)
  if (!job || !isFinished(job)) return
  const dueMs = Math.max(purgeTime(turn, job.state.epochMs), heldUntil(turn, job))
  if (dueMs > turn.now) return setTimer(turn, `forget/${id}`, dueMs)
  if (whyRetained(turn, job) === undefined) return purgeJob(turn, job)
  setTimer(turn, `forget/${id}`, Math.min(turn.now + hourMs, purgeTime(turn, turn.now)))
}

/** Returns why a finished job is still needed, as the predicate of a sentence. */
export function whyRetained(turn: Turn, job: Job): string | undefined {
  if (isUnsettled(turn.view, job)) {
    return "is not settled with its host yet; run 'gridnode status' for that job"
  }
  return isWaitedFor(turn, job.id) ? 'is a dependency of an active job; try again later' : undefined
}

export function purgeJob(turn: Turn, job: Job): void {
  const { view } = turn
  const keys = recordKeysOf(view, job)
  removeFromIndexes(view, job.id)
  purgeTokenJob(turn, job)
  for (const [table, key] of keys) {
    if (table === 'trancheOrders') setTimer(turn, `control/${key}`, undefined)
    if (view.get(table, key) !== undefined) view.remove(table, key)
  }
  view.remove('stagings', job.id)
  setTimer(turn, `forget/${job.id}`, undefined)
  turn.effects.push({ kind: 'releaseInputs', job: job.id })
}

/** [ARCHIVE-4] Deletes the results of a finished job and keeps its records. */
export function purgeResults(turn: Turn, { id, isPurged }: Job): void {
  turn.effects.push({ kind: 'releaseResults', job: id })
  if (isPurged) return
  for (const { discarded, ...task } of taskRecordsOf(turn.view, id)) {
    if (discarded) turn.view.put('homeTasks', taskKey(id, task.task), task)
    const { report } = task
    if (report?.tree)
      change(turn, 'homeTasks', taskKey(id, task.task), { report: { ...report, tree: '' } })
  }
  const { note } = turn.view.get('jobs', id)!
  changeJob(turn, id, { note: `${note}; results purged`, isPurged: true })
  noteDelivery(turn, id)
}
