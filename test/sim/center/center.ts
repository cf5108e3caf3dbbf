// Runs the workload of a center on five new sites, and compares the waits of its tasks with those
// under an ideal central fair-share scheduler.

import type { Ran } from '../swf/central.ts'
import { mean, quantile } from '../swf/results.ts'
import type { TraceJob } from '../swf/workload.ts'
import { runFairShare } from './fair-share.ts'
import type { Measure } from './measure.ts'
import { hourMs, minuteMs, openNewSites, type NewSites, type RunOptions } from './new-sites.ts'
import { centerJobs, coresTotal, isHeavy, siteCores } from './workload.ts'

type Start = Pick<Ran, 'job' | 'startMs'>

export interface CenterRun {
  readonly jobs: readonly TraceJob[]
  readonly sites: NewSites
  readonly measures: readonly Measure[]
}

const groups: Readonly<Record<string, (job: TraceJob) => boolean>> = {
  'all tasks': () => true,
  'light users': (job) => !isHeavy(job),
  'heavy users': isHeavy,
  '1 core': ({ cores }) => cores === 1,
  '2 to 8 cores': ({ cores }) => cores > 1 && cores <= 8,
  '16 to 32 cores': ({ cores }) => cores > 8,
}
const drainMsMax = 30 * 24 * hourMs

/** `size` is the number of hours with submissions. The run ends when every task has started. */
export function runCenter(options: RunOptions): CenterRun {
  const spanMs = options.size * hourMs
  const jobs = centerJobs(options.seed, options.size)
  const sites = openNewSites(
    siteCores.map((processors) => ({ processors })),
    options,
  )
  const starts = startAll(sites, jobs, spanMs + drainMsMax)
  const isLowerBound = sites.started.length < starts.length
  const ideal = runFairShare([coresTotal], jobs)
  const beside = (name: string, unit: string, of: (all: readonly Start[]) => number): Measure => ({
    name,
    unit,
    value: of(starts),
    isLowerBound,
    peer: { name: 'central fair share', value: of(ideal) },
  })
  const waitsOf = (name: string, all: readonly Start[]): number[] =>
    waitsMinutes(all.filter(({ job }) => groups[name]!(job)))
  const meanWait = (name: string): Measure =>
    beside(`mean wait, ${name}`, 'min', (all) => mean(waitsOf(name, all)))
  const clustered = runFairShare(siteCores, jobs)
  const measures: Measure[] = [
    { name: 'users', unit: '', value: new Set(jobs.map(({ user }) => user)).size },
    { name: 'jobs', unit: '', value: jobs.length },
    startedMeasure(sites, starts),
    ...Object.keys(groups).map(meanWait),
    beside('95th percentile of wait, light users', 'min', (all) =>
      quantile(waitsOf('light users', all), 0.95),
    ),
    ...['all tasks', 'light users'].map((name) => ({
      ...meanWait(name),
      name: `mean wait, ${name} (five clusters)`,
      peer: { name: 'the same on five clusters', value: mean(waitsOf(name, clustered)) },
    })),
    {
      ...beside('utilization during the submissions', '%', (all) => busyPercent(all, spanMs)),
      value: busyPercent(sites.started, spanMs),
      isRate: true,
    },
    { name: 'calls for bids per job', unit: '', value: sites.calls() / jobs.length, isLowerBound },
  ]
  return { jobs, sites, measures }
}

/**
 * Submits the jobs and runs until all their tasks have started. If the run reaches a limit, the
 * remaining tasks count as starting then, so that every wait is a lower bound.
 */
export function startAll(sites: NewSites, jobs: readonly TraceJob[], untilMs: number): Start[] {
  for (const job of jobs) sites.submit(job)
  const left = new Map(jobs.map((job) => [job, job.tasks ?? 1]))
  const total = [...left.values()].reduce((sum, tasks) => sum + tasks, 0)
  sites.run(() => sites.started.length >= total, untilMs)
  for (const { job } of sites.started) {
    if (left.get(job) === 0) throw new Error(`a task started twice: ${JSON.stringify(job)}`)
    left.set(job, left.get(job)! - 1)
  }
  const pending = [...left].flatMap(([job, length]) =>
    Array.from({ length }, () => ({ job, startMs: Math.max(job.submitMs, sites.nowMs()) })),
  )
  return [...sites.started, ...pending]
}

export function startedMeasure(sites: NewSites, all: readonly Start[]): Measure {
  const peer = { name: 'submitted', value: all.length }
  return { name: 'tasks started', unit: '', value: sites.started.length, peer, isRate: true }
}

export function waitsMinutes(starts: readonly Start[]): number[] {
  return starts.map(({ job, startMs }) => (startMs - job.submitMs) / minuteMs)
}

function busyPercent(starts: readonly Start[], spanMs: number): number {
  let coreMs = 0
  for (const { job, startMs } of starts) {
    coreMs += job.cores * Math.max(0, Math.min(job.runMs, spanMs - startMs))
  }
  return (100 * coreMs) / (coresTotal * spanMs)
}
