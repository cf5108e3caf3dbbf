// Computes a site's Prometheus metrics from memory only: the index, the tally and individual
// records. A scrape never iterates over all tasks and never queries the scheduler.
//
// Invariant: the number of series is bounded regardless of the number of jobs, users and sites. No
// label contains a user, job, contract, project, queue or address.

import { counterGroups } from '../../protocol/api/counter-table.ts'
import { healthChecks, type HealthResponse } from '../../protocol/api/health.ts'
import { loadFactor, postedPrices, priceForTask } from '../../protocol/machine/host/prices.ts'
import type { Turn } from '../../protocol/machine/model/turn.ts'
import { smallTask } from '../../protocol/rules/market/prices.ts'
import { get, viewOf } from '../loop/tables.ts'
import type { Histogram, Measurements } from '../system/measurements.ts'
import { activeStates, type Overview } from '../views/jobs/overview.ts'
import { manualDrain, refusedWork } from '../views/site/admission-status.ts'
import { poolCounts } from './account-findings.ts'
import { creditFamilies, type CreditFacts } from './credit-metrics.ts'
import { by, counter, gauge, type Family, type HistogramFamily } from './exposition.ts'
import { gainFamilies, type GainFacts } from './gain-metrics.ts'

export interface MetricsFacts extends CreditFacts, GainFacts {
  readonly version: string
  readonly startedEpochMs: number
  readonly isReady: boolean
  readonly overview: Overview
  readonly measures: Measurements
  readonly health: HealthResponse
  readonly isSchedulerUp: boolean
  readonly counters: Readonly<Record<string, number>>
  /** Server counters by listener. The metrics label for a listener is `door`. */
  readonly listeners: Readonly<Record<string, Readonly<Record<string, number>>>>
  /** Number of console pages being viewed. */
  readonly consolePages: number
  readonly spool: { readonly bytes: number; readonly bytesMax: number }
  readonly cache?:
    | { readonly bytes: number; readonly bytesInUse: number; readonly bytesMax: number }
    | undefined
  readonly diskBytesFree: number | undefined
  readonly jobsBytesFree?: number
  readonly lastBackupEpochMs?: number | undefined
  readonly process: {
    readonly cpuSeconds: number
    readonly residentBytes: number
    readonly openFiles: number | undefined
  }
}

type AnyFamily = Family | HistogramFamily

export function metricsOf(facts: MetricsFacts): AnyFamily[] {
  return [
    ...siteFamilies(facts),
    ...jobFamilies(facts),
    ...marketFamilies(facts),
    ...creditFamilies(facts),
    ...gainFamilies(facts),
    ...daemonFamilies(facts),
  ]
}

function timed(name: string, help: string, one: Readonly<Record<string, Histogram>>, label = '') {
  return {
    name: `gridnode_${name}`,
    help,
    kind: 'histogram' as const,
    series: Object.entries(one).map(([value, histogram]) => ({
      ...(label !== '' && { labels: { [label]: value } }),
      bounds: histogram.bounds,
      counts: histogram.counts(),
      sum: histogram.sum(),
    })),
  }
}

function siteFamilies(facts: MetricsFacts): AnyFamily[] {
  const { tables, self, now, health, lastBackupEpochMs = 0 } = facts
  const isDrained =
    self.draining || manualDrain(tables) !== undefined || refusedWork(tables, now) !== undefined
  const labels = {
    version: facts.version,
    site: self.site,
    federation: self.federation.slice(0, 16),
    scheduler: self.scheduler,
  }
  const counts = new Map(health.findings.map(({ check, count }) => [check as string, count]))
  return [
    gauge('build_info', 'Version and site information, as labels. Always 1.', { labels, value: 1 }),
    gauge('start_time_seconds', 'Start time of the daemon, in seconds since the Unix epoch.', {
      value: facts.startedEpochMs / 1000,
    }),
    gauge(
      'last_backup_time_seconds',
      'Completion time of the last backup, in seconds since the Unix epoch; 0 if there is none.',
      { value: lastBackupEpochMs / 1000 },
    ),
    gauge('ready', '1 if the daemon is ready to serve requests.', { value: Number(facts.isReady) }),
    gauge('drained', '1 if the site accepts no new work.', { value: Number(isDrained) }),
    gauge('pool_accounts', 'Number of pool accounts, by state.', ...by('state', poolCounts(facts))),
    gauge(
      'problems',
      'Number of problems found by gridnode health, by check.',
      ...Object.entries(healthChecks).map(([check, severity]) => ({
        labels: { check, severity },
        value: counts.get(check) ?? 0,
      })),
    ),
  ]
}

function jobFamilies({ tables, overview, tally, now, self }: MetricsFacts): AnyFamily[] {
  const { jobs, tasks: unplaced, oldestEpochMs } = tally.open.totals()
  const oldestMs = Math.min(now, oldestEpochMs)
  const tasks = activeStates.flatMap((state) =>
    (['home', 'away'] as const).map((place) => ({
      labels: { state, place },
      value: overview.active(state, place),
    })),
  )
  const hosted = { own: { running: 0, waiting: 0 }, other: { running: 0, waiting: 0 } }
  for (const [, { home, running, outstanding }] of viewOf(tables).entries('hostContracts')) {
    const whose = hosted[home === self.site ? 'own' : 'other']
    whose.running += running
    whose.waiting += Math.max(0, outstanding - running)
  }
  return [
    gauge(
      'jobs',
      'Number of open jobs of local users, by state.',
      ...by('state', jobs as Record<string, number>),
    ),
    counter(
      'jobs_ended',
      'Number of finished jobs of local users, by outcome.',
      ...by('outcome', tally.ended),
    ),
    gauge(
      'tasks',
      'Number of tasks of open jobs, by state and location.',
      { labels: { state: 'waiting', place: 'none' }, value: unplaced.waiting },
      { labels: { state: 'held', place: 'none' }, value: unplaced.held },
      ...tasks,
    ),
    gauge(
      'hosted_tasks',
      'Number of tasks at this site, by state and origin.',
      ...Object.entries(hosted).flatMap(([home, states]) =>
        Object.entries(states).map(([state, value]) => ({ labels: { state, home }, value })),
      ),
    ),
    timed(
      'job_start_wait_seconds',
      'Time from the submission of a job to the start of its first task.',
      { all: tally.startWait },
    ),
    gauge('oldest_wait_seconds', 'Age of the oldest open job with no placed task.', {
      value: Math.max(0, now - oldestMs) / 1000,
    }),
  ]
}

/** Refusal reasons are a fixed set in the protocol, so the label is bounded. */
const refusedPrefix = 'call_refused_'

function marketFamilies(facts: MetricsFacts): AnyFamily[] {
  const { tables, tally, counters, self, now } = facts
  const refused = Object.entries(counters)
    .filter(([name]) => name.startsWith(refusedPrefix))
    .map(([name, value]) => ({
      labels: { answer: 'refused', reason: name.slice(refusedPrefix.length) },
      value,
    }))
  const capacity = get(tables, 'capacity', 'own')
  const { coresFree = 0, coresTotal = 0, memoryMibFree = 0, memoryMibTotal = 0 } = capacity ?? {}
  // The pricing rule only reads, so a partial turn is sufficient.
  const turn = { view: viewOf(tables), self, now } as unknown as Turn
  const prices = postedPrices(turn)
  const posted = prices && {
    task: prices.task,
    core_hour: prices.core_hour,
    gib_hour: prices.gib_hour,
    gpu_hour: priceForTask(turn, smallTask).row.gpu_hour,
  }
  return [
    counter(
      'auctions',
      'Number of auction rounds for jobs of this site, by result.',
      ...by('result', tally.rounds),
    ),
    counter(
      'calls',
      'Number of calls for bids from other sites, by response.',
      { labels: { answer: 'bid', reason: '' }, value: counters['bids_made'] ?? 0 },
      ...refused,
    ),
    gauge(
      'cores',
      'Number of cores that the scheduler provides to the federation.',
      ...by('state', { free: coresFree, used: Math.max(0, coresTotal - coresFree) }),
    ),
    gauge(
      'memory_bytes',
      'Memory that the scheduler provides to the federation.',
      ...by('state', {
        free: memoryMibFree * 2 ** 20,
        used: Math.max(0, memoryMibTotal - memoryMibFree) * 2 ** 20,
      }),
    ),
    gauge(
      'price_credits',
      'Posted prices.',
      ...by(
        'per',
        Object.fromEntries(
          Object.entries(posted ?? {}).map(([per, amount]) => [per, Number(amount) / 1e6]),
        ),
      ),
    ),
    gauge('price_factor_ratio', 'Ratio of the current prices to the posted prices.', {
      value: loadFactor(turn, prices?.factor_permille_max ?? 1_000) / 1000,
    }),
    counter(
      'core_seconds',
      'Core time allocated at this site, by origin of the job.',
      ...by('home', tally.coreSeconds),
    ),
  ]
}

function daemonFamilies(facts: MetricsFacts): AnyFamily[] {
  const { measures, counters, listeners, spool, cache, diskBytesFree, process } = facts
  const transfer = {
    in: counters['fetchBytesReceived'] ?? 0,
    out: counters['fetchBytesServed'] ?? 0,
  }
  return [
    gauge('scheduler_up', '1 if the scheduler responded to the last query.', {
      value: Number(facts.isSchedulerUp),
    }),
    timed(
      'scheduler_call_duration_seconds',
      'Duration of scheduler calls.',
      measures.scheduler,
      'call',
    ),
    counter(
      'transfer_bytes',
      'Bytes of job files transferred between sites.',
      ...by('direction', transfer),
    ),
    counter('relay_bytes', 'Bytes relayed between other sites, or between tasks and their homes.', {
      value: counters['relayBytes'] ?? 0,
    }),
    gauge('relay_connections', 'Number of connections that this site is relaying.', {
      value: counters['relayConnections'] ?? 0,
    }),
    gauge(
      'spool_bytes',
      'Disk space used by inputs and results, and its limit.',
      ...by('part', { used: spool.bytes, limit: spool.bytesMax }),
    ),
    gauge(
      'cache_bytes',
      'Disk space used by the data cache, the part that tasks are using, and the limit.',
      ...by(
        'part',
        cache ? { used: cache.bytes, pinned: cache.bytesInUse, limit: cache.bytesMax } : {},
      ),
    ),
    gauge(
      'disk_free_bytes',
      'Free disk space in the data directory.',
      ...(diskBytesFree === undefined ? [] : [{ value: diskBytesFree }]),
    ),
    gauge(
      'jobs_disk_free_bytes',
      'Disk space available for new tasks in staging.jobs; 0 if the directory is unusable.',
      ...(facts.jobsBytesFree === undefined ? [] : [{ value: facts.jobsBytesFree }]),
    ),
    timed('commit_duration_seconds', 'Duration of synchronous database commits.', {
      all: measures.commit,
    }),
    gauge('loop_delay_seconds', 'Maximum recent event loop delay of the daemon.', {
      value: measures.delay.worst(),
    }),
    counter(
      'api_requests',
      'Number of requests to the daemon, by listener and result.',
      ...Object.entries(listeners).flatMap(([door, counts]) =>
        requestResults(counts).map(([answer, value]) => ({ labels: { door, answer }, value })),
      ),
    ),
    gauge('console_pages', 'Number of web console pages being viewed.', {
      value: facts.consolePages,
    }),
    counter(
      'notifications',
      'Number of notifications and usage records, by delivery result.',
      ...by('result', {
        sent: counters['notices_given'] ?? 0,
        failed: counters['notices_given_up'] ?? 0,
        dropped: counters['notices_dropped'] ?? 0,
      }),
    ),
    counter(
      'events',
      'The counters reported by gridnode version --json.',
      ...by('event', eventsOf(counters)),
    ),
    {
      ...counter('', ''),
      name: 'process_cpu_seconds',
      help: 'CPU time used by the daemon.',
      samples: [{ value: process.cpuSeconds }],
    },
    {
      ...gauge('', ''),
      name: 'process_resident_memory_bytes',
      help: 'Resident memory of the daemon.',
      samples: [{ value: process.residentBytes }],
    },
    {
      ...gauge('', ''),
      name: 'process_open_fds',
      help: 'Number of open file descriptors of the daemon.',
      samples: process.openFiles === undefined ? [] : [{ value: process.openFiles }],
    },
  ]
}

function requestResults(counts: Readonly<Record<string, number>>): [string, number][] {
  const sum = (matches: (name: string) => boolean): number =>
    Object.entries(counts).reduce((all, [name, value]) => all + (matches(name) ? value : 0), 0)
  const failed = sum((name) => name === 'api_refused_internal')
  const refused = sum((name) => name.startsWith('api_refused_')) - failed
  const ok = Math.max(0, sum((name) => name === 'api_requests') - refused - failed)
  return [
    ['ok', ok],
    ['refused', refused],
    ['failed', failed],
  ]
}

/** The network reports these with its counters, but they also decrease. */
const gaugeNames = new Set(['peersUp', 'connections', 'relayConnections'])
const eventNames = counterGroups.flatMap(({ counters }) => Object.keys(counters))
const plainNames = new Set(eventNames.filter((name) => !name.endsWith('…')))
/** Longest first, so that the most specific prefix matches. */
const openNames = eventNames
  .filter((name) => name.endsWith('_…'))
  .map((name) => name.slice(0, -1))
  .toSorted((a, b) => b.length - a.length)

/** Maps counters to series. Counters that are not in the counter table are summed as `other`. */
export function eventsOf(counters: Readonly<Record<string, number>>): Record<string, number> {
  const events: Record<string, number> = { other: 0 }
  for (const name of [...plainNames, ...openNames]) events[eventName(name)] = 0
  for (const [name, value] of Object.entries(counters)) {
    if (gaugeNames.has(name)) continue
    const known = plainNames.has(name) ? name : openNames.find((one) => name.startsWith(one))
    events[known === undefined ? 'other' : eventName(known)]! += value
  }
  return events
}

function eventName(name: string): string {
  return name.replace(/_$/, '').replaceAll(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`)
}
