// Who owes whom between this site and the others, and what waits for a word on either side.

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
import { useAnswer } from '../shared/live.ts'
import { linkTo, withQuery, type PageProps } from '../shared/route.ts'
import {
  numberColumn,
  SortedTable,
  sumColumn,
  textColumn,
  type SortedColumn,
} from '../shared/sorted-table.tsx'
import { lastSettled, limitText, waitsForUs } from './account-text.ts'
import { Question } from './pending-item.tsx'

const lookEachMs = 10_000
const settledEachMs = 60_000

type Pair = LedgerSummary['pairs'][number]

const InvoiceOf = later('InvoiceOf', () => import('./invoice-page.tsx'))

export function Accounts(props: PageProps): Shown {
  return props.place.words.length > 1 ? <InvoiceOf {...props} /> : <AllAccounts who={props.who} />
}

function AllAccounts({ who: { isAdmin } }: Pick<PageProps, 'who'>): Shown {
  const { value, error } = useAnswer<LedgerSummary>('v1/ledger', lookEachMs)
  const { value: open } = useAnswer<readonly OpenRow[]>('v1/ledger/open', lookEachMs)
  const { value: settled } = useAnswer<EntriesPage>(
    withQuery('v1/view/ledger', { kind: 'settle', limit: 100 }),
    settledEachMs,
  )
  const [said, setSaid] = useState('')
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
            {plural(forUs.length, 'question')} {forUs.length === 1 ? 'waits' : 'wait'} for an
            answer.
          </p>
          <ul class="findings">
            {forUs.map((row) => (
              <Question key={row.sid} row={row} isAdmin={isAdmin} told={setSaid} />
            ))}
          </ul>
        </>
      )}
      <p class="said" role="status">
        {said && sentence(`Said on the ledger: ${said}.`)}
      </p>
      <p class={forUs.length > 0 ? '' : 'answer'}>
        {value.site} owes {sumOf(pairs, -1n)}, and is owed {sumOf(pairs, 1n)}.
      </p>
      {pairs.length === 0 ? (
        <p class="empty">
          There are no accounts yet. The first job that goes to another site opens one.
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
          <h2>What waits for other sites</h2>
          <Table
            label="what waits for other sites"
            columns={openColumns}
            rows={others}
            keyOf={({ sid }: OpenRow) => sid}
          />
        </>
      )}
      {held > 0 && <p class="note more">{plural(held, 'hold')} for jobs that go on.</p>}
      <div class="foot">
        {isAdmin && (
          <>
            <a href={linkTo('reports')}>reports</a>
            <a href={linkTo('acts')}>who has said what</a>
          </>
        )}
        <Command words={open.length > held ? 'gridnode ledger open' : 'gridnode ledger'} />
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

const pairAmounts: readonly (readonly [string, (pair: Pair) => bigint | string])[] = [
  ['we owe', ({ balance }) => -BigInt(balance)],
  ['owes us', ({ balance }) => balance],
  ['we hold', ({ heldByUs }) => heldByUs],
  ['they hold', ({ heldByThem }) => heldByThem],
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

/** Without amounts that no account has. */
const columnsOf = (
  pairs: readonly Pair[],
  settled: readonly LedgerEntryRow[],
): readonly SortedColumn<Pair>[] => [
  textColumn(
    'with',
    ({ site }) => site,
    ({ site }) => (
      <a class="name" href={linkTo(`accounts/${site}`)}>
        {site}
      </a>
    ),
  ),
  ...pairAmounts
    .filter(([, amountOf]) => pairs.some((pair) => BigInt(amountOf(pair)) > 0n))
    .map(([title, amountOf]) => sumColumn<Pair>(title, (pair) => BigInt(amountOf(pair)))),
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
    title: 'what',
    cell: ({ kind, sid }) => (
      <>
        {kind} <span class="id">{sid.slice(0, 8)}</span>
      </>
    ),
  },
  { title: 'with', cell: ({ site }) => site },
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
