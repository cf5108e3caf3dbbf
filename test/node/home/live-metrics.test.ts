// Tests the request for the metrics of running tasks, from the home's tables to the host's driver.

import { liveMetrics } from '../../../node/home/live-metrics.ts'
import { metricsHandler } from '../../../node/host/watch/serve-metrics.ts'
import { clock } from '../../../node/system/clock.ts'
import type { JobId, SiteName } from '../../../protocol/base/ids.ts'
import type { Tables } from '../../../protocol/base/tables.ts'
import { taskKey } from '../../../protocol/machine/model/tables.ts'
import { metricsOf, reportedMetrics } from '../../../protocol/rules/jobs/metrics/task-metrics.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('metrics of tasks at the home')
const [home, host] = ['a.example', 'b.example'] as [SiteName, SiteName]
const job = 'a'.repeat(12) as JobId
const tranche = 'b'.repeat(16)
const live = {
  elapsedMs: 9,
  cpuMs: 0,
  memoryBytes: 1_024,
  memoryBytesPeak: 2_048,
  gpuPercent: 37,
  gpuMemoryBytesPeak: 3_072,
  gpuMemoryBytesTotal: 4_096,
  partial: ['gpu'],
} as const

/** Task 0 has no sample. */
function openSites(
  length: number,
  { from = home, respond }: { from?: SiteName; respond?: () => Promise<string> } = {},
) {
  const tasks = Array.from(
    { length },
    (_, task) => [taskKey(job, task), { state: 'running', tranche }] as const,
  )
  const tables: Tables = new Map<string, Map<string, unknown>>([
    ['jobs', new Map([[job, { contracts: ['c'] }]])],
    ['homeContracts', new Map([['c', { tranches: [tranche] }]])],
    ['homeTranches', new Map([[tranche, { host, open: [[0, length]] }]])],
    ['homeTasks', new Map(tasks)],
    ['hostTranches', new Map([[tranche, { home }]])],
  ])
  const handle = metricsHandler(tables, { metrics: async (_, task) => (task ? live : undefined) })
  const requests: string[] = []
  const request = (_: SiteName, text: string): Promise<string> => {
    requests.push(text)
    return respond?.() ?? handle(from, text)
  }
  const parts = {
    self: { site: home },
    loop: { tables },
    network: { request },
    serving: { request },
  }
  return { parts, requests, read: () => liveMetrics(parts, job) }
}

t('[METRIC-3] every value arrives, and concurrent readers share a request', async () => {
  const { read, requests } = openSites(2)
  const [metrics] = await Promise.all([read(), read()])
  assert.equal(metrics, {
    running: 2,
    tasks: [{ task: 1, site: host, ...live }],
    missing: [{ site: host, tasks: 1, reason: 'unmeasured' }],
  })
  assert.equal(requests.length, 1)
})

t('[METRIC-3] a large array is sampled evenly, and an idle job causes no request', async () => {
  const { running, tasks } = await openSites(2_560).read()
  assert.equal([running, tasks.length, tasks[0]?.task, tasks.at(-1)?.task], [2_560, 255, 10, 2_550])
  const idle = openSites(0)
  assert.equal([(await idle.read()).running, idle.requests], [0, []])
})

t("[METRIC-3] polling one user's jobs leaves live metrics for other users", async (ctx) => {
  const real = { ...clock }
  Object.assign(clock, { monotonicMs: () => 0 })
  ctx.after(() => void Object.assign(clock, real))
  const { parts } = openSites(256)
  const { tables } = parts.loop
  const measured = async (user: string, at: number): Promise<number> => {
    const id = String(at).padStart(12, '0') as JobId
    tables.get('jobs')!.set(id, { user, contracts: ['c'] })
    for (let task = 0; task < 256; task++)
      tables.get('homeTasks')!.set(taskKey(id, task), { state: 'running', tranche })
    return (await liveMetrics(parts, id)).tasks.length
  }
  for (let at = 0; at < 125; at++) await measured('ada', at)
  assert.equal([await measured('ada', 125), await measured('bob', 126)], [0, 255])
})

t("[METRIC-3] a host reveals nothing about another home's tasks", async () => {
  assert.equal((await openSites(2, { from: 'c.example' as SiteName }).read()).tasks, [])
})

t('[METRIC-1] a host without a valid response is named with the reason', async () => {
  for (const [respond, reason] of [
    [async () => '{"detail":"x","kind":"refused"}', 'unsupported'],
    [async () => '{"kind":"metrics","tasks":[{"elapsed_ms":-1}]}', 'unreachable'],
    [() => Promise.reject(new Error('down')), 'unreachable'],
  ] as const) {
    const { missing } = await openSites(2, { respond }).read()
    assert.equal(missing, [{ site: host, tasks: 2, reason }])
  }
})

t('[METRIC-2] values of a multi-node task are partial unless its host states otherwise', () => {
  assert.equal(metricsOf({ cpu_ms: 5 }, true), { cpuMs: 5, partial: ['cpu'] })
  assert.equal(metricsOf(reportedMetrics({ cpuMs: 5, partial: [] }), true), { cpuMs: 5 })
})
