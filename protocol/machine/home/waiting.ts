// Holds tasks back at the home while they wait for their owner, for other jobs, for a time or for
// their inputs. Looked at when the job is submitted, when a parent begins or ends, and at the times
// that were named.

import { clip } from '../../base/clip.ts'
import type { JobId } from '../../base/ids.ts'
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
import { noOrders, type JobOrders } from '../model/control-records.ts'
import { documentNow, splitPlaceable } from '../model/current-job.ts'
import type { EventOf } from '../model/events.ts'
import type { Job } from '../model/home-records.ts'
import { taskKey } from '../model/tables.ts'
import { change, count, setTimer, type Turn } from '../model/turn.ts'
import { askInputs, inherits, noteFailure, noteInputs } from './inherited-inputs.ts'
import { changeJob, documentOf, dropWaiting, isOver, unplaced } from './records.ts'

export const waitMsMax = 366 * 86_400_000
const layingTriesMax = 10

/**
 * [JOB-12] Why a job cannot wait for what it names; undefined: it can. Nothing waits in a circle.
 */
export function wrongWait(
  turn: Turn,
  document: Pick<JobDocument, 'after' | 'begin_ms' | 'tasks'>,
): string | undefined {
  if ((document.begin_ms ?? 0) > turn.now + waitMsMax) {
    return 'a job begins within a year of its submission; choose an earlier time'
  }
  for (const { kind, job } of document.after ?? []) {
    if (kind === 'singleton') continue
    const parent = turn.view.get('jobs', job)
    const notes = turn.view.get('jobNotes', job)
    if (!parent || !notes) {
      return (
        `${kind}: no job ${job || '(none named)'} is known at this site; ` +
        'a job waits for jobs of the same site that are still remembered'
      )
    }
    if (kind !== 'aftercorr') continue
    const rest = subtractRanges(tasksIn(document), tasksIn(notes.document))
    if (rest.length > 0) {
      return `aftercorr: job ${job} has no task ${rest[0]![0]}; both jobs need the same tasks`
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
    document.hold === 1 || (document.after?.length ?? 0) > 0 || (document.begin_ms ?? 0) > turn.now
  const job = turn.view.get('jobs', id)
  if (!waits || !job) return
  const held = document.hold === 1 ? job.waiting : emptyRanges
  const known = turn.view.get('jobOrders', id) ?? noOrders
  turn.view.put('jobOrders', id, { ...known, ready: emptyRanges, held })
  updateWaiting(turn, id)
}

/** Notes the job with each job that it waits for, so that their begin or end wakes it. */
export function registerWithParents(turn: Turn, id: JobId, document: JobDocument): void {
  for (const { kind, job } of document.after ?? []) {
    const key = kind === 'singleton' ? lineOf(document) : job
    const known = turn.view.get('children', key) ?? { jobs: [], eager: false, begunEpochMs: 0 }
    const eager = known.eager || kind === 'after' || kind === 'aftercorr'
    const jobs = known.jobs.includes(id) ? known.jobs : [...known.jobs, id]
    turn.view.put('children', key, { ...known, jobs, eager })
    if (kind === 'after') noteBegun(turn, job as JobId)
  }
}

/** The key that jobs of one owner and name share, which run one at a time. */
function lineOf({ key, name }: Pick<JobDocument, 'key' | 'name'>): string {
  return `${key}/${name}`
}

/**
 * Sorts a job's tasks anew into those that may be placed and those that wait. Tasks that became
 * free get a round at once. Doing it again changes nothing.
 */
export function updateWaiting(turn: Turn, id: JobId): void {
  const { view, now } = turn
  const before = view.get('jobOrders', id)
  const job = view.get('jobs', id)
  if (!before || job?.state.kind !== 'open') return
  const pending = subtractRanges(unplaced(job), before.ready)
  const standing = waitStateNow(turn, job, pending)
  const inheriting = rangesSize(standing.ready) > 0 && inherits(documentOf(turn, id))
  if (inheriting) askInputs(turn, id, standing.ready)
  const ready = inheriting ? before.ready : addRanges(before.ready, standing.ready)
  if (rangesSize(standing.dead) > 0) dropWaiting(turn, job, standing.words, standing.dead)
  const left = view.get('jobs', id)!
  const { free, parked } = splitPlaceable({ ...before, ready }, unplaced(left))
  const isFreed = rangesSize(subtractRanges(free, left.waiting)) > 0
  const waits = rangesSize(parked) > 0
  const sinceEpochMs = !waits ? 0 : before.sinceEpochMs > 0 ? before.sinceEpochMs : now
  // The reason why tasks were ended stays readable.
  const words =
    waitText({ ...before, ready }, standing) ||
    (inheriting ? 'its inputs are put together with what the jobs before it left' : '') ||
    (left.cancelled > 0 ? before.words : '')
  const wait: Wait = standing.wait ?? {
    reason: inheriting && rangesSize(before.held) === 0 ? 'inputs' : 'held',
  }
  const orders = { ...before, ready, sinceEpochMs, words, wait }
  const same =
    rangesSize(ready) === rangesSize(before.ready) &&
    words === before.words &&
    sinceEpochMs === before.sinceEpochMs &&
    (!waits ||
      (wait.reason === before.wait?.reason && wait.untilEpochMs === before.wait.untilEpochMs))
  if (!same) view.put('jobOrders', id, orders)
  const isSame = !isFreed && rangesSize(left.waiting) === rangesSize(free)
  const says = rangesSize(free) === 0 && rangesSize(parked) === left.total && words !== ''
  if (!isSame || (says && left.note !== words)) {
    changeJob(turn, id, {
      waiting: free,
      parked,
      ...(isFreed && {
        lastProgressEpochMs: now,
        eligibleEpochMs: now,
        note: 'waiting for an auction',
        wait: { reason: 'auction' },
      }),
      ...(says && { note: words }),
    })
  }
  if (isFreed) setTimer(turn, `round/${id}`, now)
  const giveUpMs = sinceEpochMs + waitMsMax
  const until = Math.min(standing.untilMs ?? giveUpMs, giveUpMs)
  setTimer(turn, `wait/${id}`, waits ? until : undefined)
  turn.toPlace.add(id)
}

/** [JOB-11] Looks again, or ends the tasks after a year of waiting. */
export function onWaitDue(turn: Turn, id: JobId): void {
  const job = turn.view.get('jobs', id)
  const orders = turn.view.get('jobOrders', id)
  if (job?.state.kind !== 'open' || !orders) return
  const since = orders.sinceEpochMs
  if (since > 0 && turn.now >= since + waitMsMax && rangesSize(job.parked) > 0) {
    const words = `waited for a year: ${orders.words}`
    change(turn, 'jobOrders', id, { words })
    dropWaiting(turn, job, words, job.parked)
    return void turn.toPlace.add(id)
  }
  updateWaiting(turn, id)
}

/** The merged inputs are ready: their tasks may be placed. */
export function onInputsLaid(turn: Turn, event: EventOf<'inputsLaid'>): void {
  const job = turn.view.get('jobs', event.job)
  const orders = turn.view.get('jobOrders', event.job)
  if (job?.state.kind !== 'open' || !orders) return
  const pending = subtractRanges(unplaced(job), orders.ready)
  // The owner may have altered the dependencies meanwhile.
  const tasks = commonRanges(waitStateNow(turn, job, pending).ready, event.tasks)
  const waits = rangesSize(subtractRanges(pending, tasks)) > 0
  if (!noteInputs(turn, event, waits)) return
  change(turn, 'jobOrders', job.id, { ready: addRanges(orders.ready, tasks) })
  updateWaiting(turn, job.id)
}

export function onInputsNotLaid(turn: Turn, event: EventOf<'inputsNotLaid'>): void {
  const job = turn.view.get('jobs', event.job)
  const orders = turn.view.get('jobOrders', event.job)
  if (job?.state.kind !== 'open' || !orders) return
  const tries = noteFailure(turn, event)
  if (tries === undefined) return
  count(turn, 'inputs_not_laid')
  if (!event.permanent && tries < layingTriesMax) {
    return setTimer(turn, `wait/${job.id}`, turn.now + Math.min(60_000, 1_000 * 2 ** tries))
  }
  const words = clip(`its inputs cannot be put together: ${event.detail}`, 500)
  change(turn, 'jobOrders', job.id, { words })
  dropWaiting(turn, job, words, commonRanges(job.parked, event.tasks))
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
  const standing = waitStateOf(pending, document, {
    nowMs: turn.now,
    parent: (parent) => parentOf(turn, parent as JobId),
    earlier,
  })
  const wait = standing.jobs && ({ reason: 'dependency', jobs: standing.jobs } as const)
  const beginMs = document.begin_ms ?? 0
  if (beginMs <= turn.now) return { ...standing, ...(wait && { wait }) }
  const untilMs = Math.min(beginMs, standing.untilMs ?? beginMs)
  return {
    // The time itself is added where the text is shown.
    ...standing,
    ready: emptyRanges,
    untilMs,
    words: standing.words || 'for its begin',
    wait: wait ?? { reason: 'begin_time', untilEpochMs: beginMs },
  }
}

function waitText(orders: JobOrders, { dead, words }: WaitState): string {
  if (rangesSize(dead) > 0) return words
  const isHeld = rangesSize(orders.held) > 0
  if (words === '') return isHeld ? 'held: its owner may release it' : ''
  return `${isHeld ? 'held, and waits' : 'waits'} ${words}`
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

/** The next earlier job of this owner and name that is open; their submission times differ. */
function earlierOf(turn: Turn, job: Job, document: JobDocument): string {
  if (!document.after?.some(({ kind }) => kind === 'singleton')) return ''
  const line = lineOf(document)
  for (const other of turn.view.those('jobs', isOpen)) {
    if (other.name !== job.name || other.id === job.id) continue
    if (other.submittedEpochMs >= job.submittedEpochMs) continue
    if (lineOf(documentOf(turn, other.id)) === line) return other.id
  }
  return ''
}

function isOpen({ state }: Job): boolean {
  return state.kind !== 'ended'
}

/** The submission time of a new job: later than those of all others of the same owner and name. */
export function submittedAt(turn: Turn, { name, key }: JobDocument): number {
  let at = turn.now
  // Nearly always none: they were submitted in the same millisecond, or the clock was set back.
  for (const [id, age] of turn.view.upTo('jobs', -at, newestFirst)) {
    const isOfLine =
      turn.view.get('jobs', id)?.name === name && documentNow(turn.view, id)?.key === key
    if (isOfLine) at = Math.max(at, 1 - age)
  }
  return at
}

function newestFirst({ submittedEpochMs }: Job): number {
  return -submittedEpochMs
}

/** At the end of a step: lets jobs that wait for this one look again, if that can help them. */
export function wakeChildren(turn: Turn, id: JobId): void {
  const job = turn.view.get('jobs', id)
  const isOverNow = job?.state.kind === 'ended'
  const children = turn.view.get('children', id)
  if (children?.eager || (children && isOverNow)) {
    noteBegun(turn, id)
    for (const child of children.jobs) wake(turn, child)
  }
  if (job && isOverNow) wakeLine(turn, documentOf(turn, id))
}

function wake(turn: Turn, child: JobId): void {
  const job = turn.view.get('jobs', child)
  if (job?.state.kind === 'open' && rangesSize(job.parked) > 0) {
    setTimer(turn, `wait/${child}`, turn.now)
  }
}

/** Wakes the oldest open job of this owner and name: no other one can be next. */
export function wakeLine(turn: Turn, document: Pick<JobDocument, 'key' | 'name'>): void {
  const line = lineOf(document)
  const known = turn.view.get('children', line)
  if (!known) return
  const open = known.jobs
    .flatMap((child) => turn.view.get('jobs', child) ?? [])
    .filter(({ state }) => state.kind !== 'ended')
    .sort((a, b) => a.submittedEpochMs - b.submittedEpochMs)
  if (open.length === 0) return turn.view.remove('children', line)
  if (open.length < known.jobs.length) {
    change(turn, 'children', line, { jobs: open.map((job) => job.id) })
  }
  wake(turn, open[0]!.id)
}

/** Notes when every task of a job has been started by a host, or is over. */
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

/** [JOB-12] Whether an open job waits for this one. Forgets those that do not wait any more. */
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
