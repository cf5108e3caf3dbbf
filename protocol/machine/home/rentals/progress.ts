// Tracks a booked rental: ends it if it falls through [RENT-9], fails machines that are lost after
// the start [RENT-11], and notifies the owner.
//
// Invariant: no machine is placed twice. One that a host returns is pending only within a step.

import { clip } from '../../../base/clip.ts'
import type { JobId } from '../../../base/ids.ts'
import { emptyRanges, rangesHave, rangesValues } from '../../../base/ranges.ts'
import type { HomeTask, Job, RentalFailure } from '../../model/home-records.ts'
import { taskKey } from '../../model/tables.ts'
import { hasPassed } from '../../model/time-doubt.ts'
import { setTimer, type Turn } from '../../model/turn.ts'
import { changeJob, documentOf, dropWaiting } from '../records.ts'
import { stopTranches } from '../tranches.ts'
import { noteOnce, noteRentalTrouble } from '../users/owner-notice.ts'
import { confirm, unscheduledHosts } from './confirmation.ts'

/** Covers the permitted clock offset and the delivery of `stop`. */
const stopLeadMsMax = 10_000
/** A host releases a machine 2 minutes after its start, and then needs time to report that. */
const silentMs = 150_000
const endingMs = 600_000

/** Runs at the end of a step for each marked job. The job's `rental/` timer also marks it. */
export function watchRental(turn: Turn, id: JobId): void {
  const job = turn.view.get('jobs', id)
  if (!job?.rental || job.state.kind !== 'open' || job.contracts.length === 0) return
  const { startEpochMs: start, confirmed } = job.rental
  const tasks = machinesOf(turn, job)
  const lost = tasks.filter((task) => isLost(turn, task))
  const hasBegun = confirmed && (turn.now >= start || tasks.some(hasStarted))
  if (lost[0] && !hasBegun) {
    const { host, detail } = lost[0]
    const reason = confirmed ? 'lost' : (job.rental.failure?.reason ?? 'refused')
    return fallThrough(turn, id, { reason, detail: detail || `${host} cancelled a machine` })
  }
  if (!confirmed && awaitsConfirmation(turn, job)) return
  failReturned(turn, id, lost)
  scheduleNotices(turn, id, tasks)
}

/** Returns true unless the rental is confirmed now. */
function awaitsConfirmation(turn: Turn, job: Job): boolean {
  const start = job.rental!.startEpochMs
  // Hosts that have their machines must learn of a failure before they start them.
  const due = start - Math.min(stopLeadMsMax, Math.floor((start - job.submittedEpochMs) / 10))
  const hosts = unscheduledHosts(turn, job)
  setTimer(turn, `rental/${job.id}`, due)
  if (hosts.length === 0) confirm(turn, job)
  else if (hasPassed(turn, due)) {
    const detail = `${hosts.join(', ')} did not confirm the rental before its start`
    fallThrough(turn, job.id, { reason: 'unconfirmed', detail })
  }
  return !turn.view.get('jobs', job.id)!.rental!.confirmed
}

function machinesOf({ view }: Turn, { id, total }: Job): HomeTask[] {
  return [...rangesValues([[0, total - 1]])].flatMap(
    (task) => view.get('homeTasks', taskKey(id, task)) ?? [],
  )
}

function hasStarted({ report }: HomeTask): boolean {
  return (report?.started_ms ?? 0) > 0
}

/** Returns whether the machine has ended without starting, other than by its owner's request. */
function isLost({ view }: Turn, task: HomeTask): boolean {
  if (task.state === 'waiting') return true
  if ((task.state !== 'failed' && task.state !== 'cancelled') || hasStarted(task)) return false
  return !rangesHave(view.get('jobOrders', task.job)?.dropped ?? emptyRanges, task.task)
}

/** [RENT-9] Stops all machines. The job ends as `expired` once its hosts have released them. */
export function fallThrough(turn: Turn, id: JobId, { reason, detail }: RentalFailure): void {
  const rental = turn.view.get('jobs', id)!.rental!
  const failure = { reason, detail: clip(detail.replace(/\.$/, ''), 400) }
  const job = changeJob(turn, id, {
    rental: { ...rental, failure },
    state: { kind: 'cancelling' },
  })!
  changeJob(turn, id, { note: failureNote(turn, job) })
  setTimer(turn, `rental/${id}`, undefined)
  noteRentalTrouble(turn, id, 'fell_through')
  dropWaiting(turn, job, failure.detail)
  stopTranches(turn, job)
  turn.toPlace.add(id)
}

/** Returns the note of a rental that has fallen through. */
export function failureNote(turn: Turn, job: Job): string {
  const charged = machinesOf(turn, job).some(hasStarted)
    ? 'Machines that started before their host was notified are charged until they stopped'
    : 'Nothing is rented, nothing is charged'
  return `${job.rental!.failure!.detail}. ${charged}`
}

/** [RENT-11] Machines that had started have already failed, because the job is not rerunnable. */
function failReturned(turn: Turn, id: JobId, lost: readonly HomeTask[]): void {
  const returned = lost.filter(({ state }) => state === 'waiting')
  if (returned.length === 0) return
  for (const task of returned) {
    const failed: HomeTask = { ...task, state: 'failed', reason: 'machine_lost' }
    turn.view.put('homeTasks', taskKey(id, task.task), failed)
  }
  const failed = turn.view.get('jobs', id)!.failed + returned.length
  changeJob(turn, id, { waiting: emptyRanges, parked: emptyRanges, failed })
}

function scheduleNotices(turn: Turn, id: JobId, tasks: readonly HomeTask[]): void {
  const { now } = turn
  const start = turn.view.get('jobs', id)!.rental!.startEpochMs
  const end = start + documentOf(turn, id).walltime_seconds * 1_000
  const ending = Math.max(start, end - endingMs)
  const silent = new Set(tasks.filter(({ state }) => state === 'queued').map(({ host }) => host))
  const isRunning = tasks.some(({ state }) => state === 'running')
  if (now >= ending && now < end && isRunning) noteOnce(turn, 'ending', id)
  const lost = tasks.find((task) => isLost(turn, task) || task.reason === 'not_rerunnable')
  if (lost) noteRentalTrouble(turn, id, 'incomplete', `machine ${lost.task}: ${lost.detail}`)
  if (now >= start + silentMs && silent.size > 0) {
    const detail = `${[...silent].join(', ')} did not report the start of every machine`
    noteRentalTrouble(turn, id, 'incomplete', detail)
  }
  const next = Math.min(...[ending, start + silentMs].filter((at) => at > now))
  setTimer(turn, `rental/${id}`, next === Infinity ? undefined : next)
}
