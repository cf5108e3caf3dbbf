// Fetches the results of ended tasks from their hosts, with growing pauses between failed attempts.

import { clip } from '../../base/clip.ts'
import type { TrancheId } from '../../base/ids.ts'
import { addRanges } from '../../base/ranges.ts'
import { verdictOf } from '../../rules/jobs/run.ts'
import type { EventOf } from '../model/events.ts'
import { changeJob, documentOf, placeAgain, withoutTree } from './records.ts'
import { noteUsed } from './queues.ts'
import { acceptIfDue, hasAllResults } from './claims.ts'
import type { HomeTask } from '../model/home-records.ts'
import { endOwnTranche } from './own-work.ts'
import { countOwnTask } from '../ledger/usage-months.ts'
import { taskKey } from '../model/tables.ts'
import type { Turn } from '../model/turn.ts'
import { change, count, isUp, setTimer } from '../model/turn.ts'

const resultTriesMax = 12
const resultRetryMsMin = 1_000
const resultRetryMsMax = 60_000

export function askResult(turn: Turn, { job, task, tranche, host, report }: HomeTask): void {
  if (!report) return
  turn.effects.push({ kind: 'takeResult', job, task, tranche, host, tree: report.tree })
}

/** Ends a task, once its results are here or when there are none. */
export function finish(turn: Turn, task: HomeTask, verdict = verdictOf(task.report!)): void {
  if (verdict.kind === 'again') return
  const why = verdict.kind === 'failed' ? { reason: verdict.reason, detail: verdict.detail }
    : { detail: '' }
  const key = taskKey(task.job, task.task)
  turn.view.put('homeTasks', key, { ...task, state: verdict.kind, ...why })
  setTimer(turn, `result/${key}`, undefined)
  const tranche = turn.view.get('homeTranches', task.tranche)
  const job = turn.view.get('jobs', task.job)
  if (!tranche || !job) return
  const taken = addRanges(tranche.taken, [[task.task, task.task]])
  change(turn, 'homeTranches', tranche.id, { taken })
  // Whatever the host says, a task cannot have used more than its cores for its walltime.
  const { cores, walltime_seconds: most } = documentOf(turn, job.id)
  const core_s = Math.min(task.report?.core_s ?? 0, cores * most)
  noteUsed(turn, job.user, core_s)
  if (task.report) countOwnTask(turn, task, { ...task.report, core_s })
  changeJob(turn, job.id, { [verdict.kind]: job[verdict.kind] + 1 })
  if (tranche.state.kind === 'live') turn.toAck.add(tranche.id)
  freeIfLocalDone(turn, tranche.id)
  acceptIfDue(turn, tranche.id)
  turn.toPlace.add(job.id)
}

/** A home that is its own host claims nothing: the tranche is over with its last task. */
export function freeIfLocalDone(turn: Turn, id: TrancheId): void {
  const tranche = turn.view.get('homeTranches', id)
  if (!tranche || tranche.hold !== '' || tranche.state.kind === 'settled') return
  if (hasAllResults(turn, tranche)) endOwnTranche(turn, tranche)
}

export function onResultTaken(turn: Turn, event: EventOf<'resultTaken'>): void {
  const known = turn.view.get('homeTasks', taskKey(event.job, event.task))
  if (known?.state !== 'returning' || known.tranche !== event.tranche) return
  finish(turn, known)
}

export function onResultFailed(turn: Turn, event: EventOf<'resultFailed'>): void {
  const key = taskKey(event.job, event.task)
  const known = turn.view.get('homeTasks', key)
  if (known?.state !== 'returning' || known.tranche !== event.tranche) return
  // Attempts count only while the host is linked. While it is away the lease decides.
  const tries = known.tries + (isUp(turn, known.host) ? 1 : 0)
  count(turn, 'result_failed')
  const detail = clip(event.detail, 500)
  const isOpen = turn.view.get('jobs', event.job)?.state.kind === 'open'
  if (tries >= resultTriesMax && event.here === true) {
    // The home itself cannot keep them, so another host would not help.
    return finish(turn, withoutTree(known), {
      kind: 'failed', reason: 'results_not_stored', detail: `results not kept: ${detail}`,
    })
  }
  if (tries >= resultTriesMax || !isOpen) return giveUpResult(turn, { ...known, detail })
  change(turn, 'homeTasks', key, { tries, detail })
  const wait = Math.min(resultRetryMsMax, resultRetryMsMin * 2 ** Math.min(10, tries))
  setTimer(turn, `result/${key}`, turn.now + wait)
}

/** [TRANCHE-4] The host has not handed the results over: the task is placed again. */
function giveUpResult(turn: Turn, { job, task, tranche, host, detail }: HomeTask): void {
  count(turn, 'results_given_up')
  setTimer(turn, `result/${taskKey(job, task)}`, undefined)
  placeAgain(turn, job, [[task, task]], `the results could not be fetched from ${host}: ${detail}`)
  freeIfLocalDone(turn, tranche)
  acceptIfDue(turn, tranche)
  turn.toPlace.add(job)
}

export function onResultRetry(turn: Turn, key: string): void {
  const known = turn.view.get('homeTasks', key)
  if (known?.state === 'returning') askResult(turn, known)
}
