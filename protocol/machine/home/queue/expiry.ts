// Ends the pending jobs that can never run, or that nothing could place for too long [JOB-7].

import { compareBytes, type JobId } from '../../../base/ids.ts'
import { rangesSize } from '../../../base/ranges.ts'
import type { Job } from '../../model/home-records.ts'
import type { JobClass, PendingJob } from '../../model/queue-records.ts'
import { hasPassed } from '../../model/time-doubt.ts'
import { change, type Turn } from '../../model/turn.ts'
import { whyUnpaid } from '../auction.ts'
import { overFinalBudget, whyRetired } from '../obstacle.ts'
import { expire } from '../placing.ts'
import { documentOf, runningAuction } from '../records.ts'
import { whyTermLapsed } from '../users/terms.ts'
import { backlogOf } from './backlog.ts'
import { classify, classOf } from './classes.ts'

function expiresAt({ expiresEpochMs }: PendingJob): number {
  return expiresEpochMs
}

/** Returns whether all unfinished tasks are pending. Results in transit count as progress. */
function isStuck({ done, failed, cancelled, waiting, total }: Job): boolean {
  return done + failed + cancelled + rangesSize(waiting) === total
}

/** Returns why the job can never run, if its funds or its sites are gone for good. */
export function whyHopeless(turn: Turn, job: Job): string | undefined {
  if (!isStuck(job)) return undefined
  return (
    (turn.doubt ? undefined : whyTermLapsed(turn, job.id)) ??
    whyRetired(turn, documentOf(turn, job.id)) ??
    overFinalBudget(turn, job)
  )
}

export function expireOverdue(turn: Turn): void {
  const { view, now } = turn
  const due = view.upTo('pendingJobs', now, expiresAt).map(([key]) => key)
  for (const key of due.sort(compareBytes)) {
    const id = key as JobId
    const [job, jobClass] = [view.get('jobs', id)!, classOf(turn, id)!]
    if (runningAuction(turn, job) || !isStuck(job)) continue
    const timeoutMs = documentOf(turn, id).start_within_seconds * 1_000
    const since = Math.max(job.lastProgressEpochMs, jobClass.excusedEpochMs)
    const isExcused = (): boolean => !hasPassed(turn, since + timeoutMs) || mayWait(turn, jobClass)
    const from = now - since < timeoutMs ? since : isExcused() ? now : undefined
    if (from !== undefined) {
      change(turn, 'pendingJobs', id, { expiresEpochMs: from + timeoutMs })
      continue
    }
    const note = job.round === 0 ? (jobClass.why?.note ?? job.note) : job.note
    const text = `no task could be placed for ${timeoutMs / 1_000} s; last round: ${note}`
    expire(turn, { ...job, note }, text)
    classify(turn, id)
  }
}

/** A job that waits for its turn or its allowance [ALLOW-5] could be placed in principle. */
function mayWait(turn: Turn, { first, why, user, awaits }: JobClass): boolean {
  if (awaits === 'turn') return true
  if (whyUnpaid(turn, turn.view.get('jobs', first)!) !== undefined) return true
  return (
    why?.wait.reason === 'resources' &&
    [...turn.view.entries('offers')].some(([, { offer }]) => backlogOf(turn, offer.site, user) > 0)
  )
}
