// Applies the term of a dated allowance to jobs: which are rejected, wait or expire [ALLOW-13].

import type { JobId } from '../../../base/ids.ts'
import { timeText } from '../../../base/iso-time.ts'
import { dayMs } from '../../../base/units.ts'
import type { QueueHeadroom } from '../../../rules/jobs/queue.ts'
import { slicedProject } from '../../../rules/jobs/users/allowance.ts'
import {
  isOver,
  termState,
  termText,
  type Term,
  type TermState,
} from '../../../rules/jobs/users/term.ts'
import type { SpendingReader } from '../../ledger/spending.ts'
import { documentNow, type ConstrainedJob } from '../../model/current-job.ts'
import { hasUserRules, payerOf, type JobPayer } from '../../model/payers.ts'

/** Extensions are often granted a few days late, and should not cost jobs their place. */
const graceMs = 7 * dayMs

interface JobTerm {
  readonly term: Term
  readonly state: TermState
  readonly text: string
}

export function termFor(turn: SpendingReader, who: JobPayer): JobTerm | undefined {
  const sliced = slicedProject(turn.self.people, who)
  const payer = payerOf(turn, who)
  const term =
    sliced === undefined ? payer?.allowance.term : turn.view.get('projects', sliced)?.term
  if (!term) return undefined
  const state = termState(term, turn.now)
  return {
    term,
    state,
    text: `the allocation of ${sliced ?? payer!.name} ${termText(term, state)}`,
  }
}

export function termOfJob(turn: SpendingReader, id: JobId): JobTerm | undefined {
  return hasUserRules(turn) ? termFor(turn, documentNow(turn.view, id)!) : undefined
}

/** Returns why a new job is rejected. A rental is paid when it is booked, so it cannot wait. */
export function whyOutsideTerm(turn: SpendingReader, job: ConstrainedJob): string | undefined {
  const found = termFor(turn, job)
  if (!found) return undefined
  const { state, text } = found
  if (isOver(state))
    return `${text}; ask the site's administrator to renew it, or use another project`
  if (job.rental && state === 'pending') return `${text}; book the rental then`
  const startMs = Math.max(turn.now, job.rental?.start_ms ?? job.begin_ms ?? 0)
  const then = termFor({ ...turn, now: startMs }, job)!
  return isOver(then.state)
    ? `the job would start after its allocation ends on ${then.term.end}`
    : undefined
}

/** Returns why no task of the job may be placed now, not even a free one. */
export function termBarrier(turn: SpendingReader, id: JobId): QueueHeadroom | undefined {
  const found = termOfJob(turn, id)
  if (!found || found.state === 'active') return undefined
  const { term, state, text } = found
  if (state === 'pending')
    return { tasks: 0, why: text, wait: { reason: 'allowance', untilEpochMs: term.fromEpochMs } }
  const why = `${text}; unless it is renewed, the job expires at ${timeText(graceEnd(term))}`
  return { tasks: 0, why, wait: { reason: 'allowance' } }
}

/** Returns why a pending job expires. */
export function whyTermLapsed(turn: SpendingReader, id: JobId): string | undefined {
  const found = termOfJob(turn, id)
  return found && turn.now >= graceEnd(found.term) ? found.text : undefined
}

function graceEnd({ untilEpochMs, removedEpochMs = Infinity }: Term): number {
  return Math.min(untilEpochMs, removedEpochMs) + graceMs
}
