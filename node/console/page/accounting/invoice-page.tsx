// The account with another site for one month or all time, computed from the ledger in the browser.
// The totals match `gridnode invoice`.

import { useEffect, useState } from 'preact/hooks'
import { openHistory } from '../../../../protocol/accounting/history.ts'
import {
  headFacts,
  invoiceCsv,
  invoiceHead,
} from '../../../../protocol/accounting/invoice-document.ts'
import {
  openInvoice,
  type Invoice,
  type InvoiceLine,
} from '../../../../protocol/accounting/invoice.ts'
import type { SiteName } from '../../../../protocol/base/ids.ts'
import { monthAfter, monthOf, monthStart, parseMonth } from '../../../../protocol/base/months.ts'
import type { InvoiceTerms } from '../../../../protocol/rules/jobs/users/billing-rules.ts'
import { parseStatement } from '../../../../protocol/rules/ledger/statement.ts'
import type { LedgerNote, LedgerSummary, OpenRow } from '../../../http/api/ledger.ts'
import { Command, Money, Table, type Column } from '../shared/components.tsx'
import { credits, grouped, hundredths, plain, plural, sentence } from '../shared/format.ts'
import type { Shown } from '../shared/html.ts'
import { useResponse } from '../shared/live.ts'
import { linkTo, type PageProps } from '../shared/route.ts'
import { saveCsv } from '../shared/save.ts'
import { apiRequest } from '../shared/session.ts'
import { pendingItemText, waitsForUs } from './account-text.ts'
import { invoiceCommand } from './commands.ts'
import { accountActions } from './ledger-actions.ts'
import { StatementButton } from './statement-button.tsx'

const notesPerRequest = 1_000
const monthsShown = 12
const pollIntervalMs = 10_000

export function InvoiceOf({ place: { words, query }, who: { isAdmin } }: PageProps): Shown {
  const them = words[1] ?? ''
  const month = parseMonth(query.get('period') ?? '')
  const [found, setFound] = useState<Invoice | string>()
  useEffect(() => {
    const stop = new AbortController()
    const show = (now: Invoice | string): void => {
      if (!stop.signal.aborted) setFound(now)
    }
    invoiceOf(them as SiteName, month, { signal: stop.signal, onProgress: show }).then(
      show,
      (error: unknown) => show(error instanceof Error ? error.message : String(error)),
    )
    return () => stop.abort()
  }, [them, month])
  const now = monthOf(Date.now())
  const months = Array.from({ length: monthsShown }, (_, at) => monthAfter(now, -at))
  const choose = (event: Event): void => {
    location.hash = linkTo(`accounts/${them}`, {
      period: (event.target as HTMLSelectElement).value,
    })
  }
  return (
    <>
      <h1>Account with {plain(them)}</h1>
      <div class="bar">
        <label>
          period{' '}
          <select onChange={choose}>
            <option value="" selected={month === undefined}>
              all time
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
      {typeof found === 'object' ? (
        <>
          <Sums invoice={found} />
          <Head invoice={found} />
        </>
      ) : (
        <p class="note" role="status">
          {plain(found ?? 'reading the ledger')}
        </p>
      )}
      <PendingItems them={them} />
      {isAdmin && <AccountActions them={them} />}
      <div class="foot">
        <a href={linkTo('accounts')}>all accounts</a>
        <Command line={invoiceCommand(them, month)} />
      </div>
    </>
  )
}

function Head({ invoice }: { invoice: Invoice }): Shown {
  const { value: terms } = useResponse<InvoiceTerms>('v1/billing', pollIntervalMs)
  if (!terms) return <></>
  const head = invoiceHead(invoice, terms, Date.now())
  const name = `invoice-${head?.number ?? invoice.them}.csv`
  return (
    <>
      {head && (
        <>
          <h2>Invoice</h2>
          <dl class="sums">
            {headFacts(head).map(([label, text]) => (
              <div>
                <dt>{label}</dt>
                <dd class="lines">{text}</dd>
              </div>
            ))}
          </dl>
        </>
      )}
      <p class="more">
        <button
          type="button"
          class="plain"
          onClick={() => saveCsv(invoiceCsv(invoice, head), name)}
        >
          Download CSV
        </button>
      </p>
    </>
  )
}

/** Lists the other site's pending requests, regardless of the selected period. */
function PendingItems({ them }: { them: string }): Shown {
  const { value = [] } = useResponse<readonly OpenRow[]>('v1/ledger/open', pollIntervalMs)
  const rows = value.filter((row) => row.site === them && waitsForUs(row))
  return (
    <>
      {rows.length > 0 && (
        <>
          <h2>Awaiting a response</h2>
          <ul class="checks">
            {rows.map((row) => (
              <li key={row.sid}>{sentence(pendingItemText(row))}</li>
            ))}
          </ul>
          <p>
            <a href={linkTo('accounts')}>View pending items</a>
          </p>
        </>
      )}
    </>
  )
}

function AccountActions({ them }: { them: string }): Shown {
  const { value } = useResponse<LedgerSummary>('v1/ledger', pollIntervalMs)
  const [message, setMessage] = useState('')
  const pair = value?.pairs.find(({ site }) => site === them)
  return (
    <>
      <div class="orders more" role="group" aria-label="account actions">
        {pair &&
          accountActions(pair).map((order) => (
            <StatementButton key={order.title} order={order} onRecorded={setMessage} />
          ))}
      </div>
      <p class="said" role="status">
        {message && plain(`Recorded in the ledger: ${message}.`)}
      </p>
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
): Promise<Invoice | string> {
  const { site, entries, pairs } = await apiRequest<LedgerSummary>('v1/ledger', { signal })
  if (!pairs.some((pair) => pair.site === them)) return `There is no account with ${them}.`
  const us = site as SiteName
  const period =
    month === undefined
      ? { fromEpochMs: 0, untilEpochMs: Number.MAX_SAFE_INTEGER }
      : { fromEpochMs: monthStart(month), untilEpochMs: monthStart(monthAfter(month)) }
  const [history, writer] = [openHistory(us), openInvoice({ us, them, period })]
  for (let from = 0; from < entries; from += notesPerRequest) {
    const lines = await apiRequest<Uint8Array>(
      `v1/ledger/notes?from=${from}&limit=${notesPerRequest}`,
      {
        signal,
      },
    )
    for (const line of new TextDecoder().decode(lines).split('\n')) {
      if (line === '') continue
      const { index, note } = JSON.parse(line) as LedgerNote
      const parsed = parseStatement(note)
      if (!parsed.ok) return `Entry ${index} is not a statement that this version supports.`
      const { sid, statement } = parsed.value
      for (const event of history.take({ index, sid, statement })) writer.take(event)
    }
    onProgress(
      `reading the ledger: ${grouped(Math.min(entries, from + notesPerRequest))} of ${grouped(
        entries,
      )} entries`,
    )
  }
  const written = writer.result(history)
  return written.ok
    ? written.value
    : `There are more than ${grouped(written.refusal.max)} items; select a month.`
}

const amountOf = (amount: bigint): Shown => <Money amount={String(amount)} />

/** Describes a balance as a debtor, a creditor and an unsigned amount. */
function balanceText({ us, them }: Invoice, balance: bigint): string {
  if (balance === 0n) return 'nothing is owed'
  const [debtor, creditor] = balance > 0n ? [them, us] : [us, them]
  const sum = hundredths(String(balance < 0n ? -balance : balance))
  return `${debtor} owes ${creditor} ${sum}\u00a0cr`
}

function Sums({ invoice }: { invoice: Invoice }): Shown {
  const { us, them, lines, settlements, owedToUs, owedByUs, open } = invoice
  const rows: (readonly [string, string])[] = [
    ['opening balance', balanceText(invoice, invoice.openingBalance)],
  ]
  for (const [host, home, sums] of [
    [us, them, owedToUs],
    [them, us, owedByUs],
  ] as const) {
    const sum = (amount: bigint): string => `${credits(String(amount))} cr`
    if (sums.lines > 0) {
      const granted = sums.granted > 0n ? `, ${sum(sums.granted)} of it paid by allocations` : ''
      rows.push([
        `usage at ${host} by ${home}`,
        `${sum(sums.amount)}, ${plural(sums.lines, 'item')}${granted}`,
      ])
    }
    if (sums.settled > 0n) rows.push([`${home} settled`, sum(sums.settled)])
  }
  for (const { creditor, claimed, disputed } of open) {
    if (claimed > 0n) rows.push([`${creditor} claims`, `${credits(String(claimed))} cr`])
    if (disputed > 0n) rows.push(['disputed', `${credits(String(disputed))} cr`])
  }
  return (
    <>
      <p class="answer">{balanceText(invoice, invoice.closingBalance)}</p>
      <dl class="sums">
        {rows.map(([name, text]) => (
          <div>
            <dt>{name}</dt>
            <dd>{text}</dd>
          </div>
        ))}
      </dl>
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
              <h2>
                Usage at {host} by {home}
              </h2>
              <Table
                label={`usage at ${host}`}
                columns={lineColumns}
                rows={part}
                keyOf={({ accepted }: InvoiceLine) => accepted.index}
              />
            </>
          )
        )
      })}
      {settlements.length > 0 && (
        <>
          <h2>Settlements</h2>
          <Table
            label="settlements"
            columns={settledColumns}
            rows={settlements}
            keyOf={({ said }: Settled) => said.index}
          />
        </>
      )}
    </>
  )
}

const instant = (epochMs: number): string =>
  `${new Date(epochMs).toISOString().slice(0, 19).replace('T', ' ')}Z`
const entryLink = (index: number): Shown => <a href={linkTo(`ledger/${index}`)}>{grouped(index)}</a>

const lineColumns: readonly Column<InvoiceLine>[] = [
  { title: 'accepted', cell: ({ accepted }) => instant(accepted.at) },
  { title: 'entry', number: true, cell: ({ accepted }) => entryLink(accepted.index) },
  { title: 'usage entry', number: true, cell: ({ usage }) => entryLink(usage.index) },
  {
    title: 'contract',
    wide: true,
    cell: ({ contract }) => <span class="id">{contract.slice(0, 12)}</span>,
  },
  { title: 'tasks', number: true, cell: ({ used }) => grouped(used.tasks) },
  { title: 'core-s', number: true, cell: ({ used }) => grouped(used.core_s) },
  { title: 'GiB-s', number: true, cell: ({ used }) => grouped(used.gib_s) },
  { title: 'credits', number: true, cell: ({ amount }) => amountOf(amount) },
]

type Settled = Invoice['settlements'][number]

const settledColumns: readonly Column<Settled>[] = [
  { title: 'agreed', cell: ({ said }) => instant(said.at) },
  { title: 'entry', number: true, cell: ({ said }) => entryLink(said.index) },
  { title: 'by', cell: ({ debtor }) => debtor },
  { title: 'method', cell: ({ how }) => how },
  { title: 'reference', wide: true, cell: ({ reference }) => plain(reference) },
  { title: 'credits', number: true, cell: ({ amount }) => amountOf(amount) },
]
