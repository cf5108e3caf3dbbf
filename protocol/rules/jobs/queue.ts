// Applies the queue rules of a home: who may submit a job, when and how many of its tasks may be
// placed, and job priority. Queues apply only to the home's users; other sites do not see them.
//
// Refusals at submission, in order of precedence: queue_unknown [QUEUE-1], queue_access [QUEUE-2],
// queue_size [QUEUE-3], queue_full [QUEUE-4].

import { ok, refuse, type Outcome } from '../../base/outcome.ts'
import { hourMs } from '../../base/units.ts'
import { opensAt, type Span, type Zone } from './hours.ts'
import { matchesProject } from './users/account-map.ts'
import type { Wait } from './wait-reason.ts'

export interface QueueRule {
  readonly name: string
  /** Users, `project:NAME` or `*`; a leading `-` denies access. The first match applies. */
  readonly access: readonly string[]
  readonly priority: number
  /** Maximum open jobs, in total and per user. 0 means unlimited, here and below. */
  readonly jobs: number
  readonly jobsPerUser: number
  /** Maximum placed tasks, in total and per user. */
  readonly tasks: number
  readonly tasksPerUser: number
  /** Limits on the size of one job. */
  readonly tasksPerJob: number
  readonly coresPerTask: number
  readonly walltimeSeconds: number
  /** Hours during which tasks are placed; empty means always. */
  readonly hours: readonly Span[]
  /** A job becomes urgent after it has been eligible for this long; never if absent. */
  readonly urgentAfterSeconds?: number | undefined
}

export interface QueueRules extends Zone {
  /** The default queue. */
  readonly byDefault: string
  /** If empty, only the priorities apply, and a job may name any queue. */
  readonly queues: readonly QueueRule[]
  /** Priority points of individual users. */
  readonly owners: ReadonlyMap<string, number>
  /** Points for each hour that a job has waited, up to one week. */
  readonly agePoints: number
  /** Fair-share penalty for an owner who accounts for all recent usage. */
  readonly fairPoints: number
  readonly fairHalfLifeSeconds: number
  /** Points from which a job is urgent; 0 disables urgency. */
  readonly urgent: number
  readonly urgentSeconds: number
}

interface QueueRequest {
  readonly queue?: string
  readonly user: string
  readonly project?: string
  readonly cores: number
  readonly walltime_seconds: number
}

/** Current usage of a queue. */
export interface QueueUse {
  readonly jobs: number
  /** Number of unfinished tasks that are placed at hosts. */
  readonly tasks: number
}

export const noUse: QueueUse = { jobs: 0, tasks: 0 }

export interface QueueRefusal {
  readonly reason: 'queue_unknown' | 'queue_access' | 'queue_size' | 'queue_full'
  readonly detail: string
}

const unlimitedQueue: QueueRule = {
  name: '',
  access: ['*'],
  priority: 0,
  jobs: 0,
  jobsPerUser: 0,
  tasks: 0,
  tasksPerUser: 0,
  tasksPerJob: 0,
  coresPerTask: 0,
  walltimeSeconds: 0,
  hours: [],
}

export function queueOf(
  rules: QueueRules,
  { queue }: { readonly queue?: string | undefined },
): QueueRule | undefined {
  if (rules.queues.length === 0) return unlimitedQueue
  const name = queue ?? rules.byDefault
  return rules.queues.find((one) => one.name === name)
}

/** Checks whether the queue admits a new job. */
export function admitted(
  rules: QueueRules,
  job: QueueRequest,
  size: { readonly tasks: number; readonly all: QueueUse; readonly user: QueueUse },
): Outcome<QueueRule, QueueRefusal> {
  const no = (reason: QueueRefusal['reason'], detail: string): Outcome<never, QueueRefusal> =>
    refuse({ reason, detail })
  const queue = queueOf(rules, job)
  if (!queue) {
    const names = rules.queues.map(({ name }) => name).join(', ')
    return no(
      'queue_unknown',
      `queue ${job.queue ?? rules.byDefault} does not exist at this site; available queues: ` +
        `${names}`,
    )
  }
  if (!mayUse(queue, job))
    return no('queue_access', `user ${job.user} has no access to queue ${queue.name}`)
  const checks: readonly (readonly [string, number, number])[] = [
    ['tasks', size.tasks, queue.tasksPerJob],
    ['cores per task', job.cores, queue.coresPerTask],
    ['seconds', job.walltime_seconds, queue.walltimeSeconds],
  ]
  for (const [what, requested, max] of checks) {
    if (max === 0 || requested <= max) continue
    return no(
      'queue_size',
      `queue ${queue.name} limits a job to ${max} ${what}; requested ${requested}`,
    )
  }
  if (queue.jobs > 0 && size.all.jobs >= queue.jobs) {
    return no(
      'queue_full',
      `queue ${queue.name} has reached its job limit (${size.all.jobs} open jobs)`,
    )
  }
  if (queue.jobsPerUser > 0 && size.user.jobs >= queue.jobsPerUser) {
    const has = `${job.user} has ${size.user.jobs} open jobs in queue ${queue.name}`
    return no('queue_full', `${has} and has reached the per-user limit`)
  }
  return ok(queue)
}

function mayUse(queue: QueueRule, { user, project = '' }: QueueRequest): boolean {
  for (const entry of queue.access) {
    const denies = entry.startsWith('-')
    const who = denies ? entry.slice(1) : entry
    const is =
      who === '*' ||
      who === user ||
      (project !== '' &&
        who.startsWith('project:') &&
        matchesProject(who.slice('project:'.length), project))
    if (is) return !denies
  }
  return false
}

export interface QueueHeadroom {
  readonly tasks: number
  /** Why no task can be placed; `wait` gives the earliest time, if known. */
  readonly why: string
  readonly wait?: Wait
}

/**
 * [QUEUE-5] Returns how many more tasks of a job may be placed now, capped by the caller's limit.
 */
export function queueHeadroom(
  rules: QueueRules,
  queue: QueueRule,
  use: { readonly user: string; readonly all: QueueUse; readonly own: QueueUse },
  { most, nowMs }: { readonly most: number; readonly nowMs: number },
): QueueHeadroom {
  const opens = opensAt(queue.hours, nowMs, rules)
  if (opens > nowMs) {
    const wait = { reason: 'queue_closed', untilEpochMs: opens } as const
    return { tasks: 0, why: `queue ${queue.name} is currently closed`, wait }
  }
  const left = queue.tasks === 0 ? most : queue.tasks - use.all.tasks
  const own = queue.tasksPerUser === 0 ? most : queue.tasksPerUser - use.own.tasks
  const tasks = Math.max(0, Math.min(most, left, own))
  if (tasks > 0) return { tasks, why: '' }
  const why =
    left <= 0
      ? `queue ${queue.name} has reached its task limit (${use.all.tasks} active)`
      : `${use.user} has reached the per-user task limit of queue ${queue.name} ` +
        `(${use.own.tasks} active)`
  return { tasks: 0, why, wait: { reason: left <= 0 ? 'queue_limit' : 'queue_user_limit' } }
}

interface Ranking {
  readonly user: string
  readonly submittedEpochMs: number
  /** The priority that the owner set, or 1,024. */
  readonly priority: number
  /** The owner's share of the site's usage, in thousandths; see `fairSharePermille`. */
  readonly usedPermille: number
}

const ageHoursMax = 7 * 24

/** Returns the points of the queue and the owner. They are compared with `urgent`. */
export function basePoints(rules: QueueRules, queue: QueueRule, user: string): number {
  return queue.priority + (rules.owners.get(user) ?? 0)
}

/** The components of a job's priority points. */
export interface PointParts {
  readonly queue: number
  readonly owner: number
  readonly waited: number
  /** The job's priority relative to the default. */
  readonly priority: number
  /** Penalty for the owner's recent usage. */
  readonly used: number
}

/** [QUEUE-6] Computes the components of a job's priority points. */
export function pointParts(
  rules: QueueRules,
  queue: QueueRule,
  job: Ranking,
  nowMs: number,
): PointParts {
  const waitedMs = Math.max(0, Math.min(ageHoursMax * hourMs, nowMs - job.submittedEpochMs))
  return {
    queue: queue.priority,
    owner: rules.owners.get(job.user) ?? 0,
    waited: Math.floor((rules.agePoints * waitedMs) / hourMs),
    priority: job.priority - 1_024,
    used: Math.floor((rules.fairPoints * job.usedPermille) / 1_000),
  }
}

export function pointsOf({ queue, owner, waited, priority, used }: PointParts): number {
  return queue + owner + waited + priority - used
}

/** Decayed core-seconds of finished tasks, and the cores of the tasks that are placed now. */
export interface Usage {
  readonly past: number
  readonly placed: number
}

/**
 * [QUEUE-6] Returns the share of the site's usage for which a job is penalized, in thousandths.
 * Past and present usage count equally. The project's share counts nine times as much as the
 * user's, which therefore mainly orders the users of one project.
 */
export function fairSharePermille(site: Usage, user: Usage, project = user): number {
  const kinds = (['past', 'placed'] as const).filter((kind) => site[kind] > 0)
  const shareOf = (usage: Usage): number =>
    kinds.reduce((sum, kind) => sum + Math.min(1, usage[kind] / site[kind]) / kinds.length, 0)
  return 900 * shareOf(project) + 100 * shareOf(user)
}

export interface Used {
  /** Decayed core-seconds as of `atEpochMs`. */
  readonly coreSeconds: number
  readonly atEpochMs: number
}

/** Returns the decayed usage, which halves with each half-life. */
export function decayedUsage(used: Used, nowMs: number, halfLifeSeconds: number): number {
  const halfLives = Math.max(0, nowMs - used.atEpochMs) / (halfLifeSeconds * 1_000)
  if (halfLives > 60) return 0
  const whole = Math.floor(halfLives)
  const halved = used.coreSeconds / 2 ** whole
  // Linear interpolation between half-lives gives the same result on every machine.
  return Math.floor(halved * (1 - (halfLives - whole) / 2))
}
