// Fetches the metrics of a job's running tasks from their hosts, on demand [METRIC-3].
//
// Invariants: nothing is stored. Concurrent readers of a job share one request to each host.

import type { JobMetrics } from '../../protocol/api/schemas/task-metrics.ts'
import type { JobId, SiteName } from '../../protocol/base/ids.ts'
import { rangesValues } from '../../protocol/base/ranges.ts'
import type { Tables } from '../../protocol/base/tables.ts'
import { taskKey } from '../../protocol/machine/model/tables.ts'
import {
  decodeMetricsResponse,
  encodeMetricsRequest,
  metricsTasksMax,
  metricsTasksPerMinute,
  type RequestedTask,
} from '../../protocol/rules/jobs/metrics/metrics-request.ts'
import { get, resident } from '../loop/tables.ts'
import type { Network } from '../net/interface.ts'
import { openRate, type Rate } from '../net/rate.ts'
import { BoundedMap } from '../system/bounded-map.ts'
import { clock } from '../system/clock.ts'
import { orTimeout } from '../system/waiting.ts'

export interface MetricsParts {
  readonly self: { readonly site: SiteName }
  readonly loop: { readonly tables: Tables }
  readonly network: Pick<Network, 'request'>
  readonly serving: { request(from: SiteName, text: string): Promise<string> }
}

interface RunningTask extends RequestedTask {
  readonly host: SiteName
}

interface Cached {
  readonly untilMs: number
  readonly metrics: Promise<JobMetrics>
}

const timeoutMs = 2_000
const cacheMs = 2_000
const cachedJobsMax = 128
/** The jobs of one user must not use up a host's limit for this home. */
const userTasksPerMinute = metricsTasksPerMinute / 3
const usersMax = 1_024
const states = new WeakMap<MetricsParts['loop'], { cache: BoundedMap<JobId, Cached>; rate: Rate }>()

/** Never rejects. Tasks whose host does not respond within two seconds are listed as missing. */
export function liveMetrics(parts: MetricsParts, job: JobId): Promise<JobMetrics> {
  const running = runningTasks(parts.loop.tables, job)
  if (running.length === 0) return Promise.resolve({ running: 0, tasks: [], missing: [] })
  const { cache, rate } = states.get(parts.loop) ?? {
    cache: new BoundedMap<JobId, Cached>(cachedJobsMax),
    rate: openRate(userTasksPerMinute, usersMax),
  }
  states.set(parts.loop, { cache, rate })
  let cached = cache.get(job)
  if (!cached || cached.untilMs <= clock.monotonicMs()) {
    const { user } = resident(parts.loop.tables, 'jobs', job)!
    const wanted = Math.min(running.length, metricsTasksMax)
    const metrics = queryHosts(parts, running, rate.allow(user, wanted) ? wanted : 1)
    cached = { untilMs: clock.monotonicMs() + cacheMs, metrics }
    cache.refresh(job, cached)
  }
  // A task that has finished meanwhile must not be counted both as running and as finished.
  return cached.metrics.then(({ tasks, missing }) => ({
    running: running.length,
    tasks: tasks.filter(
      ({ task }) => get(parts.loop.tables, 'homeTasks', taskKey(job, task))?.state === 'running',
    ),
    missing,
  }))
}

/** Visits only the tasks that are at a host, however large the array is. */
function runningTasks(tables: Tables, job: JobId): RunningTask[] {
  const running: RunningTask[] = []
  for (const contract of resident(tables, 'jobs', job)?.contracts ?? []) {
    for (const id of resident(tables, 'homeContracts', contract)?.tranches ?? []) {
      const tranche = resident(tables, 'homeTranches', id)
      if (!tranche) continue
      for (const task of rangesValues(tranche.open)) {
        const known = get(tables, 'homeTasks', taskKey(job, task))
        if (known?.state !== 'running' || known.tranche !== id) continue
        running.push({ host: tranche.host, tranche: id, task })
      }
    }
  }
  return running
}

async function queryHosts(
  parts: MetricsParts,
  all: readonly RunningTask[],
  length: number,
): Promise<JobMetrics> {
  const selected = Array.from({ length }, (_, at) => all[Math.floor((at * all.length) / length)]!)
  const byHost = Map.groupBy(selected, ({ host }) => host)
  const results = await Promise.all([...byHost].map(([host, own]) => queryHost(parts, host, own)))
  return {
    running: all.length,
    tasks: results.flatMap(({ tasks }) => tasks).toSorted((a, b) => a.task - b.task),
    missing: results.flatMap(({ missing }) => missing).filter(({ tasks }) => tasks > 0),
  }
}

async function queryHost(
  { self, network, serving }: MetricsParts,
  site: SiteName,
  requested: readonly RunningTask[],
): Promise<Omit<JobMetrics, 'running'>> {
  const request = encodeMetricsRequest(requested)
  const sent =
    site === self.site
      ? serving.request(site, request)
      : network.request(site, request, { timeoutMs })
  const response = await orTimeout(
    sent.then(decodeMetricsResponse, () => undefined),
    timeoutMs,
  )
  if (typeof response !== 'object') {
    const reason = response === 'refused' ? 'unsupported' : 'unreachable'
    return { tasks: [], missing: [{ site, tasks: requested.length, reason }] }
  }
  const tasks = requested.flatMap(({ task }, at) => {
    const live = response[at]
    return live ? [{ task, site, ...live }] : []
  })
  return {
    tasks,
    missing: [{ site, tasks: requested.length - tasks.length, reason: 'unmeasured' }],
  }
}
