// [MISS-2] Checks the lookups of the user's running and failed tasks, and has a task run again if it
// lacked a file. The copy-back validates those that have succeeded.

import type { BatchRow, TaskLookups, TreeListing } from '../../../protocol/api/batch.ts'
import { rangesHave } from '../../../protocol/base/ranges.ts'
import { minuteMs } from '../../../protocol/base/units.ts'
import { isComplete } from '../../../protocol/rules/jobs/data/lookups.ts'
import type { Context } from '../../base/command.ts'
import { updateNative } from '../../jobs/native/owner-scheduler.ts'
import { reportStay } from '../../jobs/stay-causes.ts'
import { taskRanges } from '../../jobs/task-rows.ts'
import { findMisses, missText, type SentJob } from '../../results/check/misses/find-misses.ts'
import { openedInputs, rememberMisses } from '../../results/check/misses/memory.ts'
import { missCause } from '../../results/check/misses/miss-cause.ts'
import { noteCost } from '../../results/check/misses/recorder-cost.ts'
import { sendMissed } from '../../results/check/misses/repair.ts'
import {
  currentOutputs,
  requestRerun,
  runningPerJob,
  unlessRefused,
} from '../../results/check/validation/abort-run.ts'
import { verdictSoFar } from '../../results/check/validation/review-run.ts'
import { earliest } from '../../results/follow-streams.ts'
import { openRecords, type JobRecord, type Records } from '../../results/records.ts'
import { mergeTaskOf } from '../../results/task-results.ts'
import { markDiscardedRun } from '../../results/write-streams.ts'
import { withKnownLinks } from '../../submit/local-paths.ts'
import { openPathRules } from '../../submit/share/path-rules.ts'
import type { Round, TaskWork } from '../duty.ts'

interface Watch {
  readonly row: BatchRow
  readonly task: number
  readonly isFinished: boolean
  readonly dueEpochMs: number
  readonly pauseMs: number
  /** [OUTSIDE-4] When to ask next whether it waits before its first connection. */
  readonly probeEpochMs?: number
  /** The last check has found a miss. */
  readonly isSuspect?: boolean
  /** The number of consecutive checks that could not be completed. */
  readonly failures?: number
}

interface RecordedJob extends SentJob {
  readonly record: JobRecord
  /** By job: the inputs from its last repair. */
  readonly repairs: Map<string, TreeListing>
}

const roundMs = 100
const finishedPerRound = 256
const runningPerRound = 1
const probesPerRound = 2
/** Most programs open their inputs at the start, so the pause between two checks of a task grows. */
const pauseMsMin = 5_000
const pauseMsMax = 5 * minuteMs
/** Other jobs may keep changing the files of a directory, so that it can never be sent. */
const failuresMax = 2

export function openChecks(context: Context): TaskWork {
  const { terminal } = context
  const records = openRecords(terminal)
  let watches = new Map<string, Watch>()
  const repairs = new Map<string, TreeListing>()
  const discarded = new Map<string, Watch>()
  let nextEpochMs = 0
  // While a run is still followed, its output would be written again after the mark.
  const markEnded = async (): Promise<void> => {
    for (const [key, { row, task }] of discarded) {
      const record = !watches.has(key) && discarded.delete(key) && records.get(row.job)
      if (record) await markDiscardedRun(records, { record, row, task })
    }
  }
  const poll = async (round: Round): Promise<void> => {
    await markEnded()
    await probe(context, () => watches)
    const now = terminal.nowEpochMs()
    const due = [...watches]
      .filter(([, { dueEpochMs }]) => dueEpochMs <= now)
      .toSorted(([, a], [, b]) => a.dueEpochMs - b.dueEpochMs)
    const jobs = new Map<string, RecordedJob | undefined>()
    for (const [key, watch] of [
      ...due.filter(([, one]) => one.isFinished).slice(0, finishedPerRound),
      ...due.filter(([, one]) => !one.isFinished).slice(0, runningPerRound),
    ]) {
      const { job } = watch.row
      if (!jobs.has(job)) jobs.set(job, recordedJob(context, job, repairs))
      // A failure is retried, until the daemon stops waiting for the check.
      const subject = 'checking for missed files'
      const outcome = await check(context, watch, jobs.get(job)).then(
        (found) => (round.succeeded(subject), found),
        (error: unknown) => (round.failed(subject, error), 'failed' as const),
      )
      const isSuspect = outcome === 'suspect' || outcome === 'failed'
      const failures = outcome === 'failed' ? (watch.failures ?? 0) + 1 : 0
      if (outcome === 'repeated') discarded.set(key, watch)
      const isSettled = outcome === 'repeated' || outcome === 'refused'
      const grownMs = isSettled ? pauseMsMax : Math.min(pauseMsMax, 2 * watch.pauseMs)
      const pauseMs = isSuspect ? pauseMsMin : grownMs
      const dueEpochMs = terminal.nowEpochMs() + pauseMs
      if (watches.has(key)) watches.set(key, { ...watch, isSuspect, failures, pauseMs, dueEpochMs })
    }
    await markEnded()
    nextEpochMs = terminal.nowEpochMs() + roundMs
  }
  return {
    poll,
    dueEpochMs: () =>
      [...discarded.keys()].some((key) => !watches.has(key))
        ? 0
        : Math.max(nextEpochMs, earliest([...probesOf(watches), ...watches.values()])),
    track(rows) {
      watches = watchesOf(rows, { records, watches, now: terminal.nowEpochMs() })
      for (const job of repairs.keys())
        if (!rows.some((row) => row.job === job)) repairs.delete(job)
    },
  }
}

function probesOf(watches: ReadonlyMap<string, Watch>) {
  return [...watches]
    .filter(([, { row, isFinished }]) => row.hasNetwork && !isFinished)
    .map(([key, watch]) => ({ key, watch, dueEpochMs: watch.probeEpochMs ?? 0 }))
}

/** [OUTSIDE-4] Makes the check of a task due if it waits. Asking costs far less than a check. */
async function probe(context: Context, current: () => Map<string, Watch>): Promise<void> {
  const due = probesOf(current())
    .filter(({ dueEpochMs }) => dueEpochMs <= context.terminal.nowEpochMs())
    .toSorted((a, b) => a.dueEpochMs - b.dueEpochMs)
  for (const { key, watch } of due.slice(0, probesPerRound)) {
    const answer = await lookupsOf(context, watch, { brief: 1 }).catch(() => undefined)
    const [known, now] = [current().get(key), context.terminal.nowEpochMs()]
    if (!known) continue
    // A suspected miss must last until the next check.
    const dueEpochMs = Math.min(
      known.dueEpochMs,
      answer?.isWaiting && !known.isSuspect ? now : Infinity,
    )
    current().set(key, { ...known, probeEpochMs: now + pauseMsMin, dueEpochMs })
  }
}

function watchesOf(
  rows: readonly BatchRow[],
  { records, watches, now }: { records: Records; watches: ReadonlyMap<string, Watch>; now: number },
): Map<string, Watch> {
  const all = rows.flatMap((row) => {
    const unchecked = taskRanges(row.unchecked ?? '')
    // The copy-back reports on these.
    const uncommitted = taskRanges(row.uncommitted ?? '')
    const running = row.taskRows.filter(({ state, inPlace }) => state === 'running' && !inPlace)
    const isWatched = running.length > 0 && records.get(row.job)?.snapshot !== undefined
    return [
      ...row.taskRows.filter(
        ({ task }) => rangesHave(unchecked, task) && !rangesHave(uncommitted, task),
      ),
      ...running.slice(0, isWatched ? (row.hasNetwork ? Infinity : runningPerJob) : 0),
    ].map(({ task, state, startedEpochMs }) => {
      const [key, isFinished] = [
        `${row.job} ${task} ${state} ${startedEpochMs}`,
        state !== 'running',
      ]
      const first = { dueEpochMs: isFinished ? now : now + pauseMsMin, pauseMs: pauseMsMin }
      return [key, { ...first, ...watches.get(key), row, task, isFinished }] as const
    })
  })
  return new Map(all)
}

function recordedJob(
  { terminal }: Context,
  job: string,
  repairs: RecordedJob['repairs'],
): RecordedJob | undefined {
  const records = openRecords(terminal)
  const record = records.get(job)
  if (!record?.snapshot || record.whole) return undefined
  const rules = openPathRules(record.top ?? record.root, terminal)
  return { record, sent: records.listing(job), rules, repairs }
}

async function check(
  context: Context,
  watch: Watch,
  job: RecordedJob | undefined,
): Promise<'clean' | 'suspect' | 'repeated' | 'refused'> {
  const { row, task, isFinished, isSuspect, failures = 0 } = watch
  const lookups = job && (await lookupsOf(context, watch))
  const { startedEpochMs } = row.taskRows.find((one) => one.task === task)!
  const start = { startedEpochMs }
  const misses = lookups ? withKnownLinks(() => findMisses(lookups, { ...job, ...start })) : []
  const one = job && { ...job, row, task, crowded: new Set<string>(), receivesOutput: () => false }
  const verdict =
    one &&
    lookups &&
    (await verdictSoFar(mergeTaskOf(context, one), one, lookups, !isFinished && !lookups.isWaiting))
  const isInvalid = misses.length > 0 || verdict !== undefined
  // A running task may be about to create what it has not found, so its miss must last.
  const isDecided = isFinished || (isSuspect && isInvalid)
  const key = job?.record.snapshot?.key
  if (key !== undefined && lookups?.entries.length && (isDecided || misses.length === 0))
    rememberMisses(context, key, misses, { opened: openedInputs(lookups.entries, job!) })
  if (!isDecided && !isInvalid && lookups?.isWaiting && isComplete(lookups.entries))
    await updateNative(context, row.job, { checked: { task, may_connect: 1 } })
  if (!isDecided) return isInvalid ? 'suspect' : 'clean'
  const rerun = async (text: string, isSent = false) =>
    (await requestRerun(context, watch, { text, isSent })) ? 'repeated' : 'refused'
  const slowdown = job && lookups?.isTimedOut && noteCost(context, { ...watch, ...job }, lookups)
  if (job?.record.snapshot?.hasHome && slowdown && slowdown.hasTimedOut && misses.length === 0)
    return rerun(slowdown.text)
  if (!job || !lookups || !isInvalid) {
    await updateNative(context, row.job, { checked: { task } })
    return 'clean'
  }
  // Newer files would not provide a variable.
  if (misses.length === 0 && (job.record.snapshot?.hasHome || verdict!.code === 'withheld'))
    return rerun(verdict!.text)
  const inputs = await sendMissed(context, job.record, {
    misses,
    missesWith: (given) => findMisses({ ...lookups, given }, { ...job, ...start }),
    repaired: verdict ? undefined : job.repairs.get(row.job),
    outputs: currentOutputs({ ...watch, record: job.record }),
  }).catch(failures < failuresMax ? unlessRefused : () => undefined)
  if (inputs) job.repairs.set(row.job, inputs)
  const isSent = inputs !== undefined
  const text = misses[0] ? missText(misses, job, { advises: !isSent }) : verdict!.text
  if (!isSent && misses[0]) await reportStay(context, row.job, missCause(misses, job))
  // The copy-back reports the miss of a task that does not run again.
  return rerun(text, isSent)
}

/** The copy-back reports results that the daemon cannot read. */
function lookupsOf(
  { client }: Context,
  { row, task }: Watch,
  query: { readonly brief?: 1 } = {},
): Promise<TaskLookups | undefined> {
  return client()
    .call('GET /v1/jobs/:id/lookups', { id: row.job, query: { task, ...query } })
    .catch(unlessRefused)
}
