// [NATIVE-4] Sends tasks that wait in the home's scheduler to sites that can start them now. The
// snapshot is taken at that moment, so the job sees its files as they are when it starts.
//
// Invariant: the daemon gets a task only after the scheduler has confirmed that it is held.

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
import { newMsMax } from '../../../protocol/rules/jobs/native/native-job.ts'
import type { JobChange } from '../../../protocol/rules/jobs/request.ts'
import type { Context } from '../../base/command.ts'
import { failure } from '../../base/failure.ts'
import type { PreparedBatch } from '../../compat/batch/submission.ts'
import { knownMisses, scriptKey } from '../../compat/missed-files/memory.ts'
import { openNativeRecords, type TravelPlan } from '../../compat/native/native-records.ts'
import { placeholderLock } from '../../compat/native/parents-and-end.ts'
import { nativeJobs, updateNative, type OwnerScheduler } from '../../jobs/native/owner-scheduler.ts'
import { taskRanges } from '../../jobs/task-rows.ts'
import { openRecords } from '../../results/records.ts'
import { adoptSnapshot, storeSnapshot, uploadJob, type PlannedJob } from './snapshot.ts'

export interface Departure extends PlannedJob {
  readonly scheduler: OwnerScheduler
}

/** [NATIVE-5] An auction takes a few seconds. */
export const unplacedMsMax = 20_000
/** [NATIVE-5] Longer than two backfill cycles of Slurm. */
export const queuedMsMax = 75_000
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
  const prepared = work.isSent && sent ? undefined : await uploadJob(departure)
  const request = prepared ? requestOf(prepared) : sent!
  const ready = taskRanges(work.ready)
  const slots = Math.min(tasksThatMayLeave(departure), await slotsFor(departure, request, ready))
  // The scheduler starts the first tasks next, so the last ones leave.
  const wanted = takeRanges(ready, Math.max(0, rangesSize(ready) - slots)).rest
  if (wanted.length === 0) return { tasks: 0, request }
  const left = await withHolds(context, async () => {
    // A task may have left for its copy during the upload.
    const current = (await nativeJobs(context)).work.find(({ job }) => job === work.job)
    if (current?.away !== work.away || current.isSent !== work.isSent) return 0
    const tasks = await hold(departure, wanted)
    if (tasks.length === 0) return 0
    const stored = work.isSent ? undefined : await storeSnapshot(departure, prepared!)
    if (stored) adoptSnapshot(context, stored.snapshot)
    await updateNative(context, work.job, {
      leave: { tasks: formatRanges(tasks), ...stored?.notes },
    })
    return rangesSize(tasks)
  })
  return { tasks: left ?? 0, request }
}

/**
 * Excludes the release of a task between its hold and the report to the daemon. Returns undefined
 * after a timeout.
 */
export async function withHolds<Result>(
  context: Context,
  step: () => Promise<Result>,
): Promise<Result | undefined> {
  const release = await openRecords(context.terminal).lock('holds')
  return release && step().finally(release)
}

/** Grid Engine lists a task before its begin time like one that waits for resources. */
export function isTooEarly({ beginEpochMs }: TravelPlan, nowEpochMs: number): boolean {
  return nowEpochMs < beginEpochMs + newMsMax
}

function throttleOf({ batch }: TravelPlan): number | undefined {
  const { array } = batch.options
  return array?.atOnce && array.atOnce < rangesSize(array.tasks) ? array.atOnce : undefined
}

/** The scheduler keeps one task of the array's limit. */
export function tasksThatMayLeave({ context, work, plan }: PlannedJob): number {
  const underLimit =
    (throttleOf(plan) ?? Infinity) - work.unfinishedAway - Math.max(1, work.running)
  // [MISS-4] All tasks of an untried script would otherwise be charged for the same miss.
  const isUntried =
    rangesSize(taskRanges(work.ready)) >= trialTasksMin &&
    plan.env['GRIDNODE_BATCH_CHECK'] !== 'off' &&
    !knownMisses(context, scriptKey(plan.batch))
  if (!isUntried) return underLimit
  if (!work.isSent) return Math.min(1, underLimit)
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
export async function requireMovable(departure: Departure): Promise<void> {
  const { scheduler, work, plan } = departure
  const { dialect, shell, signal } = scheduler
  if (await isChanged(departure)) {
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

/** gridnode's commands mark a job that they change. The scheduler's own do not. */
async function isChanged({ context, scheduler, work }: Departure): Promise<boolean> {
  const { dialect, shell, signal } = scheduler
  const { jobs, settings } = openNativeRecords(context)
  if (jobs.get(work.job)?.isChanged) return true
  const current = [...new Set(await dialect.settings?.(shell, work, signal))]
  const first = settings.get(work.job)
  if (!first && current.length > 0) settings.put(work.job, current)
  return first !== undefined && current.some((one) => !first.includes(one))
}

export function requestOf({ document, constraints }: PreparedBatch): Request {
  return { document: { ...document, script: '', args: [], environment: [] }, constraints }
}

async function slotsFor(departure: Departure, request: Request, ready: Ranges): Promise<number> {
  const quote = await quoteFor(departure, request, ready)
  if (quote.plans.length === 0 && rangesSize(ready) === 1) return 0
  return freeSlots(quote, departure.work.uncertainSites)
}

/** @throws CommandFailure `not_portable` if every other site lacks the job's software */
export async function quoteFor(
  { context, plan }: PlannedJob,
  request: Request,
  tasks: Ranges,
): Promise<QuoteResponse> {
  const job = unshape({ ...request.document, tasks: formatRanges(tasks) })
  const body = { job, wishes: unshape(request.constraints ?? {}) }
  const quote = await context.client().call('POST /v1/quotes', { body })
  const { site: home } = await context.client().call('GET /v1/info')
  const others = quote.sites.filter(({ site }) => site !== home)
  // The owner's own requirement may refer to free cores or prices, which change.
  const isLasting =
    !plan.batch.options.requirements?.length &&
    !quote.unnamed &&
    others.length > 0 &&
    others.every(({ verdict, reason }) => verdict === 'unfit' && reason === 'requirements')
  if (isLasting) throw failure('not_portable', `no other site can run it${siteDetails(others)}`)
  return quote
}

/** Returns the responses of the first sites in parentheses, or '' if there is none. */
export function siteDetails(sites: QuoteResponse['sites']): string {
  const details = sites.slice(0, 3).map(({ site, detail }) => `${site}: ${detail ?? 'busy'}`)
  return details.length === 0 ? '' : ` (${details.join('; ')})`
}

export function freeSlots({ sites }: QuoteResponse, excluded: readonly string[] = []): number {
  return sites
    .filter(({ verdict, reason }) => verdict === 'bid' && reason === undefined)
    .filter(({ site }) => !excluded.includes(site))
    .reduce((sum, { slots = 0, tasksMax = Infinity }) => sum + Math.min(slots, tasksMax), 0)
}

/** Slurm repeats the cause in the lines after the first. */
export function unmodifiableText(refusal: string): string {
  return `the scheduler does not let its owner modify it: ${refusal.split('\n', 1)[0]}`
}

/** Returns those of the tasks that are now held and have not started. Call it in `withHolds`. */
export async function hold(departure: Departure, wanted: Ranges): Promise<Ranges> {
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
  if (confirmed.length === 0) return confirmed
  const deferred = { ...target, tasks: array ? confirmed : undefined }
  const refusal = await dialect.defer?.(shell, deferred, true, signal)
  // Such a scheduler would not let the owner release the job's dependents either [NATIVE-7].
  if (refusal !== undefined) {
    throw failure('not_portable', unmodifiableText(refusal))
  }
  await lowerThrottle(departure, rangesSize(confirmed))
  return confirmed
}
