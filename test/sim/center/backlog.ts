// Scenarios with a backlog at one home, which has no cores, and one host: the order of starts, the
// wait of another user, and the cost of waiting.

import { crash } from '../site/machine.ts'
import { outage } from '../swf/federation.ts'
import { quantile } from '../swf/results.ts'
import type { TraceJob } from '../swf/workload.ts'
import { goal, type Measure } from './measure.ts'
import {
  cpuSeconds,
  hourMs,
  minuteMs,
  openNewSites,
  type NewSites,
  type RunOptions,
} from './new-sites.ts'

const [home, host] = [0, 1]
/** The interval between the submissions of a backlog. */
const gapMs = 5
const firstMs = 10_000

/** `size` equal jobs wait for a full host; the home restarts, and the host becomes free. */
export function orderAfterRestart(options: RunOptions): Measure[] {
  const { size } = options
  const slots = Math.min(16, Math.ceil(size / 50))
  const sites = homeAndHost(slots, options)
  const restartMs = firstMs + size * gapMs + 10_000
  fillHost(sites, { slots, untilMs: restartMs + 30_000 })
  const jobs = backlog(sites, size, () => ({ runMs: 5_000 }))
  if (sites.runTo(restartMs)) {
    crash(sites.machines[home]!, outage)
    sites.time.after(5_000, () => sites.start(sites.machines[home]!))
    sites.run(() => sites.started.length > size, restartMs + (size / slots) * hourMs)
  }
  const positions = new Map(jobs.map((job, at) => [job, at]))
  const started = sites.started.filter(({ job }) => job.site === home)
  const distances = started.map(({ job }, at) => Math.abs(positions.get(job)! - at))
  const isLowerBound = started.length < size
  const peer = { name: 'submitted', value: size }
  const largest = { value: quantile(distances, 1), isLowerBound, peer: goal(2 * slots) }
  return [
    { name: 'jobs started', unit: '', value: started.length, peer, isRate: true },
    { name: 'median distance from its turn', unit: 'places', value: quantile(distances, 0.5) },
    { name: 'largest distance from its turn', unit: 'places', ...largest },
  ]
}

/** One job arrives after those of another user, and is the last of `size`. */
export function jobBehindBacklog(options: RunOptions): Measure[] {
  const [slots, runMs] = [8, 30_000]
  const sites = homeAndHost(slots, options)
  backlog(sites, options.size - 1, () => ({ runMs }))
  const submitMs = firstMs + options.size * gapMs + runMs / 2
  return [waitInTaskLengths(sites, { ...smallJob('light', submitMs), runMs }, 'wait of the job')]
}

/** An array arrives while another user keeps four single jobs waiting for each of `size` slots. */
export function arrayBehindStream(options: RunOptions): Measure[] {
  const [slots, runMs] = [options.size, minuteMs]
  const sites = homeAndHost(slots, options)
  const submitMs = firstMs + 2.5 * runMs
  backlog(sites, 5 * slots, () => ({ runMs }))
  for (let at = 1; at <= (taskLengthsMax + 3) * slots; at++) {
    sites.submit({ ...smallJob('heavy', firstMs + Math.round((at * runMs) / slots)), runMs })
  }
  const array = { ...smallJob('light', submitMs), runMs, tasks: 2 * slots }
  return [waitInTaskLengths(sites, array, 'wait of its first task')]
}

/** `size` jobs wait for a full host, and nothing changes. They have up to `memorySizes` sizes. */
export function costOfWaiting(options: RunOptions, memorySizes: number): Measure[] {
  const slots = 1
  const sites = homeAndHost(slots, options)
  fillHost(sites, { slots, untilMs: 24 * hourMs })
  // A step that is coprime to 1,000 mixes large and small requests.
  backlog(sites, options.size, (at) => ({ memoryMib: 1_024 - ((at * 387) % memorySizes) }))
  const readMeters = (): readonly [number, number, number, number] => [
    sites.nowMs() / minuteMs,
    sites.calls(),
    sites.bytesWritten(home) / 1e6,
    cpuSeconds(),
  ]
  // Retries take a minute to slow down. A run that reaches its limit measures what it can.
  const settledMs = firstMs + options.size * gapMs + 70_000
  if (!sites.runTo(settledMs)) return [{ name: 'minutes measured', unit: '', value: 0 }]
  const before = readMeters()
  sites.runTo(settledMs + 10 * minuteMs)
  const after = readMeters()
  const minutes = after[0] - before[0]
  const rate = (at: 1 | 2 | 3): number => (after[at] - before[at]) / minutes
  return [
    { name: 'minutes measured', unit: '', value: minutes },
    { name: 'calls for bids', unit: 'per min', value: rate(1), peer: goal(30) },
    { name: 'written by the home', unit: 'MB/min', value: rate(2), peer: goal(0.5) },
    { name: 'CPU time of both sites', unit: 's/min', value: rate(3), peer: goal(0.6) },
  ]
}

const taskLengthsMax = 30

function waitInTaskLengths(sites: NewSites, job: TraceJob, name: string): Measure {
  sites.submit(job)
  const startMs = (): number | undefined => sites.started.find((one) => one.job === job)?.startMs
  const hasStarted = sites.run(
    () => startMs() !== undefined,
    job.submitMs + taskLengthsMax * job.runMs,
  )
  const value = Math.max(0, (startMs() ?? sites.nowMs()) - job.submitMs) / job.runMs
  return { name, unit: 'task lengths', value, isLowerBound: !hasStarted, peer: goal(2) }
}

function homeAndHost(slots: number, options: RunOptions): NewSites {
  return openNewSites([{ processors: 0 }, { processors: slots }], options)
}

function smallJob(user: string, submitMs: number): TraceJob {
  return { site: home, user, submitMs, cores: 1, runMs: minuteMs, walltimeSeconds: 120 }
}

function backlog(
  sites: NewSites,
  length: number,
  change: (at: number) => Partial<TraceJob>,
): TraceJob[] {
  const jobs = Array.from({ length }, (_, at) => ({
    ...smallJob('heavy', firstMs + at * gapMs),
    ...change(at),
  }))
  for (const job of jobs) sites.submit(job)
  return jobs
}

function fillHost(sites: NewSites, { slots, untilMs }: { slots: number; untilMs: number }): void {
  const times = { submitMs: 0, runMs: untilMs, walltimeSeconds: Math.ceil(untilMs / 1_000) }
  sites.submit({ site: host, user: 'local', place: 'home', cores: slots, ...times })
}
