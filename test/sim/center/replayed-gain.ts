// Computes a site's report on its gain from a replay, with only what its daemon would have observed,
// and the true saving from a second replay without the federation.

import {
  estimateSavedWaits,
  savedWaitWindow,
  type HomeRun,
  type SavedWaitEstimate,
} from '../../../protocol/accounting/saved-wait.ts'
import { noGain, type GainSums } from '../../../protocol/api/gain.ts'
import { dayMs } from '../../../protocol/base/units.ts'
import type { TraceJob } from '../swf/workload.ts'
import type { Replay } from './native-replay.ts'

export interface ReplayedGain {
  readonly sums: GainSums
  /** For all jobs that left, including those without an estimate. */
  readonly trueSavedSeconds: number
}

interface Run extends HomeRun {
  readonly job: TraceJob
  readonly endEpochMs: number
}

/** A job that has not started in `alone` counts as starting at its end. No job returns. */
export function replayedGain(
  { federated, alone }: { readonly federated: Replay; readonly alone: Replay },
  site: number,
  isCounted: (job: TraceJob) => boolean = () => true,
): ReplayedGain {
  const homeJobs: Run[] = []
  const departures: Run[] = []
  for (const [job, { startMs, endMs = startMs + job.runMs, at }] of federated.starts) {
    if (at !== site && job.site !== site) continue
    ;(at === site ? homeJobs : departures).push({
      job,
      eligibleEpochMs: job.submitMs,
      startEpochMs: startMs,
      endEpochMs: endMs,
      cores: job.cores,
      limitSeconds: job.walltimeSeconds,
      isGuest: job.site !== site,
    })
  }
  const left = departures.filter(({ job }) => isCounted(job))
  const here = homeJobs.filter(({ job }) => isCounted(job))
  const guests = here.filter(({ isGuest }) => isGuest)
  const estimates = settledEstimates(departures, homeJobs)
  const known = left.flatMap((run) => estimates.get(run) ?? [])
  const coreSeconds = (runs: Run[]): number =>
    Math.round(sum(runs, ({ job }) => (job.cores * job.runMs) / 1_000))
  const startAloneMs = (job: TraceJob): number => alone.starts.get(job)?.startMs ?? alone.untilMs
  return {
    sums: {
      ...noGain,
      leftJobs: left.length,
      stayedJobs: here.length - guests.length,
      sentCoreSeconds: coreSeconds(left),
      hostedJobs: guests.length,
      hostedCoreSeconds: coreSeconds(guests),
      estimatedJobs: known.length,
      savedSeconds: sum(known, (one) => one.seconds),
      savedSecondsLow: sum(known, (one) => one.lowSeconds),
      savedSecondsHigh: sum(known, (one) => one.highSeconds),
    },
    trueSavedSeconds: sum(left, (run) => startAloneMs(run.job) - run.startEpochMs) / 1_000,
  }
}

/**
 * Slides the daemon's window over the runs, and keeps the last estimate of each departure before it
 * is settled. A step is half a day, or less if the window would otherwise skip jobs.
 */
function settledEstimates(
  departures: readonly Run[],
  homeJobs: readonly Run[],
): Map<Run, SavedWaitEstimate | undefined> {
  const { days, settledDays, jobsMax } = savedWaitWindow
  const estimates = new Map<Run, SavedWaitEstimate | undefined>()
  const left = new Set(departures)
  const all = [...homeJobs, ...departures].sort((a, b) => a.startEpochMs - b.startEpochMs)
  const lastMs = (all.at(-1)?.startEpochMs ?? -Infinity) + settledDays * dayMs
  let [window, next, forgottenMs]: [Run[], number, number] = [[], 0, -Infinity]
  for (let nowEpochMs = all[0]?.startEpochMs ?? 0; nowEpochMs < lastMs;) {
    const stepMs = all[next + jobsMax / 4]?.startEpochMs ?? Infinity
    nowEpochMs = Math.min(nowEpochMs + dayMs / 2, Math.max(stepMs, nowEpochMs + 1))
    while ((all[next]?.startEpochMs ?? Infinity) <= nowEpochMs) window.push(all[next++]!)
    window = window.filter(({ endEpochMs }) => endEpochMs > nowEpochMs - days * dayMs)
    window.sort((a, b) => a.endEpochMs - b.endEpochMs)
    const dropped = window.splice(0, Math.max(0, window.length - jobsMax)).at(-1)
    forgottenMs = Math.max(forgottenMs, Math.min(nowEpochMs, dropped?.endEpochMs ?? -Infinity))
    const isOpen = (run: Run): boolean =>
      run.startEpochMs >= nowEpochMs - settledDays * dayMs && run.eligibleEpochMs >= forgottenMs
    const sent = window.filter((run) => left.has(run))
    if (!sent.some(isOpen)) continue
    const seen = (run: Run): HomeRun =>
      run.endEpochMs > nowEpochMs ? { ...run, endEpochMs: undefined } : run
    const results = estimateSavedWaits({
      departures: sent.map(seen),
      homeJobs: window.filter((run) => !left.has(run)).map(seen),
      nowEpochMs,
    })
    for (const [at, run] of sent.entries()) if (isOpen(run)) estimates.set(run, results[at])
  }
  return estimates
}

function sum<T>(list: readonly T[], of: (one: T) => number): number {
  return list.reduce((total, one) => total + of(one), 0)
}
