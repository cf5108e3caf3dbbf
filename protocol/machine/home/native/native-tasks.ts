// Moves tasks into and out of the set that the home's scheduler holds for their owner.

import type { ContractId, JobId, TrancheId } from '../../../base/ids.ts'
import {
  addRanges,
  commonRanges,
  emptyRanges,
  rangesHave,
  rangesSize,
  rangesValues,
  subtractRanges,
  type Ranges,
} from '../../../base/ranges.ts'
import { clampMicrocredits } from '../../../base/units.ts'
import { noteHeld } from '../../ledger/spending.ts'
import type { EventOf } from '../../model/events.ts'
import type { HomeTask, Job } from '../../model/home-records.ts'
import type { NativeJob } from '../../model/native-records.ts'
import { taskKey } from '../../model/tables.ts'
import type { Turn } from '../../model/turn.ts'
import { discardRun } from '../failures/kept-runs.ts'
import { isRepeatable } from '../failures/series.ts'
import { ownPrice, ownTaskCap } from '../prices/local-price.ts'
import { changeJob, documentOf } from '../records.ts'

/** Updates the native part of a job, and the amount reserved for its tasks. */
export function changeNative(turn: Turn, id: JobId, change: Partial<NativeJob>): void {
  const job = turn.view.get('jobs', id)!
  const before = job.native!
  const { waitsBecause, expectedEpochMs, ...others } = { ...before, ...change }
  // A stored record has no undefined fields.
  const merged = {
    ...others,
    ...(waitsBecause !== undefined && { waitsBecause }),
    ...(expectedEpochMs !== undefined && { expectedEpochMs }),
  }
  const native = { ...merged, ready: commonRanges(merged.ready, merged.here) }
  const added = BigInt(rangesSize(native.here) - rangesSize(before.here))
  const amount = added * (native.price?.taskCap ?? 0n)
  if (amount !== 0n) noteHeld(turn, { job: id }, amount)
  changeJob(turn, id, { native, reserved: clampMicrocredits(job.reserved + amount) })
}

/** [NATIVE-1] Records that the scheduler has all tasks of a new job. */
export function beginNative(
  turn: Turn,
  id: JobId,
  given: NonNullable<EventOf<'jobSubmitted'>['native']>,
): void {
  const document = documentOf(turn, id)
  const { proxy } = turn.view.get('jobs', id)!
  // [FORWARD-2] A run at the home is none of the daemon's.
  const own = proxy ? undefined : ownPrice(turn, document)
  const native: NativeJob = {
    ...given,
    site: turn.self.site,
    here: emptyRanges,
    ready: emptyRanges,
    away: emptyRanges,
    commands: [],
    lastCommand: 0,
    ...(own && { price: { ...own, taskCap: ownTaskCap(turn, document) } }),
  }
  const job = changeJob(turn, id, { native, note: 'queued in the scheduler of its home' })!
  takeHome(turn, id, job.waiting)
  if (proxy) changeNative(turn, id, { ready: job.waiting })
}

/** Gives unplaced tasks, or ones whose run has ended, to the home's scheduler. */
export function takeHome(turn: Turn, id: JobId, tasks: Ranges, detail = ''): void {
  for (const task of rangesValues(tasks)) {
    const {
      attempts = 0,
      discarded,
      lapsedRuns,
    } = turn.view.get('homeTasks', taskKey(id, task)) ?? {}
    const record: HomeTask = {
      job: id,
      task,
      tranche: '' as TrancheId,
      contract: '' as ContractId,
      host: turn.self.site,
      isNative: true,
      attempts,
      state: 'queued',
      detail,
      tries: 0,
      ...(discarded && { discarded }),
      ...(lapsedRuns && { lapsedRuns }),
    }
    turn.view.put('homeTasks', taskKey(id, task), record)
  }
  const { waiting, native } = turn.view.get('jobs', id)!
  changeJob(turn, id, { waiting: subtractRanges(waiting, tasks) })
  changeNative(turn, id, {
    here: addRanges(native!.here, tasks),
    away: subtractRanges(native!.away, tasks),
  })
  turn.toPlace.add(id)
}

/** Returns whether the outcome of a task's run may be discarded in favor of another run. */
export function mayRunAgain(turn: Turn, task: HomeTask): boolean {
  const isDropped = rangesHave(turn.view.get('jobOrders', task.job)?.dropped ?? [], task.task)
  const isOpen = turn.view.get('jobs', task.job)?.state.kind === 'open'
  return isOpen && !isDropped && isRepeatable(turn, task)
}

/** Returns the number of tasks that have left and not finished. */
export function unfinishedAway({ total, done, failed, cancelled, native }: Job): number {
  return total - done - failed - cancelled - rangesSize(native!.here)
}

/** Discards the results of a task, and keeps it and the rest of its job in the scheduler. */
export function returnTask(turn: Turn, known: HomeTask, why: string): void {
  const { job, task } = known
  const { proxy, cancelled } = turn.view.get('jobs', job)!
  if (proxy) {
    // [FORWARD-5] The owner's agent requeues the Slurm job, which gridnode then no longer follows.
    turn.view.put('homeTasks', taskKey(job, task), { ...known, state: 'cancelled', detail: why })
    changeJob(turn, job, { proxy: { ...proxy, returnedBecause: why }, cancelled: cancelled + 1 })
    turn.toPlace.add(job)
  } else {
    takeHome(turn, job, [[task, task]], why)
    changeNative(turn, job, { staysBecause: why })
  }
  discardRun(turn, known, why)
}
