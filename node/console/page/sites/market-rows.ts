// What the page about prices and load makes of its answer: which sites it shows, the lines, the
// tables, and a file for a spreadsheet.

import { csvText, type Cell } from '../../../../protocol/accounting/csv.ts'
import type { HistoryPoint, MarketResponse, OwnPoint } from '../../../http/api/console.ts'
import type { OfferRow } from '../../../http/api/jobs.ts'
import type { ChartPoint } from './chart-shape.ts'

export const spans = [2, 14, 90] as const
export const sitesMax = 6
const [hourMs, dayMs] = [3_600_000, 86_400_000] as const

/**
 * Those that the address names; without any this site and the largest others. `site` is one that
 * is compared with this one.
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

/** Of ten calls of other sites how many this one has won; no point where none was decided. */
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
  /** In the order of the sites; undefined: nothing is known. */
  readonly values: readonly (number | undefined)[]
}

/** The newest first: means of hours in two days, else of days, by the reader's clock. */
export function marketRows(
  sites: MarketResponse['sites'],
  days: number,
  offsetMs: number,
  value: (point: HistoryPoint) => number,
): readonly MarketRow[] {
  const stepMs = days <= 2 ? hourMs : dayMs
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

/** Every point that is shown. Calls are those that this site has bid for. */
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
