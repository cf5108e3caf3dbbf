// Groups the pending jobs into classes, so that the cost of waiting follows the number of distinct
// requests and not the number of jobs [QUEUE-9].
//
// Invariant: at the end of a step, a job is in `pendingJobs` if and only if it is open, has
// eligible tasks and is not a rental.

import { sha256Hex } from '../../../base/crypto.ts'
import type { JobId } from '../../../base/ids.ts'
import { needsOf } from '../../../rules/jobs/needs.ts'
import type { WaitReason } from '../../../rules/jobs/wait-reason.ts'
import type { ConstrainedJob } from '../../model/current-job.ts'
import type { Job } from '../../model/home-records.ts'
import type { JobClass, TaskSize } from '../../model/queue-records.ts'
import { change, type Turn } from '../../model/turn.ts'
import { inputBytes } from '../inherited-inputs.ts'
import { documentOf } from '../records.ts'
import { hasWaiting } from '../users/queues.ts'
import { wakeClass } from './parking.ts'
import { compareAge, priorityInputsOf } from './priority.ts'

/** Smaller inputs affect neither the transfer time nor, in practice, the space at a host. */
const smallInputsBytes = 16 * 2 ** 20

/** The fields that no bid depends on. A new field separates classes until it is listed here. */
const irrelevant: ReadonlySet<string> = new Set<keyof ConstrainedJob>([
  'name',
  'nonce',
  'script',
  'args',
  'environment',
  'tasks',
  'inputs',
  'inputs_bytes',
  'outputs',
  'start_within_seconds',
  'after',
  'after_any',
  'hold',
  'begin_ms',
  'dialect',
  'streams',
  'seen_at',
  'roots',
  'notify',
  'notify_to',
  // These three are part of the key, but not of the family.
  'memory_mib',
  'walltime_seconds',
  'budget',
])

/** [JOB-7] How long a job has waited for these reasons is not stored, so none of the time counts. */
const excused: ReadonlySet<WaitReason | undefined> = new Set([
  'auction',
  'resources',
  'priority',
  'allowance',
  'queue_limit',
  'queue_user_limit',
  'queue_closed',
  'queue_removed',
])

export function sizeOf({
  cores,
  memory_mib,
  walltime_seconds,
  gpus = 0,
}: ConstrainedJob): TaskSize {
  return { cores, memoryMib: memory_mib, walltimeSeconds: walltime_seconds, gpus }
}

export function classOf({ view }: Pick<Turn, 'view'>, id: JobId): JobClass | undefined {
  const key = view.get('pendingJobs', id)?.jobClass
  return key === undefined ? undefined : view.get('jobClasses', key)
}

/** Yields the jobs of a class, oldest first. */
export function* jobsOf({ view }: Turn, { first }: JobClass): Iterable<Job> {
  for (let id: JobId | undefined = first; id; id = view.get('pendingJobs', id)?.next) {
    yield view.get('jobs', id)!
  }
}

/** Returns the delay before a retry, which doubles with each one that placed nothing. */
export function retryDelayMs({ self }: Turn, retries: number): number {
  const { roundRetryMsMin, roundRetryMsMax } = self.market
  return Math.min(roundRetryMsMax, roundRetryMsMin * 2 ** Math.min(16, retries))
}

/** Adds a job to its class, or moves or removes it, after any change. Idempotent. */
export function classify(turn: Turn, id: JobId): void {
  const job = turn.view.get('jobs', id)
  const known = classOf(turn, id)
  const isPending = job !== undefined && hasWaiting(job) && !job.rental
  if (known && isPending && known.isExclusive === hasOwnClass(turn, job)) return
  if (known) remove(turn, id)
  if (!isPending) return
  const isReturned = !known && job.contracts.length > 0
  const notBeforeEpochMs = isReturned ? backoffEnd(turn, job) : turn.now
  add(turn, job, { state: known ? 'parked' : 'due', notBeforeEpochMs })
}

function backoffEnd(turn: Turn, { idleRounds }: Job): number {
  return turn.now + retryDelayMs(turn, Math.max(0, idleRounds - 1))
}

/** Delays the next round of a job whose tasks a host has returned, because it may do so again. */
export function backOff(turn: Turn, id: JobId): void {
  classify(turn, id)
  const [job, jobClass] = [turn.view.get('jobs', id), classOf(turn, id)]
  if (job && jobClass?.isExclusive) wakeClass(turn, jobClass, backoffEnd(turn, job))
}

/** Evaluates a pending job at once, because its request or its funds have changed. */
export function wakeJob(turn: Turn, id: JobId): void {
  if (turn.view.get('pendingJobs', id)) remove(turn, id)
  classify(turn, id)
  const jobClass = classOf(turn, id)
  if (jobClass) wakeClass(turn, jobClass)
}

/** Rebuilds the classes at startup, or after a change of the projects. */
export function classifyAll(turn: Turn): void {
  const { view, now } = turn
  for (const table of ['pendingJobs', 'jobClasses'] as const) {
    for (const [key] of Array.from(view.entries(table))) view.remove(table, key)
  }
  for (const job of view.where('jobs', hasWaiting).sort(compareAge)) {
    if (job.rental) continue
    add(turn, job, { state: 'parked', notBeforeEpochMs: 0 })
    if (classOf(turn, job.id)!.jobs === 1 && excused.has(job.wait?.reason)) {
      change(turn, 'jobClasses', classOf(turn, job.id)!.key, {
        excusedEpochMs: now,
        awaits: job.idleRounds === 0 ? 'turn' : 'change',
      })
    }
    // The job is tried before it expires, since the offers of other sites have yet to arrive.
    const earliest = now + turn.self.market.roundRetryMsMax
    const expiresEpochMs = Math.max(earliest, view.get('pendingJobs', job.id)!.expiresEpochMs)
    change(turn, 'pendingJobs', job.id, { expiresEpochMs })
  }
}

function hasOwnClass({ view }: Turn, { id, contracts, failsAt }: Job): boolean {
  if (contracts.length > 0 || failsAt) return true
  const control = view.get('jobOrders', id)
  return control !== undefined && (control.avoid.length > 0 || (control.changed.whole ?? 0) > 0)
}

function familyOf(turn: Turn, job: Job, document: ConstrainedJob): string {
  const bytes = inputBytes(turn, job.id)
  const text = JSON.stringify(
    [
      Object.entries(document).filter(([name]) => !irrelevant.has(name)),
      needsOf(document),
      bytes < smallInputsBytes ? 0 : bytes,
    ],
    (_, value: unknown) => (typeof value === 'bigint' ? String(value) : value),
  )
  return sha256Hex(text).slice(0, 16)
}

function add(turn: Turn, job: Job, timing: Pick<JobClass, 'state' | 'notBeforeEpochMs'>): void {
  const { view, now } = turn
  const { id } = job
  const document = documentOf(turn, id)
  const size = sizeOf(document)
  const family = familyOf(turn, job, document)
  const isExclusive = hasOwnClass(turn, job)
  const key = isExclusive
    ? id
    : `${family}/${size.memoryMib}/${size.walltimeSeconds}/${document.budget}`
  const known = view.get('jobClasses', key)
  const expiresEpochMs = job.lastProgressEpochMs + document.start_within_seconds * 1_000
  const next = known && firstYounger(turn, known, job)
  const previous = next ? view.get('pendingJobs', next)!.previous : known?.last
  view.put('pendingJobs', id, { jobClass: key, previous, next, expiresEpochMs })
  if (previous) change(turn, 'pendingJobs', previous, { next: id })
  if (next) change(turn, 'pendingJobs', next, { previous: id })
  view.put('jobClasses', key, {
    ...(known ?? {
      key,
      isExclusive,
      family,
      ...size,
      ...priorityInputsOf(turn, document),
      ...timing,
      awaits: 'change',
      retries: 0,
      retryEpochMs: Math.max(now, timing.notBeforeEpochMs) + retryDelayMs(turn, 0),
      excusedEpochMs: 0,
    }),
    first: previous ? known!.first : id,
    last: next ? known.last : id,
    jobs: (known?.jobs ?? 0) + 1,
  })
}

/** Searches from the end, where a newly submitted job belongs. */
function firstYounger({ view }: Turn, { first, last }: JobClass, job: Job): JobId | undefined {
  const isYounger = (id: JobId): boolean => compareAge(view.get('jobs', id) ?? job, job) > 0
  if (isYounger(first)) return first
  let found: JobId | undefined
  for (let id: JobId | undefined = last; id && isYounger(id);) {
    found = id
    id = view.get('pendingJobs', id)!.previous
  }
  return found
}

function remove(turn: Turn, id: JobId): void {
  const { view } = turn
  const { jobClass: key, previous, next } = view.get('pendingJobs', id)!
  const known = view.get('jobClasses', key)!
  view.remove('pendingJobs', id)
  if (previous) change(turn, 'pendingJobs', previous, { next })
  if (next) change(turn, 'pendingJobs', next, { previous })
  if (known.jobs === 1) return view.remove('jobClasses', key)
  change(turn, 'jobClasses', key, {
    first: previous ? known.first : next!,
    last: next ? known.last : previous!,
    jobs: known.jobs - 1,
  })
}
