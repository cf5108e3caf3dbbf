// Tracks the inputs of jobs that inherit files from their dependencies or their own earlier tasks.
// Before placing a task, the home merges the parents' files with the submitted inputs
// (rules/jobs/inherit.ts). Each tranche receives the latest merged tree.

import { compareBytes, parseHash, type Hash, type JobId, type SiteName } from '../../base/ids.ts'
import {
  addRanges,
  emptyRanges,
  rangesHave,
  rangesOf,
  rangesSize,
  rangesValues,
  type Ranges,
} from '../../base/ranges.ts'
import type { Draft } from '../../base/tables.ts'
import type { JobDocument } from '../../rules/jobs/job.ts'
import type { InputTree } from '../../rules/market/contract.ts'
import { documentNow } from '../model/current-job.ts'
import type { EventOf } from '../model/events.ts'
import type { HomeTask, Job } from '../model/home-records.ts'
import { awaitsOwnResults, finishedTasks, isSerialArray } from '../model/serial-arrays.ts'
import { taskKey, type CoreTables, type InheritedInputs } from '../model/tables.ts'
import type { Turn } from '../model/turn.ts'
import { setJobPieces } from './locality/site-pieces.ts'
import { closeContract, documentOf, isOver, openContracts, tasksOf } from './records.ts'
import { isSameToken } from './users/token-budgets.ts'

/** The input and output trees of one parent task; '' means none. */
export interface ParentOutput {
  readonly job: JobId
  readonly task: number
  readonly site: SiteName
  readonly sent: Hash | ''
  readonly given: Hash | ''
  readonly left: Hash
}

type Reads = Pick<Draft<CoreTables>, 'get' | 'having'>

const nothingYet: InheritedInputs = { wish: 0, past: [], from: [], bytesCalled: 0, tries: 0 }

export function inherits({ inherits: flag, after = [] }: JobDocument): boolean {
  return flag === 1 && after.length > 0
}

/** Returns the inputs for the next tasks, or undefined to use those in the signed job. */
export function inheritedInputs(turn: Turn, id: JobId): InputTree | undefined {
  const document = documentOf(turn, id)
  const merged = mergedInputs(turn, id, document)?.inputs
  if (merged) return merged
  const tree = parseHash(turn.view.get('jobOrders', id)?.changed.inputs ?? '')
  return tree && { tree, bytes: document.inputs_bytes }
}

/** [INHERIT-4] Returns the input size that calls for bids announce. */
export function inputBytes(turn: Turn, id: JobId): number {
  const document = documentOf(turn, id)
  const merged = mergedInputs(turn, id, document)
  return merged?.inputs ? merged.bytesCalled : document.inputs_bytes
}

/** An array whose limit is raised keeps what its earlier tasks have left. */
function mergedInputs(turn: Turn, id: JobId, document: JobDocument): InheritedInputs | undefined {
  const known = document.inherits === 1 ? turn.view.get('inherited', id) : undefined
  return inherits(document) || known?.series ? known : undefined
}

/** [INHERIT-11] Requests the inputs for the next task of a serial array, if they are outdated. */
export function requestOwnResults(turn: Turn, id: JobId): void {
  const job = turn.view.get('jobs', id)
  if (job?.state.kind !== 'open' || finishedTasks(job) === 0 || rangesSize(job.waiting) === 0)
    return
  if (!awaitsOwnResults(turn.view, job, documentOf(turn, id))) return
  const known = turn.view.get('inherited', id) ?? nothingYet
  const series = { finished: finishedTasks(job), isMerged: false }
  // A merge that is already running may have missed the latest task.
  if (known.series?.finished !== series.finished)
    turn.view.put('inherited', id, { ...known, wish: known.wish + 1, tries: 0, series })
  requestInputs(turn, id, emptyRanges)
}

/** Requests merged inputs for tasks that are otherwise ready. */
export function requestInputs(turn: Turn, job: JobId, tasks: Ranges): void {
  if (turn.effects.some((effect) => effect.kind === 'mergeInputs' && effect.job === job)) return
  const generation = turn.view.get('inherited', job)?.wish ?? 0
  turn.effects.push({ kind: 'mergeInputs', job, generation, tasks })
}

/** Invalidates earlier input requests after the job's dependencies have changed. */
export function inheritAgain(turn: Turn, id: JobId): void {
  if (documentOf(turn, id).inherits !== 1) return
  const known = turn.view.get('inherited', id) ?? nothingYet
  const { series: _, ...rest } = known
  turn.view.put('inherited', id, { ...rest, wish: known.wish + 1, from: [], tries: 0 })
}

/** Records merged inputs. Returns false if they do not belong to the latest request. */
export function noteInputs(turn: Turn, event: EventOf<'inputsMerged'>, waits: boolean): boolean {
  const { sources: before, ...known } = turn.view.get('inherited', event.job) ?? nothingYet
  const job = turn.view.get('jobs', event.job)
  if (!job || known.wish !== event.generation) return false
  const { inputs, past, from, sources } = event
  const isMore = inputs.bytes > known.bytesCalled
  // The inputs will grow further while other parents are still active. A host needs space for
  // the margin too, so that of large inputs is a smaller part.
  const margin = Math.min(inputs.bytes, Math.max(2 ** 30, Math.floor(inputs.bytes / 8)))
  const bytesCalled = isMore
    ? inputs.bytes + (waits || known.series ? margin : 0)
    : known.bytesCalled
  turn.view.put('inherited', event.job, {
    ...known,
    inputs,
    past,
    from,
    bytesCalled,
    tries: 0,
    ...(sources && { sources }),
    ...(known.series && { series: { ...known.series, isMerged: true } }),
  })
  setJobPieces(turn, event.job, event.pieces)
  // The hosts of open contracts may be unable to fetch the new sources.
  const hasNewSources =
    sources !== undefined &&
    (sources.bytes > (before?.bytes ?? 0) ||
      sources.origins.some((origin) => !before?.origins.includes(origin)))
  if (isMore || hasNewSources)
    for (const contract of openContracts(turn, job)) closeContract(turn, contract)
  return true
}

/** Returns the number of failed attempts, or undefined if these inputs are no longer needed. */
export function noteFailure(
  turn: Turn,
  { job, generation }: EventOf<'inputsMergeFailed'>,
): number | undefined {
  const known = turn.view.get('inherited', job) ?? nothingYet
  if (known.wish !== generation) return undefined
  turn.view.put('inherited', job, { ...known, tries: known.tries + 1 })
  return known.tries + 1
}

/** Returns the output trees of parent tasks that finished since the last merge, oldest first. */
export function newParentOutputs(view: Reads, id: JobId): readonly ParentOutput[] {
  const job = view.get('jobs', id)
  const document = documentNow(view, id)
  if (!job || !document) return []
  const found: { readonly left: ParentOutput; readonly jobMs: number; readonly taskMs: number }[] =
    []
  const known = new Map(view.get('inherited', id)?.from.map(({ job: of, tasks }) => [of, tasks]))
  for (const parent of parentsOf(view, job, document)) {
    const notes = view.get('jobNotes', parent.id)
    if (!notes) continue
    const jobMs = parent.state.kind === 'ended' ? parent.state.epochMs : Number.MAX_SAFE_INTEGER
    const signed = parseHash(notes.document.inputs) ?? ''
    for (const number of rangesValues(tasksOf(notes.document))) {
      if (rangesHave(known.get(parent.id) ?? emptyRanges, number)) continue
      const task = view.get('homeTasks', taskKey(parent.id, number))
      const left = parseHash(task?.report?.tree ?? '')
      // The results of a task in place are only its output, which would mean that it deleted all files.
      if (!task || !left || !isOver(task) || task.isNative || task.inPlace) continue
      if (task.reason === 'invalid_run') continue
      const first = firstInputs(view, task)
      // Whatever the owner has added since the task was placed would count as deleted.
      const owners = ownerInputs(view, task) ?? documentNow(view, parent.id)?.inputs
      const [sent, given] = first
        ? ([parseHash(owners ?? '') ?? '', first] as const)
        : ([signed, signed] as const)
      found.push({
        left: { job: parent.id, task: number, site: task.host, sent, given, left },
        jobMs,
        taskMs: task.report?.ended_ms ?? 0,
      })
    }
  }
  return found
    .toSorted(
      (a, b) =>
        a.jobMs - b.jobMs ||
        a.taskMs - b.taskMs ||
        compareBytes(a.left.job, b.left.job) ||
        a.left.task - b.left.task,
    )
    .map(({ left }) => left)
}

/** Returns the inputs of a task's first run, or undefined for those in the signed job. */
export function firstInputs(view: Reads, { checkpoint, tranche }: HomeTask): Hash | undefined {
  return checkpoint ? checkpoint.firstInputs : view.get('homeTranches', tranche)?.inputs?.tree
}

function ownerInputs(view: Reads, { tranche }: HomeTask): string | undefined {
  return view.get('homeTranches', tranche)?.ownerInputs
}

/** Returns all input trees of a job's tasks, including the trees that the owner submitted. */
export function inputTrees(view: Reads, id: JobId): ReadonlySet<Hash> {
  const document = view.get('jobNotes', id)?.document
  const altered = view.get('jobOrders', id)?.changed.inputs
  const trees = new Set<string>([document?.inputs ?? '', altered ?? ''])
  const inherited = view.get('inherited', id)
  if (document && (inherited ?? altered)) {
    trees.add(inherited?.inputs?.tree ?? '')
    for (const task of rangesValues(tasksOf(document))) {
      const known = view.get('homeTasks', taskKey(id, task))
      trees.add((known && firstInputs(view, known)) ?? '')
      trees.add((known && ownerInputs(view, known)) ?? '')
    }
  }
  for (const task of rangesValues(view.get('jobs', id)?.discardedTasks ?? []))
    trees.add(view.get('homeTasks', taskKey(id, task))?.discarded?.inputs ?? '')
  return new Set([...trees].flatMap((tree) => parseHash(tree) ?? []))
}

/** Returns `from` with these tasks added. */
export function withParentOutputs(
  from: InheritedInputs['from'],
  left: readonly ParentOutput[],
): InheritedInputs['from'] {
  const all = new Map(from.map(({ job, tasks }) => [job, tasks]))
  for (const [job, more] of Map.groupBy(left, ({ job: of }) => of)) {
    const tasks = rangesOf(more.map(({ task }) => task))
    all.set(job, addRanges(all.get(job) ?? emptyRanges, tasks))
  }
  return [...all].map(([job, tasks]) => ({ job, tasks }))
}

function nameIfFinished({ name, state }: Job): string | undefined {
  return state.kind === 'ended' ? name : undefined
}

function parentsOf(view: Reads, job: Job, document: JobDocument): Job[] {
  const parents = new Map<JobId, Job>()
  for (const { kind, job: named } of document.after ?? []) {
    const parent = kind === 'singleton' ? undefined : view.get('jobs', named)
    if (parent && isSameOwner(view, parent, document)) parents.set(parent.id, parent)
    if (kind !== 'singleton') continue
    const { submittedEpochMs: sinceMs } = job
    // [ARCHIVE-2] These stay resident.
    for (const [, other] of view.having('jobs', nameIfFinished, document.name)) {
      const isEarlier =
        other.submittedEpochMs < sinceMs &&
        other.state.kind === 'ended' &&
        other.state.epochMs >= sinceMs
      if (!isEarlier || documentNow(view, other.id)?.key !== document.key) continue
      parents.set(other.id, other)
    }
  }
  return [...parents.values(), ...(isSerialArray(document) ? [job] : [])]
}

/** [NAME-7] A job may depend on any job, but inherits files only from jobs of the same owner. */
export function isSameOwner(view: Reads, parent: Job, { user, key }: JobDocument): boolean {
  const parentKey = view.get('jobNotes', parent.id)?.document.key ?? ''
  // [TOKEN-2] Inherited files and secrets would reveal jobs that this token may not see.
  const token = view.get('keys', key)?.token
  if (token?.scope === 'submit') return isSameToken(view, key, parentKey)
  // The name of a removed user may have been reused.
  return (
    parentKey === key ||
    (parent.user === user && view.get('keys', parentKey)?.state !== 'forgotten')
  )
}
