// Decides the next action by which a user's agent hands a job from the home's scheduler to another
// site, or back. It is pure, so the agent and the simulator run the same function.
//
// Invariants: a task is held only for a copy at its gate, or a block, with the job's current files. It
// is in the stored claim before it is held, and until it is released or its placeholder is removed.
// It is released only after the daemon has raised the fence, and does not list it as away.

import type { NativeWork } from '../api/native/native-jobs.ts'
import { assert } from '../base/assert.ts'
import { clip } from '../base/clip.ts'
import { limits } from '../base/limits.ts'
import {
  addRanges,
  commonRanges,
  emptyRanges,
  formatRanges,
  parseRanges,
  rangesSize,
  subtractRanges,
  takeRanges,
  type Ranges,
} from '../base/ranges.ts'
import { minuteMs } from '../base/units.ts'
import {
  nativeDetailBytesMax,
  newMsMax,
  type NativeUpdate,
} from '../rules/jobs/native/native-job.ts'
import type {
  Action,
  Claim,
  HandOver,
  HandOverState,
  Observation,
  Outcome,
  Step,
} from './hand-over-types.ts'

/** [NATIVE-12] A task that starts at home within this time is not worth a place in another queue. */
const queueAfterMs = 10_000
const askGapMs = 200
export const pendingMs = 3_000
const retryMsMin = 15_000
const retryMsMax = 10 * minuteMs
/** [NATIVE-18] With their pauses, these take more than an hour. */
export const attemptsMax = 12
/** A held task has no place in any queue, so its repair is retried sooner. */
const repairMsMin = 1_000
const repairMsMax = minuteMs
/** Longer than the commands of one action, and the time for which a controller keeps a request. */
export const doubtMs = 5 * minuteMs
const doubtPollMs = 30_000
/** The daemon reports no change when an offer, a pause or a copy-back makes an action due. */
const pollMs = 5_000
const trialPollMs = 500
const trialTasksMin = 8
/** A host that does not record never confirms the first task. */
const trialMsMax = 30_000
/** [NATIVE-16] No task leaves later in a pause, so that the home gets its turn again. */
const pauseMsMax = 5 * minuteMs
const runsAtHome = {
  kind: 'waits',
  reason: 'it has tasks running here, and the scheduler can hold only the entire array',
} as const

export function stateOf({ claim }: HandOver, seen: Observation): HandOverState {
  const { work } = seen
  if (!seen.isOpen) return claim?.tasks.length ? 'delivering' : 'closed'
  const unplaced = unplacedTasks(claim, work)
  if (commonRanges(unplaced, tasksIn(work?.copies.atGate)).length > 0) return 'claimed'
  if (unplaced.length > 0) return 'returning'
  return work?.away ? 'away' : work?.copies.snapshot === undefined ? 'home' : 'prepared'
}

export function handOver(before: HandOver, seen: Observation, now: number): Step {
  const { pending } = before
  if (pending && !seen.outcome) {
    const isUseless = !seen.work?.ready || (isRepairDue(before, now) && needsRepair(before, seen))
    return pending.kind === 'prepare' && isUseless
      ? { record: before, action: { kind: 'abort' } }
      : { record: before, dueEpochMs: now + pollMs }
  }
  const record = { ...before, pending: undefined }
  const step = pending ? proceed(record, pending, seen.outcome!, seen, now) : { record }
  const next = step.action || step.dueEpochMs ? step : decide(step.record, seen, now)
  assertInvariants(before, step.record, next, seen)
  return next.action ? { ...next, record: { ...next.record, pending: next.action } } : next
}

/** @param applied the record with the outcome of the pending action */
function assertInvariants(
  { claim, pending }: HandOver,
  applied: HandOver,
  { record, action }: Step,
  { work, outcome }: Observation,
): void {
  const isWithin = (tasks: Ranges, all = emptyRanges) => subtractRanges(tasks, all).length === 0
  if (action?.kind === 'observe') {
    const isCurrent = applied.compared !== undefined && applied.compared === work?.copies.snapshot
    const isAtGate = isWithin(action.tasks, tasksIn(work?.copies.atGate))
    assert(isCurrent && isAtGate, 'a task is held only for a current copy at its gate')
  } else if (action?.kind === 'claim') {
    assert(
      pending?.kind === 'observe' && record.isLocked,
      'a hold follows its checks under the lock',
    )
    assert(isWithin(action.tasks, record.claim?.tasks), 'a task is claimed before it is held')
  } else if (action?.kind === 'release') {
    assert(isWithin(action.tasks, applied.fenced), 'a task is released only behind the fence')
    const away = commonRanges(action.tasks, tasksIn(work?.away))
    assert(away.length === 0, 'a task that has left is not released')
  }
  const isFreed =
    (pending?.kind === 'release' || pending?.kind === 'finish') && outcome?.kind === 'done'
  const dropped = subtractRanges(claim?.tasks ?? emptyRanges, record.claim?.tasks ?? emptyRanges)
  assert(
    isWithin(dropped, isFreed ? pending.tasks : emptyRanges),
    'a task stays claimed until it is released or its placeholder is removed',
  )
}

/** Applies an outcome. The result has an action only if that must follow at once. */
function proceed(
  record: HandOver,
  action: Action,
  outcome: Outcome,
  seen: Observation,
  now: number,
): Step {
  if (outcome.kind === 'pending') {
    // A copy at its gate keeps its place, and the pause does not grow.
    const repairEpochMs = Math.max(record.repairEpochMs ?? 0, now + pendingMs)
    return { record: { ...record, askEpochMs: now + pendingMs, repairEpochMs } }
  }
  const isDone = outcome.kind === 'done'
  const tasks = (outcome.kind === 'done' && outcome.tasks) || emptyRanges
  switch (action.kind) {
    case 'lock':
      return isDone
        ? { record: { ...record, isLocked: true } }
        : { record: postponeRepair({ ...record, compared: undefined }, now) }
    case 'unlock':
      return { record: { ...record, isLocked: false, compared: undefined, fenced: undefined } }
    case 'prepare':
      return afterSnapshot(record, outcome, now)
    case 'compare':
      return afterComparison(record, action, outcome, seen, now)
    case 'observe':
      if (tasks.length === 0) return giveUp(record, outcome, now, withdrawal(action.tasks))
      return command(record, claimFor(record, tasks, seen, now), { kind: 'claim', tasks }, now)
    case 'claim': {
      const answered = withResponse(record, outcome)
      // During a pause, no release follows that would withdraw the copies.
      const unheld = isPauseNeeded(record.claim, seen.work) ? withdrawal(action.tasks) : undefined
      if (tasks.length === 0) return giveUp(answered, outcome, now, unheld)
      const leave = { kind: 'leave', tasks, fence: seen.work?.fence ?? 0 } as const
      return { record: { ...answered, fenced: undefined, failedAsks: 0 }, action: leave }
    }
    case 'report':
      return afterReport(record, action.update, isDone, now)
    case 'release':
      return afterRelease(withResponse(record, outcome), action.tasks, isDone, now)
    case 'throttle': {
      // A scheduler that refuses this would not let the owner hold the tasks either.
      if (outcome.kind === 'stays') {
        return giveUp({ ...record, claim: undefined, compared: undefined }, outcome, now)
      }
      if (!isDone) return { record: postponeRepair(record, now) }
      const claim = record.claim!
      const throttle = { own: claim.throttle!.own, set: action.tasks }
      return { record: { ...record, claim: unlessEmpty({ ...claim, throttle }), failedRepairs: 0 } }
    }
    case 'finish':
      return { record: isDone ? { ...record, claim: undefined } : postponeRepair(record, now) }
    case 'close':
      // The job may have become known to the daemon instead.
      return { record: postponeRepair(record, now), dueEpochMs: now + pollMs }
    default:
      // After `leave`, the next observation shows which tasks the daemon has taken.
      return { record }
  }
}

function decide(record: HandOver, seen: Observation, now: number): Step {
  const exclusive = record.isLocked ? claimOrRepair(record, seen, now) : undefined
  if (record.isLocked) return exclusive ?? { record, action: { kind: 'unlock' } }
  if (!seen.isOpen) return conclude(record, seen, now)
  const isBroken = needsRepair(record, seen)
  if (record.compared !== undefined || (isBroken && isRepairDue(record, now))) {
    return { record, action: { kind: 'lock' } }
  }
  const step = seekCopies(record, seen, now)
  const dueEpochMs = Math.min(
    step.dueEpochMs ?? Infinity,
    isBroken ? record.repairEpochMs! : Infinity,
  )
  return step.action ? step : { ...step, dueEpochMs }
}

/** [NATIVE-7] A dependent job may start only after the results have been copied back. */
function conclude(record: HandOver, seen: Observation, now: number): Step {
  const { claim, endedEpochMs = now } = record
  if (!isRepairDue(record, now)) return { record, dueEpochMs: record.repairEpochMs! }
  if (!claim?.tasks.length)
    return { record: { ...record, claim: undefined }, action: { kind: 'close' } }
  if (seen.isDelivered) return { record, action: { kind: 'finish', tasks: claim.tasks } }
  const pauseMs = Math.min(repairMsMax, askGapMs + (now - endedEpochMs) / 4)
  return { record: { ...record, endedEpochMs }, dueEpochMs: now + pauseMs }
}

/** [NATIVE-12] */
function seekCopies(before: HandOver, seen: Observation, now: number): Step {
  const { work, plan } = seen
  if (!work?.ready && !work?.copies.isQueued) return { record: before }
  const { snapshot, atGate, isDue, isQueued, hasSlot } = work.copies
  const isInDoubt = now < (before.claim?.doubtEpochMs ?? 0)
  if (atGate !== '' && now >= (before.repairEpochMs ?? 0)) {
    return snapshot === undefined || !plan || isInDoubt
      ? report(before, withdrawal(tasksIn(atGate)))
      : { record: before, action: { kind: 'compare', snapshot, isReview: false } }
  }
  if (!plan) return { record: before }
  const idle = { record: before, dueEpochMs: now + pollMs }
  // Grid Engine lists a task before its begin time like one that waits for resources.
  if (!(isDue || isQueued) || isInDoubt || now < plan.beginEpochMs + newMsMax) return idle
  const record = { ...before, wantedEpochMs: before.wantedEpochMs ?? now }
  const isFirst = snapshot === undefined && !hasSlot
  const askEpochMs = Math.max(
    record.askEpochMs ?? 0,
    isFirst ? record.wantedEpochMs + queueAfterMs : 0,
  )
  if (now < askEpochMs) return { record, dueEpochMs: Math.min(askEpochMs, idle.dueEpochMs) }
  if (snapshot !== undefined && (plan.isChanged || now >= (record.reviewEpochMs ?? 0))) {
    return { record, action: { kind: 'compare', snapshot, isReview: true } }
  }
  if (!isDue) return { ...idle, record }
  if (plan.needsPause && work.running > 0) return giveUp(record, runsAtHome, now)
  const tasksMax = tasksThatMayLeave(record, seen, now)
  if (tasksMax <= 0) return { record, dueEpochMs: now + (plan.isUntried ? trialPollMs : pollMs) }
  return snapshot === undefined
    ? { record, action: { kind: 'prepare', tasksMax } }
    : report({ ...record, askEpochMs: now + askGapMs }, { copy: { tasks_max: tasksMax } })
}

/** [NATIVE-18] */
function afterSnapshot(before: HandOver, outcome: Outcome, now: number): Step {
  const { failedSnapshots: failures = 0, ...record } = before
  if (outcome.kind === 'done')
    return { record: { ...scheduleReview(record, now), askEpochMs: now + askGapMs } }
  if (outcome.kind !== 'failed') return giveUp(record, outcome, now)
  const { reason, isOutage } = outcome
  if (reason === undefined) return giveUp(before, outcome, now)
  const failedSnapshots = failures + (isOutage ? 0 : 1)
  if (failedSnapshots >= attemptsMax)
    return giveUp(record, { kind: 'stays', reason: lastFailureText(reason) }, now)
  // A single failure, as during a restart of the daemon, is no reason to show.
  const update = record.failedAsks ? { waits: retryText(reason) } : undefined
  return giveUp({ ...record, failedSnapshots }, outcome, now, update)
}

export function retryText(reason: string): string {
  return clip(
    `an attempt to send it has failed, and will be repeated: ${reason}`,
    nativeDetailBytesMax,
  )
}

export function lastFailureText(reason: string): string {
  return clip(`${attemptsMax} attempts to send it have failed: ${reason}`, nativeDetailBytesMax)
}

export function retryPauseMs(failures: number): number {
  return Math.min(retryMsMax, retryMsMin * 2 ** failures)
}

/** [NATIVE-14] */
function afterComparison(
  record: HandOver,
  { snapshot, isReview }: Extract<Action, { kind: 'compare' }>,
  outcome: Outcome,
  { work }: Observation,
  now: number,
): Step {
  if (outcome.kind === 'done') {
    return { record: isReview ? scheduleReview(record, now) : { ...record, compared: snapshot } }
  }
  if (outcome.kind !== 'stale') {
    return giveUp(
      record,
      outcome,
      now,
      isReview ? undefined : withdrawal(tasksIn(work?.copies.atGate)),
    )
  }
  const path = clip(outcome.path, nativeDetailBytesMax - 150)
  const stays = `${path} has changed since its first tasks left; submit the other tasks again to let them leave`
  const waits = `its files keep changing, such as ${path}; run it in a directory that nothing else writes to`
  const reason = work?.isSent ? { stays } : outcome.isRepeated && { waits }
  return report(record, { withdraw: 'stale', ...reason })
}

/** Requires the lock. Returns undefined if nothing is left to do under it. */
function claimOrRepair(record: HandOver, seen: Observation, now: number): Step | undefined {
  const { claim, compared, fenced } = record
  const { work } = seen
  if (!seen.isOpen) return undefined
  const unplaced = unplacedTasks(claim, work)
  if (isRepairDue(record, now) && unplaced.length > 0) {
    const tasks = commonRanges(unplaced, fenced ?? emptyRanges)
    const needed = claim!.pausedEpochMs === undefined ? 1 : rangesSize(unplaced)
    if (rangesSize(tasks) < needed) return report(record, withdrawal(unplaced))
    return command({ ...record, fenced: undefined }, claim!, { kind: 'release', tasks }, now)
  }
  const claiming = compared === undefined ? undefined : beginClaim(record, seen, now)
  if (claiming) return claiming
  const throttle = wantedThrottle(claim, seen)
  return throttle && isRepairDue(record, now) ? setThrottle(record, throttle) : undefined
}

/** [NATIVE-13] A hold costs the job its age, and the copy may have given up during the comparison. */
function beginClaim(before: HandOver, seen: Observation, now: number): Step | undefined {
  const { claim, compared } = before
  const { work } = seen
  const atGate = commonRanges(tasksIn(work?.copies.atGate), tasksIn(work?.here))
  if (work?.copies.snapshot !== compared || atGate.length === 0) return undefined
  const record = { ...before, compared: undefined }
  const isSound = isRepairDue(record, now) && now >= (claim?.doubtEpochMs ?? 0)
  const { taken: tasks } = takeRanges(
    atGate,
    isSound ? Math.max(0, tasksThatMayLeave(record, seen, now)) : 0,
  )
  if (tasks.length === 0) return report(record, withdrawal(atGate))
  const throttle = wantedThrottle(withTasks(claim, emptyRanges), seen, rangesSize(tasks))
  return throttle ? setThrottle(before, throttle) : { record, action: { kind: 'observe', tasks } }
}

function setThrottle(record: HandOver, { own, set }: NonNullable<Claim['throttle']>): Step {
  const claim = { ...withTasks(record.claim, emptyRanges), throttle: { own, set: 0 } }
  return { record: { ...record, claim }, action: { kind: 'throttle', tasks: set } }
}

function afterReport(record: HandOver, update: NativeUpdate, isDone: boolean, now: number): Step {
  if (!isDone) return { record: postponeRepair(postponeAsk(record, now), now) }
  const isFence = record.isLocked && update.unheld !== undefined
  return { record: isFence ? { ...record, fenced: tasksIn(update.unheld) } : record }
}

/** [NATIVE-5] A late hold may follow the release, so the tasks stay claimed while that is possible. */
function afterRelease(record: HandOver, tasks: Ranges, isDone: boolean, now: number): Step {
  if (!isDone) return { record: postponeRepair(record, now) }
  const { doubtEpochMs = 0, pausedEpochMs: _, ...claim } = record.claim!
  if (now < doubtEpochMs) return { record: { ...record, repairEpochMs: now + doubtPollMs } }
  const left = unlessEmpty({ ...claim, tasks: subtractRanges(claim.tasks, tasks) })
  return { record: { ...record, claim: left, failedRepairs: 0 } }
}

/** Stores the doubt with the claim, so that it also applies after a crash during the command. */
function command(record: HandOver, claim: Claim, action: Action, now: number): Step {
  const doubted = { ...claim, doubtEpochMs: now + doubtMs }
  return { record: { ...record, claim: doubted, earlierDoubtEpochMs: claim.doubtEpochMs }, action }
}

function withResponse(record: HandOver, { kind }: Outcome): HandOver {
  if (kind === 'failed') return record
  return { ...record, claim: { ...record.claim!, doubtEpochMs: record.earlierDoubtEpochMs } }
}

function giveUp(before: HandOver, outcome: Outcome, now: number, otherwise?: NativeUpdate): Step {
  const record = postponeAsk(before, now)
  const update =
    outcome.kind === 'stays'
      ? { stays: outcome.reason }
      : outcome.kind === 'waits' && outcome.reason !== undefined
        ? { waits: outcome.reason }
        : otherwise
  return update ? report(record, update) : { record }
}

function report(record: HandOver, update: NativeUpdate): Step {
  return { record, action: { kind: 'report', update } }
}

function withdrawal(tasks: Ranges): NativeUpdate {
  return { withdraw: 'unheld', unheld: formatRanges(tasks) }
}

function postponeAsk({ failedAsks = 0, ...record }: HandOver, now: number): HandOver {
  return { ...record, askEpochMs: now + retryPauseMs(failedAsks), failedAsks: failedAsks + 1 }
}

function postponeRepair({ failedRepairs = 0, ...record }: HandOver, now: number): HandOver {
  const pauseMs = Math.min(repairMsMax, repairMsMin * 2 ** failedRepairs)
  return { ...record, repairEpochMs: now + pauseMs, failedRepairs: failedRepairs + 1 }
}

function scheduleReview(record: HandOver, now: number): HandOver {
  const waitedMs = now - (record.wantedEpochMs ?? now)
  return { ...record, reviewEpochMs: now + Math.min(retryMsMax, retryMsMin + waitedMs) }
}

function isRepairDue({ repairEpochMs = 0 }: HandOver, now: number): boolean {
  return now >= repairEpochMs
}

function needsRepair({ claim }: HandOver, seen: Observation): boolean {
  return unplacedTasks(claim, seen.work).length > 0 || wantedThrottle(claim, seen) !== undefined
}

/** Returns the tasks that may be held although the daemon does not have them, or has returned them. */
function unplacedTasks(claim: Claim | undefined, work: NativeWork | undefined): Ranges {
  if (isPauseNeeded(claim, work)) return emptyRanges
  return subtractRanges(claim?.tasks ?? emptyRanges, tasksIn(work?.away))
}

/** [NATIVE-16] The end of a pause deletes the tasks that have left, so none could return afterward. */
function isPauseNeeded(claim: Claim | undefined, work: NativeWork | undefined): boolean {
  return claim?.pausedEpochMs !== undefined && !!work?.unfinishedAway
}

function claimFor({ claim }: HandOver, tasks: Ranges, seen: Observation, now: number): Claim {
  if (!seen.plan?.needsPause) return withTasks(claim, tasks)
  const all = addRanges(tasks, tasksIn(seen.work?.here))
  return { ...withTasks(claim, all), pausedEpochMs: claim?.pausedEpochMs ?? now }
}

/** The scheduler does not count the tasks that run elsewhere. Returns undefined if its limit is right. */
function wantedThrottle(
  claim: Claim | undefined,
  { work, plan }: Observation,
  leaving = 0,
): Claim['throttle'] {
  const own = claim && (claim.throttle?.own ?? plan?.throttle)
  if (own === undefined) return undefined
  const set = Math.max(1, own - (work?.unfinishedAway ?? 0) - leaving)
  return set === (claim!.throttle?.set ?? own) ? undefined : { own, set }
}

/** The scheduler keeps one task of the array's limit. */
function tasksThatMayLeave({ claim }: HandOver, { work, plan }: Observation, now: number): number {
  if (!work || !plan) return 0
  const { unfinishedAway, running, isSent } = work
  if (plan.needsPause && (running > 0 || now > (claim?.pausedEpochMs ?? now) + pauseMsMax)) return 0
  const underLimit = (plan.throttle ?? limits.tasksPerJob) - unfinishedAway - Math.max(1, running)
  // [MISS-4] All tasks of an untried script would otherwise be charged for the same miss.
  if (!plan.isUntried || rangesSize(tasksIn(work.ready)) < trialTasksMin) return underLimit
  if (!isSent) return Math.min(1, underLimit)
  return unfinishedAway > 0 && now - work.progressEpochMs < trialMsMax ? 0 : underLimit
}

function withTasks(claim: Claim | undefined, tasks: Ranges): Claim {
  return { ...claim, tasks: addRanges(claim?.tasks ?? emptyRanges, tasks) }
}

function unlessEmpty(claim: Claim): Claim | undefined {
  const { tasks, throttle } = claim
  return tasks.length > 0 || throttle?.set !== throttle?.own ? claim : undefined
}

function tasksIn(text = ''): Ranges {
  return parseRanges(text, { last: limits.taskNumberMax }) ?? emptyRanges
}
