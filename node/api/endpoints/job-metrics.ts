// Serves the current resource usage of a job's running tasks.

import { ok } from '../../../protocol/base/outcome.ts'
import { liveMetrics } from '../../home/live-metrics.ts'
import { operations } from '../../http/openapi/operations.ts'
import { noParams } from '../../http/params.ts'
import { endpoint, ofJob } from './endpoint.ts'

export const jobMetricsEndpoint = endpoint(
  'GET /v1/jobs/:id/metrics',
  { socket: 'user', browser: 'user', remote: 'read', stable: operations.getJobMetrics },
  noParams,
  ofJob(async (node, job) => ok(await liveMetrics(node, job.id)), 'summary'),
)
