// Processes the jobs that a step has marked in `turn.toPlace`: updates what their tasks wait for,
// closes the contracts that they no longer need, and ends them. queue/ places their tasks.

import { clip } from '../../base/clip.ts'
import type { JobId } from '../../base/ids.ts'
import { rangesSize } from '../../base/ranges.ts'
import type { Job } from '../model/home-records.ts'
import { setTimer, type Turn } from '../model/turn.ts'
import { purgeTime } from './archive/purge.ts'
import { reviewRaces } from './copies/right-to-run.ts'
import { enforceDeadlines } from './deadlines.ts'
import { requestOwnResults } from './inherited-inputs.ts'
import { whyNoPlan } from './job-plan.ts'
import { reviewBlocks } from './native/blocks.ts'
import { forgetIdleRaces, reviewNativeCopies } from './native/copies.ts'
import { endUnforwarded } from './native/proxy-end.ts'
import { returnUnplaced } from './native/return-home.ts'
import { wakeJob } from './queue/classes.ts'
import {
  budgetLeft,
  changeJob,
  closeContract,
  dropWaiting,
  openContracts,
  runningAuction,
} from './records.ts'
import { failureNote, watchRental } from './rentals/progress.ts'
import { endUnusedTokens } from './users/children.ts'
import { updateWaiting, wakeChildren } from './waiting.ts'

export function placeMarked(turn: Turn): void {
  for (const id of turn.toPlace) {
    endUnforwarded(turn, id)
    reviewNativeCopies(turn, id)
    reviewRaces(turn, id)
    reviewBlocks(turn, id)
    watchRental(turn, id)
    updateWaiting(turn, id)
    returnUnplaced(turn, id)
    forgetIdleRaces(turn, id)
    requestOwnResults(turn, id)
    enforceDeadlines(turn, id)
    endUnusedTokens(turn, id)
    afterCommit(turn, id)
    wakeChildren(turn, id)
  }
  turn.toPlace.clear()
}

/** Closes unneeded contracts, or ends the job. */
function afterCommit(turn: Turn, id: JobId): void {
  const job = turn.view.get('jobs', id)
  if (!job || job.state.kind === 'ended') return
  if (rangesSize(job.waiting) === 0) {
    for (const contract of openContracts(turn, job)) {
      if (!contract.blocks) closeContract(turn, contract)
    }
  } else if (job.state.kind === 'open' && !runningAuction(turn, job)) {
    const why = whyNoPlan(turn, job)
    if (why !== undefined) return expire(turn, job, why)
    closeUnfunded(turn, job)
  }
  endIfOver(turn, id)
}

/**
 * [AWARD-10] Closes the contracts that cannot pay for another task once the job has nothing
 * reserved. The next round then names the budget or allowance that is exhausted.
 */
function closeUnfunded(turn: Turn, job: Job): void {
  if (job.reserved > 0n || job.contracts.length === 0) return
  const left = budgetLeft(turn, job)
  for (const contract of openContracts(turn, job)) {
    if (contract.taskCap <= left) continue
    closeContract(turn, contract)
    if (contract.committed > 0) wakeJob(turn, job.id)
  }
}

export function expire(turn: Turn, job: Job, note: string): void {
  dropWaiting(turn, job, clip(`expired: ${job.note}`, 500))
  const left = changeJob(turn, job.id, { note })
  if (left) end(turn, left, 'expired')
}

function endIfOver(turn: Turn, id: JobId): void {
  const job = turn.view.get('jobs', id)
  if (!job || job.state.kind === 'ended') return
  if (job.done + job.failed + job.cancelled < job.total) return
  if (job.rental?.failure) return end(turn, { ...job, note: failureNote(turn, job) }, 'expired')
  const isLate = (turn.view.get('jobOrders', id)?.missed?.tasks ?? 0) > 0
  end(
    turn,
    job,
    job.state.kind === 'cancelling'
      ? 'cancelled'
      : job.failed > 0
        ? 'failed'
        : isLate
          ? 'expired'
          : job.cancelled > 0
            ? 'cancelled'
            : 'done',
  )
}

function end(turn: Turn, job: Job, how: 'done' | 'failed' | 'cancelled' | 'expired'): void {
  for (const contract of openContracts(turn, job)) closeContract(turn, contract)
  const missed = turn.view.get('jobOrders', job.id)?.missed
  const note = how === 'expired' && !missed ? job.note : summaryOf(turn, job)
  changeJob(turn, job.id, { state: { kind: 'ended', how, epochMs: turn.now }, note })
  setTimer(turn, `wait/${job.id}`, undefined)
  setTimer(turn, `late/${job.id}`, undefined)
  if (job.rental) setTimer(turn, `rental/${job.id}`, undefined)
  wakeChildren(turn, job.id)
  setTimer(turn, `forget/${job.id}`, purgeTime(turn, turn.now))
  turn.effects.push({ kind: 'releaseInputs', job: job.id })
}

function summaryOf(turn: Turn, job: Job): string {
  const { missed, words: reason = '' } = turn.view.get('jobOrders', job.id) ?? {}
  const late = missed?.tasks ?? 0
  if (missed && late === job.total) return missed.words
  const tasks = job.total === 1 ? 'task' : 'tasks'
  const parts = [`${job.done} of ${job.total} ${tasks} done`]
  if (job.failed > 0) parts.push(`${job.failed} failed`)
  const cancelled = job.cancelled - late
  if (cancelled > 0) parts.push(`${cancelled} cancelled${reason === '' ? '' : `: ${reason}`}`)
  if (missed && late > 0) parts.push(`${late} ${missed.words}`)
  return clip(parts.join(', '), 500)
}
