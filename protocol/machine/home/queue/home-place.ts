// Lets a job enter its home's scheduler without waiting for its turn, while that scheduler also has
// native jobs. They would pass a job that waits in the daemon [QUEUE-14].

import { coresFor } from '../../../rules/market/allocation-unit.ts'
import type { CapacityRecord } from '../../model/capacity-records.ts'
import type { HostContract } from '../../model/host-records.ts'
import type { Turn } from '../../model/turn.ts'
import { backlogOf } from './backlog.ts'
import { changeDispatcher, dispatcherOf } from './parking.ts'
import { dueAt, type Contender, type Host, type Pass } from './pass.ts'

/** The scheduler's totals and its tasks are read at different times, so they may differ briefly. */
const confirmationMs = 60_000
/** Per user, in multiples of the site's cores. It leaves most of the depth of BID-9 to others. */
const depthFactor = 4

function hasTasks({ outstanding }: HostContract): boolean {
  return outstanding > 0
}

export function trackNativeLoad(turn: Turn): void {
  const { view, now } = turn
  const capacity = view.changes('capacity').length > 0 ? view.get('capacity', 'own') : undefined
  if (!capacity?.reachable) return
  const known = dispatcherOf(turn).nativeSinceEpochMs
  // The clock may have been set back.
  const since = hasNativeJobs(turn, capacity) ? Math.min(known ?? now, now) : undefined
  if (since !== known) changeDispatcher(turn, { nativeSinceEpochMs: since })
}

/** Also counts jobs, because the cores of a node that is down are not free either. */
function hasNativeJobs(turn: Turn, capacity: CapacityRecord): boolean {
  const { coresTotal, coresFree, tasksQueued, tasksRunning } = capacity
  const running = ownLoad(turn, (one) => one.running)
  const waiting = ownLoad(turn, (one) => one.outstanding - one.running)
  const runsMore = tasksRunning > running.jobs
  // Only the daemon's tasks run, so a higher number means that the scheduler counts cores, as LSF does.
  if (coresFree + running.cores >= coresTotal)
    return tasksQueued > (runsMore ? waiting.cores : waiting.jobs)
  // Tasks that are still being staged hide as many native jobs from the sum.
  if (runsMore && turn.now >= confirmedFrom(turn)) return true
  return tasksQueued + tasksRunning > running.jobs + waiting.jobs
}

function ownLoad(
  { view }: Turn,
  tasksOf: (contract: HostContract) => number,
): { jobs: number; cores: number } {
  const load = { jobs: 0, cores: 0 }
  for (const contract of view.where('hostContracts', hasTasks)) {
    load.jobs += Math.ceil(tasksOf(contract) / (contract.allocated?.tasks ?? 1))
    load.cores += coresFor(contract, tasksOf(contract))
  }
  return load
}

function confirmedFrom(turn: Turn): number {
  return (dispatcherOf(turn).nativeSinceEpochMs ?? Infinity) + confirmationMs
}

/**
 * Returns how many jobs of the class may be queued at the site out of turn. An array gets one place,
 * so that it does not delay the single jobs of its class.
 */
export function placesAtHome(
  pass: Pass,
  { job, jobClass }: Contender,
  { site, offer }: Host,
): number {
  const { turn } = pass
  if (site !== turn.self.site || (job.total > 1 && job.contracts.length > 0)) return 0
  dueAt(pass, confirmedFrom(turn))
  if (turn.now < confirmedFrom(turn)) return 0
  const left = depthFactor * offer.cores_total - backlogOf(turn, site, job.user)
  return Math.max(0, Math.ceil(left / jobClass.cores))
}
