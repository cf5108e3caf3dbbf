// Decides by the queues of a home who may submit a job, how many of its tasks may be placed and
// when, and which job goes first. Queues are for the home's own users; other sites do not see them.
//
// Refusals at submission, in order of precedence: queue_unknown [QUEUE-1], queue_access [QUEUE-2],
// queue_size [QUEUE-3], queue_full [QUEUE-4].

import { ok, refuse, type Outcome } from '../../base/outcome.ts'
import { opensAt, type Span, type Zone } from './hours.ts'
import { matchesProject } from './users/account-map.ts'
import type { Wait } from './wait-reason.ts'

export interface QueueRule {
  readonly name: string
  /** Users, `project:NAME` or `*`; `-` in front excludes them. The first that matches counts. */
  readonly access: readonly string[]
  readonly priority: number
  /** Open jobs, in all and of one user. 0 = no limit, here and below. */
  readonly jobs: number
  readonly jobsPerUser: number
  /** Tasks at hosts, in all and of one user. */
  readonly tasks: number
  readonly tasksPerUser: number
  /** The most that one job may ask for. */
  readonly tasksPerJob: number
  readonly coresPerTask: number
  readonly walltimeSeconds: number
  /** When tasks are placed; empty = always. */
  readonly hours: readonly Span[]
}

export interface QueueRules extends Zone {
  /** The queue of jobs that name none. */
  readonly byDefault: string
  readonly queues: readonly QueueRule[]
  /** Points of single users. */
  readonly owners: ReadonlyMap<string, number>
  /** Points for each hour that a job waits, for at most a week. */
  readonly agePoints: number
  /** Points that an owner loses who has used everything lately. */
  readonly fairPoints: number
  readonly fairHalfLifeSeconds: number
  /** 0 = no job is urgent. */
  readonly urgent: number
  readonly urgentSeconds: number
}

export interface QueueAsk {
  readonly queue?: string
  readonly user: string
  readonly project?: string
  readonly cores: number
  readonly walltime_seconds: number
}

/** How full a queue is. */
export interface QueueUse {
  readonly jobs: number
  /** Tasks that a host has and that have not ended. */
  readonly tasks: number
}

export const noUse: QueueUse = { jobs: 0, tasks: 0 }

export interface QueueRefusal {
  readonly reason: 'queue_unknown' | 'queue_access' | 'queue_size' | 'queue_full'
  readonly detail: string
}

export function queueOf(
  rules: QueueRules,
  { queue }: { readonly queue?: string | undefined },
): QueueRule | undefined {
  const name = queue ?? rules.byDefault
  return rules.queues.find((one) => one.name === name)
}

/** Whether the queue takes a new job. */
export function admitted(
  rules: QueueRules,
  job: QueueAsk,
  size: { readonly tasks: number; readonly all: QueueUse; readonly user: QueueUse },
): Outcome<QueueRule, QueueRefusal> {
  const no = (reason: QueueRefusal['reason'], detail: string): Outcome<never, QueueRefusal> =>
    refuse({ reason, detail })
  const queue = queueOf(rules, job)
  if (!queue) {
    const names = rules.queues.map(({ name }) => name).join(', ')
    return no(
      'queue_unknown',
      `this site has no queue ${job.queue ?? rules.byDefault}; ` + `it has ${names}`,
    )
  }
  if (!mayUse(queue, job)) return no('queue_access', `${job.user} may not use queue ${queue.name}`)
  const asked: readonly (readonly [string, number, number])[] = [
    ['tasks', size.tasks, queue.tasksPerJob],
    ['cores a task', job.cores, queue.coresPerTask],
    ['seconds', job.walltime_seconds, queue.walltimeSeconds],
  ]
  for (const [what, came, most] of asked) {
    if (most === 0 || came <= most) continue
    return no('queue_size', `a job of queue ${queue.name} has at most ${most} ${what}, got ${came}`)
  }
  if (queue.jobs > 0 && size.all.jobs >= queue.jobs) {
    return no('queue_full', `queue ${queue.name} has ${size.all.jobs} open jobs, its most`)
  }
  if (queue.jobsPerUser > 0 && size.user.jobs >= queue.jobsPerUser) {
    const has = `${job.user} has ${size.user.jobs} open jobs in queue ${queue.name}`
    return no('queue_full', `${has}, the most that one user may have`)
  }
  return ok(queue)
}

function mayUse(queue: QueueRule, { user, project = '' }: QueueAsk): boolean {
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

export interface QueueRoom {
  readonly tasks: number
  /** Why there is no room, and until when at least, if that is known. */
  readonly why: string
  readonly wait?: Wait
}

/** [QUEUE-5] How many more tasks of a job may be placed now; `most` where there is no limit. */
export function roomIn(
  rules: QueueRules,
  queue: QueueRule,
  use: { readonly user: string; readonly all: QueueUse; readonly own: QueueUse },
  { most, nowMs }: { readonly most: number; readonly nowMs: number },
): QueueRoom {
  const opens = opensAt(queue.hours, nowMs, rules)
  if (opens > nowMs) {
    const wait = { reason: 'queue_closed', untilEpochMs: opens } as const
    return { tasks: 0, why: `queue ${queue.name} is closed at this hour`, wait }
  }
  const left = queue.tasks === 0 ? most : queue.tasks - use.all.tasks
  const own = queue.tasksPerUser === 0 ? most : queue.tasksPerUser - use.own.tasks
  const tasks = Math.max(0, Math.min(most, left, own))
  if (tasks > 0) return { tasks, why: '' }
  const why =
    left <= 0
      ? `queue ${queue.name} has ${use.all.tasks} tasks under way, its most`
      : `${use.user} has ${use.own.tasks} tasks of queue ${queue.name} under way, a user's most`
  return { tasks: 0, why, wait: { reason: left <= 0 ? 'queue_limit' : 'queue_user_limit' } }
}

export interface Ranking {
  readonly user: string
  readonly submittedEpochMs: number
  /** The priority that the owner gave, or 1,024. */
  readonly priority: number
  /** The owner's share of all recent use, in thousandths. */
  readonly usedPermille: number
}

const hourMs = 3_600_000
const ageHoursMax = 7 * 24

/** The points of queue and owner. Only these can make a job urgent. */
export function basePoints(rules: QueueRules, queue: QueueRule, user: string): number {
  return queue.priority + (rules.owners.get(user) ?? 0)
}

/** What the points of a job come from. */
export interface PointParts {
  readonly queue: number
  readonly owner: number
  readonly waited: number
  /** What the owner gave more or less than usual. */
  readonly priority: number
  /** Lost for what the owner has used lately. */
  readonly used: number
}

/** [QUEUE-6] */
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

export interface Used {
  /** Core-seconds, as they count at `atEpochMs`. */
  readonly coreSeconds: number
  readonly atEpochMs: number
}

/** Halves the value after each half-life. */
export function faded(used: Used, nowMs: number, halfLifeSeconds: number): number {
  const halfLives = Math.max(0, nowMs - used.atEpochMs) / (halfLifeSeconds * 1_000)
  if (halfLives > 60) return 0
  const whole = Math.floor(halfLives)
  const halved = used.coreSeconds / 2 ** whole
  // A straight line between two half-lives gives the same result on every machine.
  return Math.floor(halved * (1 - (halfLives - whole) / 2))
}
