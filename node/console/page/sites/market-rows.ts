// Prepares the data of the price and load page: the selected sites, chart lines, tables and CSV
// export.

import { csvText, type Cell } from '../../../../protocol/accounting/csv.ts'
import type { HistoryPoint, MarketResponse, OwnPoint } from '../../../../protocol/api/console.ts'
import type { OfferRow } from '../../../../protocol/api/jobs.ts'
import { dayMs, hourMs, minuteMs } from '../../../../protocol/base/units.ts'

export interface ChartPoint {
  readonly epochMs: number
  readonly value: number
}

export interface ChartLine {
  readonly name: string
  readonly points: readonly ChartPoint[]
}

export const sitesMax = 6

export interface Period {
  readonly label: string
  readonly days: number
  /** The parameters that select the period, in the page's URL and in the API. */
  readonly query: { readonly days: number } | { readonly hours: number }
}

export const periods: readonly Period[] = [
  { label: '1 hour', days: 1 / 24, query: { hours: 1 } },
  ...[2, 14, 90].map((days) => ({ label: `${days} days`, days, query: { days } })),
]

/** Returns the period named in the URL, or by default two days. */
export function periodOf(query: URLSearchParams): Period {
  const isNamed = (period: Period): boolean =>
    Object.entries(period.query).every(([name, value]) => query.get(name) === String(value))
  return periods.find(isNamed) ?? periods[1]!
}

/** Appends the values of a site's offer, because its last sample may be minutes old. */
export function withCurrent(
  points: readonly HistoryPoint[],
  offer: Pick<OfferRow, 'own' | 'up' | 'coresFree' | 'coresTotal' | 'askedCoreHour'> | undefined,
  nowMs: number,
): readonly HistoryPoint[] {
  if (!offer || !(offer.own || offer.up)) return points
  const { coresFree, coresTotal, askedCoreHour: coreHour } = offer
  // The daemon's clock may be ahead of the browser's.
  const epochMs = Math.max(nowMs, (points.at(-1)?.epochMs ?? 0) + 1)
  const loadPermille = coresTotal === 0 ? 0 : Math.round((1 - coresFree / coresTotal) * 1_000)
  return [...points, { epochMs, loadPermille, coresFree, coreHour }]
}

/** Returns the columns of a line. A null interrupts it where samples are missing. */
export function withGaps(
  points: readonly ChartPoint[],
  stepMs: number,
): [times: number[], values: (number | null)[]] {
  const all = points.flatMap((point, at) => {
    const isGap = (points[at + 1]?.epochMs ?? -Infinity) - point.epochMs > 2 * stepMs
    return isGap ? [point, { epochMs: point.epochMs + stepMs, value: null }] : [point]
  })
  return [all.map(({ epochMs }) => epochMs), all.map(({ value }) => value)]
}

/** Fits a time axis to the data: it starts at the first sample, but spans at least five minutes. */
export function fittedRange(
  sites: MarketResponse['sites'],
  nowMs: number,
): { readonly fromMs: number; readonly untilMs: number } {
  const untilMs = Math.max(nowMs, ...sites.map(({ points }) => points.at(-1)?.epochMs ?? 0))
  const firsts = sites.map(({ points }) => points[0]?.epochMs ?? Infinity)
  return { fromMs: Math.min(untilMs - 5 * minuteMs, ...firsts), untilMs }
}

/**
 * Returns the sites named in the URL, or by default the local site and the largest others. The
 * `site` parameter names one site to compare with the local site.
 */
export function sitesShown(
  offers: readonly Pick<OfferRow, 'site' | 'own' | 'coresTotal'>[],
  query: URLSearchParams,
): readonly string[] {
  const named =
    query
      .get('sites')
      ?.split(',')
      .filter((site) => site !== '') ?? []
  if (named.length > 0) return named.slice(0, sitesMax)
  const own = offers.find((row) => row.own)?.site
  const other = query.get('site')
  const others = other
    ? [other]
    : offers
        .filter((row) => !row.own)
        .toSorted((a, b) => b.coresTotal - a.coresTotal || (a.site < b.site ? -1 : 1))
        .slice(0, sitesMax - 1)
        .map(({ site }) => site)
        .toSorted()
  return [...new Set([...(own === undefined ? [] : [own]), ...others])]
}

/** Returns the bid win rate per step, out of 10. Steps without a decided call have no point. */
export function wonOfTen(own: readonly OwnPoint[], stepMs: number): readonly ChartPoint[] {
  return [...Map.groupBy(own, ({ epochMs }) => Math.floor(epochMs / stepMs) * stepMs)].flatMap(
    ([epochMs, within]) => {
      const sum = (of: 'callsWon' | 'callsLost'): number =>
        within.reduce((all, point) => all + point[of], 0)
      const [won, lost] = [sum('callsWon'), sum('callsLost')]
      return won + lost === 0
        ? []
        : [{ epochMs: epochMs + stepMs / 2, value: (10 * won) / (won + lost) }]
    },
  )
}

export interface MarketRow {
  readonly epochMs: number
  /** One value per site, in order; undefined if there is no data. */
  readonly values: readonly (number | undefined)[]
}

/**
 * Returns means over five minutes for less than a day, over an hour for up to two days, and over a
 * day otherwise, in local time, newest first.
 */
export function marketRows(
  sites: MarketResponse['sites'],
  days: number,
  offsetMs: number,
  value: (point: HistoryPoint) => number,
): readonly MarketRow[] {
  const stepMs = days < 1 ? 5 * minuteMs : days <= 2 ? hourMs : dayMs
  const rows = new Map<number, (number | undefined)[]>()
  for (const [at, { points }] of sites.entries()) {
    const steps = Map.groupBy(
      points,
      ({ epochMs }) => Math.floor((epochMs + offsetMs) / stepMs) * stepMs - offsetMs,
    )
    for (const [epochMs, within] of steps) {
      const row = rows.get(epochMs) ?? sites.map(() => undefined)
      rows.set(epochMs, row)
      row[at] = within.reduce((sum, point) => sum + value(point), 0) / within.length
    }
  }
  return [...rows].toSorted(([a], [b]) => b - a).map(([epochMs, values]) => ({ epochMs, values }))
}

/** Exports all displayed points as CSV. Call counts cover the calls that this site bid on. */
export function marketCsv(
  { sites, own }: Pick<MarketResponse, 'sites' | 'own'>,
  us: string,
): string {
  const calls = new Map(own.map((point) => [point.epochMs, point]))
  const rows = sites.flatMap(({ site, points }) =>
    points.map((point): readonly Cell[] => {
      const known = site === us ? calls.get(point.epochMs) : undefined
      return [
        new Date(point.epochMs).toISOString(),
        site,
        { decimal: (Number(point.coreHour) / 1e6).toFixed(6) },
        { decimal: (point.loadPermille / 10).toFixed(1) },
        point.coresFree,
        ...(known ? [known.callsWon, known.callsLost] : [{ decimal: '' }, { decimal: '' }]),
      ]
    }),
  )
  return csvText(
    [
      'time',
      'site',
      'core_hour_credits',
      'cores_busy_percent',
      'cores_free',
      'calls_won',
      'calls_lost',
    ],
    rows,
  )
}
