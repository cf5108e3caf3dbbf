// Responds to a home's request for the metrics of its running tasks [METRIC-3].

import type { SiteName } from '../../../protocol/base/ids.ts'
import { limits } from '../../../protocol/base/limits.ts'
import type { Tables } from '../../../protocol/base/tables.ts'
import {
  decodeMetricsRequest,
  encodeMetricsResponse,
  metricsTasksPerMinute,
} from '../../../protocol/rules/jobs/metrics/metrics-request.ts'
import { get } from '../../loop/tables.ts'
import { openRate } from '../../net/rate.ts'
import type { Driver } from '../../scheduler/driver.ts'
import { clock } from '../../system/clock.ts'

/** Shorter than the home's timeout, so that one slow task does not lose the others. */
const timeoutMs = 1_500

export function metricsHandler(
  tables: Tables,
  driver: Pick<Driver, 'metrics'>,
): (from: SiteName, text: string) => Promise<string> {
  const rate = openRate(metricsTasksPerMinute, limits.sitesMax)
  return async (from, text) => {
    const tasks = decodeMetricsRequest(text)
    if (!tasks) return encodeMetricsResponse('refused')
    if (!rate.allow(from, tasks.length)) return encodeMetricsResponse('busy')
    const signal = clock.deadline(timeoutMs)
    const measured = tasks.map(async ({ tranche, task }) => {
      if (get(tables, 'hostTranches', tranche)?.home !== from) return undefined
      return await driver.metrics?.(tranche, task, signal).catch(() => undefined)
    })
    return encodeMetricsResponse(await Promise.all(measured))
  }
}
