// Applies the home's queues to jobs: admission, and whether a job may be placed now. If no queues are configured, nothing is limited.
//
// Invariant: `queueUse` counts open jobs and their placed tasks, by queue and by user. It is
// updated with every job change and recomputed at startup.

import { limits } from '../../../base/limits.ts'
import { rangesSize } from '../../../base/ranges.ts'
import type { JobDocument } from '../../../rules/jobs/job.ts'
import {
  admitted,
  noUse,
  queueHeadroom,
  queueOf,
  type QueueHeadroom,
  type QueueRefusal,
  type QueueRule,
  type QueueRules,
  type QueueUse,
} from '../../../rules/jobs/queue.ts'
import { documentNow } from '../../model/current-job.ts'
import type { Job } from '../../model/home-records.ts'
import type { PriorityInputs } from '../../model/queue-records.ts'
import type { Turn } from '../../model/turn.ts'
import { labelOf } from '../archive/job-numbers.ts'
import { countShares, isUrgent, priorityInputsOf } from '../queue/priority.ts'
import { termBarrier } from './terms.ts'

const unlimited: QueueHeadroom = { tasks: limits.tasksPerJob, why: '' }

function allKey(queue: string): string {
  return `${queue}/`
}

function userKey(queue: string, user: string): string {
  return `${queue}/${user}`
}

/** Returns why the queue rejects a job, or undefined if it accepts it. */
export function queueRefusal(
  turn: Pick<Turn, 'view' | 'self'>,
  document: JobDocument,
  tasks: number,
): QueueRefusal | undefined {
  const rules = turn.self.queues
  if (!rules) return undefined
  const name = document.queue ?? rules.byDefault
  const admission = admitted(rules, document, {
    tasks,
    all: useOf(turn, allKey(name)),
    user: useOf(turn, userKey(name, document.user)),
  })
  return admission.ok ? undefined : admission.refusal
}

/**
 * Returns why the queue cannot take a rental, which does not wait. Its machines count as placed from
 * the booking on, and the queue must be open at its start.
 */
export function whyNoQueueCapacity(
  turn: Turn,
  { user, queue: name }: JobDocument,
  { tasks, startEpochMs }: { readonly tasks: number; readonly startEpochMs: number },
): string | undefined {
  const rules = turn.self.queues
  const queue = rules && queueOf(rules, { queue: name })
  if (!queue) return undefined
  const left = ownCapacity({ ...turn, now: startEpochMs }, rules, queue, user)
  if (left.tasks >= tasks) return undefined
  return left.wait?.reason === 'queue_closed'
    ? `queue ${queue.name} is closed at the start of the rental`
    : `the task limits of queue ${queue.name} allow ${left.tasks} more, but the rental has ${tasks}`
}

function useOf({ view }: Pick<Turn, 'view'>, key: string): QueueUse {
  return view.get('queueUse', key) ?? noUse
}

/** Accounts for a job change. `before` is undefined for a new job, `after` for a deleted one. */
export function countJob(turn: Turn, before: Job | undefined, after: Job | undefined): void {
  const { view, self } = turn
  const job = after ?? before
  const [was, is] = [weightOf(before), weightOf(after)]
  if (!job || (was.jobs === is.jobs && was.tasks === is.tasks)) return
  const document = documentNow(view, job.id)!
  const characters = (is.jobs - was.jobs) * view.get('jobNotes', job.id)!.note.length
  countShares(turn, document, { jobs: is.jobs - was.jobs, tasks: is.tasks - was.tasks, characters })
  if (!self.queues?.queues.length) return
  const name = document.queue ?? self.queues.byDefault
  for (const key of [allKey(name), userKey(name, job.user)]) {
    const known = useOf(turn, key)
    const jobs = known.jobs + is.jobs - was.jobs
    view.put('queueUse', key, { jobs, tasks: known.tasks + is.tasks - was.tasks })
    if (jobs === 0) view.remove('queueUse', key)
  }
}

/** [FORWARD-2] Such a job counts as placed from its first copy on. */
function isUnplacedForwarded({ proxy, native, races }: Job): boolean {
  return !!proxy && !!native?.here.length && !races?.some(({ copies }) => copies.length > 0)
}

/** Returns why the home's queue lets a forwarded job have no copy now, if that is so. */
export function whyQueueDelays(turn: Turn, job: Job): string | undefined {
  const left = isUnplacedForwarded(job) ? queueCapacity(turn, job) : undefined
  return left && left.tasks <= 0 ? left.why : undefined
}

function weightOf(job: Job | undefined): QueueUse {
  if (!job || job.state.kind === 'ended') return noUse
  if (isUnplacedForwarded(job)) return { jobs: 1, tasks: 0 }
  const idle = rangesSize(job.waiting) + rangesSize(job.parked)
  return { jobs: 1, tasks: job.total - job.done - job.failed - job.cancelled - idle }
}

/**
 * Recomputes queue usage after startup, a queue reconfiguration or a job's move to another queue.
 */
export function countQueues(turn: Turn): void {
  const { view } = turn
  for (const table of ['queueUse', 'shareUse'] as const) {
    for (const [key] of Array.from(view.entries(table))) view.remove(table, key)
  }
  for (const [, job] of view.entries('jobs')) countJob(turn, undefined, job)
}

/** [QUEUE-5] [QUEUE-7] Returns how many more tasks of a job may be placed now, or why none may. */
export function queueCapacity(turn: Turn, job: Job): QueueHeadroom {
  const { view, self } = turn
  const barrier = termBarrier(turn, job.id)
  if (barrier) return barrier
  if (!self.queues?.queues.length && !self.queues?.urgent) return unlimited
  const inputs = priorityInputsOf(turn, documentNow(view, job.id)!)
  const urgent = view.get('dispatcher', 'own')?.urgent
  if (urgent !== undefined && view.get('pendingJobs', urgent) && !isUrgent(turn, job, inputs)) {
    const wait = { reason: 'priority', jobs: [urgent] } as const
    return { tasks: 0, why: `urgent job ${labelOf(turn.view, urgent)} has higher priority`, wait }
  }
  return ownQueueCapacity(turn, inputs)
}

/** Like `queueCapacity`, but ignores urgent jobs and the term of the allowance. */
export function ownQueueCapacity(turn: Turn, inputs: PriorityInputs): QueueHeadroom {
  const rules = turn.self.queues
  if (!rules) return unlimited
  const queue = queueOf(rules, inputs)
  if (queue) return ownCapacity(turn, rules, queue, inputs.user)
  const why = `queue ${inputs.queue} no longer exists`
  return { tasks: 0, why, wait: { reason: 'queue_removed' } }
}

/** Returns the key of the task limit for which the job competes with others, if there is one. */
export function limitKeyOf({ self }: Turn, inputs: PriorityInputs): string | undefined {
  const queue = self.queues && queueOf(self.queues, inputs)
  if (queue?.tasks) return allKey(queue.name)
  return queue?.tasksPerUser ? userKey(queue.name, inputs.user) : undefined
}

function ownCapacity(turn: Turn, rules: QueueRules, queue: QueueRule, user: string): QueueHeadroom {
  return queueHeadroom(
    rules,
    queue,
    {
      user,
      all: useOf(turn, allKey(queue.name)),
      own: useOf(turn, userKey(queue.name, user)),
    },
    { most: limits.tasksPerJob, nowMs: turn.now },
  )
}

export function hasWaiting({ state, waiting }: Job): boolean {
  return state.kind === 'open' && rangesSize(waiting) > 0
}
