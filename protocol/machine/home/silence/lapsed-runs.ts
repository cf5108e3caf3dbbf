// Records the runs of a lapsed tranche with their tasks, so that they can be adopted, and accounts
// for the runs that are lost.

import type { TrancheId } from '../../../base/ids.ts'
import { addRanges, rangesHave, rangesOf, subtractRanges } from '../../../base/ranges.ts'
import type { LossReason } from '../../../rules/market/lost-work.ts'
import type { HomeTask, HomeTranche, LapsedRun } from '../../model/home-records.ts'
import { taskKey } from '../../model/tables.ts'
import { change, count, type Turn } from '../../model/turn.ts'
import { changeJob, documentOf, withLostCheckpoint } from '../records.ts'
import { noteLostWork } from '../users/owner-notice.ts'
import { lastContact, runtimeMs, unfinishedTasks } from './waiting-time.ts'

/** [ADOPT-3] Saves the state of the unfinished tasks of a live tranche before they are requeued. */
export function saveRuns(turn: Turn, tranche: HomeTranche): void {
  const { id, job } = tranche
  const contact = lastContact(turn, tranche)
  const unfinished = unfinishedTasks(turn, tranche)
  const { again = [] } = turn.view.get('jobOrders', job) ?? {}
  for (const known of unfinished) {
    const { state, attempts, report, runsSinceEpochMs, lapsedRuns = [] } = known
    const run: LapsedRun = {
      tranche: id,
      state,
      attempts,
      ranMs: runtimeMs(turn, known, contact),
      ...(report && { report }),
      ...(runsSinceEpochMs !== undefined && { runsSinceEpochMs }),
    }
    change(turn, 'homeTasks', taskKey(job, known.task), { lapsedRuns: [...lapsedRuns, run] })
  }
  const tasks = unfinished.map(({ task }) => task)
  const adoption = { tasks: addRanges(tranche.adoption?.tasks ?? [], rangesOf(tasks)) }
  change(turn, 'homeTranches', id, { adoption })
  const { adoptable = [] } = turn.view.get('jobs', job) ?? {}
  if (!adoptable.includes(id)) changeJob(turn, job, { adoptable: [...adoptable, id] })
  const requeued = tasks.filter((task) => rangesHave(again, task))
  loseRuns(turn, id, requeued, 'cancelled')
}

export function runAt(task: HomeTask | undefined, tranche: TrancheId): LapsedRun | undefined {
  return task?.lapsedRuns?.find((run) => run.tranche === tranche)
}

export function withoutRun({ lapsedRuns = [], ...task }: HomeTask, tranche: TrancheId): HomeTask {
  const others = lapsedRuns.filter((run) => run.tranche !== tranche)
  return { ...task, ...(others.length > 0 && { lapsedRuns: others }) }
}

/** [ADOPT-7] Gives up the lapsed runs of these tasks, and tells the owner about the started ones. */
export function loseRuns(
  turn: Turn,
  id: TrancheId,
  tasks: readonly number[],
  reason: LossReason,
): void {
  const { view } = turn
  const tranche = view.get('homeTranches', id)
  const job = tranche && view.get('jobs', tranche.job)
  if (!tranche?.adoption || !job || tasks.length === 0) return
  const { host: site, adoption, dropped = [] } = tranche
  let { lostCheckpoints } = job
  let [started, ranMs, open] = [0, 0, 0]
  for (const task of tasks) {
    const known = view.get('homeTasks', taskKey(job.id, task))
    const run = runAt(known, id)
    if (!known || !run) continue
    view.put('homeTasks', taskKey(job.id, task), withoutRun(known, id))
    if (run.state !== 'returning') open++
    if (run.state === 'queued') continue
    started++
    ranMs += run.ranMs
    if (reason === 'cancelled' || reason === 'ended') continue
    if (!view.get('jobOrders', job.id)?.changed.checkpoint) continue
    const why =
      run.state === 'returning'
        ? `the results did not arrive from ${site}`
        : `${site} did not report before its lease expired`
    lostCheckpoints = withLostCheckpoint(lostCheckpoints, { ...known, ...run, host: site }, why)
  }
  change(turn, 'homeTranches', id, {
    adoption: { ...adoption, tasks: subtractRanges(adoption.tasks, rangesOf(tasks)) },
    dropped: addRanges(dropped, rangesOf(tasks)),
    lost: (tranche.lost ?? 0) + open,
    ...((started > 0 || tranche.lossReason === undefined) && { lossReason: reason }),
  })
  if (started === 0 || reason === 'cancelled') return
  count(turn, 'work_lost')
  const coreSeconds = Math.floor(ranMs / 1000) * documentOf(turn, job.id).cores
  const lostWork = {
    tasks: (job.lostWork?.tasks ?? 0) + started,
    coreSeconds: (job.lostWork?.coreSeconds ?? 0) + coreSeconds,
    site,
    reason,
    epochMs: turn.now,
  }
  changeJob(turn, job.id, { lostWork, ...(lostCheckpoints && { lostCheckpoints }) })
  if (!job.lostWork) noteLostWork(turn, job.id)
}
