// Writes the metrics of a running site as text, at most once in five seconds, however many ask.

import { readdir, readFile } from 'node:fs/promises'
import type { Self } from '../../protocol/machine/model/tables.ts'
import type { Config } from '../config/config.ts'
import { startMonitor } from '../http/monitor.ts'
import type { Loop } from '../loop/loop.ts'
import type { MeasuredDriver } from '../scheduler/measured-driver.ts'
import type { ChunkStore } from '../staging/chunk-store.ts'
import { clock } from '../system/clock.ts'
import type { Logger } from '../system/logger.ts'
import type { Measurements } from '../system/measurements.ts'
import type { Opened } from '../system/opened.ts'
import type { Overview } from '../views/jobs/overview.ts'
import { contentTypes, exposition, type Format } from './exposition.ts'
import { metricsOf } from './metrics.ts'
import { openPagesSeen, type OpenPages } from './open-pages.ts'
import type { SiteHealth } from './site-health.ts'
import type { Tally } from './tally.ts'

export interface SiteMetricsParts {
  /** As the config is now. */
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
  counters(): Readonly<Record<string, number>>
}

export interface SiteMetrics {
  text(accept: string): Promise<{ readonly type: string; readonly text: string }>
  readonly pages: OpenPages
  /** Counts what this door answers. */
  addDoor(name: string, counters: () => Readonly<Record<string, number>>): void
}

type Made = ReturnType<typeof metricsOf>

const keptMs = 5_000

export function openSiteMetrics(parts: SiteMetricsParts): SiteMetrics {
  const { loop, driver, health, chunks } = parts
  const doors = new Map<string, () => Readonly<Record<string, number>>>()
  const pages = openPagesSeen()
  let kept: { readonly atMs: number; readonly made: Promise<Made> } | undefined

  const make = async (): Promise<Made> => {
    const config = parts.config()
    const [answer, diskBytesFree, openFiles] = await Promise.all([
      health.look(),
      health.diskBytesFree(),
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
      health: answer,
      schedulerAnswers: driver.silence() === undefined,
      counters: parts.counters(),
      doors: Object.fromEntries([...doors].map(([name, counters]) => [name, counters()])),
      consolePages: pages.count(),
      spool: { bytes: chunks.usage().bytes, bytesMax: config.staging.spoolBytesMax },
      diskBytesFree,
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
      if (!kept || atMs - kept.atMs > keptMs) kept = { atMs, made: make() }
      const format: Format = accept.includes('application/openmetrics-text')
        ? 'openmetrics'
        : 'classic'
      return { type: contentTypes[format], text: exposition(await kept.made, format) }
    },
    pages,
    addDoor: (name, counters) => void doors.set(name, counters),
  }
}

/** For monitoring programs, if the config says so. */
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
      token: tokenIn(tokenFile),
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
  metrics.addDoor('metrics', () => server.counters())
  logger.info('metrics are served', { host: listen.host, port: server.port })
}

/** The first line of a file, which may be changed at any time; '' while it cannot be read. */
function tokenIn(path: string): () => string | undefined {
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
