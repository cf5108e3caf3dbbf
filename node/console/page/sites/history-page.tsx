// Price and load history of sites, and the local site's bid win rate.

import { useState } from 'preact/hooks'
import type { HistoryPoint, MarketResponse, TariffRow } from '../../../../protocol/api/console.ts'
import type { OfferRow } from '../../../../protocol/api/jobs.ts'
import { dayMs } from '../../../../protocol/base/units.ts'
import { CommandFooter, Money, Table, type Column } from '../shared/components.tsx'
import { Button, CsvButton } from '../shared/controls.tsx'
import { clockText, fullDate, plain } from '../shared/format.ts'
import type { Inside, Rendered } from '../shared/html.ts'
import { Card, PageHeader, Tabs } from '../shared/layout.tsx'
import { useResponse } from '../shared/live.ts'
import { linkTo, type PageProps } from '../shared/route.ts'
import { saveCsv } from '../shared/save.ts'
import { Empty, Pending } from '../shared/status.tsx'
import { Chart } from './chart.tsx'
import {
  fittedRange,
  marketCsv,
  marketRows,
  periodOf,
  periods,
  sitesMax,
  sitesShown,
  withCurrent,
  wonOfTen,
  type ChartLine,
  type ChartPoint,
  type MarketRow,
  type Period,
} from './market-rows.ts'

const offersPollIntervalMs = 10_000
const pollIntervalMs = 300_000
/** Maximum number of recent tariff changes listed. */
const tariffsNamed = 6
/** Calls for bids are infrequent, so this many steps are aggregated. */
const callSteps = 12

type Series = Pick<MarketResponse, 'sites' | 'stepSeconds' | 'tariffs'>

/** The history section of a site's page. */
export function SiteHistory({ offer }: { offer: OfferRow }): Rendered {
  const [nowMs] = useState(Date.now())
  const [period, setPeriod] = useState(periods[1]!)
  const { site } = offer
  const { value, error } = useResponse('GET /v1/view/history', {
    query: { site, from: Math.round(nowMs - period.days * dayMs) },
    everyMs: pollIntervalMs,
  })
  const history = error?.code === 'not_found' ? { points: [], stepSeconds: 300 } : value
  return (
    <>
      <div class="row periods" role="group" aria-label="period">
        <h2>History</h2>
        {periods.map((one) => (
          <Button
            small
            key={one.label}
            aria-pressed={one === period}
            onClick={() => setPeriod(one)}
          >
            {one.label}
          </Button>
        ))}
      </div>
      {history ? (
        <PriceAndLoad
          period={period}
          series={{
            stepSeconds: history.stepSeconds,
            tariffs: [],
            sites: [{ site, points: withCurrent(history.points, offer, Date.now()) }],
          }}
        />
      ) : (
        <Pending error={error} />
      )}
    </>
  )
}

/** The history page, which compares several sites. */
export function History({ place: { query } }: PageProps): Rendered {
  const { value: offers, error } = useResponse('GET /v1/offers', { everyMs: offersPollIntervalMs })
  if (!offers) return <Pending title="History" error={error} />
  return <Market offers={offers} query={query} />
}

function Market({
  offers,
  query,
}: {
  offers: readonly OfferRow[]
  query: URLSearchParams
}): Rendered {
  const [period, shown] = [periodOf(query), sitesShown(offers, query)]
  const us = offers.find(({ own }) => own)?.site ?? ''
  const { value, error } = useResponse('GET /v1/view/market', {
    query: { sites: shown.join(','), ...period.query },
    everyMs: pollIntervalMs,
  })
  const choose = (event: Event): void => {
    const form = (event.target as HTMLInputElement).form!
    const sites = [...form.querySelectorAll<HTMLInputElement>(':checked')]
      .slice(0, sitesMax)
      .map((input) => input.value)
      .join(',')
    location.hash = linkTo('site/history', { ...period.query, sites })
  }
  const offerOf = (name: string): OfferRow | undefined => offers.find(({ site }) => site === name)
  const market = value && {
    ...value,
    sites: value.sites.map(({ site, points }) => ({
      site,
      points: withCurrent(points, offerOf(site), Date.now()),
    })),
  }
  const file = `prices-${period.label.replace(' ', '-')}.csv`
  return (
    <>
      <PageHeader title="History" subtitle="Prices and load, recorded every five minutes.">
        {value && <CsvButton onClick={() => saveCsv(marketCsv(value, us), file)} />}
      </PageHeader>
      <Tabs
        label="period"
        tabs={periods.map((one) => ({
          href: linkTo('site/history', { ...one.query, sites: query.get('sites') ?? undefined }),
          title: one.label,
          isCurrent: one === period,
        }))}
      />
      {offers.length > 1 && (
        <details class="site-choice">
          <summary>
            {shown.length} of {offers.length} sites selected
          </summary>
          <form>
            <fieldset>
              {offers.map(({ site }) => (
                <label>
                  <input
                    type="checkbox"
                    name="site"
                    value={site}
                    checked={shown.includes(site)}
                    onChange={choose}
                    disabled={shown.length === sitesMax && !shown.includes(site)}
                  />{' '}
                  {plain(site)}
                </label>
              ))}
            </fieldset>
          </form>
        </details>
      )}
      {market ? (
        <>
          <PriceAndLoad series={market} period={period} />
          <BidsWon market={market} period={period} us={us} />
        </>
      ) : (
        <Pending error={error} />
      )}
      <CommandFooter line="gridnode sites" />
    </>
  )
}

function PriceAndLoad({
  series: { sites, stepSeconds, tariffs },
  period: { days },
}: {
  series: Series
  period: Period
}): Rendered {
  if (sites.every(({ points }) => points.length < 2)) {
    return (
      <Empty title="No data for this period yet" icon="chart">
        Price and load are recorded every five minutes.
      </Empty>
    )
  }
  const span = { ...fittedRange(sites, Date.now()), stepMs: stepSeconds * 1_000 }
  return (
    <>
      <Card title="Price per core-hour (cr)">
        <Chart
          title="price per core-hour"
          lines={linesOf(sites, ({ coreHour }) => Number(coreHour) / 1e6)}
          span={span}
          text={String}
          marks={tariffs.map(({ epochMs }) => epochMs)}
        />
        {tariffs.length > 0 && <Tariffs rows={tariffs} />}
        <AsTable
          sites={sites}
          days={days}
          label="price per core-hour"
          value={({ coreHour }) => Number(coreHour)}
          cell={(amount: number) => (
            <>
              <Money amount={String(Math.round(amount))} /> cr
            </>
          )}
        />
      </Card>
      <Card title="Cores busy">
        <LoadChart sites={sites} stepSeconds={stepSeconds} days={days} />
      </Card>
    </>
  )
}

export function LoadChart({
  sites,
  stepSeconds,
  days,
}: Omit<Series, 'tariffs'> & { days: number }): Rendered {
  return (
    <>
      <Chart
        title="cores busy"
        most={100}
        lines={linesOf(sites, ({ loadPermille }) => loadPermille / 10)}
        span={{ ...fittedRange(sites, Date.now()), stepMs: stepSeconds * 1_000 }}
        text={(percent: number) => `${percent} %`}
      />
      <AsTable
        sites={sites}
        days={days}
        label="cores busy"
        value={({ loadPermille }) => loadPermille}
        cell={(permille: number) => `${Math.round(permille / 10)} %`}
      />
    </>
  )
}

function linesOf(sites: Series['sites'], of: (point: HistoryPoint) => number): ChartLine[] {
  return sites.map(({ site, points }) => ({
    name: site,
    points: points.map((point) => ({ epochMs: point.epochMs, value: of(point) })),
  }))
}

function BidsWon({
  market: { sites, own, stepSeconds },
  period,
  us,
}: {
  market: MarketResponse
  period: Period
  us: string
}): Rendered {
  const stepMs = stepSeconds * 1_000 * (period.days < 1 ? 1 : callSteps)
  const range = fittedRange(sites, Date.now())
  // The middle of the current step may be in the future.
  const calls = wonOfTen(own, stepMs).map(({ epochMs, value }) => ({
    epochMs: Math.min(epochMs, range.untilMs),
    value,
  }))
  return (
    <Card title={`Bids won by ${plain(us)}, out of 10`}>
      {calls.length === 0 ? (
        <Empty title="No bid was won or lost in this period" icon="chart">
          This site bids when another site calls for bids on a job.
        </Empty>
      ) : (
        <>
          <Chart
            title="bids won"
            most={10}
            lines={[{ name: us, points: calls }]}
            span={{ ...range, stepMs }}
            text={String}
          />
          <details>
            <summary>Show as table</summary>
            <Table
              label="bids won"
              columns={callColumns}
              rows={calls.toReversed()}
              keyOf={({ epochMs }) => epochMs}
            />
          </details>
        </>
      )}
    </Card>
  )
}

const callColumns: readonly Column<ChartPoint>[] = [
  { title: 'Time', cell: ({ epochMs }) => fullDate(epochMs).slice(0, 16) },
  { title: 'Won, out of 10', number: true, cell: ({ value }) => value.toFixed(1) },
]

function Tariffs({ rows }: { rows: readonly TariffRow[] }): Rendered {
  const named = rows.slice(-tariffsNamed).toReversed()
  return (
    <p class="note">
      ▲ Price changes:{' '}
      {named.map(({ site, epochMs, index }, at) => (
        <>
          {at > 0 && ' · '}
          {plain(site)} {clockText(epochMs)} (
          <a href={linkTo(`ledger/${index}`)}>ledger entry {index}</a>)
        </>
      ))}
      {rows.length > named.length && ` · and ${rows.length - named.length} earlier`}
    </p>
  )
}

function AsTable({
  sites,
  days,
  label,
  value,
  cell,
}: {
  sites: MarketResponse['sites']
  days: number
  label: string
  value: (point: HistoryPoint) => number
  cell: (value: number) => Inside
}): Rendered {
  const [isOpen, setOpen] = useState(false)
  const columns: readonly Column<MarketRow>[] = [
    {
      title: days <= 2 ? 'Time' : 'Day',
      cell: ({ epochMs }) => fullDate(epochMs).slice(0, days <= 2 ? 16 : 10),
    },
    ...sites.map(({ site }, at): Column<MarketRow> => ({
      title: plain(site),
      number: true,
      cell: ({ values }) => {
        const known = values[at]
        return known === undefined ? '' : cell(known)
      },
    })),
  ]
  return (
    <details onToggle={(event) => setOpen(event.currentTarget.open)}>
      <summary>Show as table</summary>
      {isOpen && (
        <Table
          label={label}
          columns={columns}
          rows={marketRows(sites, days, -new Date().getTimezoneOffset() * 60_000, value)}
          keyOf={({ epochMs }) => epochMs}
        />
      )}
    </details>
  )
}
