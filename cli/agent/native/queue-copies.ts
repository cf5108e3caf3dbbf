// [NATIVE-12] Has copies of the user's pending tasks queued at other sites, keeps them current, and
// hands a task to the copy that has cores [NATIVE-13].
//
// Invariant: a task is held only for a copy that waits at its gate with the job's current files.

import {
  commonRanges,
  formatRanges,
  rangesValues,
  takeRanges,
} from '../../../protocol/base/ranges.ts'
import { hasCode } from '../../base/failure.ts'
import { openNativeRecords, type Snapshot } from '../../compat/native/native-records.ts'
import { nativeJobs, updateNative } from '../../jobs/native/owner-scheduler.ts'
import { taskRanges } from '../../jobs/task-rows.ts'
import { openOutdated, type Outdated } from '../../results/misses/outdated-files.ts'
import {
  hold,
  quoteFor,
  requestOf,
  requireMovable,
  tasksThatMayLeave,
  withHolds,
  type Departure,
} from './departure.ts'
import { adoptSnapshot, compareSnapshot, storeSnapshot, uploadJob } from './snapshot.ts'

/**
 * Withdraws the copies if they are outdated, and asks for further ones if the daemon wants any.
 *
 * @throws CommandFailure if the job cannot run at another site
 */
export async function reviewCopies(departure: Departure): Promise<void> {
  const { context, work } = departure
  await requireMovable(departure)
  if (work.copies.snapshot !== undefined) {
    const isCurrent = await currentSnapshot(departure)
    if (isCurrent && work.copies.isDue) await updateNative(context, work.job, { copy: {} })
  } else if (work.copies.isDue) {
    const uploaded = await uploadJob(departure)
    // A burst of jobs exceeds the limit on quotes, and their copies need none.
    await quoteFor(departure, requestOf(uploaded), taskRanges(work.here)).catch(
      (error: unknown) => {
        if (!hasCode(error, 'busy')) throw error
      },
    )
    const { notes } = await storeSnapshot(departure, uploaded)
    await updateNative(context, work.job, { copy: notes })
  }
}

/** @throws CommandFailure if the job cannot run at another site */
export async function leaveForCopy(departure: Departure): Promise<void> {
  const { context } = departure
  const { job } = departure.work
  const current = await currentSnapshot(departure)
  if (!current) return
  const { snapshot, outdated } = current
  await withHolds(context, async () => {
    // A hold costs the job its age, and the copy may have given up during the comparison.
    const work = (await nativeJobs(context)).work.find((one) => one.job === job)
    if (work?.copies.snapshot !== snapshot.idAtHosts) return
    const wanted = commonRanges(taskRanges(work.copies.atGate), taskRanges(work.here))
    if (wanted.length === 0) return
    const { taken } = takeRanges(wanted, Math.max(0, tasksThatMayLeave({ ...departure, work })))
    const tasks = taken.length > 0 ? await hold({ ...departure, work }, taken) : []
    if (tasks.length === 0) return updateNative(context, job, { withdraw: 'unheld' })
    if (!work.isSent) adoptSnapshot(context, snapshot)
    const table = openOutdated(context)
    const added = Object.fromEntries([...rangesValues(tasks)].map((task) => [task, outdated]))
    table.put(job, { ...table.get(job), ...added })
    await updateNative(context, job, { leave: { tasks: formatRanges(tasks), at_gate: 1 } })
  })
}

/** Withdraws the copies instead if their snapshot is outdated. */
async function currentSnapshot(
  departure: Departure,
): Promise<{ readonly snapshot: Snapshot; readonly outdated: Outdated } | undefined> {
  const { context, work } = departure
  const snapshot = openNativeRecords(context).snapshots.get(work.job)
  const epochMs =
    (work.isSent && snapshot?.record.snapshot?.epochMs) || context.terminal.nowEpochMs()
  if (snapshot && snapshot.idAtHosts === work.copies.snapshot) {
    const found = await compareSnapshot(departure, snapshot)
    if (found.kind === 'usable') return { snapshot, outdated: { epochMs, ...found.changes } }
  }
  await updateNative(context, work.job, { withdraw: 'stale' })
  return undefined
}
