// [MISS-2] Checks the lookups of tasks at other sites, and remembers what they lacked,
// so that the next job of the same script and directory does not leave without it [MISS-4].

import type { TaskLookups } from '../../../protocol/api/batch.ts'
import type { NativeWork } from '../../../protocol/api/native/native-jobs.ts'
import { sha256Hex } from '../../../protocol/base/crypto.ts'
import { rangesValues } from '../../../protocol/base/ranges.ts'
import { dayMs, minuteMs } from '../../../protocol/base/units.ts'
import { asksForLookups, lookupsVariable } from '../../../protocol/rules/jobs/data/lookups.ts'
import { searchPathNames } from '../../../protocol/rules/jobs/job-variables.ts'
import type { JobOptions } from '../../../protocol/scripts/options/job-options.ts'
import type { Context } from '../../base/command.ts'
import { CommandFailure, failure, isUnreachable } from '../../base/failure.ts'
import { asDetail, updateNative } from '../../jobs/native/owner-scheduler.ts'
import { taskRanges } from '../../jobs/task-rows.ts'
import { findMisses, missText, type Miss, type SentJob } from '../../results/misses/find-misses.ts'
import { expiredJobs, openRecords } from '../../results/records.ts'
import { resolveLinks } from '../../submit/local-paths.ts'
import { openPathRules } from '../../submit/share/path-rules.ts'
import type { PreparedBatch } from '../batch/submission.ts'
import { openNativeRecords, type TravelPlan } from './native-records.ts'

interface Checked {
  readonly work: NativeWork
  readonly task: number
}

interface Watch extends Checked {
  dueEpochMs: number
  pauseMs: number
  /** The last check has found a miss. */
  isSuspect: boolean
}

interface Found {
  readonly misses: readonly Miss[]
  readonly text: string
}

/** The script may select other files by then. */
const rememberedMsMax = 7 * dayMs
const finishedPerRound = 256
const runningPerRound = 4
/** Most programs open their inputs at the start, so the pause between two checks of a task grows. */
const pauseMsMin = 5_000
const pauseMsMax = 5 * minuteMs

/** Adds the request for the lookups, unless the user has turned the check off. */
export function variablesWithCheck({ env, variables }: TravelPlan): JobOptions {
  if (env['GRIDNODE_BATCH_CHECK'] === 'off') return variables
  const request = { name: lookupsVariable, value: '1' }
  return { ...variables, environment: [...(variables.environment ?? []), request] }
}

/**
 * Adds what the check needs to the record of a job that is about to leave.
 *
 * @param epochMs the time before its files were listed
 * @throws CommandFailure `not_portable` if the job still lacks what an earlier one needed
 */
export function withCheck(
  context: Context,
  plan: TravelPlan,
  { prepared, epochMs }: { readonly prepared: PreparedBatch; readonly epochMs: number },
): PreparedBatch {
  const { share, document } = prepared
  if (!asksForLookups(document)) return prepared
  const entries = Object.entries(plan.env)
    .filter(([name]) => searchPathNames.test(name))
    .flatMap(([, value = '']) => value.split(':').filter((one) => one.startsWith('/')))
  const snapshot = {
    epochMs,
    whole: share.parts.flatMap(({ path, extent }) => (extent === 'whole' ? path : [])),
    links: document.roots?.links.map(({ path }) => path) ?? [],
    searched: [...new Set(entries.map((one) => resolveLinks(one).real))],
  }
  const checked = { ...prepared, record: { ...prepared.record, snapshot } }
  requireKnownFiles(context, plan, checked)
  return checked
}

/** Returns the function that checks the finished tasks, and those running ones that are due. */
export function openFileCheck(context: Context): (all: readonly NativeWork[]) => Promise<void> {
  let watches = new Map<string, Watch>()
  return async (all) => {
    const now = context.terminal.nowEpochMs()
    const tasksIn = (key: 'unchecked' | 'watched'): Checked[] =>
      all.flatMap((work) =>
        [...rangesValues(taskRanges(work[key] ?? ''))].map((task) => ({ work, task })),
      )
    watches = new Map(
      tasksIn('watched').map((one) => {
        const key = `${one.work.job} ${one.task}`
        const first = {
          ...one,
          dueEpochMs: now + pauseMsMin,
          pauseMs: pauseMsMin,
          isSuspect: false,
        }
        return [key, watches.get(key) ?? first]
      }),
    )
    const sentJobs = new Map<string, SentJob | undefined>()
    const missesOf = async (one: Checked): Promise<Found | undefined> => {
      const { job } = one.work
      if (!sentJobs.has(job)) sentJobs.set(job, sentJobOf(context, job))
      const sentJob = sentJobs.get(job)
      const lookups = sentJob && (await lookupsOf(context, one))
      const misses = lookups ? findMisses(lookups, sentJob) : []
      return misses.length > 0 ? { misses, text: missText(misses, sentJob!) } : undefined
    }
    for (const one of tasksIn('unchecked').slice(0, finishedPerRound)) {
      await report(context, one, await missesOf(one))
    }
    const due = [...watches.values()].filter(({ dueEpochMs }) => dueEpochMs <= now)
    for (const watch of due
      .toSorted((a, b) => a.dueEpochMs - b.dueEpochMs)
      .slice(0, runningPerRound)) {
      const plan = openNativeRecords(context).jobs.get(watch.work.job)?.plan
      const found = plan?.batch.options.rerun === false ? undefined : await missesOf(watch)
      // The task may be about to create what it has not found, so a miss must last.
      if (found && watch.isSuspect) await report(context, watch, found)
      watch.isSuspect = found !== undefined
      watch.pauseMs = found ? pauseMsMin : Math.min(pauseMsMax, 2 * watch.pauseMs)
      watch.dueEpochMs = now + watch.pauseMs
    }
  }
}

function sentJobOf({ terminal }: Context, job: string): SentJob | undefined {
  const records = openRecords(terminal)
  const record = records.get(job)
  if (!record?.snapshot || record.whole) return undefined
  return {
    record,
    sent: records.listing(job),
    rules: openPathRules(record.top ?? record.root, terminal),
  }
}

/** The copy-back reports results that the daemon cannot read. */
async function lookupsOf(
  context: Context,
  { work, task }: Checked,
): Promise<TaskLookups | undefined> {
  try {
    return await context
      .client()
      .call('GET /v1/jobs/:id/lookups', { id: work.job, query: { task } })
  } catch (error) {
    if (!(error instanceof CommandFailure) || error.code === 'busy' || isUnreachable(error))
      throw error
    return undefined
  }
}

async function report(
  context: Context,
  { work, task }: Checked,
  found: Found | undefined,
): Promise<void> {
  const native = openNativeRecords(context)
  const plan = native.jobs.get(work.job)?.plan
  const misses = found?.misses.filter(({ isCertain }) => isCertain) ?? []
  if (plan && misses.length > 0) {
    native.misses.put(keyOf(plan), { epochMs: context.terminal.nowEpochMs(), misses })
  }
  await updateNative(context, work.job, {
    checked: { task, ...(found && { miss: asDetail(found.text) }) },
  })
  if (!found) return
  const what = work.array ? `task ${task} of job ${work.id}` : `job ${work.id}`
  const note = `gridnode: ${what} runs again here; at another site, it ${found.text}\n`
  openRecords(context.terminal).addNotes(expiredJobs, note)
}

function requireKnownFiles(context: Context, plan: TravelPlan, prepared: PreparedBatch): void {
  const known = openNativeRecords(context).misses.get(keyOf(plan))
  if (!known || context.terminal.nowEpochMs() - known.epochMs > rememberedMsMax) return
  const { record, listing: sent } = prepared
  const job = { record, sent, rules: openPathRules(record.top ?? record.root, context.terminal) }
  const entries = known.misses.map(({ kind, named }) => ({ kind, path: named }))
  const misses = findMisses({ entries, exitCode: 0 }, job)
  if (misses.length === 0) return
  throw failure('not_portable', `an earlier job of this script ${missText(misses, job)}`)
}

function keyOf({ batch }: TravelPlan): string {
  return sha256Hex(`${batch.directory}\0${batch.script}`).slice(0, 32)
}
