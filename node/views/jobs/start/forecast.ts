// Forecasts when the home's jobs start and end, by placing the queued tasks and then the pending
// jobs in their current order. A task takes as long as the finished tasks of its job, or else its
// walltime. The forecast is only displayed; it sends no message and affects no placement.
//
// Invariant: a forecast takes a bounded number of steps, and is reused for a time in proportion to
// them, so its cost depends neither on the number of jobs nor on the number of requests.

import type { JobId, SiteName, TrancheId } from '../../../../protocol/base/ids.ts'
import { rangesSize, rangesValues } from '../../../../protocol/base/ranges.ts'
import type { Tables } from '../../../../protocol/base/tables.ts'
import { dayMs } from '../../../../protocol/base/units.ts'
import { auctionRequestFor } from '../../../../protocol/machine/home/auction-request.ts'
import { sizeOf } from '../../../../protocol/machine/home/queue/classes.ts'
import { beginPass, type Host } from '../../../../protocol/machine/home/queue/pass.ts'
import { documentOf } from '../../../../protocol/machine/home/records.ts'
import { isStartKnown, paceOf } from '../../../../protocol/machine/home/sharing.ts'
import { siteJudge } from '../../../../protocol/machine/home/shortlist.ts'
import type { HomeTranche, Job } from '../../../../protocol/machine/model/home-records.ts'
import type { QueuedTranche, TaskSize } from '../../../../protocol/machine/model/queue-records.ts'
import { taskKey, type Self } from '../../../../protocol/machine/model/tables.ts'
import { beginTurn, type Turn } from '../../../../protocol/machine/model/turn.ts'
import type { Wait } from '../../../../protocol/rules/jobs/wait-reason.ts'
import { viewOf } from '../../../loop/tables.ts'
import { firstPending, pendingCount } from '../../site/queue-order.ts'
import { freeAt, occupy, release, spreadWork, type Pool } from './capacity-pool.ts'

export interface ForecastSource {
  readonly tables: Tables
  readonly self: Self
}

export interface Forecast {
  readonly epochMs: number
  /** The next start of a job or a queued tranche. Infinity if it depends on work of unknown length. */
  readonly starts: Map<string, number>
  readonly ends: Map<string, number>
  steps: number
  /** Set if the forecast does not reach the end of the queue. */
  isPartial: boolean
}

interface Site extends Host {
  readonly cores: Pool
  readonly gpus: Pool
}

const jobsMax = 2_000
const stepsMax = 20_000
/** Checking whether a site is eligible costs as much as this many placements. */
const stepsPerVerdict = 10
/** The further tasks of an array count as aggregate work. */
const placedMax = 64
const reuseMsPerStep = 0.5

const forecasts = new WeakMap<Tables, Forecast>()

export function forecastOf(source: ForecastSource, now: number): Forecast {
  const { tables, self } = source
  const known = forecasts.get(tables)
  if (known && Math.abs(now - known.epochMs) < known.steps * reuseMsPerStep) return known
  const turn = beginTurn(self, viewOf(tables), now)
  const forecast: Forecast = {
    epochMs: now,
    starts: new Map(),
    ends: new Map(),
    steps: 0,
    isPartial: pendingCount(tables) > jobsMax,
  }
  const sites = new Map<SiteName, Site>()
  for (const [name, host] of beginPass(turn).hosts)
    sites.set(name, { ...host, cores: [], gpus: [] })
  addRunning(turn, forecast, sites)
  const queued = Array.from(turn.view.entries('queuedTranches'), ([, one]) => one)
  queued.sort((a, b) => a.awardedEpochMs - b.awardedEpochMs)
  const byHost = Map.groupBy(queued, ({ host }) => host)
  for (const site of sites.values()) {
    addQueued(turn, forecast, site, byHost.get(site.site) ?? [])
  }
  const pending = firstPending(source, now, jobsMax).map(({ job }) => job)
  addPending(turn, forecast, pending, [...sites.values()])
  forecasts.set(tables, forecast)
  return forecast
}

export function waitsForCapacity(wait: Wait | undefined): boolean {
  return !wait || ['auction', 'resources', 'priority'].includes(wait.reason)
}

/** Returns when the host expects to start a tranche, if it knows. */
export function hostEstimate(
  view: Turn['view'],
  queued: QueuedTranche,
): { readonly basis: 'bid' | 'scheduler'; readonly epochMs: number } | undefined {
  const { start, open } = view.get('homeTranches', queued.tranche)!
  for (const task of rangesValues(open)) {
    const { state, report, tranche } = view.get('homeTasks', taskKey(queued.job, task)) ?? {}
    const epochMs = state === 'queued' && tranche === queued.tranche && report?.expected_ms
    // The value is another site's, and must remain a valid date.
    if (epochMs && epochMs < queued.awardedEpochMs + 365 * dayMs)
      return { basis: 'scheduler', epochMs }
  }
  if (!isStartKnown(queued)) return undefined
  return { basis: 'bid', epochMs: start?.promisedEpochMs ?? queued.dueEpochMs }
}

function hasOpenTasks({ state, open }: HomeTranche): boolean {
  return state.kind === 'live' && open.length > 0
}

function takeSteps(forecast: Forecast, steps: number): boolean {
  if (forecast.steps >= stepsMax) {
    forecast.isPartial = true
    return false
  }
  forecast.steps += steps
  return true
}

function addRunning(turn: Turn, forecast: Forecast, sites: ReadonlyMap<SiteName, Site>): void {
  const { view, now } = turn
  for (const { id, job, host, open } of view.where('homeTranches', hasOpenTasks)) {
    const site = sites.get(host)
    if (!site || !takeSteps(forecast, rangesSize(open))) continue
    const task = taskOf(turn, job)
    for (const number of rangesValues(open)) {
      const known = view.get('homeTasks', taskKey(job, number))
      if (known?.state !== 'running' || known.tranche !== id) continue
      const since = known.runsSinceEpochMs ?? now
      const isSlow = now - since > 2 * task.ms + 10_000
      const end = Math.max(now, since + (isSlow ? task.walltimeSeconds * 1_000 : task.ms))
      release(site.cores, end, coresAt(site, task))
      release(site.gpus, end, task.gpus)
      forecast.ends.set(job, Math.max(end, forecast.ends.get(job) ?? 0))
    }
  }
}

/**
 * Adds the free capacity and the queued tasks of a site. Of the capacity that others use, the home
 * is assumed to get only what the host expects to give to these tasks.
 */
function addQueued(
  turn: Turn,
  forecast: Forecast,
  site: Site,
  tranches: readonly QueuedTranche[],
): void {
  const { offer } = site
  const [addCores, addGpus] = [
    { pool: site.cores, total: offer.cores_total, free: offer.cores_idle },
    { pool: site.gpus, total: offer.gpus_total ?? 0, free: offer.gpus_free ?? 0 },
  ].map(({ pool, total, free }) => {
    let rest = pool.reduce((left, { units }) => left - units, total)
    const add = (epochMs: number, units: number): void => {
      release(pool, epochMs, Math.min(rest, units))
      rest -= units
    }
    add(turn.now, free)
    return add
  })
  for (const queued of tranches) {
    if (!takeSteps(forecast, 1)) return
    const { basis, epochMs = 0 } = hostEstimate(turn.view, queued) ?? {}
    if (epochMs > turn.now) {
      addCores!(epochMs, queued.tasks * coresAt(site, queued))
      addGpus!(epochMs, queued.tasks * queued.gpus)
    }
    const notBeforeEpochMs = basis === 'scheduler' ? epochMs : 0
    place(turn, forecast, { ...queued, notBeforeEpochMs }, [site])
  }
}

function addPending(
  turn: Turn,
  forecast: Forecast,
  jobs: readonly Job[],
  sites: readonly Site[],
): void {
  const eligible = new Map<string, readonly Site[]>()
  for (const job of jobs) {
    const key = turn.view.get('pendingJobs', job.id)!.jobClass
    const { why, declinedBy = [] } = turn.view.get('jobClasses', key) ?? {}
    if (!waitsForCapacity(why?.wait)) {
      forecast.ends.set(job.id, Infinity)
      continue
    }
    if (!eligible.has(key)) {
      if (!takeSteps(forecast, sites.length * stepsPerVerdict)) return
      const judge = siteJudge(turn, auctionRequestFor(turn, job))
      const isUsable = ({ site, stored }: Site): boolean =>
        !declinedBy.includes(site) && judge(stored)?.candidate !== undefined
      eligible.set(key, sites.filter(isUsable))
    }
    place(turn, forecast, { job: job.id, tasks: rangesSize(job.waiting) }, eligible.get(key)!)
  }
}

function place(
  turn: Turn,
  forecast: Forecast,
  {
    job,
    tranche,
    tasks: count,
    notBeforeEpochMs = 0,
  }: { job: JobId; tranche?: TrancheId; tasks: number; notBeforeEpochMs?: number },
  sites: readonly Site[],
): void {
  const placed = Math.min(count, placedMax)
  if (!takeSteps(forecast, placed * (1 + sites.length))) return
  const { starts, ends } = forecast
  const task = taskOf(turn, job)
  let end = 0
  for (let done = 0; done < placed; done++) {
    const times = sites.map((site) =>
      Math.max(
        notBeforeEpochMs,
        freeAt(site.cores, coresAt(site, task)),
        freeAt(site.gpus, task.gpus),
      ),
    )
    const start = Math.min(...times)
    starts.set(job, Math.min(start, starts.get(job) ?? Infinity))
    if (tranche && done === 0) starts.set(tranche, start)
    end = start + task.ms
    if (start === Infinity) break
    const site = sites[times.indexOf(start)]!
    occupy(site.cores, coresAt(site, task), end)
    occupy(site.gpus, task.gpus, end)
  }
  if (count > placed && end < Infinity) {
    const pools = sites.map((site) => (task.gpus > 0 ? site.gpus : site.cores))
    const units = task.gpus || coresAt(sites[0]!, task)
    end = Math.max(end, spreadWork(pools, (count - placed) * units * task.ms))
  }
  ends.set(job, Math.max(end, ends.get(job) ?? 0))
}

function taskOf(turn: Turn, id: JobId): TaskSize & { readonly ms: number } {
  const anyHost = { ran: { tasks: 0, ms: 0 }, speedPermille: 1_000 }
  return { ...sizeOf(documentOf(turn, id)), ms: paceOf(turn, turn.view.get('jobs', id)!, anyHost) }
}

/** A task that needs a larger share of the memory than of the cores counts with that share. */
function coresAt({ offer }: Site, { cores, memoryMib }: TaskSize): number {
  return Math.max(cores, offer.cores_total * Math.min(1, memoryMib / offer.memory_mib_total))
}
