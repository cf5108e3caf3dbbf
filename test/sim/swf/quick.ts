// Simulates the market without daemons. The production rules announce, bid on, rank and award each
// job instantly, without messages. Months of several logs take seconds, so rules can be compared
// over many windows. Only a run with daemons shows the cost of messages, staging and delays.

import { sha256Hex } from '../../../protocol/base/crypto.ts'
import type { SiteName } from '../../../protocol/base/ids.ts'
import { zeroMicrocredits } from '../../../protocol/base/units.ts'
import { priceListOf } from '../../../protocol/machine/model/configured-prices.ts'
import { capFor, price, type Rates } from '../../../protocol/rules/ledger/tariff.ts'
import type { Announcement } from '../../../protocol/rules/market/announce.ts'
import {
  allot,
  completionSeconds,
  rankBids,
  type RankedBid,
} from '../../../protocol/rules/market/award.ts'
import { considerAnnouncement, type HostState } from '../../../protocol/rules/market/bid.ts'
import { capacityInTime } from '../../../protocol/rules/market/deadlines.ts'
import { loadFactorOf, ratesFor, rowFor } from '../../../protocol/rules/market/prices.ts'
import { protocolNumber } from '../../../protocol/rules/market/protocol-number.ts'
import { secondsUntilStart } from '../../../protocol/rules/market/queue-wait.ts'
import { strategyOf, type Strategy } from '../actors/strategies.ts'
import { runQueues, type AfterChange, type Queue, type Ran } from './central.ts'
import { anyPrice, budgetOf } from './constraints.ts'
import type { TraceJob, Workload } from './workload.ts'

const fed = sha256Hex('workload') as Announcement['fed']
const siteOf = (at: number): SiteName => `site-${at}.example` as SiteName

/** The terms of an award. */
interface Terms {
  readonly rates: Rates
  readonly factorPermille: number
}

type Offered = RankedBid & { readonly terms: Terms }

/** Runs each workload at its own site, and places the jobs as the federation would. */
export function runMarket(
  workloads: readonly Workload[],
  {
    queueAheadPermille,
    strategies = workloads.map(() => strategyOf('flat')),
    afterChange,
  }: {
    readonly queueAheadPermille: number
    /** One for each site. Default: flat prices. */
    readonly strategies?: readonly Strategy[]
    readonly afterChange?: AfterChange
  },
): Ran[] {
  const jobs = workloads.flatMap((one) => one.jobs)
  const awards = new Map<TraceJob, Terms>()
  const ran = runQueues(
    workloads.map(({ processors }) => processors),
    jobs,
    (job, queues, nowMs) => {
      const bids = queues.flatMap(
        (queue, at) =>
          bidOf(job, { queue, at, nowMs, queueAheadPermille, strategy: strategies[at]! }) ?? [],
      )
      // A job with a deadline does not need the site that finishes soonest.
      const policy = job.deadlineMs === undefined ? 'soonest' : 'cheapest'
      const [best] = allot(rankBids(policy, bids), 1, budgetOf(job), policy)
      const chosen = best && bids.find(({ bid }) => bid.host === best.host)
      if (!chosen) return undefined
      awards.set(job, chosen.terms)
      return queues.findIndex((_, at) => siteOf(at) === chosen.bid.host)
    },
    afterChange,
  )
  return ran.map((one) => ({ ...one, paid: chargeOf(one, awards.get(one.job)!) }))
}

function chargeOf({ job, startMs, endMs, at }: Ran, { rates, factorPermille }: Terms): bigint {
  if (at === job.site) return 0n
  const core_s = job.cores * Math.floor((endMs - startMs) / 1_000)
  return price(rates, factorPermille, { tasks: 1, core_s, gib_s: 0 })
}

interface Asked {
  readonly queue: Queue
  readonly at: number
  readonly nowMs: number
  readonly queueAheadPermille: number
  readonly strategy: Strategy
}

/** Returns how many tasks of an unlimited array the site would offer to start at once. */
export function slotsFor(job: TraceJob, asked: Omit<Asked, 'strategy'>): number {
  const { free, waiting } = asked.queue
  if (free <= waiting.reduce((sum, { cores }) => sum + cores, 0)) return 0
  const state = { ...standingOf(job, asked), tasksAffordable: free }
  const offered = considerAnnouncement({ ...callOf(job), tasks: free }, state)
  return offered.ok ? offered.value.slots : 0
}

function callOf(job: TraceJob): Announcement {
  const { cores, walltimeSeconds } = job
  return {
    fed,
    auction: '0'.repeat(16),
    home: siteOf(job.site),
    tasks: 1,
    cores,
    memory_mib: cores,
    walltime_seconds: walltimeSeconds,
    inputs_bytes: 0,
    protocol: protocolNumber,
    window_ms: 1_000,
  }
}

function bidOf(job: TraceJob, asked: Asked): Offered | undefined {
  const { at, nowMs } = asked
  const { cores, walltimeSeconds, deadlineMs: endMs = Infinity } = job
  const call = callOf(job)
  const room = considerAnnouncement(call, standingOf(job, asked))
  const terms = room.ok ? termsFor(job, asked) : undefined
  if (!room.ok || !terms) return undefined
  const { queueSeconds: queue_seconds } = room.value
  const inTime = capacityInTime(
    { endMs, startMs: Infinity, walltimeSeconds },
    {
      ...room.value,
      speedPermille: 1_000,
    },
    nowMs,
  )
  if (inTime.slots + inTime.queueSlots === 0) return undefined
  const bid: RankedBid['bid'] = {
    kind: 'bid',
    fed,
    auction: call.auction,
    host: siteOf(at),
    slots: inTime.slots,
    queue_slots: inTime.queueSlots,
    queue_seconds,
    tariff: fed as never,
    factor_permille: terms.factorPermille,
    speed_permille: 1_000,
    valid_seconds: 30,
  }
  const resources = { tasks: 1, cores, walltimeSeconds, memoryMib: 0 }
  const taskCap =
    at === job.site ? zeroMicrocredits : capFor(terms.rates, terms.factorPermille, resources)
  return {
    bid,
    rank: 0n,
    note: '',
    taskCap,
    affordable: 1,
    terms,
    completionSeconds: completionSeconds(bid, walltimeSeconds),
  }
}

/** Returns the site's price for the job, or undefined if its pricing program refuses. */
function termsFor(job: TraceJob, { queue, at, nowMs, strategy }: Asked): Terms | undefined {
  const { coreHour, factorPermilleMax, prices, bid } = strategy
  const { cores, walltimeSeconds } = job
  const list = priceListOf({
    prices,
    tariff: {
      task: zeroMicrocredits,
      coreHour,
      gibHour: zeroMicrocredits,
      speedPermille: 1_000,
      loadFactorMaxPermille: factorPermilleMax,
    },
  })
  const task = { home: siteOf(job.site), cores, walltimeSeconds, memoryMib: cores, gpus: 0 }
  const row = rowFor(list, task, nowMs)
  const rates = ratesFor(row, task)
  const queued = queue.waiting.reduce((sum, one) => sum + one.cores, 0)
  const coresFree = Math.max(0, queue.free - queued)
  const load = { coresTotal: queue.processors, coresFree }
  const factorPermille = loadFactorOf(row.factor_permille_max, load)
  if (!bid || at === job.site) return { rates, factorPermille }
  const answer = bid({
    ...task,
    ...load,
    tasks: 1,
    slots: Math.floor(coresFree / cores),
    row: row.name,
    coreHour: rates.core_hour,
    factorPermille,
    waiting: queue.waiting.length,
    owes: zeroMicrocredits,
    mayOwe: anyPrice,
    reputation: 500,
    answerMs: 500,
  })
  if (answer.kind !== 'price') return undefined
  return { rates, factorPermille: answer.factorPermille ?? factorPermille }
}

function standingOf(
  job: TraceJob,
  { queue, at, nowMs, queueAheadPermille }: Omit<Asked, 'strategy'>,
): HostState {
  const { processors, waiting } = queue
  // [SPARE-4] For a site's own jobs, the cores of interruptible tasks are free.
  const running =
    job.site === at ? queue.running.filter((one) => !one.interruptible) : queue.running
  const free = processors - running.reduce((sum, { cores }) => sum + cores, 0)
  const secondsLeft = (endsEpochMs: number): number =>
    Math.max(1, Math.ceil((endsEpochMs - nowMs) / 1_000))
  const isBefore = (one: TraceJob): boolean => job.site !== at || one.site === at
  const wait = (): number =>
    secondsUntilStart(
      {
        free: { cores: free, memoryMib: free },
        coresTotal: processors,
        running: running.map(({ cores, endsEpochMs }) => ({
          cores,
          memoryMib: cores,
          secondsLeft: secondsLeft(endsEpochMs),
        })),
        waiting: waiting.filter(isBefore).map(({ cores, walltimeSeconds }) => ({
          cores,
          memoryMib: cores,
          count: 1,
          walltimeSeconds,
        })),
      },
      { cores: job.cores, memoryMib: job.cores, walltimeSeconds: job.walltimeSeconds },
    )
  const queued = waiting.reduce((sum, { cores }) => sum + cores, 0)
  return {
    coresTotal: processors,
    coresPerTaskMax: processors,
    coresFree: free,
    coresReserved: queued,
    memoryMibPerTaskMax: processors,
    memoryMibTotal: processors,
    memoryMibFree: free,
    memoryMibReserved: queued,
    nodesTotal: 1,
    gpusTotal: 0,
    gpusLeft: 0,
    abilities: [],
    licences: [],
    walltimeSecondsMax: 366 * 86_400,
    queueCores: Math.floor((processors * queueAheadPermille) / 1_000),
    bidsOpen: 0,
    bidsOpenToHome: 0,
    draining: false,
    spoolBytesFree: 1,
    tasksAffordable: 1,
    creditDetail: '',
    secondsUntilStart: free >= job.cores + queued ? 0 : wait(),
  }
}
