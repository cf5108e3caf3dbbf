// [NATIVE-17] Chooses the time limit with which a job leaves, from the sites' quotes for several.

import type { NativeWork } from '../../../protocol/api/native/native-jobs.ts'
import type { QuotedSite, QuoteResponse } from '../../../protocol/api/quotes.ts'
import type { SiblingLimit, TimeRequest } from '../../../protocol/rules/market/sibling-time.ts'
import { jobDefaults } from '../../../protocol/scripts/job-document.ts'
import type { JobOptions } from '../../../protocol/scripts/options/job-options.ts'
import { readSlurmTime } from '../../../protocol/scripts/options/quantities.ts'
import { sbatchComponents } from '../../../protocol/scripts/slurm/script.ts'
import type { Context } from '../../base/command.ts'
import { openTable } from '../../base/state-table.ts'
import type { Snapshot, TravelPlan } from '../../batch/native/native-records.ts'

type Quote = Pick<QuoteResponse, 'sites' | 'budget' | 'tasks'>

interface Quoted {
  /** Undefined if the user has exceeded the limit on quotes. */
  readonly quote: Quote | void
}

/** What the sites offer for one limit. */
interface Prospect {
  /** The number of tasks that could start now. */
  readonly tasks: number
  /** Infinity without a bid. */
  readonly waitSeconds: number
}

/** A longer limit is worth this much of a longer wait, and as much again as the shorter wait. */
const patienceSeconds = 600
const arraysMax = 500

/** @param merged the job's options with the defaults of its site and its user */
export function timeRequestOf(
  context: Context,
  { batch, unstatedLimit, forwarded }: TravelPlan,
  merged: JobOptions,
): TimeRequest {
  const stated = batch.options.walltimeSeconds ?? merged.walltimeSeconds
  const isStated = !unstatedLimit || (!forwarded && stated !== undefined)
  // Without the scheduler's record, gridnode's default applies.
  const seconds = isStated
    ? (stated ?? jobDefaults.walltimeSeconds)
    : (unstatedLimit.seconds ?? Infinity)
  const text = batch.dialect === 'slurm' && sbatchComponents(batch.script)[0]?.get('time-min')
  const minimum = text ? readSlurmTime(text) : undefined
  const needed = forwarded?.arrayId ? openNeeds(context).get(forwarded.arrayId) : undefined
  return {
    seconds,
    isStated,
    // Such a job can leave with its whole limit [FORWARD-4].
    mayReturn: merged.rerun !== false && !(isStated && forwarded?.hasHome === false),
    isWarned: readsTimeLimit(batch.script) || merged.warningSignal !== undefined,
    secondsMin: Math.max((minimum?.ok && minimum.value.walltimeSeconds) || 0, needed ?? 0),
  }
}

/** Such a script may stop early and succeed, as one with a warning signal does. */
export function readsTimeLimit(script: string): boolean {
  return /SLURM_JOB_END_TIME|\b(TimeLeft|TimeLimit|EndTime)\b|\bsqueue\b.{0,200}%[.\d]{0,4}[Lle]/i.test(
    script,
  )
}

/** Each task of a forwarded array is a job of its own, and must not repeat a run that was too short. */
export function noteReturnedRun(context: Context, arrayId: string, ranMs: number): void {
  const table = openNeeds(context)
  const seconds = Math.ceil(ranMs / 1_000) + 60
  if (seconds > (table.get(arrayId) ?? 0)) table.put(arrayId, seconds)
}

function openNeeds(context: Context) {
  return openTable<number>(context, 'array-seconds', arraysMax)
}

/**
 * Returns a function that finds the longest limit that starts the job about as soon as the shortest.
 * Without a quote, it repeats its last choice among the same limits.
 *
 * Limits that fit a backfill gap are not compared by their waits. These ignore backfill, and some of them
 * count the longer siblings that are being replaced.
 */
export function openLimitSearch() {
  let last: { readonly limits: string; readonly seconds: number } | undefined
  return async <Result extends Quoted>(
    limits: readonly number[],
    sites: readonly SiblingLimit[],
    ask: (seconds: number) => Promise<Result>,
    fitsGap = false,
  ): Promise<Result & { readonly seconds: number }> => {
    const at = async (index: number) => {
      const seconds = limits[index]!
      const result = await ask(seconds)
      const prospect = result.quote ? prospectOf(result.quote, sites, seconds) : undefined
      const isBackfilled = fitsGap && prospect && prospect.waitSeconds < Infinity
      return {
        ...result,
        seconds,
        prospect: isBackfilled ? { ...prospect, waitSeconds: 0 } : prospect,
      }
    }
    const longest = await at(0)
    if (limits.length === 1) return longest
    const startsNow = longest.quote && longest.prospect?.tasks === longest.quote.tasks
    const shortest = startsNow ? longest : await at(limits.length - 1)
    const goal = shortest.prospect
    if (!goal || !longest.prospect) {
      const seconds = last?.limits === limits.join() ? last.seconds : shortest.seconds
      return { ...shortest, seconds }
    }
    // Without any bid, the refusal of the shortest limit is the one that matters.
    if (Math.min(goal.waitSeconds, longest.prospect.waitSeconds) === Infinity) return shortest
    let best = longest
    for (let index = 1; !best.prospect || !isAsGood(best.prospect, goal); index++)
      best = index < limits.length - 1 ? await at(index) : shortest
    last = { limits: limits.join(), seconds: best.seconds }
    return best
  }
}

/**
 * Slurm's estimate for a bid ignores backfill, so only a queued sibling shows that it is too long for the
 * idle cores. They are taken before its expected start, so no longer limit can fit.
 */
export function limitForGap(
  {
    copies,
    isSent,
  }: Pick<NativeWork, 'isSent'> & { readonly copies: Pick<NativeWork['copies'], 'gapEndsEpochMs'> },
  { shorterLimits = [] }: Pick<Snapshot, 'shorterLimits'>,
  nowEpochMs: number,
): number | undefined {
  const gapMs = (copies.gapEndsEpochMs ?? 0) - nowEpochMs
  return isSent ? undefined : shorterLimits.find((seconds) => seconds * 1_000 < gapMs)
}

export function isUsableBid({ verdict, reason }: QuotedSite): boolean {
  return verdict === 'bid' && reason === undefined
}

function prospectOf(quote: Quote, sites: readonly SiblingLimit[], seconds: number): Prospect {
  const bids = quote.sites.filter(
    (bid) =>
      isUsableBid(bid) && sites.some((one) => one.site === bid.site && one.seconds >= seconds),
  )
  const startable = bids.map(({ slots = 0, tasksMax = slots, taskPrice = '0' }) =>
    Math.min(slots, tasksMax, Math.floor(Number(quote.budget) / Math.max(1, Number(taskPrice)))),
  )
  // An unknown wait is longer than any other, but better than no bid.
  const waits = bids.map(({ startInSeconds = Number.MAX_SAFE_INTEGER }) => startInSeconds)
  const tasks = startable.reduce((sum, one) => sum + one, 0)
  return { tasks: Math.min(quote.tasks, tasks), waitSeconds: Math.min(...waits) }
}

function isAsGood(one: Prospect, goal: Prospect): boolean {
  return one.tasks >= goal.tasks && one.waitSeconds <= 2 * goal.waitSeconds + patienceSeconds
}
