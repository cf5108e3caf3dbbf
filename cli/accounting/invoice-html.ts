// Renders an invoice as a printable HTML page.

import { headFacts, type InvoiceHead } from '../../protocol/accounting/invoice-document.ts'
import { priceColumns, priceFormula } from '../../protocol/accounting/invoice-prices.ts'
import {
  contractText,
  settlementText,
  type Invoice,
  type InvoiceLine,
} from '../../protocol/accounting/invoice.ts'
import { element, type MarkupElement } from '../../protocol/accounting/markup.ts'
import { plural } from '../../protocol/base/units.ts'
import { credits, instant } from '../base/output.ts'
import { customer } from './invoice-text.ts'
import { periodText, type NamedPeriod } from './period.ts'
import { numberCell, printedPage, tableHead } from './printed-page.ts'

/** Identifies the ledger from which the amounts were computed, and its length at that time. */
interface Provenance {
  readonly ledger: string
  readonly entries: number
  readonly generatedEpochMs: number
}

export function invoiceHtml(
  invoice: Invoice,
  period: NamedPeriod,
  provenance: Provenance,
  head?: InvoiceHead,
): string {
  const { us, them, lines, settlements } = invoice
  const title = `Account of ${us} with ${them}, ${periodText(period)}`
  const sections: MarkupElement[] = []
  for (const [host, home] of [
    [us, them],
    [them, us],
  ] as const) {
    const part = lines.filter(({ creditor }) => creditor === host)
    const heading = `Work run by ${host} for ${customer(invoice, home)}`
    if (part.length > 0) sections.push(...linesHtml(heading, part), ...pricesHtml(host, part))
  }
  if (settlements.length > 0) sections.push(...settlementsHtml(invoice))
  return printedPage(
    title,
    element('h1', {}, head ? 'Invoice' : 'Statement of account'),
    element('p', {}, `${us} with ${them}, ${periodText(period)} (UTC)`),
    ...(head ? [headHtml(head)] : []),
    element('h2', {}, 'Summary'),
    summaryHtml(invoice),
    ...sections,
    element('h2', {}, 'Source'),
    element(
      'p',
      { class: 'small' },
      `Generated ${instant(provenance.generatedEpochMs)} from the first ` +
        `${plural(provenance.entries, 'entry', 'entries')} of the ledger of ${us} ` +
        `(${provenance.ledger}). Each line shows the ledger entry of the signed statement that ` +
        'accepted the amount, and the hash of the usage statement. Both can be checked against ' +
        'an export of either ledger with gridnode audit verify and gridnode billing invoice.',
    ),
  )
}

function headHtml(head: InvoiceHead): MarkupElement {
  return element(
    'table',
    { class: 'summary' },
    element(
      'tbody',
      {},
      ...headFacts(head).map(([label, text]) =>
        element(
          'tr',
          {},
          element('td', {}, label),
          element('td', {}, ...text.split('\n').map((line) => element('div', {}, line))),
        ),
      ),
    ),
  )
}

function summaryHtml(invoice: Invoice): MarkupElement {
  const { us, them, owedToUs, owedByUs, openingBalance, closingBalance, open } = invoice
  const row = (label: string, amount: bigint, kind?: string): MarkupElement =>
    element('tr', { class: kind }, element('td', {}, label), numberCell(credits(amount)))
  const balance = (when: string, amount: bigint, kind?: string): MarkupElement => {
    const [debtor, creditor] = amount > 0n ? [them, us] : [us, them]
    const owed = amount === 0n ? 'nothing is owed' : `${debtor} owes ${creditor}`
    return row(`${when}: ${owed}`, amount < 0n ? -amount : amount, kind)
  }
  const rows = [balance('Opening balance', openingBalance)]
  for (const [host, home, sums] of [
    [us, them, owedToUs],
    [them, us, owedByUs],
  ] as const) {
    if (sums.lines > 0) {
      rows.push(row(`Run by ${host} for ${home}: ${plural(sums.lines, 'item')}`, sums.amount))
    }
    if (sums.granted > 0n) rows.push(row('portion paid by site allocations', sums.granted))
    if (sums.settled > 0n) rows.push(row(`Settled by ${home}`, sums.settled))
    if (sums.credited > 0n) rows.push(row('portion credited or forgiven', sums.credited))
  }
  rows.push(balance('Closing balance', closingBalance, 'total'))
  for (const { creditor, claimed, disputed } of open) {
    if (claimed > 0n) rows.push(row(`Claimed by ${creditor}, not yet accepted`, claimed))
    if (disputed > 0n) rows.push(row(`Claimed by ${creditor}, disputed`, disputed))
  }
  return element(
    'table',
    { class: 'summary' },
    tableHead([
      ['', false],
      ['Credits', true],
    ]),
    element('tbody', {}, ...rows),
  )
}

function linesHtml(title: string, lines: readonly InvoiceLine[]): MarkupElement[] {
  const rows = lines.map((line) =>
    element(
      'tr',
      {},
      numberCell(String(line.accepted.index)),
      element(
        'td',
        {},
        element('span', {}, instant(line.billedEpochMs)),
        element('br', {}),
        element(
          'span',
          { class: 'sid' },
          (line.items === undefined ? '' : `${contractText(line)} of this day, the last with `) +
            `usage ${line.usage.index}: ${line.usage.sid} hold ${line.hold}` +
            (line.grant === '' ? '' : ` paid by site allocation ${line.grant}`),
        ),
      ),
      numberCell(String(line.used.tasks)),
      numberCell(String(line.used.core_s)),
      numberCell(String(line.used.gib_s)),
      numberCell(credits(line.amount)),
    ),
  )
  const head = tableHead([
    ['Entry', true],
    ['Accepted / usage', false],
    ['Tasks', true],
    ['Core s', true],
    ['GiB s', true],
    ['Credits', true],
  ])
  return [element('h2', {}, title), element('table', {}, head, element('tbody', {}, ...rows))]
}

function pricesHtml(host: string, lines: readonly InvoiceLine[]): MarkupElement[] {
  const columns = priceColumns.filter(({ value }) => lines.some(value))
  const head = tableHead([
    ['Entry', true],
    ['Job', false],
    ...columns.map(({ title }) => [title, true] as const),
  ])
  const rows = lines.map((line) =>
    element(
      'tr',
      {},
      numberCell(String(line.accepted.index)),
      element('td', {}, line.job ?? ''),
      ...columns.map(({ value }) => numberCell(value(line))),
    ),
  )
  return [
    element('h2', {}, `Prices of ${host}`),
    element('table', {}, head, element('tbody', {}, ...rows)),
    element('p', { class: 'small' }, priceFormula),
  ]
}

function settlementsHtml({ settlements }: Invoice): MarkupElement[] {
  const rows = settlements
    .map((one) => ({ ...one, ...settlementText(one) }))
    .map(({ said, debtor, how, amount, billedEpochMs, text }) =>
      element(
        'tr',
        {},
        numberCell(String(said.index)),
        element(
          'td',
          {},
          element('span', {}, instant(billedEpochMs)),
          element('br', {}),
          element('span', { class: 'sid' }, said.sid),
        ),
        element('td', {}, how === 'paid' ? `paid by ${debtor}` : `${how} to ${debtor}`),
        element('td', {}, text),
        numberCell(credits(amount)),
      ),
    )
  const head = tableHead([
    ['Entry', true],
    ['Agreed', false],
    ['Method', false],
    ['Reference', false],
    ['Credits', true],
  ])
  return [
    element('h2', {}, 'Settlements'),
    element('table', {}, head, element('tbody', {}, ...rows)),
  ]
}
