// Handles tasks that a host returned because it could not fetch a source [DATA-6]. The cause may be
// the host's network, so the home or one other bidder is tried before the task fails. No attempt is
// counted.

import type { SiteName } from '../../base/ids.ts'
import { emptyRanges, rangesHave, rangesSize, rangesValues } from '../../base/ranges.ts'
import type { TaskReport } from '../../rules/jobs/run.ts'
import { isSourceFailure } from '../../rules/market/task-refusal.ts'
import type { HomeTask, HomeTranche, Job } from '../model/home-records.ts'
import { taskKey } from '../model/tables.ts'
import { change, type Turn } from '../model/turn.ts'
import { noteReturnedTasks } from './failures/refusers.ts'
import { changeJob, closeContract, documentOf, openContracts, placeAgain } from './records.ts'
import { fallBack, otherBidders } from './refusals.ts'

interface SourceFailure {
  readonly message: string
  /** Whether every task of the job needs the source. */
  readonly isCommon: boolean
}

/** A task may return to the host that failed, if that is the only one with free slots. */
const failuresMax = 3

/**
 * Returns whether the reports blame an open task for a source. Without one, a host could return
 * tasks indefinitely without using up their attempts.
 */
export function reportsSourceFailure(
  turn: Turn,
  { job, open }: HomeTranche,
  reports: readonly TaskReport[],
): boolean {
  const isBlamed = (one: TaskReport): boolean =>
    one.state === 'ended' &&
    one.how === 'refused' &&
    isSourceFailure(one) &&
    rangesHave(open, one.task)
  return reports.some(isBlamed) && documentOf(turn, job).data !== undefined
}

/** Requeues or fails a refused task. Returns false if the refusal does not concern a source. */
export function placeAfterSourceFailure(
  turn: Turn,
  tranche: HomeTranche,
  report: TaskReport,
): boolean {
  const { task } = report
  const { view } = turn
  const { host, job: id } = tranche
  const job = view.get('jobs', id)
  const known = view.get('homeTasks', taskKey(id, task))
  if (!job || !known) return false
  if (!isSourceFailure(report)) {
    if (report.refusal !== 'source_other') return false
    const why = `${host} could not fetch an input of another task`
    placeAgain(turn, id, [[task, task]], why, { isAttempt: false })
    return true
  }
  const failure = { message: report.detail, isCommon: report.refusal === 'source' }
  const hosts = [...(known.sourceFailedAt ?? []), host].slice(-failuresMax)
  change(turn, 'homeTasks', taskKey(id, task), { sourceFailedAt: hosts })
  // The source of a single task says nothing about the job's other tasks.
  const refusal = { reason: failure.message, isTemporary: !failure.isCommon }
  if (fallBack(turn, tranche, [[task, task]], refusal)) return true
  const isFinal =
    new Set(hosts).size > 1 || hosts.length >= failuresMax || !hasOtherHost(turn, job, tranche)
  const contract = view.get('homeContracts', tranche.contract)
  if (contract && (!isFinal || failure.isCommon)) closeContract(turn, contract)
  if (isFinal) fail(turn, known, failure, hosts)
  else {
    noteReturnedTasks(turn, job, host, failure.message)
    placeAgain(turn, id, [[task, task]], `${host}: ${failure.message}`, { isAttempt: false })
  }
  return true
}

function hasOtherHost(turn: Turn, job: Job, tranche: HomeTranche): boolean {
  return (
    otherBidders(turn, tranche).length > 0 ||
    openContracts(turn, job).some(({ host }) => host !== tranche.host)
  )
}

function fail(
  turn: Turn,
  known: HomeTask,
  { message, isCommon }: SourceFailure,
  hosts: readonly SiteName[],
): void {
  const { job: id, task } = known
  placeAgain(turn, id, [[task, task]], message, { isAttempt: false, failure: 'source_failed' })
  const job = turn.view.get('jobs', id)!
  // The source is at fault, so its hosts are called again for the remaining tasks.
  if (job.refusedBy) {
    changeJob(turn, id, { refusedBy: job.refusedBy.filter(({ site }) => !hosts.includes(site)) })
  }
  // A host that still has a contract may have the source in its cache.
  if (isCommon && job.state.kind === 'open' && openContracts(turn, job).length === 0) {
    failWaiting(turn, job, known, message)
  }
}

/** Fails the pending tasks, which would otherwise be placed and fail one tranche at a time. */
function failWaiting(turn: Turn, job: Job, witness: HomeTask, detail: string): void {
  const { tranche, contract, host } = witness
  for (const task of rangesValues(job.waiting)) {
    const key = taskKey(job.id, task)
    const unplaced = { job: job.id, task, tranche, contract, host, attempts: 0, tries: 0 }
    const known = turn.view.get('homeTasks', key) ?? unplaced
    turn.view.put('homeTasks', key, { ...known, state: 'failed', reason: 'source_failed', detail })
  }
  changeJob(turn, job.id, { waiting: emptyRanges, failed: job.failed + rangesSize(job.waiting) })
}
