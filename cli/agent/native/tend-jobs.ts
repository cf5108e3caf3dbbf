// Looks after the user's jobs in the home's scheduler, from the user's background process: executes
// control commands, reports what the daemon cannot see, has copies of waiting tasks queued, lets them
// leave, and removes their placeholders.
//
// Invariant: each step can be repeated, and a job that has not left needs none of them in order to run.

import type { NativeJobs, NativeWork } from '../../../protocol/api/native/native-jobs.ts'
import {
  addRanges,
  commonRanges,
  formatRanges,
  rangesSize,
  rangesValues,
  subtractRanges,
  type Ranges,
} from '../../../protocol/base/ranges.ts'
import { isPendingRow, type NativeRow } from '../../../protocol/rules/jobs/native/native-job.ts'
import { sizeOf } from '../../../protocol/scripts/job-document.ts'
import type { Context } from '../../base/command.ts'
import { CommandFailure, isUnreachable, messageOf } from '../../base/failure.ts'
import { printable } from '../../base/output.ts'
import { userName } from '../../base/user-key.ts'
import { reviewDependents } from '../../compat/native/awaited-parents.ts'
import {
  openNativeRecords,
  type HeldTasks,
  type NativeRecords,
} from '../../compat/native/native-records.ts'
import { serveOutput, storeOutputs } from '../../compat/native/outputs.ts'
import { placeholderLock, unsuccessfulTasks } from '../../compat/native/parents-and-end.ts'
import { register } from '../../compat/native/registration.ts'
import { removeScript } from '../../compat/native/stored-script.ts'
import {
  asDetail,
  executeCommands,
  nativeJobs,
  openOwnerScheduler,
  updateNative,
  type OwnerScheduler,
} from '../../jobs/native/owner-scheduler.ts'
import { taskRanges } from '../../jobs/task-rows.ts'
import { rowsOf } from '../../results/open-jobs.ts'
import { expiredJobs, openRecords } from '../../results/records.ts'
import { markDiscardedRun } from '../../results/write-streams.ts'
import type { Companion } from '../run-agent.ts'
import {
  depart,
  isTooEarly,
  queuedMsMax,
  tasksThatMayLeave,
  unmodifiableText,
  unplacedMsMax,
  withHolds,
  type Request,
} from './departure.ts'
import { leaveForCopy, reviewCopies } from './queue-copies.ts'

const pauseMsMin = 1_000
const pauseMsMax = 3_000
/** [NATIVE-12] A task that starts within this time is not worth a snapshot. */
const copyAfterMs = 10_000
const retryMsMin = 15_000
const retryMsMax = 10 * 60_000
const hiddenPollMs = 10_000
const startsPollMs = 10_000
/** Longer than the delay with which schedulers write their accounting. */
const missingMsMax = 60_000
/** After these failures, the next attempt may succeed. */
const passingCodes = ['unreachable', 'busy', 'inputs_changed', 'conflict', 'state', 'spool_full']

interface Attempts {
  dueEpochMs: number
  pauseMs: number
  request?: Request
  missingEpochMs?: number | undefined
  /** The earliest times of the next request for copies, and of the next check of the queued ones. */
  copyEpochMs?: number
  reviewEpochMs?: number
  /** The tasks that have been queued at other sites since this time. */
  queued?: { readonly tasks: Ranges; readonly epochMs: number }
}

interface Tending {
  readonly context: Context
  readonly records: NativeRecords
  readonly attempts: Map<string, Attempts>
  hiddenDueEpochMs: number
  startsDueEpochMs: number
}

export function nativeCompanion(context: Context): Companion {
  const records = openNativeRecords(context)
  const tending: Tending = {
    context,
    records,
    attempts: new Map(),
    hiddenDueEpochMs: 0,
    startsDueEpochMs: 0,
  }
  const isNeeded = (): boolean => records.jobs.keys().length + records.held.keys().length > 0
  /** A failure is retried in the next round. The state of each job says what is outstanding. */
  const repeat = async (step: () => Promise<void>, signal: AbortSignal): Promise<void> => {
    for (let pauseMs = pauseMsMin; !signal.aborted; pauseMs = Math.min(pauseMsMax, pauseMs * 1.1)) {
      if (isNeeded()) await step().catch(() => undefined)
      await context.terminal.sleep(pauseMs, signal).catch(() => undefined)
    }
  }
  return {
    isNeeded,
    // A large snapshot must not delay a cancellation, or a copy that occupies cores.
    run: async (signal) =>
      void (await Promise.all([
        repeat(() => control(tending), signal),
        repeat(async () => {
          while (!signal.aborted) await serveOutput(context, signal)
        }, signal),
        repeat(() => serveGates(tending), signal),
        repeat(() => takeAllBack(tending), signal),
        repeat(() => exclusively(context, 'departures', () => move(tending)), signal),
      ])),
  }
}

/** Each login node has a background process. */
async function exclusively(
  context: Context,
  name: string,
  step: () => Promise<void>,
): Promise<void> {
  const release = await openRecords(context.terminal).lock(name)
  if (release) await step().finally(release)
}

async function control(tending: Tending): Promise<void> {
  const { context } = tending
  const { scheduler, work } = await nativeJobs(context)
  if (work.some(({ commands }) => commands.length > 0)) await executeCommands(context)
  const hidden = work.filter(({ isHidden }) => isHidden)
  const now = context.terminal.nowEpochMs()
  if (hidden.length === 0 || now < tending.hiddenDueEpochMs) return
  tending.hiddenDueEpochMs = now + hiddenPollMs
  await reportHidden(tending, await openOwnerScheduler(context, scheduler), hidden)
}

/** [NATIVE-2] The owner sees all of their jobs, so a task that stays missing is gone. */
async function reportHidden(
  tending: Tending,
  scheduler: OwnerScheduler,
  hidden: readonly NativeWork[],
): Promise<void> {
  const { context } = tending
  const watched = hidden.map((work) => ({
    ...work,
    tasks: addRanges(taskRanges(work.here), taskRanges(work.away)),
  }))
  const options = { readsHistory: true, signal: scheduler.signal }
  const all = await scheduler.observeJobs(scheduler, watched, options)
  const now = context.terminal.nowEpochMs()
  for (const [at, { job }] of hidden.entries()) {
    const { rows, missing } = all[at]!
    const known = attemptsOf(tending, job)
    known.missingEpochMs = missing.length > 0 ? (known.missingEpochMs ?? now) : undefined
    const gone: NativeRow[] =
      now - (known.missingEpochMs ?? now) >= missingMsMax
        ? [{ tasks: formatRanges(missing), state: 'gone' }]
        : []
    await updateNative(context, job, { rows: [...rows, ...gone] })
  }
}

function attemptsOf({ attempts }: Tending, job: string): Attempts {
  const known = attempts.get(job) ?? { dueEpochMs: 0, pauseMs: retryMsMin }
  attempts.set(job, known)
  return known
}

async function move(tending: Tending): Promise<void> {
  const { context, records } = tending
  // A job that is submitted between these two calls must not look finished.
  const known = records.jobs.keys()
  const listed = await nativeJobs(context)
  const open = new Set(listed.open)
  for (const job of known.filter((one) => !open.has(one))) await close(tending, job)
  await reviewDependents(context, listed.scheduler)
  const held = records.held.keys()
  if (held.length === 0 && listed.work.every(({ ready }) => ready === '')) return
  const scheduler = await openOwnerScheduler(context, listed.scheduler)
  for (const job of held) {
    const tasks = records.held.get(job)
    if (!tasks) records.held.remove(job)
    else if (!open.has(job))
      await exclusively(context, placeholderLock, () => settle(tending, scheduler, job, tasks))
  }
  await departAll(tending, scheduler, listed)
  await copyAll(tending, scheduler, listed)
  await noteStarts(tending, scheduler, listed.work)
}

/** [NATIVE-13] */
async function serveGates(tending: Tending): Promise<void> {
  const { context, records } = tending
  if (records.snapshots.keys().length === 0) return
  const listed = await nativeJobs(context)
  for (const work of listed.work.filter(({ copies }) => copies.atGate !== '')) {
    const plan = records.jobs.get(work.job)?.plan
    if (!plan) continue
    const scheduler = await openOwnerScheduler(context, listed.scheduler)
    await leaveForCopy({ context, scheduler, work, plan }).catch((error: unknown) =>
      noteFailure(tending, work.job, error),
    )
  }
}

/** [NATIVE-12] */
async function copyAll(
  tending: Tending,
  scheduler: OwnerScheduler,
  listed: NativeJobs,
): Promise<void> {
  const { context, records } = tending
  const { terminal } = context
  const needsReview = ({ job, copies }: NativeWork): boolean => {
    if (copies.atGate !== '' || !(copies.isDue || copies.isQueued)) return false
    const [known, now] = [attemptsOf(tending, job), terminal.nowEpochMs()]
    known.copyEpochMs ??= now + copyAfterMs
    if (now < known.copyEpochMs) return false
    return copies.isDue || now >= (known.reviewEpochMs ?? 0) || !!records.jobs.get(job)?.isChanged
  }
  const roundEndEpochMs = terminal.nowEpochMs() + unplacedMsMax
  for (const { job } of listed.work.filter(needsReview)) {
    const now = terminal.nowEpochMs()
    if (now > roundEndEpochMs) return
    // The job may have started or left during the uploads of others.
    const work = (await nativeJobs(context)).work.find((one) => one.job === job)
    const plan = records.jobs.get(job)?.plan
    if (!work || !plan || isTooEarly(plan, now) || !needsReview(work)) continue
    if (tasksThatMayLeave({ context, work, plan }) <= 0) continue
    const known = attemptsOf(tending, job)
    const waitedMs = now - known.copyEpochMs!
    known.reviewEpochMs = now + Math.min(retryMsMax, retryMsMin + waitedMs)
    await reviewCopies({ context, scheduler, work, plan }).catch((error: unknown) => {
      known.copyEpochMs = now + known.pauseMs
      return noteFailure(tending, job, error)
    })
  }
}

/** Keeps the job at its home, unless a later attempt may succeed. */
async function noteFailure(tending: Tending, job: string, error: unknown): Promise<void> {
  postpone(tending, job)
  if (!(error instanceof CommandFailure) || passingCodes.includes(error.code)) return
  await updateNative(tending.context, job, { stays: asDetail(error.message) })
}

/** [NATIVE-7] To the scheduler, a placeholder never starts. */
async function noteStarts(
  tending: Tending,
  { dialect, shell, signal }: OwnerScheduler,
  all: readonly NativeWork[],
): Promise<void> {
  const { context } = tending
  const now = context.terminal.nowEpochMs()
  const away = all.filter((work) => work.away !== '' && work.waiting === '')
  if (away.length === 0 || now < tending.startsDueEpochMs) return
  tending.startsDueEpochMs = now + startsPollMs
  const minutesSinceStart = async (id: number): Promise<number | undefined> => {
    const job = away.find((work) => work.id === id)?.job
    const [row] = job === undefined ? [] : await rowsOf(context, [job])
    const starts = row?.taskRows.flatMap(({ startedEpochMs }) => startedEpochMs ?? []) ?? []
    if (starts.length < rangesSize(taskRanges(row?.taskIndices ?? '0'))) return undefined
    return Math.max(0, now - starts.reduce((a, b) => Math.max(a, b))) / 60_000
  }
  await dialect.noteStarts?.(shell, userName(context.terminal), minutesSinceStart, signal)
}

/** Handles a job that the daemon does not list as unfinished. */
async function close({ context, records, attempts }: Tending, job: string): Promise<void> {
  const record = records.jobs.get(job)
  attempts.delete(job)
  if (!record?.registration) {
    const [row] = await rowsOf(context, [job])
    if (row && row.endedEpochMs === undefined) return
    // The output stays in its files if the daemon has no space for it.
    if (row) await storeOutputs(context, row).catch(unlessRefused)
    // A job that the daemon has lost may still need its script.
    if (row) removeScript(record?.scriptPath)
    if (row) records.awaiting.remove(job)
    records.snapshots.remove(job)
    records.settings.remove(job)
    return records.jobs.remove(job)
  }
  await register(context, job, record).catch((error: unknown) => {
    if (isUnreachable(error)) throw error
    const why = printable(messageOf(error))
    const text = `gridnode: job ${record.registration!.id} is not known to gridnode: ${why}\n`
    openRecords(context.terminal).addNotes(expiredJobs, text)
  })
}

function unlessRefused(error: unknown): void {
  if (!(error instanceof CommandFailure) || error.code === 'unreachable') throw error
}

async function takeAllBack(tending: Tending): Promise<void> {
  const { context, records } = tending
  if (records.held.keys().length === 0) return
  await withHolds(context, async () => {
    const listed = await nativeJobs(context)
    const scheduler = await openOwnerScheduler(context, listed.scheduler)
    const open = new Set(listed.open)
    for (const job of records.held.keys().filter((one) => open.has(one))) {
      const held = records.held.get(job)
      const work = listed.work.find((one) => one.job === job)
      if (work) await recallStalled(tending, work)
      if (held) await takeBack(tending, scheduler, { job, held, work })
    }
  })
}

/** [NATIVE-5] Only this process can release a task at its home, so it also decides on the return. */
async function recallStalled(tending: Tending, { job, queuedAway }: NativeWork): Promise<void> {
  const known = attemptsOf(tending, job)
  const now = tending.context.terminal.nowEpochMs()
  const still = commonRanges(known.queued?.tasks ?? [], taskRanges(queuedAway))
  if (still.length > 0 && now - known.queued!.epochMs < queuedMsMax) return
  known.queued = { tasks: taskRanges(queuedAway), epochMs: now }
  if (still.length === 0) return
  postpone(tending, job)
  await updateNative(tending.context, job, { stalled: formatRanges(still) })
}

/** [NATIVE-5] Releases the placeholders of tasks that the daemon does not have, or has returned. */
async function takeBack(
  tending: Tending,
  scheduler: OwnerScheduler,
  {
    job,
    held,
    work,
  }: { readonly job: string; readonly held: HeldTasks; readonly work: NativeWork | undefined },
): Promise<void> {
  const { context, records } = tending
  const { dialect, shell, signal } = scheduler
  if (work?.waiting && context.terminal.nowEpochMs() - work.progressEpochMs > unplacedMsMax) {
    postpone(tending, job)
    return updateNative(context, job, { recall: 1 })
  }
  const set = held.throttle && held.throttle.own - (work?.unfinishedAway ?? 0)
  if (set !== undefined && set !== held.throttle!.set) {
    await dialect.throttle!(shell, held.id, set, signal)
    return records.held.put(job, { ...held, throttle: { ...held.throttle!, set } })
  }
  const back = subtractRanges(held.tasks, taskRanges(work?.away ?? ''))
  if (back.length === 0) return
  // An output file that cannot be written must not keep the task held.
  await markDiscardedRuns(context, job, back).catch(() => undefined)
  const target = { ...held, tasks: held.array ? back : undefined }
  const stillDeferred = await dialect.defer?.(shell, target, false, signal)
  const stillHeld = await dialect.control(shell, { ...target, verb: 'release', signal: '' }, signal)
  const error = stillHeld ?? stillDeferred
  if (error !== undefined) {
    await noteUnreleased(context, scheduler, { job, held: { ...held, tasks: back }, error })
  }
  const tasks = subtractRanges(held.tasks, back)
  if (tasks.length > 0) records.held.put(job, { ...held, tasks })
  else records.held.remove(job)
}

/** A scheduler that forbids users to modify their jobs has also refused the hold. */
async function noteUnreleased(
  context: Context,
  scheduler: OwnerScheduler,
  { job, held, error }: { readonly job: string; readonly held: HeldTasks; readonly error: string },
): Promise<void> {
  const watched = { ...held, user: userName(context.terminal), submittedEpochMs: 0 }
  const options = { readsHistory: false, signal: scheduler.signal }
  const [seen] = await scheduler.observeJobs(scheduler, [watched], options)
  const pending = seen!.rows
    .filter(isPendingRow)
    .filter(({ tasks }) => tasks === '' || commonRanges(taskRanges(tasks), held.tasks).length > 0)
  if (pending.length === 0) return
  const stays = asDetail(unmodifiableText(error))
  await updateNative(context, job, { stays })
  if (pending.every(({ state }) => state === 'ready' || state === 'new')) return
  const text = `gridnode: job ${held.id} is held, and cannot be released: ${printable(error)}\n`
  openRecords(context.terminal).addNotes(expiredJobs, text)
}

async function markDiscardedRuns(context: Context, job: string, tasks: Ranges): Promise<void> {
  const records = openRecords(context.terminal)
  const record = records.get(job)
  const [row] = record ? await rowsOf(context, [job]) : []
  if (!record || !row) return
  for (const task of rangesValues(tasks)) await markDiscardedRun(records, { record, row, task })
}

/** [NATIVE-7] A dependent job may start only after the results have been copied back. */
async function settle(
  tending: Tending,
  scheduler: OwnerScheduler,
  job: string,
  held: HeldTasks,
): Promise<void> {
  const { context, records } = tending
  if (openRecords(context.terminal).get(job)?.whole === false) return
  const [row] = await rowsOf(context, [job])
  // The daemon has purged the job, so its ID may belong to another one by now.
  if (!row) return records.held.remove(job)
  const { dialect, shell, signal } = scheduler
  const finished = {
    ...held,
    user: userName(context.terminal),
    tasks: held.array ? held.tasks : undefined,
    unsuccessful: unsuccessfulTasks(row),
  }
  const dependent = await dialect.dependentOf?.(shell, finished, signal)
  if (dependent === undefined) await dialect.settle(shell, finished, signal)
  else {
    // [NATIVE-10] Cancelling the placeholder could delete that job, or start it wrongly.
    const text =
      `gridnode: job ${held.id} has ended at another site, but job ${dependent} still waits for ` +
      `it; submit that job again, and cancel both with the scheduler's own command\n`
    openRecords(context.terminal).addNotes(expiredJobs, text)
  }
  records.held.remove(job)
}

async function departAll(
  tending: Tending,
  scheduler: OwnerScheduler,
  { work: all }: NativeJobs,
): Promise<void> {
  const { context, records } = tending
  const { terminal } = context
  const due = all.filter(
    ({ job, ready, waiting, commands }) =>
      ready !== '' &&
      waiting === '' &&
      commands.length === 0 &&
      attemptsOf(tending, job).dueEpochMs <= terminal.nowEpochMs(),
  )
  if (due.length === 0) return
  const offers = await context.client().call('GET /v1/offers')
  const others = offers.filter(({ own, frozen }) => !own && !frozen)
  let coresFree = others.reduce((sum, offer) => sum + offer.coresFree, 0)
  const roundEndEpochMs = terminal.nowEpochMs() + unplacedMsMax
  for (const work of due) {
    if (coresFree <= 0 || terminal.nowEpochMs() > roundEndEpochMs) return
    const usable = others.filter(
      (one) => one.coresFree > 0 && !work.uncertainSites.includes(one.site),
    )
    const plan = usable.length > 0 && records.jobs.get(work.job)?.plan
    if (!plan || isTooEarly(plan, terminal.nowEpochMs())) continue
    if (tasksThatMayLeave({ context, work, plan }) <= 0) continue
    const { cores } = sizeOf(plan.batch.options)
    if (!usable.some((offer) => offer.coresFree >= cores)) continue
    const known = attemptsOf(tending, work.job)
    try {
      const { tasks, request } = await depart({ context, scheduler, work, plan }, known.request)
      known.request = request
      coresFree -= tasks * cores
      if (tasks === 0) postpone(tending, work.job)
      else await awaitAward(context, work.job)
    } catch (error) {
      await noteFailure(tending, work.job, error)
    }
  }
}

function postpone(tending: Tending, job: string): void {
  const known = attemptsOf(tending, job)
  known.dueEpochMs = tending.context.terminal.nowEpochMs() + known.pauseMs
  known.pauseMs = Math.min(retryMsMax, known.pauseMs * 2)
}

/** Until then, the next quote would count the same slots again. */
async function awaitAward(context: Context, job: string): Promise<void> {
  for (let pauseMs = 50; pauseMs < 3_000; pauseMs *= 2) {
    await context.terminal.sleep(pauseMs)
    const [row] = await rowsOf(context, [job])
    if (!row?.waiting) return
  }
}
