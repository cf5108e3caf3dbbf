// The Accounts page: balances with other sites, and the items that await a response from either
// side.

import { useState } from 'preact/hooks'
import type {
  EntriesPage,
  LedgerEntryRow,
  LedgerSummary,
  OpenRow,
} from '../../../http/api/ledger.ts'
import { Ago, Command, Money, Refusal, Table, type Column } from '../shared/components.tsx'
import { age, hundredths, plain, plural, sentence } from '../shared/format.ts'
import type { Shown } from '../shared/html.ts'
import { later } from '../shared/lazy-page.tsx'
import { usedOfOurs, usedOfTheirs, type Used } from '../shared/limits.ts'
import { useResponse } from '../shared/live.ts'
import { linkTo, withQuery, type PageProps } from '../shared/route.ts'
import {
  labeled,
  numberColumn,
  SortedTable,
  sumColumn,
  textColumn,
  type SortedColumn,
} from '../shared/sorted-table.tsx'
import { lastSettled, limitText, waitsForUs } from './account-text.ts'
import { PendingItem } from './pending-item.tsx'

const pollIntervalMs = 10_000
const settledPollIntervalMs = 60_000

type Pair = LedgerSummary['pairs'][number]

const InvoiceOf = later('InvoiceOf', () => import('./invoice-page.tsx'))

export function Accounts(props: PageProps): Shown {
  return props.place.words.length > 1 ? <InvoiceOf {...props} /> : <AllAccounts who={props.who} />
}

function AllAccounts({ who: { isAdmin } }: Pick<PageProps, 'who'>): Shown {
  const { value, error } = useResponse<LedgerSummary>('v1/ledger', pollIntervalMs)
  const { value: open } = useResponse<readonly OpenRow[]>('v1/ledger/open', pollIntervalMs)
  const { value: settled } = useResponse<EntriesPage>(
    withQuery('v1/view/ledger', { kind: 'settle', limit: 100 }),
    settledPollIntervalMs,
  )
  const [message, setMessage] = useState('')
  if (error)
    return (
      <>
        <h1>Accounts</h1>
        <Refusal error={error} />
      </>
    )
  if (!value || !open) return <h1>Accounts</h1>
  const pairs = value.pairs.toSorted((a, b) => (a.site < b.site ? -1 : 1))
  const forUs = open.filter(waitsForUs)
  const others = open.filter((row) => !waitsForUs(row) && (row.kind !== 'hold' || row.pastDue))
  const held = open.length - forUs.length - others.length
  return (
    <>
      <h1>Accounts</h1>
      {forUs.length > 0 && (
        <>
          <p class="answer">
            {plural(forUs.length, 'item')} {forUs.length === 1 ? 'requires' : 'require'} a response.
          </p>
          <ul class="findings">
            {forUs.map((row) => (
              <PendingItem key={row.sid} row={row} isAdmin={isAdmin} onRecorded={setMessage} />
            ))}
          </ul>
        </>
      )}
      <p class="said" role="status">
        {message && sentence(`Recorded in the ledger: ${message}.`)}
      </p>
      <p class={forUs.length > 0 ? '' : 'answer'}>
        {value.site} owes {sumOf(pairs, -1n)}, and is owed {sumOf(pairs, 1n)}.
      </p>
      {pairs.length === 0 ? (
        <p class="empty">
          No accounts yet. An account is opened when the first job runs at another site.
        </p>
      ) : (
        <SortedTable
          label="accounts with other sites"
          rows={pairs}
          file="accounts.csv"
          columns={columnsOf(pairs, settled?.rows ?? [])}
          keyOf={({ site }: Pair) => site}
        />
      )}
      {others.length > 0 && (
        <>
          <h2>Awaiting other sites</h2>
          <Table
            label="items awaiting other sites"
            columns={openColumns}
            rows={others}
            keyOf={({ sid }: OpenRow) => sid}
          />
        </>
      )}
      {held > 0 && <p class="note more">{plural(held, 'credit hold')} for unfinished jobs.</p>}
      <div class="foot">
        {isAdmin && (
          <>
            <a href={linkTo('reports')}>reports</a>
            <a href={linkTo('acts')}>audit log</a>
          </>
        )}
        <Command line={open.length > held ? 'gridnode ledger open' : 'gridnode ledger'} />
      </div>
    </>
  )
}

function sumOf(pairs: readonly Pair[], sign: 1n | -1n): string {
  const sum = pairs.reduce((total, { balance }) => {
    const owed = BigInt(balance) * sign
    return owed > 0n ? total + owed : total
  }, 0n)
  return sum === 0n ? 'nothing' : `${hundredths(String(sum))} cr`
}

const part = (amount: bigint | string): Shown | string =>
  BigInt(amount) > 0n ? <Money amount={String(amount)} /> : ''

const pairAmounts: readonly (readonly [
  name: string,
  amountOf: (pair: Pair) => bigint | string,
  label?: string,
])[] = [
  ['we owe', ({ balance }) => -BigInt(balance)],
  ['owes us', ({ balance }) => balance],
  ['we hold', ({ heldByUs }) => heldByUs, 'reserved by us'],
  ['they hold', ({ heldByThem }) => heldByThem, 'reserved by them'],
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
      ({ site }) => (
        <a class="name" href={linkTo(`accounts/${site}`)}>
          {site}
        </a>
      ),
    ),
  ),
  ...pairAmounts
    .filter(([, amountOf]) => pairs.some((pair) => BigInt(amountOf(pair)) > 0n))
    .map(([name, amountOf, label = name]) =>
      labeled(
        label,
        sumColumn<Pair>(name, (pair) => BigInt(amountOf(pair))),
      ),
    ),
  limitColumn('our limit there', usedOfOurs),
  limitColumn('its limit here', usedOfTheirs),
  {
    ...textColumn(
      'last settled',
      ({ site }) => lastSettled(settled, site),
      ({ site }) => lastSettled(settled, site) || 'never',
    ),
    wide: true,
  },
]

const openColumns: readonly Column<OpenRow>[] = [
  {
    title: 'item',
    cell: ({ kind, sid }) => (
      <>
        {kind} <span class="id">{sid.slice(0, 8)}</span>
      </>
    ),
  },
  { title: 'site', cell: ({ site }) => site },
  { title: 'amount', number: true, cell: ({ amount }) => part(amount) },
  { title: 'claimed', number: true, cell: ({ asks }) => part(asks) },
  { title: 'age', number: true, cell: ({ sinceEpochMs }) => <Ago at={sinceEpochMs} /> },
  {
    title: 'due',
    cell: ({ dueEpochMs, pastDue }) =>
      pastDue ? (
        <span class="failed">past due</span>
      ) : dueEpochMs === undefined ? (
        ''
      ) : (
        `in ${age(Date.now(), dueEpochMs)}`
      ),
  },
  { title: 'note', wide: true, cell: ({ detail }) => sentence(plain(detail)) },
]
