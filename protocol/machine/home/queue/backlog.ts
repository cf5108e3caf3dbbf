// Tracks the tasks that are queued at hosts, and limits how many one user may have there. A task in
// a host's queue is served in order of arrival, so it has left the home's order [QUEUE-11].
//
// Invariant: at the end of a step, `queuedTranches` and `backlogs` match the tranches and tasks.

import type { SiteName, TrancheId } from '../../../base/ids.ts'
import { rangesValues } from '../../../base/ranges.ts'
import { backlogCores } from '../../../rules/market/backlog.ts'
import type { ClusterOffer } from '../../../rules/market/offer.ts'
import type { HomeTranche } from '../../model/home-records.ts'
import type { QueuedTranche, TaskSize } from '../../model/queue-records.ts'
import { taskKey } from '../../model/tables.ts'
import type { Turn } from '../../model/turn.ts'
import { documentOf } from '../records.ts'
import { noteStartKept } from '../reputation.ts'
import { sizeOf } from './classes.ts'
import { hasOtherUsers, priorityInputsOf } from './priority.ts'

/** No task is recalled sooner after its award, because most start within this time. */
export const settlingMs = 30_000
/** A task is overdue this long after it was due, which allows for a scheduler's cycle. */
export const overdueMs = 120_000

type UserTask = TaskSize & { readonly user: string }

export function backlogKey(host: SiteName, user: string): string {
  return `${host}/${user}`
}

export function backlogOf({ view }: Turn, host: SiteName, user: string): number {
  return view.get('backlogs', backlogKey(host, user)) ?? 0
}

/** Estimates the run time of a user's task from the user's recent tasks. */
export function taskSecondsOf({ view }: Turn, { user, walltimeSeconds }: UserTask): number {
  const recent = view.get('shareUse', user)?.taskSeconds ?? walltimeSeconds
  return Math.max(1, Math.min(walltimeSeconds, recent))
}

export interface QueueRoom {
  /** Number of tasks that the user may still queue at the host. */
  readonly tasks: number
  /** Set if the user may fill the host's queue, so that only its bid limits an array. */
  readonly isDeep: boolean
}

/** @param idleCores cores that tasks can take without waiting */
export function queueRoom(
  turn: Turn,
  offer: ClusterOffer,
  task: UserTask,
  idleCores = 0,
): QueueRoom {
  const depth = hasOtherUsers(turn, task.user)
    ? backlogCores(offer, taskSecondsOf(turn, task))
    : offer.cores_total
  const queued = backlogOf(turn, offer.site, task.user)
  const isDeep = depth >= offer.cores_total
  const fitting = (isDeep ? Math.ceil : Math.floor)((depth + idleCores - queued) / task.cores)
  return { tasks: Math.max(queued === 0 ? 1 : 0, fitting), isDeep }
}

function countQueued({ view }: Turn, { id, job, open, state, stop, machine }: HomeTranche): number {
  if (stop || machine || (state.kind !== 'awarded' && state.kind !== 'live')) return 0
  let count = 0
  for (const task of rangesValues(open)) {
    const known = view.get('homeTasks', taskKey(job, task))
    if (known?.tranche === id && known.state === 'queued' && !known.report?.halt) count++
  }
  return count
}

/** Updates the records after any change to a tranche or its tasks. Idempotent. */
export function trackTranche(turn: Turn, id: TrancheId): void {
  const { view, now } = turn
  const tranche = view.get('homeTranches', id)
  const known = view.get('queuedTranches', id)
  const tasks = tranche ? countQueued(turn, tranche) : 0
  if (tasks === (known?.tasks ?? 0)) return
  let queued = known ?? firstRecord(turn, tranche!)
  if (known && tasks < known.tasks) {
    const hasStarted = tranche?.state.kind === 'live' && !tranche.stop
    if (hasStarted && known.promisedEpochMs !== undefined) noteStartKept(turn, known.host, true)
    queued = { ...known, dueEpochMs: Math.max(known.dueEpochMs, now), promisedEpochMs: undefined }
  }
  if (tasks === 0) view.remove('queuedTranches', id)
  else view.put('queuedTranches', id, { ...queued, tasks })
  const { host, user } = queued
  const cores = backlogOf(turn, host, user) + (tasks - (known?.tasks ?? 0)) * queued.cores
  if (cores === 0) view.remove('backlogs', backlogKey(host, user))
  else view.put('backlogs', backlogKey(host, user), cores)
}

function firstRecord(turn: Turn, tranche: HomeTranche): QueuedTranche {
  const { id, job, host, start, movedEpochMs, state } = tranche
  const document = documentOf(turn, job)
  return {
    tranche: id,
    job,
    host,
    tasks: 0,
    ...sizeOf(document),
    ...priorityInputsOf(turn, document),
    awardedEpochMs: start.awardedEpochMs,
    dueEpochMs: Math.max(start.dueEpochMs, movedEpochMs),
    // After a restart or a release, the promise may have been counted already.
    promisedEpochMs: state.kind === 'awarded' ? start.promisedEpochMs : undefined,
    reviseEpochMs: turn.now + settlingMs,
    isChecked: state.kind !== 'awarded',
  }
}
