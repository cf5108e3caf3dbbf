// Parks tasks at the home while they wait for a release, a dependency, a begin time or their
// inputs. The wait is reevaluated when the job is submitted, when a parent starts or ends, and at
// the specified times.

import { clip } from '../../base/clip.ts'
import { compareBytes, type JobId } from '../../base/ids.ts'
import { limits } from '../../base/limits.ts'
import {
  addRanges,
  commonRanges,
  emptyRanges,
  parseRanges,
  rangesSize,
  rangesValues,
  subtractRanges,
} from '../../base/ranges.ts'
import { waitStateOf, type Parent, type WaitState } from '../../rules/jobs/dependency.ts'
import type { JobDocument } from '../../rules/jobs/job.ts'
import type { Wait } from '../../rules/jobs/wait-reason.ts'
import { emptyJobControl, type Children, type JobControl } from '../model/control-records.ts'
import { splitPlaceable } from '../model/current-job.ts'
import type { EventOf } from '../model/events.ts'
import type { Job } from '../model/home-records.ts'
import { awaitsOwnResults, isSerialArray } from '../model/serial-arrays.ts'
import { taskKey } from '../model/tables.ts'
import { hasPassed } from '../model/time-doubt.ts'
import { change, count, setTimer, type Turn } from '../model/turn.ts'
import { labelOf } from './archive/job-numbers.ts'
import { inherits, noteFailure, noteInputs, requestInputs } from './inherited-inputs.ts'
import { wakeJob } from './queue/classes.ts'
import { changeJob, documentOf, dropWaiting, isOver, unplaced } from './records.ts'

export const waitMsMax = 366 * 86_400_000
const mergeTriesMax = 10

/**
 * [JOB-12] Returns why the dependencies or begin time are invalid, if they are. Cycles cannot
 * occur.
 */
export function checkWait(
  turn: Turn,
  document: Pick<JobDocument, 'after' | 'begin_ms' | 'tasks' | 'inherits'>,
): string | undefined {
  if ((document.begin_ms ?? 0) > turn.now + waitMsMax) {
    return 'the begin time must be within one year of submission; choose an earlier time'
  }
  for (const { kind, job } of document.after ?? []) {
    if (kind === 'singleton') continue
    const parent = turn.view.get('jobs', job)
    const notes = turn.view.get('jobNotes', job)
    if (!parent || !notes) {
      return (
        `${kind}: job ${job || '(none specified)'} not found at this site; a dependency must ` +
        'be a job of the same site that has not been purged'
      )
    }
    if (parent.isPurged && document.inherits === 1) {
      return `${kind}: the results of job ${labelOf(turn.view, job)} were purged, so this job cannot receive its files`
    }
    if (kind !== 'aftercorr') continue
    const rest = subtractRanges(tasksIn(document), tasksIn(notes.document))
    if (rest.length > 0) {
      return `aftercorr: job ${labelOf(turn.view, job)} has no task ${rest[0]![0]}; both jobs must have the same tasks`
    }
  }
  return undefined
}

function tasksIn({ tasks }: Pick<JobDocument, 'tasks'>) {
  return parseRanges(tasks, { last: limits.taskNumberMax }) ?? emptyRanges
}

/** Records what a new job waits for, if anything. */
export function beginWaiting(turn: Turn, id: JobId): void {
  const document = documentOf(turn, id)
  registerWithParents(turn, id, document)
  const waits =
    document.hold === 1 ||
    (document.after?.length ?? 0) > 0 ||
    !hasPassed(turn, document.begin_ms ?? 0)
  const job = turn.view.get('jobs', id)
  if (!waits || !job) return
  const held = document.hold === 1 ? job.waiting : emptyRanges
  const known = turn.view.get('jobOrders', id) ?? emptyJobControl
  turn.view.put('jobOrders', id, { ...known, ready: emptyRanges, held })
  updateWaiting(turn, id)
}

/** Registers the job with each of its dependencies, so that their start or end wakes it. */
export function registerWithParents(turn: Turn, id: JobId, document: JobDocument): void {
  for (const { kind, job } of document.after ?? []) {
    const key = kind === 'singleton' ? singletonKey(document) : job
    const known = turn.view.get('children', key) ?? { jobs: [], eager: false, begunEpochMs: 0 }
    const eager = known.eager || kind === 'after' || kind === 'aftercorr'
    const jobs = known.jobs.includes(id) ? known.jobs : [...known.jobs, id]
    turn.view.put('children', key, {
      ...known,
      jobs,
      eager,
      ...(kind === 'singleton' && { singleton: nameOf(document) }),
    })
    if (kind === 'after') noteBegun(turn, job as JobId)
  }
}

/** Returns the key in `children` of the singleton jobs with this signing key and name. */
function singletonKey({ key, name }: Pick<JobDocument, 'key' | 'name'>): string {
  return `${key}/${name}`
}

/**
 * Repartitions a job's tasks into eligible and parked ones. Idempotent.
 */
export function updateWaiting(turn: Turn, id: JobId): void {
  const { view, now } = turn
  const before = view.get('jobOrders', id)
  const job = view.get('jobs', id)
  if (!before || job?.state.kind !== 'open') return
  const pending = subtractRanges(unplaced(job), before.ready)
  const state = waitStateNow(turn, job, pending)
  const inheriting = rangesSize(state.ready) > 0 && inherits(documentOf(turn, id))
  if (inheriting) requestInputs(turn, id, state.ready)
  const ready = inheriting ? before.ready : addRanges(before.ready, state.ready)
  if (rangesSize(state.dead) > 0) dropWaiting(turn, job, state.words, state.dead)
  const left = view.get('jobs', id)!
  const { free, parked } = splitPlaceable({ ...before, ready }, unplaced(left))
  const isFreed = rangesSize(subtractRanges(free, left.waiting)) > 0
  const waits = rangesSize(parked) > 0
  const sinceEpochMs = !waits ? 0 : before.sinceEpochMs > 0 ? before.sinceEpochMs : now
  // Retain the reason why tasks were cancelled.
  const message =
    waitText({ ...before, ready }, state) ||
    (inheriting ? 'merging its inputs with the outputs of its dependencies' : '') ||
    (left.cancelled > 0 ? before.words : '')
  const wait: Wait = state.wait ?? {
    reason: inheriting && rangesSize(before.held) === 0 ? 'inputs' : 'held',
  }
  const control = { ...before, ready, sinceEpochMs, words: message, wait }
  const same =
    rangesSize(ready) === rangesSize(before.ready) &&
    message === before.words &&
    sinceEpochMs === before.sinceEpochMs &&
    (!waits ||
      (wait.reason === before.wait?.reason && wait.untilEpochMs === before.wait.untilEpochMs))
  if (!same) view.put('jobOrders', id, control)
  const isSame = !isFreed && rangesSize(left.waiting) === rangesSize(free)
  const setsNote = rangesSize(free) === 0 && rangesSize(parked) === left.total && message !== ''
  if (!isSame || (setsNote && left.note !== message)) {
    changeJob(turn, id, {
      waiting: free,
      parked,
      ...(isFreed && {
        lastProgressEpochMs: now,
        eligibleEpochMs: now,
        note: 'waiting for an auction',
        wait: { reason: 'auction' },
      }),
      ...(setsNote && { note: message }),
    })
  }
  if (isFreed && job.contracts.length > 0) wakeJob(turn, id)
  const expiresMs = sinceEpochMs + waitMsMax
  const until = Math.min(state.untilMs ?? expiresMs, expiresMs)
  setTimer(turn, `wait/${id}`, waits ? until : undefined)
  turn.toPlace.add(id)
}

/** [JOB-11] Reevaluates the wait, or cancels the tasks after a year of waiting. */
export function onWaitDue(turn: Turn, id: JobId): void {
  const job = turn.view.get('jobs', id)
  const control = turn.view.get('jobOrders', id)
  if (job?.state.kind !== 'open') return
  if (!control) return void turn.toPlace.add(id)
  const since = control.sinceEpochMs
  if (since > 0 && hasPassed(turn, since + waitMsMax) && rangesSize(job.parked) > 0) {
    const message = `expired after one year: ${control.words}`
    change(turn, 'jobOrders', id, { words: message })
    dropWaiting(turn, job, message, job.parked)
    return void turn.toPlace.add(id)
  }
  updateWaiting(turn, id)
}

/** Makes tasks eligible once their merged inputs are ready. */
export function onInputsMerged(turn: Turn, event: EventOf<'inputsMerged'>): void {
  const job = turn.view.get('jobs', event.job)
  const control = turn.view.get('jobOrders', event.job)
  if (job?.state.kind !== 'open') return
  if (isSerialArray(documentOf(turn, job.id))) turn.toPlace.add(job.id)
  const pending = control ? subtractRanges(unplaced(job), control.ready) : emptyRanges
  // The owner may have changed the dependencies in the meantime.
  const tasks = commonRanges(waitStateNow(turn, job, pending).ready, event.tasks)
  const waits = rangesSize(subtractRanges(pending, tasks)) > 0
  if (!noteInputs(turn, event, waits)) return
  if (turn.view.get('inherited', job.id)?.series) wakeJob(turn, job.id)
  if (!control) return
  change(turn, 'jobOrders', job.id, { ready: addRanges(control.ready, tasks) })
  updateWaiting(turn, job.id)
}

export function onInputsMergeFailed(turn: Turn, event: EventOf<'inputsMergeFailed'>): void {
  const job = turn.view.get('jobs', event.job)
  if (job?.state.kind !== 'open') return
  const isSerial = awaitsOwnResults(turn.view, job, documentOf(turn, job.id))
  const tries = noteFailure(turn, event)
  if (tries === undefined) {
    if (isSerial) turn.toPlace.add(job.id)
    return
  }
  count(turn, 'inputs_not_laid')
  if (!event.permanent && tries < mergeTriesMax) {
    return setTimer(turn, `wait/${job.id}`, turn.now + Math.min(60_000, 1_000 * 2 ** tries))
  }
  const message = clip(`cannot merge its inputs: ${event.detail}`, 500)
  const control = turn.view.get('jobOrders', job.id) ?? emptyJobControl
  turn.view.put('jobOrders', job.id, { ...control, words: message })
  change(turn, 'inherited', job.id, { failure: message })
  dropWaiting(turn, job, message, isSerial ? unplaced(job) : commonRanges(job.parked, event.tasks))
  turn.toPlace.add(job.id)
}

function waitStateNow(
  turn: Turn,
  job: Job,
  pending: Job['waiting'],
): WaitState & { readonly wait?: Wait } {
  if (rangesSize(pending) === 0) {
    return { ready: emptyRanges, dead: emptyRanges, untilMs: undefined, words: '' }
  }
  const document = documentOf(turn, job.id)
  const earlier = earlierOf(turn, job, document)
  const state = waitStateOf(pending, document, {
    nowMs: turn.now,
    parent: (parent) => parentOf(turn, parent as JobId),
    label: (id) => labelOf(turn.view, id),
    earlier,
  })
  const wait = state.jobs && ({ reason: 'dependency', jobs: state.jobs } as const)
  const beginMs = document.begin_ms ?? 0
  if (hasPassed(turn, beginMs)) return { ...state, ...(wait && { wait }) }
  const untilMs = Math.min(beginMs, state.untilMs ?? beginMs)
  return {
    // The time itself is appended where the text is displayed.
    ...state,
    ready: emptyRanges,
    untilMs,
    words: state.words || 'for its scheduled start',
    wait: wait ?? { reason: 'begin_time', untilEpochMs: beginMs },
  }
}

function waitText(control: JobControl, { dead, words: message }: WaitState): string {
  if (rangesSize(dead) > 0) return message
  const isHeld = rangesSize(control.held) > 0
  if (message === '') return isHeld ? 'held until released by its owner' : ''
  return `${isHeld ? 'held, and waits' : 'waits'} ${message}`
}

function parentOf(turn: Turn, id: JobId): Parent | undefined {
  const job = turn.view.get('jobs', id)
  if (!job) return undefined
  return {
    begunEpochMs: turn.view.get('children', id)?.begunEpochMs ?? 0,
    ...(job.state.kind === 'ended' && {
      end: { how: job.state.how, epochMs: job.state.epochMs },
    }),
    task(number) {
      const task = turn.view.get('homeTasks', taskKey(id, number))
      return task?.state === 'done' ? 'done' : task && isOver(task) ? 'over' : 'open'
    },
  }
}

/**
 * Returns an earlier open job with this owner and name. Their submission times are always distinct.
 */
function earlierOf(turn: Turn, job: Job, document: JobDocument): string {
  if (!document.after?.some(({ kind }) => kind === 'singleton')) return ''
  for (const [id, other] of turn.view.having('jobs', nameIfOpen, nameOf(job))) {
    if (other.submittedEpochMs < job.submittedEpochMs) return id
  }
  return ''
}

function nameOf({ user, name }: Pick<Job, 'user' | 'name'>): string {
  return `${user}/${name}`
}

function nameIfOpen(job: Job): string | undefined {
  return job.state.kind === 'ended' ? undefined : nameOf(job)
}

/** Returns whether an open singleton job was submitted before this job of the same name ended. */
export function mayBeInheritedBySingleton(turn: Turn, id: JobId, endedEpochMs: number): boolean {
  const { jobs = [] } = turn.view.get('children', singletonKey(documentOf(turn, id))) ?? {}
  return jobs.some((child) => {
    const job = turn.view.get('jobs', child)
    return job?.state.kind === 'open' && job.submittedEpochMs <= endedEpochMs
  })
}

/**
 * Returns a submission time that is later than that of every other job with this owner and name.
 */
export function submittedAt({ view, now }: Turn, document: JobDocument): number {
  for (const [name] of view.upTo('submissionTimes', now - 1)) view.remove('submissionTimes', name)
  const at = Math.max(now, (view.get('submissionTimes', nameOf(document)) ?? 0) + 1)
  view.put('submissionTimes', nameOf(document), at)
  return at
}

/**
 * Runs at the end of a step and wakes the jobs that depend on this one, if they may be affected.
 */
export function wakeChildren(turn: Turn, id: JobId): void {
  const job = turn.view.get('jobs', id)
  const isOverNow = job?.state.kind === 'ended'
  const children = turn.view.get('children', id)
  if (children?.eager || (children && isOverNow)) {
    noteBegun(turn, id)
    for (const child of children.jobs) wake(turn, child)
  }
  if (job && isOverNow) wakeSingleton(turn, documentOf(turn, id))
}

function wake(turn: Turn, child: JobId): void {
  const job = turn.view.get('jobs', child)
  if (job?.state.kind === 'open' && rangesSize(job.parked) > 0) {
    setTimer(turn, `wait/${child}`, turn.now)
  }
}

/** Wakes the jobs with this owner and name that can be next, whichever key signed them. */
export function wakeSingleton(
  turn: Turn,
  document: Pick<JobDocument, 'user' | 'key' | 'name'>,
): void {
  const own = singletonKey(document)
  const keys = turn.view.having('children', singletonName, nameOf(document)).map(([key]) => key)
  for (const key of new Set([own, ...keys.sort(compareBytes)])) wakeOldest(turn, key)
}

function singletonName({ singleton }: Children): string | undefined {
  return singleton
}

/** Runs at startup. The clock may have been set back. */
export function resumeSingletons(turn: Turn): void {
  for (const [, job] of turn.view.entries('jobs')) {
    const latest = turn.view.get('submissionTimes', nameOf(job)) ?? turn.now
    if (job.submittedEpochMs >= latest)
      turn.view.put('submissionTimes', nameOf(job), job.submittedEpochMs)
  }
}

function wakeOldest(turn: Turn, singleton: string): void {
  const known = turn.view.get('children', singleton)
  if (!known) return
  const open = known.jobs
    .flatMap((child) => turn.view.get('jobs', child) ?? [])
    .filter(({ state }) => state.kind !== 'ended')
    .sort((a, b) => a.submittedEpochMs - b.submittedEpochMs)
  if (open.length === 0) return turn.view.remove('children', singleton)
  if (open.length < known.jobs.length) {
    change(turn, 'children', singleton, { jobs: open.map((job) => job.id) })
  }
  wake(turn, open[0]!.id)
}

/** Records the time at which every task of a job has started or finished. */
function noteBegun(turn: Turn, id: JobId): void {
  const job = turn.view.get('jobs', id)
  const known = turn.view.get('children', id)
  if (!job || !known || known.begunEpochMs > 0 || rangesSize(unplaced(job)) > 0) return
  for (const contract of job.contracts) {
    for (const tranche of turn.view.get('homeContracts', contract)?.tranches ?? []) {
      const { open = emptyRanges } = turn.view.get('homeTranches', tranche) ?? {}
      for (const task of rangesValues(open)) {
        if (turn.view.get('homeTasks', taskKey(id, task))?.state === 'queued') return
      }
    }
  }
  change(turn, 'children', id, { begunEpochMs: turn.now })
}

/** [JOB-12] Returns whether an open job depends on this one. If none does, deletes the record. */
export function isWaitedFor(turn: Turn, id: JobId): boolean {
  const children = turn.view.get('children', id)
  const waits =
    children?.jobs.some((child) => {
      const job = turn.view.get('jobs', child)
      return job?.state.kind === 'open' && rangesSize(job.parked) > 0
    }) ?? false
  if (children && !waits) turn.view.remove('children', id)
  return waits
}
