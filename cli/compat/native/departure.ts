// [NATIVE-4] Sends tasks that wait in the home's scheduler to sites that can start them now. The
// snapshot is taken only here, so the job sees its files as they are when it starts.
//
// Invariant: the daemon gets a task only after the scheduler has confirmed that it is held.

import type { NativeWork } from '../../../protocol/api/native/native-jobs.ts'
import type { QuoteResponse } from '../../../protocol/api/quotes.ts'
import {
  addRanges,
  commonRanges,
  emptyRanges,
  formatRanges,
  rangesSize,
  subtractRanges,
  takeRanges,
  type Ranges,
} from '../../../protocol/base/ranges.ts'
import { unshape } from '../../../protocol/base/shape.ts'
import type { JobDocument } from '../../../protocol/rules/jobs/job.ts'
import type { DefaultedLimits } from '../../../protocol/rules/jobs/native/native-job.ts'
import type { JobChange } from '../../../protocol/rules/jobs/request.ts'
import type { JobOptions } from '../../../protocol/scripts/options/job-options.ts'
import type { Context } from '../../base/command.ts'
import { failure } from '../../base/failure.ts'
import { updateNative, type OwnerScheduler } from '../../jobs/native/owner-scheduler.ts'
import { taskRanges } from '../../jobs/task-rows.ts'
import { rowsOf } from '../../results/open-jobs.ts'
import { openRecords } from '../../results/records.ts'
import { signedConstraints } from '../../submit/constraints.ts'
import type { JobShare } from '../../submit/share/job-share.ts'
import { obstacleText } from '../../submit/share/share-text.ts'
import { withheldLines } from '../../submit/variables.ts'
import { prepareBatch, type PreparedBatch } from '../batch/submission.ts'
import { knownMisses, scriptKey } from '../missed-files/memory.ts'
import { openNativeRecords, type TravelPlan } from './native-records.ts'
import { placeholderLock } from './parents-and-end.ts'

export interface Departure {
  readonly context: Context
  readonly scheduler: OwnerScheduler
  readonly work: NativeWork
  readonly plan: TravelPlan
}

const trialTasksMin = 8
/** A host that does not record never confirms the first task. */
const trialMsMax = 30_000

/** What is quoted, without the script and the variables. */
export interface Request {
  readonly document: JobDocument
  readonly constraints: JobChange | undefined
}

/**
 * Returns the number of tasks that have left.
 *
 * @param sent the job as a site has received it; its inputs then remain the same
 * @throws CommandFailure if the job cannot run at another site
 */
export async function depart(
  departure: Departure,
  sent: Request | undefined,
): Promise<{ readonly tasks: number; readonly request: Request }> {
  const { context, work } = departure
  await requireMovable(departure)
  const isFixed = work.isSent || work.away !== ''
  const prepared = isFixed && sent ? undefined : await prepare(departure)
  const request = prepared ? requestOf(prepared) : sent!
  const ready = taskRanges(work.ready)
  const slots = Math.min(tasksThatMayLeave(departure), await slotsFor(context, request, ready))
  // The scheduler starts the first tasks next, so the last ones leave.
  const wanted = takeRanges(ready, Math.max(0, rangesSize(ready) - slots)).rest
  const tasks = wanted.length > 0 ? await hold(departure, wanted) : emptyRanges
  if (tasks.length === 0) return { tasks: 0, request }
  await lowerThrottle(departure, rangesSize(tasks))
  const notes = prepared && !isFixed && (await replace(departure, prepared))
  const defaulted = prepared ? defaultedLimits(prepared.options) : []
  await updateNative(context, work.job, {
    leave: { tasks: formatRanges(tasks), defaulted, ...notes },
  })
  return { tasks: rangesSize(tasks), request }
}

function throttleOf({ batch }: TravelPlan): number | undefined {
  const { array } = batch.options
  return array?.atOnce && array.atOnce < rangesSize(array.tasks) ? array.atOnce : undefined
}

/** The scheduler keeps one task of the array's limit. */
export function tasksThatMayLeave({ context, work, plan }: Omit<Departure, 'scheduler'>): number {
  const underLimit =
    (throttleOf(plan) ?? Infinity) - work.unfinishedAway - Math.max(1, work.running)
  // [MISS-4] All tasks of an untried script would otherwise be charged for the same miss.
  const isUntried =
    rangesSize(taskRanges(work.ready)) >= trialTasksMin &&
    plan.env['GRIDNODE_BATCH_CHECK'] !== 'off' &&
    !knownMisses(context, scriptKey(plan.batch))
  if (!isUntried) return underLimit
  if (!work.isSent && work.away === '') return Math.min(1, underLimit)
  const isChecking = context.terminal.nowEpochMs() - work.progressEpochMs < trialMsMax
  return work.unfinishedAway > 0 && isChecking ? 0 : underLimit
}

/** The scheduler does not count the tasks that run elsewhere. */
async function lowerThrottle(
  { context, scheduler, work, plan }: Departure,
  more: number,
): Promise<void> {
  const own = throttleOf(plan)
  if (own === undefined) return
  const { dialect, shell, signal } = scheduler
  const { held } = openNativeRecords(context)
  const set = own - work.unfinishedAway - more
  held.put(work.job, { ...held.get(work.job)!, throttle: { own, set } })
  await dialect.throttle!(shell, work.id, set, signal)
}

/** [NATIVE-10] */
async function requireMovable({ context, scheduler, work, plan }: Departure): Promise<void> {
  const { dialect, shell, signal } = scheduler
  if (openNativeRecords(context).jobs.get(work.job)?.isChanged) {
    throw failure('not_portable', 'it was changed in the scheduler after its submission')
  }
  if (throttleOf(plan) !== undefined && !dialect.throttle) {
    throw failure('not_portable', 'the array limits its concurrent tasks')
  }
  if (work.array && dialect.whyArraysStay) throw failure('not_portable', dialect.whyArraysStay)
  const dependent = await dialect.dependentOf?.(shell, work, signal)
  if (dependent === undefined) return
  const why = 'and the scheduler would not learn the outcome from another site'
  throw failure('not_portable', `job ${dependent} depends on it, ${why}`)
}

async function prepare({ context, plan }: Departure): Promise<PreparedBatch> {
  const { batch, env, cwd } = plan
  const silent = { ...context.terminal.err, write: async () => undefined }
  const terminal = { ...context.terminal, env, cwd, err: silent }
  // The scheduler has applied these, and its partitions are not queues of the daemon.
  const { dependencies: _, hold: __, begin: ___, queue: ____, ...options } = batch.options
  const array = options.array && { array: { ...options.array, atOnce: 0 } }
  return prepareBatch(
    { ...context, terminal },
    { ...batch, options: { ...options, ...array, place: 'remote' }, waits: true },
    { variables: plan.variables, check: requireNoWarning },
  )
}

/** No user is present who could read a warning, so it keeps the job at its home like an obstacle. */
function requireNoWarning({ draft }: JobShare): void {
  const [first] = draft.warnings
  if (first) throw failure('not_portable', obstacleText(draft, first))
}

function requestOf({ document, constraints }: PreparedBatch): Request {
  return { document: { ...document, script: '', args: [], environment: [] }, constraints }
}

async function slotsFor(context: Context, request: Request, ready: Ranges): Promise<number> {
  const job = unshape({ ...request.document, tasks: formatRanges(ready) })
  const constraints = unshape(request.constraints ?? {})
  const quote: QuoteResponse = await context
    .client()
    .call('POST /v1/quotes', { body: { job, wishes: constraints } })
  if (quote.plans.length === 0 && rangesSize(ready) === 1) return 0
  return quote.sites
    .filter(({ verdict, reason }) => verdict === 'bid' && reason === undefined)
    .reduce((sum, { slots = 0, tasksMax = Infinity }) => sum + Math.min(slots, tasksMax), 0)
}

/** Returns those of the tasks that are now held and have not started. */
async function hold(departure: Departure, wanted: Ranges): Promise<Ranges> {
  const { context, scheduler, work } = departure
  const { dialect, shell, signal, observeJobs } = scheduler
  const { job, id, user, array, taskIndices, submittedEpochMs } = work
  const inState = async (tasks: Ranges, states: readonly string[]): Promise<Ranges> => {
    const watched = [{ id, user, tasks, taskIndices, submittedEpochMs }]
    const [seen] = await observeJobs(scheduler, watched, { readsHistory: false, signal })
    let [left, found] = [tasks, emptyRanges]
    for (const row of seen!.rows) {
      const own = array && row.tasks !== '' ? commonRanges(left, taskRanges(row.tasks)) : left
      if (states.includes(row.state)) found = addRanges(found, own)
      left = subtractRanges(left, own)
    }
    return found
  }
  // The owner may have held the job since the daemon saw it.
  const tasks = await inState(wanted, ['ready', 'new'])
  if (tasks.length === 0) return tasks
  const { held } = openNativeRecords(context)
  const release = await openRecords(context.terminal).lock(placeholderLock)
  if (!release) return emptyRanges
  try {
    // A dependent job may have been submitted during the upload.
    await requireMovable(departure)
    const known = held.get(job)
    held.put(job, { ...known, id, array, taskIndices, tasks: addRanges(known?.tasks ?? [], tasks) })
  } finally {
    release()
  }
  const target = { id, taskIndices, tasks: array ? tasks : undefined }
  await dialect.control(shell, { ...target, verb: 'hold', signal: '' }, signal)
  const confirmed = await inState(tasks, ['held'])
  // The hold suffices if the scheduler rejects this.
  if (confirmed.length > 0)
    await dialect.defer?.(shell, { ...target, tasks: array ? confirmed : undefined }, true, signal)
  return confirmed
}

/** Stores the record for the copy-back, and returns the notes that replace the registered job. */
async function replace(
  { context, work, plan }: Departure,
  { record, listing, note, constraints, user, options, rescan }: PreparedBatch,
): Promise<{ readonly job: string; readonly alter?: string }> {
  const [row] = await rowsOf(context, [work.job])
  const { number, firstTaskNumber } = row ?? {}
  // Nothing was printed at submission, when the job was expected to get all variables.
  const omissions = [...(record.omissions ?? []), ...withheldLines(options, plan.env)]
  const own = { ...record, job: work.job, number, firstTaskNumber, umask: plan.umask, omissions }
  const records = openRecords(context.terminal)
  records.put(own, listing)
  records.scheduleRescan({ ...rescan, job: work.job }, false)
  const signing = { job: work.job, user, constraints, isSilent: true }
  const alter = await signedConstraints(context, signing)
  return { job: note, ...(alter !== undefined && { alter }) }
}

function defaultedLimits(options: JobOptions): DefaultedLimits {
  const { walltimeSeconds, memoryMib, memoryMibPerCore, chunks } = options
  const hasMemory = (memoryMib ?? memoryMibPerCore ?? chunks?.[0]?.memoryMib ?? 0) > 0
  return [
    ...(walltimeSeconds === undefined ? (['walltime'] as const) : []),
    ...(hasMemory ? [] : (['memory'] as const)),
  ]
}
