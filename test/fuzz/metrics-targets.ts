// Fuzzes the samples that tasks can overwrite, and the request for the metrics of running tasks.

import { runningMetrics } from '../../node/scheduler/batch/metrics/combine.ts'
import { parseSample } from '../../node/scheduler/batch/metrics/sampler.ts'
import type { TrancheId } from '../../protocol/base/ids.ts'
import {
  decodeMetricsRequest,
  decodeMetricsResponse,
  encodeMetricsRequest,
  encodeMetricsResponse,
  type MetricsResponse,
} from '../../protocol/rules/jobs/metrics/metrics-request.ts'
import { requireThat } from './require-that.ts'
import type { Target } from './target.ts'

const record = 'usage 900 80 1500 2 50 40 2048 4096 900 45000 100 40960 done\n'

function responseTo(text: string): MetricsResponse {
  const sources = { row: undefined, cpuMsBefore: 7, isMultiNode: false, elapsedMs: 600_000 }
  return [runningMetrics({ ...sources, sample: parseSample(text) })]
}

function requireSendable(response: MetricsResponse | undefined): void {
  const received = decodeMetricsResponse(encodeMetricsResponse(response ?? 'busy'))
  requireThat(received !== undefined, 'a home accepts the metrics')
}

export const metricsTargets: Target[] = [
  {
    name: 'metrics-sample',
    cost: 1,
    seeds: () => [record],
    check: (input) => requireSendable(responseTo(input)),
  },
  {
    name: 'metrics-response',
    cost: 1,
    seeds: () => [encodeMetricsResponse(responseTo(record))],
    check: (input) => requireSendable(decodeMetricsResponse(input)),
  },
  {
    name: 'metrics-request',
    cost: 1,
    seeds: () => [encodeMetricsRequest([{ tranche: 'a'.repeat(16) as TrancheId, task: 3 }])],
    check(input) {
      const tasks = decodeMetricsRequest(input) ?? []
      const again = decodeMetricsRequest(encodeMetricsRequest(tasks))
      requireThat(again?.length === tasks.length, 'an accepted request can be sent')
    },
  },
]
