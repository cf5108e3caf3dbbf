// The account with another site for one month or all time, computed from the ledger in the browser.
// The totals match `gridnode billing invoice`.

import { useEffect, useState } from 'preact/hooks'
import { openHistory } from '../../../../protocol/accounting/history.ts'
import {
  headFacts,
  invoiceCsv,
  invoiceHead,
} from '../../../../protocol/accounting/invoice-document.ts'
import { priceColumns, priceFormula } from '../../../../protocol/accounting/invoice-prices.ts'
import {
  contractText,
  openInvoice,
  settlementText,
  type Invoice,
  type InvoiceLine,
} from '../../../../protocol/accounting/invoice.ts'
import type { SiteName } from '../../../../protocol/base/ids.ts'
import { monthAfter, monthOf, monthStart, parseMonth } from '../../../../protocol/base/months.ts'
import { parseStatement } from '../../../../protocol/rules/ledger/statement.ts'
import { CommandFooter, Money, MoneyStat, Table, type Column } from '../shared/components.tsx'
import { ActionMenu, CsvButton, LinkButton } from '../shared/controls.tsx'
import {
  capitalized,
  credits,
  grouped,
  hundredths,
  plain,
  plural,
  sentence,
} from '../shared/format.ts'
import type { Rendered } from '../shared/html.ts'
import { Card, Details, Stats, PageHeader } from '../shared/layout.tsx'
import { useResponse } from '../shared/live.ts'
import { linkTo, type PageProps } from '../shared/route.ts'
import { saveCsv } from '../shared/save.ts'
import { call } from '../shared/session.ts'
import { Banner, ErrorState, Loading } from '../shared/status.tsx'
import { pendingItemText, waitsForUs } from './account-text.ts'
import { invoiceCommand } from './commands.ts'
import { instant } from './entry-fields.ts'
import { accountActions, creditNoteActions, type LedgerAction } from './ledger-actions.ts'
import { StatementDialog } from './statement-button.tsx'

const notesPerRequest = 1_000
const monthsShown = 12
const pollIntervalMs = 10_000

export function InvoiceOf({ place: { words, query }, who: { isAdmin } }: PageProps): Rendered {
  const them = words[1] ?? ''
  const month = parseMonth(query.get('period') ?? '')
  const [found, setFound] = useState<Invoice | string | Error>()
  const [attempt, setAttempt] = useState(0)
  const [message, setMessage] = useState('')
  const { value: terms } = useResponse('GET /v1/billing', { everyMs: pollIntervalMs })
  useEffect(() => {
    const stop = new AbortController()
    const show = (now: Invoice | string | Error): void => {
      if (!stop.signal.aborted) setFound(now)
    }
    setFound(undefined)
    invoiceOf(them as SiteName, month, { signal: stop.signal, onProgress: show }).then(show, show)
    return () => stop.abort()
  }, [them, month, attempt])
  const reload = (): void => setAttempt((before) => before + 1)
  const invoice = typeof found === 'object' && !(found instanceof Error) ? found : undefined
  const head = invoice && terms && invoiceHead(invoice, terms, Date.now())
  const now = monthOf(Date.now())
  const months = Array.from({ length: monthsShown }, (_, at) => monthAfter(now, -at))
  const choose = (event: Event): void => {
    location.hash = linkTo(`accounts/${them}`, {
      period: (event.target as HTMLSelectElement).value,
    })
  }
  return (
    <>
      <PageHeader
        title={`Account with ${plain(them)}`}
        back={{ href: linkTo('accounts'), label: 'All accounts' }}
      >
        {isAdmin && (
          <AccountActions
            them={them}
            onRecorded={(detail: string) => {
              setMessage(detail)
              reload()
            }}
          />
        )}
        {invoice && terms && (
          <CsvButton
            kind="primary"
            onClick={() =>
              saveCsv(invoiceCsv(invoice, head), `invoice-${head?.number ?? them}.csv`)
            }
          />
        )}
      </PageHeader>
      <div role="status">
        {message && <Banner tone="good">{plain(`Recorded in the ledger: ${message}.`)}</Banner>}
      </div>
      <PendingItems them={them} />
      <div class="bar">
        <label>
          Period{' '}
          <select onChange={choose}>
            <option value="" selected={month === undefined}>
              All time
            </option>
            {(month === undefined || months.includes(month) ? months : [month, ...months]).map(
              (one) => (
                <option value={one} selected={one === month}>
                  {one}
                </option>
              ),
            )}
          </select>
        </label>
      </div>
      {invoice ? (
        <Sums invoice={invoice} facts={head && headFacts(head)} />
      ) : found instanceof Error ? (
        <ErrorState
          title="Could not compute the account"
          error={{ message: plain(found.message) }}
          retry={reload}
        />
      ) : (
        <Loading label={typeof found === 'string' ? found : 'Reading the ledger…'} />
      )}
      <CommandFooter line={invoiceCommand(them, month)} />
    </>
  )
}

/** Lists the other site's pending requests, regardless of the selected period. */
function PendingItems({ them }: { them: string }): Rendered {
  const { value = [] } = useResponse('GET /v1/ledger/open', { everyMs: pollIntervalMs })
  const rows = value.filter((row) => row.site === them && waitsForUs(row))
  if (rows.length === 0) return <></>
  return (
    <Banner
      tone="warn"
      title="Awaiting a response"
      actions={<LinkButton href={linkTo('accounts')}>View pending items</LinkButton>}
    >
      {rows.map((row) => (
        <p key={row.sid}>{sentence(pendingItemText(row))}</p>
      ))}
    </Banner>
  )
}

function AccountActions({
  them,
  onRecorded,
}: {
  them: string
  onRecorded: (detail: string) => void
}): Rendered {
  const { value } = useResponse('GET /v1/ledger', { everyMs: pollIntervalMs })
  const [chosen, setChosen] = useState<LedgerAction>()
  const pair = value?.pairs.find(({ site }) => site === them)
  const items = (pair ? [...accountActions(pair), ...creditNoteActions] : []).map((order) => ({
    label: order.title,
    onSelect: () => setChosen(order),
  }))
  return (
    <>
      <ActionMenu items={items} />
      {chosen && (
        <StatementDialog
          order={chosen}
          onRecorded={onRecorded}
          onClose={() => setChosen(undefined)}
        />
      )}
    </>
  )
}

async function invoiceOf(
  them: SiteName,
  month: string | undefined,
  {
    signal,
    onProgress,
  }: { readonly signal: AbortSignal; readonly onProgress: (text: string) => void },
): Promise<Invoice> {
  const { site, entries, pairs } = await call('GET /v1/ledger', { signal })
  if (!pairs.some((pair) => pair.site === them))
    throw new Error(`There is no account with ${them}.`)
  const us = site as SiteName
  const period =
    month === undefined
      ? { fromEpochMs: 0, untilEpochMs: Number.MAX_SAFE_INTEGER }
      : { fromEpochMs: monthStart(month), untilEpochMs: monthStart(monthAfter(month)) }
  const [history, writer] = [openHistory(us), openInvoice({ us, them, period })]
  for (let from = 0; from < entries; from += notesPerRequest) {
    const lines = await call('GET /v1/ledger/notes', {
      query: { from, limit: notesPerRequest },
      signal,
    })
    for (const { index, note } of lines) {
      const parsed = parseStatement(note)
      if (!parsed.ok)
        throw new Error(`Entry ${index} is not a statement that this version supports.`)
      const { sid, statement } = parsed.value
      for (const event of history.take({ index, sid, statement })) writer.take(event)
    }
    onProgress(
      `Reading the ledger: ${grouped(Math.min(entries, from + notesPerRequest))} of ${grouped(
        entries,
      )} entries`,
    )
  }
  const written = writer.result(history)
  if (written.ok) return written.value
  throw new Error(`There are more than ${grouped(written.refusal.max)} items; select a month.`)
}

/** Describes a balance as a debtor, a creditor and an unsigned amount. */
function balanceText({ us, them }: Invoice, balance: bigint): string {
  if (balance === 0n) return 'Nothing is owed'
  const [debtor, creditor] = balance > 0n ? [them, us] : [us, them]
  const sum = hundredths(balance < 0n ? -balance : balance)
  return `${debtor} owes ${creditor} ${sum}\u00a0cr`
}

/** @param facts the number, dates and parties of the invoice, if the period has one */
function Sums({
  invoice,
  facts,
}: {
  invoice: Invoice
  facts: ReturnType<typeof headFacts> | undefined
}): Rendered {
  const {
    us,
    them,
    lines,
    settlements,
    owedToUs,
    owedByUs,
    open,
    closingBalance: closing,
  } = invoice
  const sum = (amount: bigint): string => `${credits(amount)} cr`
  const rows: (readonly [string, string])[] = [
    ['Opening balance', balanceText(invoice, invoice.openingBalance)],
  ]
  for (const [host, home, sums] of [
    [us, them, owedToUs],
    [them, us, owedByUs],
  ] as const) {
    if (sums.lines > 0) {
      const granted =
        sums.granted > 0n ? `, ${sum(sums.granted)} of it paid by site allocations` : ''
      rows.push([
        host === us ? 'Their usage here' : 'Our usage there',
        `${sum(sums.amount)}, ${plural(sums.lines, 'item')}${granted}`,
      ])
    }
    if (sums.settled > 0n)
      rows.push([`Settled by ${home === us ? 'us' : 'them'}`, sum(sums.settled)])
    if (sums.credited > 0n)
      rows.push([`Of that, credited by ${host === us ? 'us' : 'them'}`, sum(sums.credited)])
  }
  for (const { creditor, claimed, disputed } of open) {
    if (claimed > 0n) rows.push([`Claimed by ${creditor === us ? 'us' : 'them'}`, sum(claimed)])
    if (disputed > 0n)
      rows.push([`Disputed (${creditor === us ? 'our' : 'their'} claims)`, sum(disputed)])
  }
  return (
    <>
      <Stats>
        <MoneyStat
          label="Closing balance"
          amount={closing < 0n ? -closing : closing}
          note={balanceText(invoice, closing)}
        />
        <MoneyStat
          label="Our usage there"
          amount={owedByUs.amount}
          note={plural(owedByUs.lines, 'item')}
        />
        <MoneyStat
          label="Their usage here"
          amount={owedToUs.amount}
          note={plural(owedToUs.lines, 'item')}
        />
      </Stats>
      <div class="grid">
        <Card title="Summary">
          <Details rows={rows} />
        </Card>
        {facts && (
          <Card title="Invoice">
            <Details
              rows={facts.map(([label, text]) => [
                capitalized(label),
                <span class="lines">{text}</span>,
              ])}
            />
          </Card>
        )}
      </div>
      {(
        [
          [us, them],
          [them, us],
        ] as const
      ).map(([host, home]) => {
        const part = lines.filter(({ creditor }) => creditor === host)
        return (
          part.length > 0 && (
            <>
              <Card title={`Usage at ${host} by ${home}`} flush>
                <Table
                  label={`usage at ${host}`}
                  columns={lineColumns}
                  rows={part}
                  keyOf={({ accepted }) => accepted.index}
                />
              </Card>
              <Card title={`Prices of ${host}`} flush>
                <Table
                  label={`prices of ${host}`}
                  columns={pricedColumns(part)}
                  rows={part}
                  keyOf={({ accepted }) => accepted.index}
                />
              </Card>
            </>
          )
        )
      })}
      {lines.length > 0 && <p>{capitalized(priceFormula)}</p>}
      {settlements.length > 0 && (
        <Card title="Settlements" flush>
          <Table
            label="settlements"
            columns={settledColumns}
            rows={settlements}
            keyOf={({ said }) => said.index}
          />
        </Card>
      )}
    </>
  )
}

const entryLink = (index: number): Rendered => (
  <a href={linkTo(`ledger/${index}`)}>{grouped(index)}</a>
)

const lineColumns: readonly Column<InvoiceLine>[] = [
  { title: 'Accepted', cell: ({ billedEpochMs }) => instant(billedEpochMs) },
  { title: 'Entry', number: true, cell: ({ accepted }) => entryLink(accepted.index) },
  { title: 'Usage entry', number: true, cell: ({ usage }) => entryLink(usage.index) },
  {
    title: 'Contract',
    cell: (line) => <span class="id">{contractText(line)}</span>,
  },
  { title: 'Tasks', number: true, cell: ({ used }) => grouped(used.tasks) },
  { title: 'Core-seconds', number: true, cell: ({ used }) => grouped(used.core_s) },
  { title: 'GiB-seconds', number: true, cell: ({ used }) => grouped(used.gib_s) },
  { title: 'Amount (cr)', number: true, cell: ({ amount }) => <Money amount={amount} /> },
]

function pricedColumns(lines: readonly InvoiceLine[]): Column<InvoiceLine>[] {
  return [
    { title: 'Job', cell: ({ job }) => <span class="id">{job}</span> },
    { title: 'Entry', number: true, cell: ({ accepted }) => entryLink(accepted.index) },
    { title: 'Hold', cell: ({ hold }) => <span class="id">{hold.slice(0, 12)}</span> },
    ...priceColumns
      .filter(({ value }) => lines.some(value))
      .map(({ title, value }) => ({ title, number: true, cell: value })),
  ]
}

type Settled = Invoice['settlements'][number]

const settledColumns: readonly Column<Settled>[] = [
  { title: 'Agreed', cell: ({ billedEpochMs }) => instant(billedEpochMs) },
  { title: 'Entry', number: true, cell: ({ said }) => entryLink(said.index) },
  { title: 'By', cell: ({ debtor }) => debtor },
  { title: 'Method', cell: (one) => settlementText(one).how },
  { title: 'Reference', wide: true, cell: (one) => plain(settlementText(one).text) },
  { title: 'Amount (cr)', number: true, cell: ({ amount }) => <Money amount={amount} /> },
]
