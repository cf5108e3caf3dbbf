// Forecasts what clusters would gain from a federation, by replaying their runs with and without it.

import { hoursText } from '../../../../protocol/accounting/report-csv.ts'
import { savedWaitMethod } from '../../../../protocol/accounting/saved-wait.ts'
import type { GainReport } from '../../../../protocol/api/gain.ts'
import { gainDate, gainText } from '../../../../protocol/api/text/gain-text.ts'
import { dayMs, formatDuration, plural } from '../../../../protocol/base/units.ts'
import { seededRandom } from '../../random.ts'
import type { TraceJob } from '../../swf/workload.ts'
import type { Replay } from '../native-replay.ts'
import { replayedGain } from '../replayed-gain.ts'
import { replayInCycles } from './cycle-replay.ts'
import { InputError } from './input-error.ts'
import type { ExportedRun } from './sacct-export.ts'

export interface Cluster {
  readonly name: string
  /** Not empty, and in the order in which they became eligible. */
  readonly runs: readonly ExportedRun[]
  /** Default: the most that were in use at once. */
  readonly cores?: number | undefined
}

export interface Forecast {
  readonly report: GainReport
  readonly cores: number
  /** The runs that became eligible in the period. */
  readonly jobs: number
  readonly jobsOutside: number
  /** Sums over those jobs. */
  readonly waitSeconds: Readonly<Record<'exported' | 'alone' | 'federated', number>>
  /** The part of the difference that belongs to the jobs that left. */
  readonly leftSavedSeconds: number
}

/** Longer times are mistakes in the export, which would keep the replay busy for hours. */
const daysMax = 400

/** @throws InputError */
export function forecast(
  clusters: readonly Cluster[],
  { sharePermille, seed }: { readonly sharePermille: number; readonly seed: number },
): Forecast[] {
  const { fromMs, untilMs } = commonPeriod(clusters)
  const exportedWaitMs = new Map<TraceJob, number>()
  const workloads = clusters.map((cluster, site) => {
    // Earlier jobs fill the cluster and its queue at the beginning, the running ones first.
    const rankOf = (run: ExportedRun): number => Number(run.startEpochMs >= fromMs)
    const jobs = cluster.runs
      .filter((run) => run.endEpochMs > fromMs && run.eligibleEpochMs < untilMs)
      .sort((a, b) => rankOf(a) - rankOf(b))
      .map((run): TraceJob => {
        const pastMs = Math.max(0, fromMs - run.startEpochMs)
        const job = {
          site,
          submitMs: Math.max(0, run.eligibleEpochMs - fromMs),
          cores: run.cores,
          runMs: Math.min(daysMax * dayMs, run.endEpochMs - run.startEpochMs - pastMs),
          walltimeSeconds: run.limitSeconds - pastMs / 1_000,
        }
        if (run.eligibleEpochMs >= fromMs)
          exportedWaitMs.set(job, run.startEpochMs - run.eligibleEpochMs)
        return job
      })
    return { processors: sizeOf(cluster, jobs, untilMs - fromMs), jobs }
  })
  const random = seededRandom(seed, 'grid jobs')
  const gridJobs = new Set([...exportedWaitMs.keys()].filter(() => random.bernoulli(sharePermille)))
  const alone = replayInCycles({ workloads, gridJobs: new Set() })
  const federated = replayInCycles({ workloads, gridJobs })
  const isCounted = (job: TraceJob): boolean => exportedWaitMs.has(job)
  return clusters.map(({ name, runs }, site) => {
    const { sums, trueSavedSeconds } = replayedGain({ federated, alone }, site, isCounted)
    const jobs = workloads[site]!.jobs.filter(isCounted)
    const total = (waitMs: (job: TraceJob) => number): number =>
      jobs.reduce((sum, job) => sum + waitMs(job), 0) / 1_000
    const waitIn = ({ starts }: Replay): number =>
      total((job) => starts.get(job)!.startMs - job.submitMs)
    return {
      report: {
        site: name,
        fromEpochMs: fromMs,
        untilEpochMs: untilMs - dayMs,
        total: sums,
        method: savedWaitMethod,
      },
      cores: workloads[site]!.processors,
      jobs: jobs.length,
      jobsOutside: runs.length - jobs.length,
      waitSeconds: {
        exported: total((job) => exportedWaitMs.get(job)!),
        alone: waitIn(alone),
        federated: waitIn(federated),
      },
      leftSavedSeconds: trueSavedSeconds,
    }
  })
}

export function forecastText(one: Forecast): string {
  const { exported, alone, federated } = one.waitSeconds
  const mean = (seconds: number): string => {
    const each = seconds / Math.max(1, one.jobs)
    return formatDuration(each < 600 ? Math.round(each) : 60 * Math.round(each / 60))
  }
  const change = (seconds: number): string =>
    `${seconds < 0 ? 'lose' : 'save'} ${hoursText(Math.abs(Math.round(seconds)), Math.abs(seconds) < 36_000 ? 1 : 0)} hours`
  const outside =
    one.jobsOutside > 0 ? `, without ${plural(one.jobsOutside, 'job')} of other days` : ''
  const slack = 600 * one.jobs
  const isUnlike = exported > 2 * alone + slack || alone > 2 * exported + slack
  return [
    gainText(one.report),
    `Replay of ${plural(one.jobs, 'job')} on ${plural(one.cores, 'core')}${outside}:`,
    `  The mean wait is ${mean(exported)} in the export, ${mean(alone)} in the replay, and ${mean(federated)} with the federation.`,
    `  The jobs that leave ${change(one.leftSavedSeconds)}. The other jobs ${change(alone - federated - one.leftSavedSeconds)}.`,
    ...(isUnlike
      ? [
          '  Warning: the replay does not reproduce the waits of this cluster, so the forecast is unreliable.',
          `  ${exported > alone ? 'Limits, memory or GPUs may delay its jobs. Export only comparable partitions, or lower' : 'Its scheduler may favor short jobs, or it may be larger; try a higher'} --cores.`,
        ]
      : []),
    '',
  ].join('\n')
}

/**
 * Returns whole UTC days. An export also has earlier jobs that ended in its period, so it begins
 * with its first end.
 */
function commonPeriod(clusters: readonly Cluster[]): { fromMs: number; untilMs: number } {
  const dayOf = (epochMs: number): number => Math.floor(epochMs / dayMs) * dayMs
  const periods = clusters.map(({ name, runs }) => {
    const last = dayOf(runs.at(-1)!.eligibleEpochMs)
    return {
      name,
      first: dayOf(runs.reduce((min, run) => Math.min(min, run.endEpochMs), last)),
      last,
    }
  })
  const fromMs = Math.max(...periods.map(({ first }) => first))
  const untilMs = Math.min(...periods.map(({ last }) => last)) + dayMs
  if (fromMs < untilMs && untilMs - fromMs <= daysMax * dayMs) return { fromMs, untilMs }
  const each = periods.map(
    ({ name, first, last }) => `${name} covers ${gainDate(first)} to ${gainDate(last)}`,
  )
  throw new InputError(
    `expected exports with 1 to ${daysMax} days in common, but ${each.join(', and ')}; ` +
      'use the same --starttime and --endtime',
  )
}

function sizeOf(
  { name, runs, cores }: Cluster,
  jobs: readonly TraceJob[],
  periodMs: number,
): number {
  if (cores === undefined) return peakCores(runs)
  const widest = jobs.reduce((most, job) => Math.max(most, job.cores), 0)
  const busyMs = jobs.reduce((sum, job) => sum + job.cores * Math.min(job.runMs, periodMs), 0)
  if (cores >= widest && busyMs <= 10 * cores * periodMs) return cores
  throw new InputError(
    `--cores: ${plural(cores, 'core')} cannot run the jobs of ${name}, which used up to ${peakCores(runs)} at once`,
  )
}

function peakCores(runs: readonly ExportedRun[]): number {
  const changes = new Map<number, number>()
  for (const { startEpochMs, endEpochMs, cores } of runs) {
    changes.set(startEpochMs, (changes.get(startEpochMs) ?? 0) + cores)
    changes.set(endEpochMs, (changes.get(endEpochMs) ?? 0) - cores)
  }
  let [used, peak] = [0, 0]
  for (const time of Float64Array.from(changes.keys()).sort()) {
    peak = Math.max(peak, (used += changes.get(time)!))
  }
  return peak
}
