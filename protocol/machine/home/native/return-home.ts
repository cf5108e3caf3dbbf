// [NATIVE-5] [NATIVE-6] Gives a task that has left back to the home's scheduler, if another site has
// lost it, or if it has failed there and may succeed here.
//
// Invariant: a native task waits for an auction only to continue from a checkpoint, or under FORWARD-4.

import type { JobId } from '../../../base/ids.ts'
import { limits } from '../../../base/limits.ts'
import { addRanges, rangesSize, rangesValues } from '../../../base/ranges.ts'
import { formatBytes, formatDuration, minuteMs } from '../../../base/units.ts'
import type { HomeTask, Job } from '../../model/home-records.ts'
import { taskKey } from '../../model/tables.ts'
import { count, type Turn } from '../../model/turn.ts'
import { discardRun } from '../failures/kept-runs.ts'
import { barHost } from '../failures/refusers.ts'
import { documentOf } from '../records.ts'
import { needsNoGate } from './copies.ts'
import { changeNative, mayRunAgain, returnTask, takeHome, unfinishedAway } from './native-tasks.ts'
import { endForwarded } from './proxy-end.ts'

/** Most faults of a host show within this time, and a repetition costs little. */
const earlyMsMax = 5 * minuteMs

interface Failure {
  readonly reason: string
  readonly detail: string
}

/** Idempotent. */
export function returnUnplaced(turn: Turn, id: JobId): void {
  const job = turn.view.get('jobs', id)
  if (!job?.native || job.state.kind !== 'open') return
  for (const task of rangesValues(job.waiting)) {
    const known = turn.view.get('homeTasks', taskKey(id, task))
    const hasAttempts = (known?.attempts ?? 0) < limits.taskAttempts - 1
    // The scheduler would run the task from its beginning.
    const mayWait = known?.checkpoint !== undefined || needsNoGate(turn, job)
    if (mayWait && job.idleRounds === 0 && hasAttempts) continue
    count(turn, 'native_recalls')
    if (job.proxy) {
      const why = known?.detail || 'no other site has started it'
      endForwarded(turn, job, why, { isTemporary: hasAttempts })
    } else if (hasAttempts) takeHome(turn, id, [[task, task]], known?.detail)
    else keepTask(turn, known!, known!.detail)
  }
}

/** Returns false if the failure stands. */
export function returnsHome(turn: Turn, task: HomeTask, { reason, detail }: Failure): boolean {
  const { native, proxy } = turn.view.get('jobs', task.job) ?? {}
  if (!native || !mayRunAgain(turn, task)) return false
  if (native.defaulted?.some((one) => one === reason)) {
    const { walltime_seconds: seconds, memory_mib: mib } = documentOf(turn, task.job)
    const limit =
      reason === 'walltime'
        ? `a time limit of ${formatDuration(seconds)}, which gridnode had chosen; request the time that it needs`
        : `the default memory limit of ${formatBytes(mib * 2 ** 20)}; request the memory that it needs`
    returnTask(turn, task, `${task.host} killed it at ${limit}`)
    return true
  }
  if (proxy && !proxy.hasHome) return false
  // Every scheduler enforces a time limit, but many do not enforce memory.
  if (reason === 'walltime' || reason === 'restarts_exhausted') return false
  const why = `it failed at ${task.host}: ${detail}`
  if (reason !== 'exit_code') returnTask(turn, task, why)
  else if (!hasFailedEarly(task) || native.isSignalled || wasSignalled(turn, task)) return false
  else if (proxy) returnTask(turn, task, why)
  else {
    keepTask(turn, task, why)
    discardRun(turn, task, why)
    const job = turn.view.get('jobs', task.job)!
    if (failsMostly(job)) barHost(turn, job, task.host, { reason: detail, isTemporary: true })
  }
  return true
}

function hasFailedEarly({ report, checkpoint }: HomeTask): boolean {
  return !checkpoint && !!report && report.ended_ms - report.started_ms <= earlyMsMax
}

/** The signal would have ended the task at its home too. */
function wasSignalled({ view }: Turn, { job, tranche }: HomeTask): boolean {
  const { heard = [] } = view.get('jobOrders', job) ?? {}
  return heard.some(
    ({ verb, told }) => verb === 'signal' && told.some((one) => one.tranche === tranche),
  )
}

/** Some tasks of an array fail wherever they run, and should not keep the others from a host. */
function failsMostly(job: Job): boolean {
  const { kept = [], away } = job.native!
  return rangesSize(kept) > rangesSize(away) - unfinishedAway(job)
}

function keepTask(turn: Turn, { job: id, task }: HomeTask, why: string): void {
  takeHome(turn, id, [[task, task]], why)
  const { native, total } = turn.view.get('jobs', id)!
  const kept = addRanges(native!.kept ?? [], [[task, task]])
  changeNative(turn, id, { kept, ...(rangesSize(kept) === total && { staysBecause: why }) })
}
