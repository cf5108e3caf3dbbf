// Determines how long a home waits for a silent host after the lease has expired, and how long it
// withholds new tasks from a host that may still be running them.

import type { SiteName } from '../../../base/ids.ts'
import { limits } from '../../../base/limits.ts'
import { rangesValues, subtractRanges } from '../../../base/ranges.ts'
import type { HomeTask, HomeTranche, Job } from '../../model/home-records.ts'
import { taskKey } from '../../model/tables.ts'
import { change, isUp, type Turn } from '../../model/turn.ts'
import { leaseUntil } from '../leases.ts'
import { documentOf, mayNotRunAgain } from '../records.ts'
import { isStalled } from '../stall-timeout.ts'

const waitMsMax = 12 * 3_600_000
const runtimePerWait = 4
const leasesIfIrreplaceable = 12

/** Returns the tasks of a tranche that are at its host or whose results are in transit. */
export function unfinishedTasks({ view }: Turn, tranche: HomeTranche): HomeTask[] {
  return [...rangesValues(subtractRanges(tranche.tasks, tranche.taken))].flatMap((task) => {
    const known = view.get('homeTasks', taskKey(tranche.job, task))
    const isThere = known && ['queued', 'running', 'returning'].includes(known.state)
    return isThere && known.tranche === tranche.id ? [known] : []
  })
}

export function lastContact(turn: Turn, tranche: HomeTranche): number {
  return Math.min(turn.now, leaseUntil(turn.view, tranche) - turn.self.market.leaseSeconds * 1000)
}

/** Returns how long a task is known to have run. No report can make this exceed the walltime. */
export function runtimeMs(turn: Turn, task: HomeTask, contactEpochMs: number): number {
  const { job, state, report, runsSinceEpochMs = contactEpochMs } = task
  const ms =
    state === 'returning' && report
      ? report.ended_ms - report.started_ms
      : contactEpochMs - runsSinceEpochMs
  return Math.max(0, Math.min(ms, documentOf(turn, job).walltime_seconds * 1000))
}

/** [ADOPT-1] [ADOPT-2] Returns when a live tranche lapses if its host stays silent, or 0 for now. */
export function waitsUntil(turn: Turn, tranche: HomeTranche): number {
  if (tranche.state.kind !== 'live' || tranche.stop || tranche.machine) return 0
  const leaseMs = turn.self.market.leaseSeconds * 1000
  if (tranche.hold === '') {
    // The clock has jumped or the daemon was frozen. The next heartbeat renews the lease.
    const own = turn.view.get('hostTranches', tranche.id)
    return own?.directive === 'go' && own.phase !== 'settled' ? turn.now + leaseMs : 0
  }
  // [COPY-5] A copy with the right to run has probably started.
  const { isGranted } = tranche.copy ?? {}
  const started = unfinishedTasks(turn, tranche).filter(
    ({ state }) => state !== 'queued' || isGranted,
  )
  if (started.length === 0) return 0
  const announced = tranche.downUntilEpochMs === undefined ? 0 : tranche.downUntilEpochMs + leaseMs
  // A host that is down cannot report progress. One that is linked must, whatever it announces.
  if (isStalled(turn, tranche)) return isUp(turn, tranche.host) ? 0 : announced
  const contact = lastContact(turn, tranche)
  const longestMs = Math.max(...started.map((task) => runtimeMs(turn, task, contact)))
  const waitMs = Math.max(
    Math.floor(longestMs / runtimePerWait),
    isGranted || started.some((task) => isIrreplaceable(turn, task))
      ? leasesIfIrreplaceable * leaseMs
      : 0,
  )
  return Math.max(contact + Math.min(waitMs, waitMsMax), announced)
}

/** Returns whether a lapse would end the task instead of rescheduling it. */
function isIrreplaceable(turn: Turn, task: HomeTask): boolean {
  return (
    mayNotRunAgain(turn, task) ||
    task.attempts >= limits.taskAttempts ||
    turn.view.get('jobOrders', task.job)?.missed !== undefined
  )
}

/**
 * [ADOPT-5] Returns whether the job must not be given to a host that has yet to report its lapsed
 * tranche. A host that bids but has lost the tranche never reports it, so this lasts one lease.
 */
export function awaitsReportOf(turn: Turn, job: Job, host: SiteName): boolean {
  let awaits = false
  for (const id of job.adoptable ?? []) {
    const tranche = turn.view.get('homeTranches', id)
    if (tranche?.host !== host || !tranche.adoption) continue
    const { adoption } = tranche
    const { offeredEpochMs = turn.now } = adoption
    if (adoption.offeredEpochMs === undefined) {
      change(turn, 'homeTranches', id, { adoption: { ...adoption, offeredEpochMs } })
    }
    awaits ||= turn.now < offeredEpochMs + turn.self.market.leaseSeconds * 1000
  }
  return awaits
}
