// The Federation page: the other sites as a map and as a table.

import type { PeerRow } from '../../../../protocol/api/jobs.ts'
import { CommandFooter, Money, MoneyStat, NameLink } from '../shared/components.tsx'
import { credits, grouped, plural } from '../shared/format.ts'
import type { Rendered } from '../shared/html.ts'
import { Card, PageHeader, Stat, Stats } from '../shared/layout.tsx'
import { percentText, totalOwed } from '../shared/limits.ts'
import { useResponse } from '../shared/live.ts'
import { useNarrow } from '../shared/narrow-screen.ts'
import { linkTo } from '../shared/route.ts'
import {
  labeled,
  numberColumn,
  SortedTable,
  sumColumn,
  textColumn,
  type SortedColumn,
} from '../shared/sorted-table.tsx'
import { Empty, Pending } from '../shared/status.tsx'
import { LinkBadge } from './connections.tsx'
import { federationMap, nameMax, type MapNode } from './federation-map.ts'
import {
  capacityText,
  debtText,
  federationRows,
  problemText,
  type FederationRow,
} from './federation-rows.ts'
import { routeText } from './site-text.ts'

const pollIntervalMs = 10_000
const tradePollIntervalMs = 300_000

export function Federation(): Rendered {
  const { value: peers, error } = useResponse('GET /v1/peers', { everyMs: pollIntervalMs })
  const { value: offers, error: offersError } = useResponse('GET /v1/offers', {
    everyMs: pollIntervalMs,
  })
  const { value: ledger, error: ledgerError } = useResponse('GET /v1/ledger', {
    everyMs: pollIntervalMs,
  })
  const { value: trade } = useResponse('GET /v1/view/trade', { everyMs: tradePollIntervalMs })
  if (!peers || !offers || !ledger)
    return <Pending title="Federation" error={error ?? offersError ?? ledgerError} />
  const rows = federationRows({ peers, offers, pairs: ledger.pairs, trade: trade?.rows ?? [] })
  const count = (state: PeerRow['state']): number =>
    rows.filter(({ peer }) => peer.state === state).length
  return (
    <>
      <PageHeader
        title="Federation"
        subtitle={`The peers of ${ledger.site} and its trade with them.`}
      />
      {rows.length === 0 ? (
        <Empty title="No other sites have joined yet" icon="server">
          An administrator can invite one under Members and invitations.
        </Empty>
      ) : (
        <>
          <Stats>
            <Stat
              label="Peers online"
              value={grouped(count('up'))}
              unit={`of ${grouped(rows.length)}`}
              tone={count('down') > 0 ? 'warn' : undefined}
              note={`${grouped(count('down'))} down, ${grouped(count('idle'))} idle`}
            />
            {trade && (
              <MoneyStat
                label="Charged in 30 days"
                amount={rows.reduce((sum, { traded }) => sum + traded, 0n)}
                note="In both directions"
              />
            )}
            <MoneyStat label="We owe" amount={totalOwed(rows, -1n)} />
            <MoneyStat label="Owed to us" amount={totalOwed(rows, 1n)} />
          </Stats>
          <Card>
            <MapFigure own={ledger.site} rows={rows} />
          </Card>
          <SortedTable
            label="sites of the federation"
            columns={columns}
            rows={rows}
            file="federation.csv"
            keyOf={({ site }) => site}
          />
        </>
      )}
      <CommandFooter line="gridnode sites peers" />
    </>
  )
}

const short = (name: string): string =>
  name.length <= nameMax ? name : `${name.slice(0, nameMax - 1)}…`

function MapFigure({ own, rows }: { own: string; rows: readonly FederationRow[] }): Rendered {
  const { width, height, own: frame, places, others } = federationMap(own, rows, useNarrow())
  return (
    <figure class="federation">
      <svg
        viewBox={`0 0 ${width} ${height}`}
        role="group"
        aria-label={`map of ${own} and its peers; the table below contains the same data`}
      >
        {places.map((one) => (
          <Link key={`line ${one.row.site}`} place={one} />
        ))}
        <rect
          class="own"
          x={frame.x}
          y={frame.y}
          width={frame.width}
          height={frame.height}
          rx="4"
        />
        <text
          class="name"
          x={frame.x + frame.width / 2}
          y={frame.y + frame.height / 2 + 5}
          text-anchor="middle"
        >
          {short(own)}
        </text>
        {places.map((one) => (
          <Name key={one.row.site} place={one} />
        ))}
        {others && (
          <text class="more" x={others.x} y={others.y + 5}>
            {plural(others.count, 'other')}
          </text>
        )}
      </svg>
      <figcaption class="note">
        Line width shows the amount charged in the last 30 days. Arrows point to the creditor. A
        dashed line means not connected.
      </figcaption>
    </figure>
  )
}

function Link({ place: { row, line, width, arrow } }: { place: MapNode<FederationRow> }): Rendered {
  return (
    <g aria-hidden="true">
      <path class={row.isLinked ? 'link' : 'link dark'} d={line} stroke-width={width} />
      {arrow !== '' && <path class="arrow" d={arrow} />}
    </g>
  )
}

function Name({ place: { row, x, y, side } }: { place: MapNode<FederationRow> }): Rendered {
  const anchor = side === 'left' ? 'end' : 'start'
  const about = [capacityText(row), debtText(row)].filter((text) => text !== '').join(', ')
  return (
    <a href={linkTo(`accounts/${row.site}`)}>
      <rect
        class="target"
        x={side === 'left' ? x - 256 : x - 4}
        y={y - 22}
        width="260"
        height="44"
      />
      <text class="name" x={x} y={y - 2} text-anchor={anchor}>
        {short(row.site)}
      </text>{' '}
      <text class="about" x={x} y={y + 15} text-anchor={anchor}>
        {about}
      </text>
    </a>
  )
}

const barWidth = 60

function Limit({ row: { limit } }: { row: FederationRow }): Rendered | string {
  if (!limit) return 'No credit'
  const { percent, who, used, limit: most } = limit
  const description =
    `${who === 'we' ? 'we owe' : 'they owe'} ${credits(used)} of ` +
    `${credits(most)} cr, including reserved credit`
  return (
    <span title={description}>
      <svg class="progress" width={barWidth} height="8" aria-hidden="true">
        <rect class="rest" width={barWidth} height="8" />
        <rect
          class={percent >= 90 ? 'failed' : 'amount'}
          height="8"
          width={Math.min(barWidth, (barWidth * percent) / 100)}
        />
      </svg>
      {percentText(limit)}
      <span class="unseen"> ({description})</span>
    </span>
  )
}

const columns: readonly SortedColumn<FederationRow>[] = [
  textColumn(
    'site',
    ({ site }) => site,
    ({ site }) => <NameLink href={linkTo(`accounts/${site}`)} name={site} />,
  ),
  textColumn(
    'link',
    ({ peer }) => peer.state,
    ({ peer }) => (
      <>
        <LinkBadge state={peer.state} />
        {peer.route && <div class="note">{routeText(peer)}</div>}
      </>
    ),
  ),
  numberColumn(
    'cores free',
    ({ coresFree, isUnavailable }) => (isUnavailable ? undefined : coresFree),
    ({ coresFree, isUnavailable }) =>
      coresFree === undefined || isUnavailable ? '–' : grouped(coresFree),
  ),
  labeled(
    'Price (cr/core-h)',
    numberColumn(
      'core-hour now',
      ({ asks }) => (asks === undefined ? undefined : BigInt(asks)),
      ({ asks }) => (asks === undefined ? '–' : <Money amount={asks} />),
      'credits',
    ),
  ),
  labeled(
    '30 days (cr)',
    sumColumn('charged in 30 days', ({ traded }) => traded),
  ),
  sumColumn('we owe', ({ balance }) => -balance),
  sumColumn('they owe', ({ balance }) => balance),
  {
    ...numberColumn(
      'limits used',
      ({ limit }) => limit?.percent,
      (row) => <Limit row={row} />,
      'percent',
    ),
    number: false,
  },
  { ...textColumn('note', problemText), wide: true },
]
