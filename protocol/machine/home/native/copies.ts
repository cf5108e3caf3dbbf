// [NATIVE-12] Decides which tasks in the home's scheduler may have copies, and withdraws the others'.
// copy-rounds.ts calls for them.

import type { JobId } from '../../../base/ids.ts'
import {
  commonRanges,
  emptyRanges,
  rangesHave,
  rangesOf,
  rangesSize,
  subtractRanges,
  takeRanges,
  type Ranges,
} from '../../../base/ranges.ts'
import type { Job } from '../../model/home-records.ts'
import type { Race } from '../../model/race-records.ts'
import { taskKey } from '../../model/tables.ts'
import type { Turn } from '../../model/turn.ts'
import { acceptsCopies, copyLimits } from '../copies/eligibility.ts'
import { setRace } from '../copies/races.ts'
import { dropCopies } from '../copies/right-to-run.ts'
import { documentOf, tasksOf } from '../records.ts'
import { changeNative } from './native-tasks.ts'

/** Each further snapshot waits twice as long as the one before. */
export const promptSnapshots = 6

/** The results of all tasks at other sites are compared with the same inputs. */
export function hasFixedInputs({ view }: Pick<Turn, 'view'>, { id, native }: Job): boolean {
  return native!.away.length > 0 || view.get('jobOrders', id)?.changed.inputs !== undefined
}

/** [FORWARD-4] Such a job has no place to lose at its home, or names a site that accepts no copies. */
export function needsNoGate(turn: Turn, { id, proxy }: Job): boolean {
  if (!proxy?.hasHome) return proxy !== undefined
  return documentOf(turn, id).sites.some(
    (site) => site !== turn.self.site && !acceptsCopies(turn, site),
  )
}

/** Returns the races of the tasks that are still in the scheduler. */
export function nativeRaces({ races = [] }: Job): Race[] {
  return races.filter(({ original, stage }) => original.tranche === '' && stage.kind !== 'granted')
}

/**
 * Returns the tasks that wait only for resources and may leave. The first task of an array often
 * creates what the others add to, and a host may start siblings in any order, so that task leaves alone.
 */
export function leavingTasks(turn: Turn, { id, native }: Job): Ranges {
  if (!native || native.staysBecause !== undefined || native.commands.length > 0) return emptyRanges
  const free = subtractRanges(native.ready, native.kept ?? emptyRanges)
  if (free.length === 0) return free
  const [first] = tasksOf(documentOf(turn, id))[0]!
  const waits = rangesHave(native.ready, first)
  return waits ? commonRanges(free, [[first, first]]) : free
}

/** Returns those that the scheduler would start next. The window grows with each task that starts elsewhere. */
export function windowOf(turn: Turn, job: Job, tasksMax = Infinity): Ranges {
  const grown = copyLimits.tasksPerJob + rangesSize(job.native?.away ?? emptyRanges)
  return takeRanges(leavingTasks(turn, job), Math.min(grown, copyLimits.windowMax, tasksMax)).taken
}

/** Returns the id of the signed job, if copies may get it. */
export function snapshotOf({ native }: Job): JobId | undefined {
  return native?.isStale ? undefined : native?.idAtHosts
}

/** Returns the tasks that the latest round may give copies. */
export function copiedTasks(turn: Turn, job: Job): Ranges {
  return snapshotOf(job) ? windowOf(turn, job, job.native!.copyRounds?.tasksMax) : emptyRanges
}

/** Returns the tasks whose copies will wait at their gates for at least this long. */
export function tasksAtGate({ now }: Turn, job: Job, marginMs = 0): Ranges {
  const waits = ({ stage }: Race): boolean =>
    stage.kind === 'holding' && now + marginMs < stage.untilEpochMs
  return tasksOfRaces(nativeRaces(job).filter(waits))
}

export function withdrawCopies(turn: Turn, id: JobId): void {
  dropCopies(turn, id, tasksOfRaces(nativeRaces(turn.view.get('jobs', id)!)))
}

/** [NATIVE-14] Cancels the copies of the present inputs. Their hosts may get copies of the next. */
export function discardSnapshot(turn: Turn, id: JobId): void {
  withdrawCopies(turn, id)
  const job = turn.view.get('jobs', id)!
  for (const { task } of nativeRaces(job)) setRace(turn, id, task, undefined)
  const count = Math.max(0, (job.native!.snapshots ?? 0) - promptSnapshots + 1)
  const copyRounds = { count, epochMs: count > 0 ? turn.now : 0 }
  changeNative(turn, id, { isStale: true, copyRounds, fence: (job.native!.fence ?? 0) + 1 })
}

/** The pause between rounds bounds the copies of a native task, so its race needs no history. */
export function forgetIdleRaces(turn: Turn, id: JobId): void {
  const job = turn.view.get('jobs', id)
  for (const { task, copies, stage } of job?.native ? nativeRaces(job) : []) {
    if (copies.length === 0 && stage.kind === 'queued') setRace(turn, id, task, undefined)
  }
}

/** Cancels the copies of the tasks that their owner has held, or that must stay. Idempotent. */
export function reviewNativeCopies(turn: Turn, id: JobId): void {
  const job = turn.view.get('jobs', id)
  if (!job?.native || !job.races) return
  const stays = job.native.staysBecause !== undefined
  // In the stage `holding`, the hold may be the one for the copy.
  const isHeld = ({ task, stage }: Race): boolean =>
    stage.kind === 'queued' &&
    turn.view.get('homeTasks', taskKey(id, task))!.report?.halt === 'held'
  const lost = nativeRaces(job).filter((race) => race.copies.length > 0 && (stays || isHeld(race)))
  if (lost.length > 0) dropCopies(turn, id, tasksOfRaces(lost))
}

function tasksOfRaces(races: readonly Race[]): Ranges {
  return rangesOf(races.map(({ task }) => task))
}
