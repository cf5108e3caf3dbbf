// The Accounts page: balances with other sites, and the items that await a response from either
// side.

import { useState } from 'preact/hooks'
import type { LedgerEntryRow, LedgerSummary, OpenRow } from '../../../../protocol/api/ledger.ts'
import {
  Ago,
  CommandFooter,
  Money,
  MoneyStat,
  NameLink,
  Table,
  type Column,
} from '../shared/components.tsx'
import { age, capitalized, grouped, plain, plural, sentence } from '../shared/format.ts'
import type { Rendered } from '../shared/html.ts'
import { Card, PageHeader, Stat, Stats } from '../shared/layout.tsx'
import { later } from '../shared/lazy-page.tsx'
import { totalOwed, usedOfOurs, usedOfTheirs, type Used } from '../shared/limits.ts'
import { useResponse } from '../shared/live.ts'
import { linkTo, type PageProps } from '../shared/route.ts'
import {
  labeled,
  numberColumn,
  SortedTable,
  sumColumn,
  textColumn,
  type SortedColumn,
} from '../shared/sorted-table.tsx'
import { Badge, Banner, Empty, Pending } from '../shared/status.tsx'
import { lastSettled, limitText, waitsForUs } from './account-text.ts'
import { PendingItem } from './pending-item.tsx'

const pollIntervalMs = 10_000
const settledPollIntervalMs = 60_000

type Pair = LedgerSummary['pairs'][number]

const InvoiceOf = later('InvoiceOf', () => import('./invoice-page.tsx'))

export function Accounts(props: PageProps): Rendered {
  return props.place.words.length > 1 ? <InvoiceOf {...props} /> : <AllAccounts who={props.who} />
}

function AllAccounts({ who: { isAdmin } }: Pick<PageProps, 'who'>): Rendered {
  const { value, error } = useResponse('GET /v1/ledger', { everyMs: pollIntervalMs })
  const { value: open, error: openError } = useResponse('GET /v1/ledger/open', {
    everyMs: pollIntervalMs,
  })
  const { value: settled } = useResponse('GET /v1/view/ledger', {
    query: { kind: 'settle', limit: 100 },
    everyMs: settledPollIntervalMs,
  })
  const [message, setMessage] = useState('')
  if (!value || !open) return <Pending title="Accounts" error={error ?? openError} />
  const pairs = value.pairs.toSorted((a, b) => (a.site < b.site ? -1 : 1))
  const forUs = open.filter(waitsForUs)
  const others = open.filter((row) => !waitsForUs(row) && (row.kind !== 'hold' || row.pastDue))
  const held = open.length - forUs.length - others.length
  return (
    <>
      <PageHeader
        title="Accounts"
        subtitle={`The balances of ${value.site} with other sites, in credits (cr). Open an account for its invoices.`}
      />
      <div role="status">
        {message && <Banner tone="good">{sentence(`Recorded in the ledger: ${message}.`)}</Banner>}
      </div>
      <Stats>
        <MoneyStat label="We owe" amount={totalOwed(pairs, -1n)} />
        <MoneyStat label="Owed to us" amount={totalOwed(pairs, 1n)} />
        <Stat
          label="Awaiting our response"
          value={grouped(forUs.length)}
          tone={forUs.length > 0 ? 'warn' : undefined}
        />
        <Stat label="Credit holds" value={grouped(held)} note="For unfinished jobs" />
      </Stats>
      {forUs.length > 0 && (
        <Card title={`${plural(forUs.length, 'item requires', 'items require')} a response`} flush>
          <ul class="findings">
            {forUs.map((row, at) => (
              <PendingItem
                key={row.sid}
                row={row}
                isAdmin={isAdmin}
                isFirst={at === 0}
                onRecorded={setMessage}
              />
            ))}
          </ul>
        </Card>
      )}
      {pairs.length === 0 ? (
        <Empty title="No accounts yet" icon="card">
          Each site that joins the federation gets an account here.
        </Empty>
      ) : (
        <div class="accounts">
          <SortedTable
            label="accounts with other sites"
            rows={pairs}
            file="accounts.csv"
            columns={columnsOf(pairs, settled?.rows ?? [])}
            keyOf={({ site }) => site}
          />
        </div>
      )}
      {others.length > 0 && (
        <Card title="Awaiting other sites" flush>
          <Table
            label="items awaiting other sites"
            columns={openColumns}
            rows={others}
            keyOf={({ sid }) => sid}
          />
        </Card>
      )}
      <CommandFooter
        line={open.length > held ? 'gridnode billing ledger open' : 'gridnode billing ledger'}
      />
    </>
  )
}

const part = (amount: bigint | string): Rendered | string =>
  BigInt(amount) > 0n ? <Money amount={amount} /> : ''

const pairAmounts: readonly (readonly [
  name: string,
  amountOf: (pair: Pair) => bigint | string,
  label?: string,
])[] = [
  ['we owe', ({ balance }) => -BigInt(balance)],
  ['owes us', ({ balance }) => balance],
  ['we hold', ({ heldByUs }) => heldByUs, 'reserved for us'],
  ['they hold', ({ heldByThem }) => heldByThem, 'reserved for them'],
  ['we claim', ({ claimedByUs }) => claimedByUs],
  ['they claim', ({ claimedByThem }) => claimedByThem],
]

const limitColumn = (title: string, usedOf: (pair: Pair) => Used): SortedColumn<Pair> =>
  numberColumn(
    title,
    (pair) => {
      const { used, limit } = usedOf(pair)
      return limit === 0n ? undefined : Number((used * 100n) / limit)
    },
    (pair) => limitText(usedOf(pair)),
    'percent',
  )

/** Returns the table columns, omitting amounts that are zero in every account. */
const columnsOf = (
  pairs: readonly Pair[],
  settled: readonly LedgerEntryRow[],
): readonly SortedColumn<Pair>[] => [
  labeled(
    'site',
    textColumn(
      'with',
      ({ site }) => site,
      ({ site }) => <NameLink href={linkTo(`accounts/${site}`)} name={site} />,
    ),
  ),
  ...pairAmounts
    .filter(([, amountOf]) => pairs.some((pair) => BigInt(amountOf(pair)) > 0n))
    .map(([name, amountOf, label = name]) =>
      labeled(
        `${label} (cr)`,
        sumColumn<Pair>(name, (pair) => BigInt(amountOf(pair))),
      ),
    ),
  limitColumn('our limit there', usedOfOurs),
  limitColumn('its limit here', usedOfTheirs),
  textColumn(
    'last settled',
    ({ site }) => lastSettled(settled, site),
    ({ site }) => lastSettled(settled, site) || 'Never',
  ),
]

const openColumns: readonly Column<OpenRow>[] = [
  {
    title: 'Item',
    cell: ({ kind, sid }) => (
      <>
        {capitalized(kind)} <span class="id">{sid.slice(0, 8)}</span>
      </>
    ),
  },
  { title: 'Site', cell: ({ site }) => site },
  { title: 'Amount (cr)', number: true, cell: ({ amount }) => part(amount) },
  { title: 'Total claim (cr)', number: true, cell: ({ asks }) => part(asks) },
  { title: 'Age', number: true, cell: ({ sinceEpochMs }) => <Ago at={sinceEpochMs} /> },
  {
    title: 'Due',
    cell: ({ dueEpochMs, pastDue }) =>
      pastDue ? (
        <Badge tone="bad">Past due</Badge>
      ) : dueEpochMs === undefined ? (
        ''
      ) : (
        `in ${age(Date.now(), dueEpochMs)}`
      ),
  },
  { title: 'Note', wide: true, cell: ({ detail }) => sentence(plain(detail)) },
]
