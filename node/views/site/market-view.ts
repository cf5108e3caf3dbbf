// Compares several sites over recent days: their prices, their load, and when each published new
// prices on its ledger.

import type {
  HistoryPoint,
  MarketResponse,
  OwnPoint,
  TariffRow,
} from '../../../protocol/api/console.ts'
import type { Tables } from '../../../protocol/base/tables.ts'
import { dayMs, minuteMs } from '../../../protocol/base/units.ts'
import { sorted } from '../../loop/tables.ts'
import type { Store } from '../../store/level.ts'
import { rings } from './history-rings.ts'
import type { History } from './history.ts'
import { entryTime } from './trade.ts'

/** Interval between points by number of days, so that no series has more than 360 points. */
const marketStepsMs = { 2: 10 * minuteMs, 14: 60 * minuteMs, 90: 360 * minuteMs } as const
export const marketDays = ['2', '14', '90'] as const
/** Maximum number of series that remain distinguishable in a chart. */
export const marketSitesMax = 6
const tariffsMax = 200

interface Log {
  readonly tables: Tables
  readonly store: Pick<Store, 'get'>
}

export async function marketView(
  { history, ...log }: Log & { readonly history: Pick<History, 'read' | 'readOwn'> },
  {
    sites,
    days,
    hours,
  }: {
    readonly sites: readonly string[]
    readonly days: keyof typeof marketStepsMs
    /** A short period at full resolution. It overrides `days`. */
    readonly hours?: number | undefined
  },
  now: number,
): Promise<MarketResponse> {
  const [stepMs, fromMs] =
    hours === undefined
      ? [marketStepsMs[days], now - days * dayMs]
      : [rings[0].stepMs, now - hours * 60 * minuteMs]
  const found = await Promise.all(
    sites.map(async (site) => ({
      site,
      points: downsample((await history.read(site, fromMs, now))?.points ?? [], stepMs),
    })),
  )
  return {
    stepSeconds: stepMs / 1_000,
    sites: found,
    tariffs: await publishedTariffs(log, new Set(sites), { fromMs, stepMs }),
    own: aggregate(await history.readOwn(fromMs), stepMs),
  }
}

function downsample(points: readonly HistoryPoint[], stepMs: number): HistoryPoint[] {
  return inSteps(points, stepMs).map(([epochMs, within]) => {
    const mean = (value: (point: HistoryPoint) => number): number =>
      Math.round(within.reduce((sum, point) => sum + value(point), 0) / within.length)
    return {
      epochMs,
      loadPermille: mean(({ loadPermille }) => loadPermille),
      coresFree: mean(({ coresFree }) => coresFree),
      coreHour: String(mean(({ coreHour }) => Number(coreHour))),
    }
  })
}

/** Aggregates each step: the maximum of pending tasks, and the sum of the other counts. */
function aggregate(points: readonly OwnPoint[], stepMs: number): OwnPoint[] {
  return inSteps(points, stepMs).map(([epochMs, within]) => {
    const sum = (count: Exclude<keyof OwnPoint, 'epochMs' | 'tasksWaiting'>): number =>
      within.reduce((all, point) => all + point[count], 0)
    return {
      epochMs,
      tasksWaiting: Math.max(...within.map(({ tasksWaiting }) => tasksWaiting)),
      callsWon: sum('callsWon'),
      callsLost: sum('callsLost'),
      tasksOwn: sum('tasksOwn'),
      tasksOfOthers: sum('tasksOfOthers'),
      tasksLost: sum('tasksLost'),
    }
  })
}

function inSteps<Point extends { readonly epochMs: number }>(
  points: readonly Point[],
  stepMs: number,
): readonly (readonly [number, readonly Point[]])[] {
  return [...Map.groupBy(points, ({ epochMs }) => epochMs - (epochMs % stepMs))]
}

/**
 * Returns at most one tariff per site and step, because the rows of a price list are published
 * together.
 */
async function publishedTariffs(
  { tables, store }: Log,
  sites: ReadonlySet<string>,
  { fromMs, stepMs }: { readonly fromMs: number; readonly stepMs: number },
): Promise<readonly TariffRow[]> {
  const newest = sorted(tables, 'ledgerTariffs')
    .map(([, tariff]) => tariff)
    .filter(({ site }) => sites.has(site))
    .toSorted((a, b) => b.index - a.index)
    .slice(0, tariffsMax)
  const found = new Map<string, TariffRow>()
  for (const { site, index } of newest) {
    const epochMs = await entryTime(store, index)
    const key = `${site} ${Math.floor(epochMs / stepMs)}`
    if (epochMs >= fromMs) found.getOrInsert(key, { site, index, epochMs })
  }
  return [...found.values()].toSorted((a, b) => a.epochMs - b.epochMs)
}
