// Tests the price and load charts of several sites: the selection of sites, the gaps in lines, and the
// same data as a table and as a CSV file.

import {
  fittedRange,
  marketCsv,
  marketRows,
  periodOf,
  sitesShown,
  withCurrent,
  withGaps,
  wonOfTen,
} from '../../../node/console/page/sites/market-rows.ts'
import type { OwnPoint } from '../../../protocol/api/console.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('price and load charts')
const [hour, day] = [3_600_000, 86_400_000]

const point = (epochMs: number, loadPermille: number, coreHour: string) => ({
  epochMs,
  loadPermille,
  coresFree: 4,
  coreHour,
})
const ownPoint = (epochMs: number, callsWon: number, callsLost: number): OwnPoint => ({
  epochMs,
  callsWon,
  callsLost,
  tasksWaiting: 0,
  tasksOwn: 0,
  tasksOfOthers: 0,
  tasksLost: 0,
})

t('shows this site and the largest other sites, unless the URL selects sites', () => {
  const offers = Array.from({ length: 9 }, (_, at) => ({
    site: `s${at}`,
    own: at === 2,
    coresTotal: at,
  }))
  const shown = (query: string) => sitesShown(offers, new URLSearchParams(query)).join(' ')
  assert.equal(shown(''), 's2 s4 s5 s6 s7 s8')
  assert.equal(shown('site=s1'), 's2 s1')
  assert.equal(shown('site=s2'), 's2')
  assert.equal(shown('sites=s1,s3'), 's1 s3')
  assert.equal(shown(`sites=${'x,'.repeat(9)}`), 'x x x x x x')
})

t('the table has one row per hour or day, with the mean of each site', () => {
  const sites = [
    { site: 'a', points: [point(0, 0, '1'), point(hour / 2, 500, '3'), point(hour, 9, '5')] },
    { site: 'b', points: [point(hour, 7, '7')] },
  ]
  const load = ({ loadPermille }: { readonly loadPermille: number }) => loadPermille
  assert.equal(marketRows(sites, 2, 0, load), [
    { epochMs: hour, values: [9, 7] },
    { epochMs: 0, values: [250, undefined] },
  ])
  assert.equal(
    marketRows(sites, 14, -hour, load).map(({ epochMs }) => epochMs),
    [hour, hour - day],
  )
})

t("a chart's last point is the site's current offer, and the time axis fits the data", () => {
  const [minute, samples] = [60_000, [point(day, 1_000, '9')]]
  const now = day + 12 * minute
  const offer = { own: false, up: true, coresFree: 4, coresTotal: 4, askedCoreHour: '5' }
  const points = withCurrent(samples, offer, now)
  assert.equal(points, [...samples, point(now, 0, '5')])
  assert.equal(withCurrent(samples, { ...offer, up: false }, now), samples)
  const range = fittedRange(
    [
      { site: 'a', points },
      { site: 'b', points: [] },
    ],
    now,
  )
  assert.equal(range, { fromMs: day, untilMs: now })
  assert.equal(
    ['hours=1', 'days=14', 'days=3'].map((query) => periodOf(new URLSearchParams(query)).label),
    ['1 hour', '14 days', '2 days'],
  )
})

t('the CSV file has a row for each sample, with the auctions that this site won and lost', () => {
  const sites = [
    { site: 'a', points: [point(0, 250, '1500000')] },
    { site: '=b', points: [point(0, 0, '2000000')] },
  ]
  assert.equal(marketCsv({ sites, own: [ownPoint(0, 3, 1)] }, 'a').split('\r\n'), [
    'time,site,core_hour_credits,cores_busy_percent,cores_free,calls_won,calls_lost',
    '"1970-01-01T00:00:00.000Z","a",1.500000,25.0,4,3,1',
    '"1970-01-01T00:00:00.000Z","\'=b",2.000000,0.0,4,,',
    '',
  ])
})

t(
  'the auction win rate is shown as wins per ten auctions, omitting periods with no decided auction',
  () => {
    assert.equal(
      wonOfTen([ownPoint(0, 1, 1), ownPoint(5, 0, 2), ownPoint(20, 0, 0), ownPoint(30, 2, 0)], 10),
      [
        { epochMs: 5, value: 2.5 },
        { epochMs: 35, value: 10 },
      ],
    )
  },
)

t('a line is interrupted where more than one sample is missing', () => {
  const points = [0, 1, 3, 6].map((at) => ({ epochMs: at * hour, value: at }))
  assert.equal(withGaps(points, hour), [[0, 1, 3, 4, 6].map((at) => at * hour), [0, 1, 3, null, 6]])
})
