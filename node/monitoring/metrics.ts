// Computes a site's metrics for Prometheus, from memory only: the index, the tally and single
// records. A scrape never goes through all tasks, and does not ask the scheduler.
//
// Invariant: the number of series is bounded, whatever the number of jobs, users and sites. No
// label names a user, a job, a contract, a project, a queue or an address.

import type { JobId } from '../../protocol/base/ids.ts'
import { rangesSize } from '../../protocol/base/ranges.ts'
import { askedFor, loadFactor, postedPrices } from '../../protocol/machine/host/prices.ts'
import type { Turn } from '../../protocol/machine/model/turn.ts'
import { smallTask } from '../../protocol/rules/market/prices.ts'
import { counterGroups } from '../http/api/counter-table.ts'
import { healthChecks, type HealthResponse } from '../http/api/health.ts'
import type { JobStateName } from '../http/api/jobs.ts'
import { get, viewOf } from '../loop/tables.ts'
import type { Histogram, Measurements } from '../system/measurements.ts'
import { isAllHeld, stateName } from '../views/jobs/job-view.ts'
import { activeStates, type Overview } from '../views/jobs/overview.ts'
import { drainedByHand, refusedWork } from '../views/site/admission-status.ts'
import { moneyFamilies, type MoneyFacts } from './credit-metrics.ts'
import { by, counter, gauge, type Family, type HistogramFamily } from './exposition.ts'

export interface MetricsFacts extends MoneyFacts {
  readonly version: string
  readonly startedEpochMs: number
  readonly isReady: boolean
  readonly overview: Overview
  readonly measures: Measurements
  readonly health: HealthResponse
  readonly schedulerAnswers: boolean
  readonly counters: Readonly<Record<string, number>>
  /** Counters of the servers, by door. */
  readonly doors: Readonly<Record<string, Readonly<Record<string, number>>>>
  /** Of the console, that somebody looks at. */
  readonly consolePages: number
  readonly spool: { readonly bytes: number; readonly bytesMax: number }
  readonly diskBytesFree: number | undefined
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
    ...moneyFamilies(facts),
    ...nodeFamilies(facts),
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
    self.draining || drainedByHand(tables) !== undefined || refusedWork(tables, now) !== undefined
  const labels = {
    version: facts.version,
    site: self.site,
    federation: self.federation.slice(0, 16),
    scheduler: self.scheduler,
  }
  const counts = new Map(health.findings.map(({ check, count }) => [check as string, count]))
  return [
    gauge('build_info', 'The program and the site; always 1.', { labels, value: 1 }),
    gauge('start_time_seconds', 'When the node started, since 1970.', {
      value: facts.startedEpochMs / 1000,
    }),
    gauge(
      'last_backup_time_seconds',
      'When the last backup ended, since 1970; 0 if there is none.',
      { value: lastBackupEpochMs / 1000 },
    ),
    gauge('ready', '1 when the node answers.', { value: Number(facts.isReady) }),
    gauge('drained', '1 when the site takes no new work.', { value: Number(isDrained) }),
    gauge(
      'problems',
      'What gridnode health finds, by check.',
      ...Object.entries(healthChecks).map(([check, severity]) => ({
        labels: { check, severity },
        value: counts.get(check) ?? 0,
      })),
    ),
  ]
}

function jobFamilies({ tables, overview, tally, now, self }: MetricsFacts): AnyFamily[] {
  const jobs: Partial<Record<JobStateName, number>> = {
    waiting: 0,
    held: 0,
    auctioning: 0,
    active: 0,
  }
  let [waiting, held, oldestMs] = [0, 0, now]
  for (const id of overview.open()) {
    const job = get(tables, 'jobs', id as JobId)
    if (!job) continue
    const state = stateName(tables, job)
    jobs[state] = (jobs[state] ?? 0) + 1
    const unplaced = rangesSize(job.waiting) + rangesSize(job.parked)
    if (isAllHeld(tables, job)) held += unplaced
    else waiting += unplaced
    if (state === 'waiting' || state === 'auctioning') {
      oldestMs = Math.min(oldestMs, job.submittedEpochMs)
    }
  }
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
      'Open jobs of users of this site.',
      ...by('state', jobs as Record<string, number>),
    ),
    counter('jobs_ended', 'Jobs of users of this site that ended.', ...by('outcome', tally.ended)),
    gauge(
      'tasks',
      'Tasks of open jobs, by what they do and where.',
      { labels: { state: 'waiting', place: 'none' }, value: waiting },
      { labels: { state: 'held', place: 'none' }, value: held },
      ...tasks,
    ),
    gauge(
      'hosted_tasks',
      'Tasks at this site, by whose users they are.',
      ...Object.entries(hosted).flatMap(([home, states]) =>
        Object.entries(states).map(([state, value]) => ({ labels: { state, home }, value })),
      ),
    ),
    timed(
      'job_start_wait_seconds',
      'From the submission of a job to the start of its first task.',
      { all: tally.startWait },
    ),
    gauge('oldest_wait_seconds', 'Of the open job that waits longest with nothing placed.', {
      value: Math.max(0, now - oldestMs) / 1000,
    }),
  ]
}

/** Reasons of refusals are closed words of the protocol. */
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
  // The rule only reads, so a part of a turn is enough.
  const turn = { view: viewOf(tables), self, now } as unknown as Turn
  const prices = postedPrices(turn)
  const posted = prices && {
    task: prices.task,
    core_hour: prices.core_hour,
    gib_hour: prices.gib_hour,
    gpu_hour: askedFor(turn, smallTask).row.gpu_hour,
  }
  return [
    counter(
      'auctions',
      'Rounds for jobs of this site, by what came of them.',
      ...by('result', tally.rounds),
    ),
    counter(
      'calls',
      'Calls of other sites for bids, by the answer.',
      { labels: { answer: 'bid', reason: '' }, value: counters['bids_made'] ?? 0 },
      ...refused,
    ),
    gauge(
      'cores',
      'Cores that the scheduler has for the federation.',
      ...by('state', { free: coresFree, used: Math.max(0, coresTotal - coresFree) }),
    ),
    gauge(
      'memory_bytes',
      'Memory that the scheduler has for the federation.',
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
    gauge('price_factor_ratio', 'What is asked now against the posted prices.', {
      value: loadFactor(turn, prices?.factor_permille_max ?? 1_000) / 1000,
    }),
    counter(
      'core_seconds',
      'Time of cores that was set apart here, by whose users had it.',
      ...by('home', tally.coreSeconds),
    ),
  ]
}

function nodeFamilies(facts: MetricsFacts): AnyFamily[] {
  const { measures, counters, doors, spool, diskBytesFree, process } = facts
  const transfer = {
    in: counters['fetchBytesReceived'] ?? 0,
    out: counters['fetchBytesServed'] ?? 0,
  }
  return [
    gauge('scheduler_up', '1 if the scheduler answered when it was last asked.', {
      value: Number(facts.schedulerAnswers),
    }),
    timed(
      'scheduler_call_duration_seconds',
      'How long the scheduler took.',
      measures.scheduler,
      'call',
    ),
    counter(
      'transfer_bytes',
      'Files of jobs that went between sites.',
      ...by('direction', transfer),
    ),
    gauge(
      'spool_bytes',
      'What inputs and results take, and the most that they may.',
      ...by('part', { used: spool.bytes, limit: spool.bytesMax }),
    ),
    gauge(
      'disk_free_bytes',
      'Of the disk of the data directory.',
      ...(diskBytesFree === undefined ? [] : [{ value: diskBytesFree }]),
    ),
    timed('commit_duration_seconds', 'How long one synced write of the database took.', {
      all: measures.commit,
    }),
    gauge('loop_delay_seconds', 'How late the node was to do something, at the worst, lately.', {
      value: measures.delay.worst(),
    }),
    counter(
      'api_requests',
      'Requests to the sockets and ports of the node.',
      ...Object.entries(doors).flatMap(([door, counts]) =>
        answersOf(counts).map(([answer, value]) => ({ labels: { door, answer }, value })),
      ),
    ),
    gauge('console_pages', 'Pages of the web console that people look at.', {
      value: facts.consolePages,
    }),
    counter(
      'notifications',
      'Messages to owners, and usage records.',
      ...by('result', {
        sent: counters['notices_given'] ?? 0,
        failed: counters['notices_given_up'] ?? 0,
        dropped: counters['notices_dropped'] ?? 0,
      }),
    ),
    counter(
      'events',
      'The counters of gridnode version --json.',
      ...by('event', eventsOf(counters)),
    ),
    {
      ...counter('', ''),
      name: 'process_cpu_seconds',
      help: 'Processor time of the node.',
      samples: [{ value: process.cpuSeconds }],
    },
    {
      ...gauge('', ''),
      name: 'process_resident_memory_bytes',
      help: 'Memory of the node.',
      samples: [{ value: process.residentBytes }],
    },
    {
      ...gauge('', ''),
      name: 'process_open_fds',
      help: 'Open files of the node.',
      samples: process.openFiles === undefined ? [] : [{ value: process.openFiles }],
    },
  ]
}

function answersOf(counts: Readonly<Record<string, number>>): [string, number][] {
  const sum = (isMeant: (name: string) => boolean): number =>
    Object.entries(counts).reduce((all, [name, value]) => all + (isMeant(name) ? value : 0), 0)
  const failed = sum((name) => name === 'api_refused_internal')
  const refused = sum((name) => name.startsWith('api_refused_')) - failed
  const ok = Math.max(0, sum((name) => name === 'api_requests') - refused - failed)
  return [
    ['ok', ok],
    ['refused', refused],
    ['failed', failed],
  ]
}

const eventNames = counterGroups.flatMap(({ counters }) => Object.keys(counters))
const plainNames = new Set(eventNames.filter((name) => !name.endsWith('…')))
/** The longest first, so that the most exact one is found. */
const openNames = eventNames
  .filter((name) => name.endsWith('_…'))
  .map((name) => name.slice(0, -1))
  .toSorted((a, b) => b.length - a.length)

/** A counter has a series only if the table of counters names it: others are summed up. */
export function eventsOf(counters: Readonly<Record<string, number>>): Record<string, number> {
  const events: Record<string, number> = { other: 0 }
  for (const name of [...plainNames, ...openNames]) events[eventName(name)] = 0
  for (const [name, value] of Object.entries(counters)) {
    const known = plainNames.has(name) ? name : openNames.find((one) => name.startsWith(one))
    events[known === undefined ? 'other' : eventName(known)]! += value
  }
  return events
}

function eventName(name: string): string {
  return name.replace(/_$/, '').replaceAll(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`)
}
