// Decides the next action for a forwarded job, from its proxy, its Slurm job and its job at the daemon.
// It is pure, so the agent and the simulator run the same function.
//
// A pass begins with a reading of the proxy, and has at most one action of each kind. After each
// outcome, the step decides from the top again, and skips what the pass has done.
//
// Invariants: a proxy gets the code 0 only after the results are in place and the outcome is stored.
// A job returns only after that is stored and its run is withdrawn. The proxy of a running job lives
// until then, so that it restarts an agent that dies. A job is requeued only if it has no proxy. The
// record of a run is dropped only after that run has been delivered, cancelled or withdrawn.

import { assert, unreachable } from '../base/assert.ts'
import { hourMs, minuteMs } from '../base/units.ts'
import { filesNote, limitNote, phaseOf } from './proxy-comments.ts'
import { deliver, deliverRun, endLostRun, failUnrecorded, repeatOrFail } from './proxy-outcome.ts'
import { proxyStateOf, type Forwarded, type ProxyState } from './proxy-record.ts'
import {
  beginReturn,
  comment,
  endProxy,
  forget,
  isRunningOnProxyNodes,
  killProxy,
  once,
  returnOf,
  stopWaiting,
  store,
  storedOf,
  waitedMs,
  type Next,
  type Turn,
} from './proxy-turn.ts'
import type {
  NextPass,
  ProxyAction,
  ProxyObservation,
  ProxyOutcome,
  ProxyStep,
  SeenJob,
  SeenProxy,
  Tending,
} from './proxy-types.ts'

/** A live proxy, and the job that Slurm lists as running on a proxy node. */
interface Attached {
  readonly proxy: SeenProxy
  readonly job: SeenJob
}

type InState<Kind> = Extract<ProxyState, { kind: Kind }>

/** The intervals of the queries for a job with a proxy, and for one without. */
const attachedPollMs = 60_000
const detachedPollMs = 4_000
/** [FORWARD-4] The job has no place in the queue while its proxy waits for another copy. */
const copyMsMax = 60_000
/** The controller saves its state every few seconds, and a node repeats its report every 15 s. */
const saveMsMax = 20_000
/** An unreachable host confirms no cancellation. */
export const withdrawalMsMax = 120_000
/** [FORWARD-3] Each comment costs the controller a request, so a short phase gets none. */
const phaseMsMin = { job: 2_000, task: 20_000 }
/** [FORWARD-6] An earlier extension would postpone the signal of `--signal`. */
const extendBeforeMs = 30_000
const extensionMinutes = 2

/** @param id the job's ID in Slurm */
export function proxyStep(
  id: number,
  before: Tending,
  seen: ProxyObservation,
  now: number,
): ProxyStep {
  const { pending } = before
  const { outcome } = seen
  const done = pending && outcome ? { ...before.done, [pending.kind]: outcome } : {}
  const turn: Turn = { id, record: { ...before, done }, done, seen, now }
  if (pending && outcome) apply(turn, pending, outcome)
  const next = decide(turn)
  turn.record.pending = typeof next === 'string' ? undefined : next
  assertInvariants(turn, before.stored)
  return { record: turn.record, next }
}

function apply(turn: Turn, action: ProxyAction, { job }: ProxyOutcome): void {
  if (action.kind === 'observe') Object.assign(turn.record, { job, seenAt: action.at })
  else if (action.kind === 'extend') store(turn, { extendedMinutes: action.minutes })
  else if (action.kind === 'restoreOutput') store(turn, { emptied: undefined })
  else if (action.kind === 'comment' && action.isOutcome) turn.record.hasOutcome = true
}

function decide(turn: Turn): Next {
  const { record, done, seen, now } = turn
  const found = seen.proxy
  record.hasStarted ||= !!seen.run?.task?.startedEpochMs
  if (found?.isDone) {
    if (record.stored && !record.stored.isDone) store(turn, { isDone: true })
    return (found.isAlive ? undefined : once(turn, { kind: 'remove' })) ?? 'soon'
  }
  if (done.remove) return done.remove.refusal === undefined ? 'never' : 'later'
  if (found?.claimant === 'proxy')
    return withdraw(turn, 'its proxy has returned it', 'later') ?? forget(turn)
  const earlier = proxyStateOf(record.stored)
  // [FORWARD-8] A query would not show yet whether the controller has saved the end.
  if (!found && earlier.kind === 'done' && Math.abs(now - earlier.deliveredEpochMs) < saveMsMax)
    return 'later'
  const proxy = found?.isAlive ? found : undefined
  if (proxy?.signals.length) record.signalledPid = proxy.pid
  const { job } = record
  const attached = proxy && isRunningOnProxyNodes(job) ? { proxy, job } : undefined
  const first = observe(turn, proxy) ?? (attached && attach(turn, attached))
  if (first) return first
  const state = proxyStateOf(record.stored)
  switch (state.kind) {
    case 'unknown':
      // A proxy creates its directory before it has written all files.
      if (isRunningOnProxyNodes(job)) return 'later'
      return (job?.state === 'ended' ? endProxy(turn) : killProxy(turn)) ?? forget(turn)
    case 'awaiting':
      return attached ? (keep(turn, attached) ?? awaitCopy(turn)) : abandon(turn)
    case 'away':
    case 'delivered':
      return attached ? (keep(turn, attached) ?? follow(turn, attached)) : detach(turn, state.job)
    case 'returning':
      return (attached && keep(turn, attached)) ?? returnHome(turn, state)
    case 'done':
      return confirmEnd(turn, state)
    default:
      return unreachable(state)
  }
}

/** Slurm signals a proxy whenever it takes its job away, so a quiet one needs few queries. */
function observe(turn: Turn, proxy: SeenProxy | undefined): Next | undefined {
  const { job, seenAt } = turn.record
  const pollMs = proxy && isRunningOnProxyNodes(job) ? attachedPollMs : detachedPollMs
  const at = `${Math.floor(turn.now / pollMs)} ${proxy?.pid} ${proxy?.signals.join() ?? ''}`
  const isPassBegun = Object.keys(turn.done).length > 0
  return at === seenAt || isPassBegun ? undefined : { kind: 'observe', at }
}

/** [FORWARD-8] Begins a new job, or continues the run of one that has been requeued. */
function attach(turn: Turn, { proxy, job }: Attached): Next | undefined {
  const { record, done } = turn
  const { stored } = record
  const { pid } = proxy
  const { partition, restarts, minutes, mayRequeue } = job
  if (stored?.pid === pid && stored.restarts === restarts) return undefined
  if (!stored && proxy.claimant === 'agent') return failUnrecorded(turn)
  if (!done.readDigest) return { kind: 'readDigest' }
  const { digest } = done.readDigest
  if (digest === undefined) return 'soon'
  const hasEnded = stored !== undefined && (proxy.isRerun || stored.isDone === true)
  if (hasEnded && !done.readBoot) return { kind: 'readBoot' }
  const isRerun = hasEnded && isRerunWanted(turn, job)
  if (stored?.digest === digest && stored.job !== undefined && !isRerun) {
    // The service may not have read the last request of the former proxy.
    if (minutes !== undefined && minutes < (stored.extendedMinutes ?? 0))
      store(turn, { extendedMinutes: minutes })
    store(turn, { restarts, pid, emptied: proxy.empty, isDone: false, deliveredEpochMs: undefined })
  } else {
    if (stored?.job !== undefined && !done.cancelRun) return { kind: 'cancelRun', job: stored.job }
    record.stored = { partition, minutes, mayRequeue, restarts, pid, digest }
    Object.assign(record, { hasStarted: false, hasOutcome: false, since: {} })
    // The observation still has the run of the former job.
    return stored?.job === undefined ? undefined : 'soon'
  }
  record.since = {}
  return undefined
}

/** Keeps the proxy from returning a job that has left, and Slurm from ending it early. */
function keep(turn: Turn, { proxy, job }: Attached): Next | undefined {
  const { record, done } = turn
  const stored = storedOf(turn)
  if (stored.job !== undefined && !proxy.claimant) {
    if (!done.claim) return { kind: 'claim' }
    if (done.claim.refusal !== undefined) return 'soon'
  }
  // [FORWARD-6] The host enforces the job's limit, so the proxy's must not include other delays.
  const { minutes, extendedMinutes = 0 } = stored
  const { startEpochMs, minutes: current = Infinity } = job
  const isLowered = current < (minutes ?? 0) || record.since?.timeout !== undefined
  if (minutes === undefined || isLowered || done.stopExtending) return undefined
  const elapsedMs = turn.now - startEpochMs
  if (elapsedMs < Math.max(current, extendedMinutes) * minuteMs - extendBeforeMs) return undefined
  return once(turn, { kind: 'extend', minutes: Math.ceil(elapsedMs / minuteMs) + extensionMinutes })
}

/** [FORWARD-4] The hand-over stores the job when a copy is at its gate. */
function awaitCopy(turn: Turn): Next {
  const { done, seen } = turn
  if (!seen.hasLaunch && !done.readLaunch) return { kind: 'readLaunch' }
  const refusal = done.readLaunch?.refusal
  if (refusal !== undefined) return beginReturn(turn, { why: refusal })
  if (waitedMs(turn, `copy ${storedOf(turn).releases ?? 0}`) < copyMsMax) return 'soon'
  const why = 'no other site had cores for it when its proxy started'
  return beginReturn(turn, { why, isTemporary: true })
}

function follow(turn: Turn, { proxy, job }: Attached): Next {
  const { record, seen } = turn
  const { run } = seen
  if (run === undefined) return 'soon'
  const { outcome } = storedOf(turn)
  if (outcome) return deliver(turn, job, outcome)
  if (run === null) return endLostRun(turn, job)
  const returning = returnOf(run)
  if (returning) return repeatOrFail(turn, job, returning)
  const isEnded = run.endedEpochMs !== undefined
  if (isEnded && seen.isCopiedBack) return deliverRun(turn, job, run)
  const needsRecord = isEnded || run.task?.state === 'returning'
  if (needsRecord && seen.copiedTasks === undefined && !turn.done.replaceRecord)
    return { kind: 'replaceRecord' }
  const isRunning = run.task?.state === 'running' || run.task?.state === 'suspended'
  if (isRunning && proxy.signals.length > 0 && !turn.done.signal) return { kind: 'signal' }
  const phase = phaseOf(run) + limitNote(job, storedOf(turn)) + filesNote(seen.provisionalDirectory)
  if (phase !== record.phase) stopWaiting(turn, 'phase')
  record.phase = phase
  const isShown =
    !run.progress && waitedMs(turn, 'phase') >= phaseMsMin[job.isArrayTask ? 'task' : 'job']
  return (isShown ? comment(turn, phase) : undefined) ?? (isEnded ? 'soon' : 'later')
}

/** Handles a job that has lost its proxy before it has left. */
function abandon(turn: Turn): Next {
  const { job } = turn.record
  if (isRunningOnProxyNodes(job)) return repeatLostRequeue(turn, job)
  stopWaiting(turn, 'orphaned')
  const retry = { kind: 'return', why: 'its proxy has failed', isTemporary: true } as const
  if (hasJobEnded(turn)) return endProxy(turn) ?? forget(turn)
  return once(turn, retry) ?? killProxy(turn) ?? forget(turn)
}

/** Handles a job that has left, and has no running proxy. */
function detach(turn: Turn, daemonJob: string): Next {
  const { record, seen } = turn
  const { job } = record
  if (isRunningOnProxyNodes(job)) return repeatLostRequeue(turn, job)
  stopWaiting(turn, 'orphaned')
  // The service moves a pending job again if a crash of the controller has undone that, and revokes
  // the grant of one that is held.
  if (job && !(job.state === 'pending' ? seen.hasGrant : job.isOnProxyNodes)) {
    const why = job.isHeld ? 'it was held in Slurm' : 'it was moved to a partition of this cluster'
    const waiting = withdraw(turn, why, 'later')
    return waiting === 'later' ? (endProxy(turn) ?? waiting) : (waiting ?? conclude(turn))
  }
  if (hasJobEnded(turn)) {
    // [FORWARD-7] Slurm waits for the proxy until KillWait.
    const cancel = { kind: 'cancelRun', job: daemonJob } as const
    return once(turn, cancel, { kind: 'copyBack', job: daemonJob }) ?? conclude(turn)
  }
  const phase = 'reattaching to its run at another site'
  return once(turn, { kind: 'comment', phase, mark: 'reattaching' }) ?? killProxy(turn) ?? 'later'
}

function conclude(turn: Turn): Next {
  const { hasStarted, hasOutcome } = turn.record
  const site = hasStarted && turn.seen.run?.task?.site
  const phase = site ? `stopped at ${site}` : 'not forwarded'
  return (hasOutcome ? undefined : comment(turn, phase)) ?? endProxy(turn) ?? forget(turn)
}

/**
 * [FORWARD-5] Discards the run, and has the service requeue the job in its own partitions. A request
 * for more time stays, because the service may never receive the request for the return.
 */
function returnHome(turn: Turn, { job, returning }: InState<'returning'>): Next {
  const { id, record, done, seen } = turn
  const { why, isTemporary = false } = returning
  const hasProxy = seen.proxy?.isAlive === true
  if (!done.return) {
    const cause = returning.cause ?? (job === undefined ? undefined : { job })
    return (
      withdraw(turn, why, 'soon') ??
      (cause && once(turn, { kind: 'cause', cause })) ?? { kind: 'return', why, isTemporary }
    )
  }
  const { refusal, isStranded } = done.return
  if (refusal !== undefined && !isStranded) {
    if (!done.query) return { kind: 'query' }
    const now = done.query.job
    const isAway = now?.state === 'pending' ? seen.hasGrant : isRunningOnProxyNodes(now) && hasProxy
    if (isAway) return { kind: 'fail', message: `it cannot return yet: ${refusal}` }
  }
  if (refusal === undefined && hasProxy && !done.note) {
    const lines = [`job ${id} has returned to Slurm's queue and will run again: ${why}`]
    // A job that is forwarded again takes over the number.
    if (record.hasStarted && !isTemporary)
      lines.push(`for the output of the discarded run, use 'gridnode logs ${id}'`)
    return { kind: 'note', lines }
  }
  return (refusal === undefined ? killProxy(turn) : endProxy(turn)) ?? forget(turn)
}

/** Cancels the job at the daemon. Returns undefined once the files of its run have been removed. */
function withdraw(turn: Turn, why: string, meanwhile: NextPass): Next | undefined {
  const { record, done, seen } = turn
  const job = record.stored?.job
  if (job === undefined || seen.run === null) return undefined
  if (!done.withdraw && !(seen.run && returnOf(seen.run))) return { kind: 'withdraw', job, why }
  // A job that has not started has written nothing, and its host may take long to confirm.
  const mayHaveStarted = record.hasStarted || seen.run === undefined
  if (!mayHaveStarted || seen.isCopiedBack) return undefined
  return waitedMs(turn, 'withdrawn') > withdrawalMsMax ? undefined : meanwhile
}

/** [FORWARD-8] Slurm would run the job a second time if the controller has crashed before saving its end. */
function confirmEnd(turn: Turn, { deliveredEpochMs }: InState<'done'>): Next {
  const { record, done, now } = turn
  const { job } = record
  if (job && (job.state === 'pending' || job.restarts > storedOf(turn).restarts)) {
    if (!done.readBoot) return { kind: 'readBoot' }
    if (isRerunWanted(turn, job)) return forget(turn)
    store(turn, { isDone: false })
    return 'later'
  }
  if (now - deliveredEpochMs < saveMsMax) return 'later'
  if (job?.state !== 'running') return forget(turn)
  if (!done.readBoot) return { kind: 'readBoot' }
  // Slurm would miss the proxy only when its node next registers.
  return isOutcomeLost(turn) && isControllerSettled(turn) ? requeue(turn) : 'later'
}

/** [FORWARD-8] Handles a job that Slurm lists as running in the proxy partition, although it has no proxy. */
function repeatLostRequeue(turn: Turn, job: SeenJob): Next {
  if (waitedMs(turn, 'orphaned') < saveMsMax) return 'later'
  if (!turn.done.readBoot) return { kind: 'readBoot' }
  // The proxy of a later start may still be in the prolog.
  const isLost = isControllerSettled(turn) && job.startEpochMs <= bootEpochMsOf(turn)
  const next = isLost ? requeue(turn) : 'later'
  if (next === 'later') stopWaiting(turn, 'orphaned')
  return next
}

function requeue(turn: Turn): Next {
  const { record, done } = turn
  if (!done.requeue) return { kind: 'requeue' }
  record.seenAt = undefined
  const { refusal } = done.requeue
  if (refusal === undefined) return 'later'
  if (!done.query) return { kind: 'query' }
  // Slurm also refuses if the job has ended or been requeued meanwhile.
  if (done.query.job?.state !== 'running') return 'later'
  return comment(turn, `retrying: the proxy is lost, and the requeue failed: ${refusal}`) ?? 'later'
}

/**
 * Slurm also starts a job again if a crash has undone its start. It counts no restart for that, unless
 * the new proxy fails too, so the count proves nothing if the controller restarted just before the delivery.
 */
function isRerunWanted(turn: Turn, job: SeenJob): boolean {
  const { restarts, deliveredEpochMs = -Infinity } = storedOf(turn)
  const [bootEpochMs, { deliveryStartEpochMs = 0 }] = [bootEpochMsOf(turn), turn.record]
  const isInDoubt =
    deliveryStartEpochMs <= bootEpochMs && Math.abs(deliveredEpochMs - bootEpochMs) < saveMsMax
  const isStartLost =
    (job.restarts <= restarts || isInDoubt) && turn.now - deliveredEpochMs < hourMs
  return !isStartLost && !isOutcomeLost(turn)
}

function isOutcomeLost(turn: Turn): boolean {
  const laterMs = bootEpochMsOf(turn) + 1_000 - (storedOf(turn).deliveredEpochMs ?? Infinity)
  return laterMs > 0 && laterMs < hourMs
}

function isControllerSettled(turn: Turn): boolean {
  return turn.now - bootEpochMsOf(turn) >= saveMsMax
}

function bootEpochMsOf({ done }: Turn): number {
  assert(done.readBoot?.bootEpochMs !== undefined, "the controller's start has been read")
  return done.readBoot.bootEpochMs
}

/** A job that is being requeued is completing too, but has one more restart. */
function hasJobEnded(turn: Turn): boolean {
  const { job } = turn.record
  if (!job || job.state === 'ended') return true
  return job.state === 'completing' && job.restarts === storedOf(turn).restarts
}

function assertInvariants({ record, done, seen }: Turn, before: Forwarded | undefined): void {
  const { stored, pending, job } = record
  const { run } = seen
  const isWithdrawn = run === null || !!done.withdraw || (!!run && !!returnOf(run))
  if (stored?.outcome?.code === 0 && !before?.outcome) {
    const isInPlace = run?.endedEpochMs !== undefined && seen.isCopiedBack && !isWithdrawn
    assert(isInPlace, 'a job succeeds after its results are in place')
  }
  if (pending?.kind === 'end' && pending.code !== undefined) {
    const isStored = stored ? proxyStateOf(stored).kind === 'delivered' : pending.code !== 0
    assert(isStored, 'a delivery is stored before it is made')
  } else if (pending?.kind === 'end' || pending?.kind === 'kill')
    assert(!isRunningOnProxyNodes(job) || done.return, 'a proxy lives until its job is requeued')
  if (pending?.kind === 'return' && stored?.job !== undefined)
    assert(stored.returning && isWithdrawn, 'a job returns after its run is withdrawn')
  if (pending?.kind === 'requeue')
    assert(!seen.proxy?.isAlive, 'only a job without a proxy is requeued')
  if (before?.job !== undefined && stored?.job !== before.job) {
    const isOver = before.isDone || done.cancelRun || done.return || isWithdrawn
    assert(isOver, 'the record of a run stays until that is delivered, cancelled or withdrawn')
  }
}
