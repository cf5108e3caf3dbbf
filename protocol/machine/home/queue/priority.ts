// Orders the home's jobs by priority, and tracks the usage on which fair share is based.
//
// Invariant: `shareUse` counts open jobs and the cores of their placed tasks. It is updated with
// every job change and recomputed at startup.

import { compareBytes, type JobId } from '../../../base/ids.ts'
import type { View } from '../../../base/tables.ts'
import {
  basePoints,
  decayedUsage,
  fairSharePermille,
  pointParts,
  pointsOf,
  queueOf,
  type PointParts,
  type QueueRule,
  type QueueRules,
  type QueueUse,
} from '../../../rules/jobs/queue.ts'
import { projectKey } from '../../../rules/jobs/users/project-name.ts'
import { documentNow, type ConstrainedJob } from '../../model/current-job.ts'
import type { Job } from '../../model/home-records.ts'
import { projectName } from '../../model/payers.ts'
import type { PriorityInputs, ShareUse } from '../../model/queue-records.ts'
import type { CoreTables } from '../../model/tables.ts'
import { change, type Turn } from '../../model/turn.ts'

/** The inputs that determine job order. */
export interface Ordering {
  readonly view: View<CoreTables>
  readonly self: Pick<Turn['self'], 'site' | 'queues' | 'people'>
  readonly now: number
}

export interface Rank {
  readonly job: Job
  /** 1 for an urgent job, -1 for one whose allowance is exhausted [ALLOW-6], otherwise 0. */
  readonly tier: number
  /** [QUEUE-13] Set if the job has waited so long that it precedes the others of its tier. */
  readonly isStarving?: boolean
  readonly points: number
  /** Absent if the site has no priorities, or if the job's queue no longer exists. */
  readonly parts?: PointParts
  /** When the job became or becomes urgent; absent if it never does. */
  readonly urgentEpochMs?: number | undefined
}

type Shares = (inputs: PriorityInputs, exceptCores: number) => number

const siteKey = '/'
const noShare: ShareUse = { jobs: 0, cores: 0, characters: 0 }
const keysTrackedMax = 10_000
/** [QUEUE-13] A job is starving once its age points times the cores of a task reach this value. */
const starvingPoints = 1_000
/** Further cores do not count, so that no user overrides the points more often. */
const starvingCoresMax = 16
const hourMs = 3_600_000

/** User names contain no slash. */
function projectUseKey(project: string): string {
  return `project/${project}`
}

/** Any other project name is only a label, which a user could change to evade fair share. */
export function priorityInputsOf(
  turn: Omit<Ordering, 'now'>,
  document: ConstrainedJob,
): PriorityInputs {
  const project = projectName(turn, document.project) ?? document.allocation
  return {
    user: document.user,
    project: project === undefined ? undefined : projectKey(project),
    queue: document.queue,
    cores: document.cores,
    priority: document.priority ?? 1_024,
  }
}

/**
 * [QUEUE-6] Returns a function that ranks jobs by the usage at the time of its first call. It ranks
 * queued tasks as they were before their placement, without their own `cores`.
 */
export function ranker(turn: Ordering): (job: Job, inputs: PriorityInputs, cores?: number) => Rank {
  const rules = turn.self.queues
  let usedPermille: Shares | undefined
  return (job, inputs, cores = 0) => {
    const queue = rules && queueOf(rules, inputs)
    if (!queue) return { job, tier: 0, points: 0 }
    usedPermille ??= rules.fairPoints === 0 ? () => 0 : sharesOf(turn, rules)
    const { user, submittedEpochMs } = job
    const { priority } = inputs
    const ranking = { user, submittedEpochMs, priority, usedPermille: usedPermille(inputs, cores) }
    const parts = pointParts(rules, queue, ranking, turn.now)
    const urgentEpochMs = urgentFrom(rules, queue, job)
    const tier = Number(urgentEpochMs !== undefined && urgentEpochMs <= turn.now)
    const isStarving = cores > 0 ? wasPromoted(turn, job) : hasStarved(turn, job, inputs)
    return { job, tier, isStarving, points: pointsOf(parts), parts, urgentEpochMs }
  }
}

/** [QUEUE-13] A user's jobs are promoted at intervals, so an old backlog does not defeat fair share. */
function hasStarved({ view, self, now }: Ordering, job: Job, { cores }: PriorityInputs): boolean {
  const agePoints = self.queues?.agePoints ?? 0
  if (agePoints === 0) return false
  const isOver = (sinceEpochMs: number, width: number): boolean =>
    (now - sinceEpochMs) * agePoints * width >= starvingPoints * hourMs
  const served = job.total > 1 && job.contracts.length > 0 ? job.lastProgressEpochMs : 0
  const since = Math.max(job.eligibleEpochMs ?? job.submittedEpochMs, served)
  if (!isOver(since, Math.min(cores, starvingCoresMax))) return false
  const promoted = view.get('shareUse', job.user)?.promoted
  return !promoted || promoted.epochMs > now || isOver(promoted.epochMs, starvingCoresMax)
}

/** The job keeps its rank at the host, where RECALL-3 would otherwise displace it. */
function wasPromoted({ view }: Ordering, { id, user, done }: Job): boolean {
  return done === 0 && view.get('shareUse', user)?.promoted?.job === id
}

/** Records that a round has placed a task of the job. */
export function notePlaced(turn: Turn, job: Job, inputs: PriorityInputs): void {
  if (!hasStarved(turn, job, inputs)) return
  change(turn, 'shareUse', job.user, { promoted: { job: job.id, epochMs: turn.now } })
}

function urgentFrom(rules: QueueRules, queue: QueueRule, job: Job): number | undefined {
  if (rules.urgent > 0 && basePoints(rules, queue, job.user) >= rules.urgent) return 0
  const { urgentAfterSeconds: seconds } = queue
  // An array whose tasks keep starting is being served.
  const served = job.contracts.length > 0 ? job.lastProgressEpochMs : 0
  const since = Math.max(job.eligibleEpochMs ?? job.submittedEpochMs, served)
  return seconds ? since + seconds * 1_000 : undefined
}

export function isUrgent({ self, now }: Ordering, job: Job, inputs: PriorityInputs): boolean {
  const queue = self.queues && queueOf(self.queues, inputs)
  return queue !== undefined && (urgentFrom(self.queues!, queue, job) ?? Infinity) <= now
}

/** Sorts the job that is served first to the front. */
export function compareRanks(a: Rank, b: Rank): number {
  if (a.tier !== b.tier) return b.tier - a.tier
  if (a.isStarving && b.isStarving) return compareAge(a.job, b.job)
  if (a.isStarving || b.isStarving) return a.isStarving ? -1 : 1
  return b.points - a.points || compareAge(a.job, b.job)
}

export function compareAge(a: Job, b: Job): number {
  return (
    a.submittedEpochMs - b.submittedEpochMs ||
    (a.sequence ?? 0) - (b.sequence ?? 0) ||
    compareBytes(a.id, b.id)
  )
}

/** Ranks jobs and sorts them in the order in which they are served. */
export function inOrder(turn: Ordering, jobs: readonly Job[]): Rank[] {
  const rank = ranker(turn)
  const inputsOf = (id: JobId): PriorityInputs =>
    turn.view.get('jobClasses', turn.view.get('pendingJobs', id)?.jobClass ?? '') ??
    priorityInputsOf(turn, documentNow(turn.view, id)!)
  return jobs.map((job) => rank(job, inputsOf(job.id))).sort(compareRanks)
}

/** Returns the `sequence` of a job that is submitted now, which orders the jobs of a millisecond. */
export function nextSequence({ view }: Turn, epochMs: number): number {
  const last = view.get('lastSubmitted', 'own')
  const sequence = last?.epochMs === epochMs ? last.sequence + 1 : 0
  view.put('lastSubmitted', 'own', { epochMs, sequence })
  return sequence
}

function sharesOf({ view, now }: Ordering, rules: QueueRules): Shares {
  const past = new Map<string, number>()
  let pastTotal = 0
  for (const [key, used] of view.entries('used')) {
    const coreSeconds = decayedUsage(used, now, rules.fairHalfLifeSeconds)
    past.set(key, coreSeconds)
    if (!key.includes('/')) pastTotal += coreSeconds
  }
  const usageOf = (key: string, exceptCores = 0) => ({
    past: past.get(key) ?? 0,
    placed: Math.max(0, (view.get('shareUse', key)?.cores ?? 0) - exceptCores),
  })
  const site = { ...usageOf(siteKey), past: pastTotal }
  return ({ user, project }, except) =>
    fairSharePermille(
      site,
      usageOf(user, except),
      project ? usageOf(projectUseKey(project), except) : undefined,
    )
}

/** Adds a change in a job's numbers of open jobs and placed tasks to its shares. */
export function countShares(
  turn: Turn,
  document: ConstrainedJob,
  more: QueueUse & Pick<ShareUse, 'characters'>,
): void {
  const { view } = turn
  const { user, project } = priorityInputsOf(turn, document)
  for (const key of [siteKey, user, ...(project ? [projectUseKey(project)] : [])]) {
    const known = view.get('shareUse', key) ?? noShare
    const [jobs, cores] = [known.jobs + more.jobs, known.cores + more.tasks * document.cores]
    const characters = known.characters + more.characters
    if (jobs === 0) view.remove('shareUse', key)
    else view.put('shareUse', key, { ...known, jobs, cores, characters })
  }
}

/** Returns the totals of the open jobs of a user, or of the site. */
export function shareUseOf({ view }: Pick<Turn, 'view'>, user = siteKey): ShareUse {
  return view.get('shareUse', user) ?? noShare
}

/** Returns whether another user has open jobs at this site. */
export function hasOtherUsers({ view }: Turn, user: string): boolean {
  return (view.get('shareUse', siteKey)?.jobs ?? 0) > (view.get('shareUse', user)?.jobs ?? 0)
}

/** Adds the usage of a finished task, at any host, to the recent usage of its user and project. */
export function noteUsed(turn: Turn, document: ConstrainedJob, coreSeconds: number): void {
  const { view, now } = turn
  const { user, project } = priorityInputsOf(turn, document)
  const open = view.get('shareUse', user)
  if (open) {
    const seconds = coreSeconds / document.cores
    const taskSeconds = Math.ceil((3 * (open.taskSeconds ?? seconds) + seconds) / 4)
    view.put('shareUse', user, { ...open, taskSeconds })
  }
  const rules = turn.self.queues
  if (!rules || coreSeconds <= 0) return
  for (const key of [user, ...(project ? [projectUseKey(project)] : [])]) {
    const known = view.get('used', key)
    if (!known && [...view.entries('used')].length >= keysTrackedMax) evictLeastUsed(turn, rules)
    const before = known ? decayedUsage(known, now, rules.fairHalfLifeSeconds) : 0
    view.put('used', key, { coreSeconds: before + coreSeconds, atEpochMs: now })
  }
}

function evictLeastUsed({ view, now }: Turn, rules: QueueRules): void {
  let least: { key: string; left: number } | undefined
  for (const [key, used] of view.entries('used')) {
    const left = decayedUsage(used, now, rules.fairHalfLifeSeconds)
    if (!least || left < least.left) least = { key, left }
  }
  if (least) view.remove('used', least.key)
}
