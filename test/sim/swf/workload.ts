// Converts a window of a log into a site's workload: each job's submission time, run time and
// requested time.

import type { SwfLog } from './swf.ts'

export interface TraceJob {
  readonly site: number
  /** The owner. By default, all jobs have the same user. */
  readonly user?: string
  /** Relative to the start of the window. */
  readonly submitMs: number
  readonly cores: number
  /** Default: 1 GiB per core. */
  readonly memoryMib?: number
  /** Restricts the job to its home. By default, it runs anywhere. */
  readonly place?: 'home'
  readonly runMs: number
  /** The run times of an array's tasks, if they differ. */
  readonly taskRunsMs?: readonly number[]
  /** The requested time, which is never less than the run time. */
  readonly walltimeSeconds: number
  /** The number of identical tasks of an array. Default: 1. */
  readonly tasks?: number
  /** The owner's price limit, in thousandths of the flat price. Default: no limit. */
  readonly payPermille?: number
  /** The deadline, relative to the start of the window. Default: none. */
  readonly deadlineMs?: number
}

export function runMsOf({ runMs, taskRunsMs }: TraceJob, task: number): number {
  return taskRunsMs?.[task] ?? runMs
}

export interface Workload {
  readonly name: string
  readonly processors: number
  readonly fromSeconds: number
  readonly jobs: readonly TraceJob[]
  /** The site's local time at the start of the window, in minutes since midnight. Default: 0. */
  readonly dayMinutes?: number
  /** The speed of the site's cores. Job times assume 1,000, which is the default. */
  readonly speedPermille?: number
}

export interface Window {
  readonly fromSeconds: number
  readonly hours: number
  /** Whether the jobs keep their users from the log. */
  readonly hasUsers?: boolean | undefined
}

/**
 * Returns the jobs of `log` in the window, for the site with index `site`. If a job requested no
 * time or less than it used, its run time counts as its request, because it was not killed. Jobs
 * that are wider than the machine are omitted.
 */
export function workload(
  log: SwfLog,
  { name, site, window }: { name: string; site: number; window: Window },
): Workload {
  const { fromSeconds, hours } = window
  const jobs: TraceJob[] = []
  for (const job of inside(log, window)) {
    if (job.cores > log.processors) continue
    jobs.push({
      site,
      ...(window.hasUsers && { user: `user${job.user ?? 0}` }),
      submitMs: Math.round((job.submitSeconds - fromSeconds) * 1_000),
      cores: job.cores,
      runMs: Math.round(job.runSeconds * 1_000),
      walltimeSeconds: Math.max(1, Math.ceil(job.runSeconds), Math.ceil(job.requestedSeconds ?? 0)),
    })
  }
  if (jobs.length === 0) {
    throw new Error(
      `${name} has no jobs in the ${hours} hours from second ${fromSeconds}; ` +
        `its jobs come from ${log.jobs[0]?.submitSeconds} to ${log.jobs.at(-1)?.submitSeconds}`,
    )
  }
  return {
    name,
    processors: log.processors,
    fromSeconds,
    dayMinutes: dayMinutes(log, fromSeconds),
    jobs,
  }
}

/** Taken from the log's header. Daylight saving time is ignored. */
function dayMinutes({ header }: SwfLog, fromSeconds: number): number {
  const [start, zone] = ['UnixStartTime', 'TimeZone'].map((name) =>
    Number(header.get(name)?.[0] ?? 0),
  ) as [number, number]
  return Math.floor(((start + zone + fromSeconds) % 86_400) / 60)
}

function inside(log: SwfLog, { fromSeconds, hours }: Window): SwfLog['jobs'] {
  return log.jobs.filter(
    ({ submitSeconds }) =>
      submitSeconds >= fromSeconds && submitSeconds < fromSeconds + hours * 3_600,
  )
}

/** Returns the core-seconds that a window's jobs submit, divided by the machine's core-seconds. */
export function offeredLoad(log: SwfLog, window: Window): number {
  const work = inside(log, window).reduce((sum, job) => sum + job.cores * job.runSeconds, 0)
  return work / (log.processors * window.hours * 3_600)
}

/** Returns the start of the window whose load is at `rank`: 0 is the peak, 0.5 the median. */
export function windowAt(log: SwfLog, hours: number, rank: number): number {
  const step = Math.max(3_600, hours * 900)
  const first = log.jobs[0]?.submitSeconds ?? 0
  const last = log.jobs.at(-1)?.submitSeconds ?? 0
  const starts: { readonly at: number; readonly load: number }[] = []
  const { jobs } = log
  let [from, to, work] = [0, 0, 0]
  for (let at = first; at === first || at + hours * 3_600 <= last; at += step) {
    for (; to < jobs.length && jobs[to]!.submitSeconds < at + hours * 3_600; to++) {
      work += jobs[to]!.cores * jobs[to]!.runSeconds
    }
    for (; from < to && jobs[from]!.submitSeconds < at; from++) {
      work -= jobs[from]!.cores * jobs[from]!.runSeconds
    }
    starts.push({ at, load: work })
  }
  starts.sort((a, b) => b.load - a.load || a.at - b.at)
  return starts[Math.floor(rank * (starts.length - 1))]?.at ?? first
}
