// Serves the metrics of a running site as text, recomputing them at most once every five seconds.

import { readdir, readFile } from 'node:fs/promises'
import type { Self } from '../../protocol/machine/model/tables.ts'
import type { Config } from '../config/config.ts'
import type { DataCache } from '../data/interface.ts'
import { startMonitor } from '../http/monitor.ts'
import type { Loop } from '../loop/loop.ts'
import type { MeasuredDriver } from '../scheduler/measured-driver.ts'
import type { ChunkStore } from '../staging/chunk-store.ts'
import { clock } from '../system/clock.ts'
import type { Logger } from '../system/logger.ts'
import type { Measurements } from '../system/measurements.ts'
import type { Opened } from '../system/opened.ts'
import type { Overview } from '../views/jobs/overview.ts'
import { spoolUsage } from './disk-findings.ts'
import { exposition } from './exposition.ts'
import type { GainFacts } from './gain-metrics.ts'
import { metricsOf } from './metrics.ts'
import { openPagesSeen, type OpenPages } from './open-pages.ts'
import type { SiteHealth } from './site-health.ts'
import type { Tally } from './tally.ts'

interface SiteMetricsParts extends GainFacts {
  /** Reflects the current config. */
  self(): Self
  readonly loop: Loop
  readonly overview: Overview
  readonly tally: Tally
  readonly measures: Measurements
  readonly health: SiteHealth
  readonly chunks: ChunkStore
  readonly driver: MeasuredDriver
  readonly version: string
  readonly startedEpochMs: number
  config(): Config
  readonly dataCache: Pick<DataCache, 'usage'>
  counters(): Readonly<Record<string, number>>
}

export interface SiteMetrics {
  text(accept: string): Promise<{ readonly type: string; readonly text: string }>
  readonly pages: OpenPages
  /** Adds a listener's request counters to the metrics. */
  addListener(name: string, counters: () => Readonly<Record<string, number>>): void
}

type Families = ReturnType<typeof metricsOf>

const cacheMs = 5_000

export function openSiteMetrics(parts: SiteMetricsParts): SiteMetrics {
  const { loop, driver, health, chunks } = parts
  const listeners = new Map<string, () => Readonly<Record<string, number>>>()
  const pages = openPagesSeen()
  let cached: { readonly atMs: number; readonly made: Promise<Families> } | undefined

  const collect = async (): Promise<Families> => {
    const config = parts.config()
    const [healthResponse, diskBytesFree, jobsBytesFree, openFiles] = await Promise.all([
      health.check(),
      health.diskBytesFree(),
      health.jobsBytesFree(),
      readdir('/proc/self/fd').then(
        (all) => all.length,
        () => undefined,
      ),
    ])
    const { user, system } = process.cpuUsage()
    return metricsOf({
      ...parts,
      tables: loop.tables,
      self: parts.self(),
      now: clock.now(),
      isReady: true,
      health: healthResponse,
      isSchedulerUp: driver.outage() === undefined,
      counters: parts.counters(),
      listeners: Object.fromEntries([...listeners].map(([name, counters]) => [name, counters()])),
      consolePages: pages.count(),
      spool: spoolUsage(chunks, config),
      cache: parts.dataCache.usage(),
      diskBytesFree,
      jobsBytesFree,
      lastBackupEpochMs: health.lastBackupEpochMs(),
      process: {
        cpuSeconds: (user + system) / 1e6,
        residentBytes: process.memoryUsage.rss(),
        openFiles,
      },
      peersMax: config.metrics.peersMax,
    })
  }

  return {
    async text(accept) {
      const atMs = clock.monotonicMs()
      if (!cached || atMs - cached.atMs > cacheMs) cached = { atMs, made: collect() }
      return exposition(await cached.made, accept)
    },
    pages,
    addListener: (name, counters) => void listeners.set(name, counters),
  }
}

/** Starts the server for monitoring systems, if one is configured. */
export async function serveMetrics({
  config,
  opened,
  logger,
  health,
  metrics,
}: {
  readonly config: Config
  readonly opened: Opened
  readonly logger: Logger
  readonly health: SiteHealth
  readonly metrics: SiteMetrics
}): Promise<void> {
  const { listen, tokenFile } = config.metrics
  if (listen === 'off') return
  let isReady = true
  const server = opened.add(
    await startMonitor({
      listen,
      token: tokenReader(tokenFile),
      metrics: (accept) => metrics.text(accept),
      isAlive: () => health.isAlive(),
      isReady: () => isReady,
      logger: logger.with({ part: 'metrics' }),
    }),
    (one) => {
      isReady = false
      return one.stop()
    },
  )
  metrics.addListener('metrics', () => server.counters())
  logger.info('serving metrics', { host: listen.host, port: server.port })
}

/**
 * Returns a reader of the first line of a file that may change at any time. It yields '' while the
 * file is unreadable.
 */
function tokenReader(path: string): () => string | undefined {
  if (path === '') return () => undefined
  let [token, readMs] = ['', -Infinity]
  const read = (): void => {
    readMs = clock.monotonicMs()
    void readFile(path, 'utf8').then(
      (text) => (token = text.split('\n', 1)[0]!.trim()),
      () => (token = ''),
    )
  }
  read()
  return () => {
    if (clock.monotonicMs() - readMs > 10_000) read()
    return token
  }
}
