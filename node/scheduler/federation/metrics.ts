// Reads the metrics of a gateway site's tasks from the other federation.

import { routeRequest } from '../../../protocol/api/route-request.ts'
import type { LiveMetrics } from '../../../protocol/rules/jobs/metrics/task-metrics.ts'
import { clock } from '../../system/clock.ts'
import type { Client } from './client.ts'
import { metricsSchema } from './responses.ts'

/** Each task costs a request, which counts toward the token's rate limit like a submission. */
const requestsPerPeriod = 16
const periodMs = 10_000

export type MetricsReader = (job: string, signal: AbortSignal) => Promise<LiveMetrics | undefined>

/** The reader returns undefined beyond its rate, and if the other federation has no metrics. */
export function metricsReader(client: Client): MetricsReader {
  const recent = new Map<string, Promise<LiveMetrics | undefined>>()
  let untilMs = 0
  return async (job, signal) => {
    if (clock.monotonicMs() >= untilMs) {
      recent.clear()
      untilMs = clock.monotonicMs() + periodMs
    }
    if (!recent.has(job) && recent.size < requestsPerPeriod) {
      const request = routeRequest('GET /v1/jobs/:id/metrics', { id: job })
      const read = client.json(request, metricsSchema, signal).then(({ tasks }) => tasks[0])
      recent.set(
        job,
        read.catch(() => undefined),
      )
    }
    return await recent.get(job)
  }
}
