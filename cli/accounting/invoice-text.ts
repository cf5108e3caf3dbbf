// Formats an invoice as text or JSON.

import { headFacts, type InvoiceHead } from '../../protocol/accounting/invoice-document.ts'
import {
  contractText,
  type Invoice,
  type InvoiceLine,
  type InvoiceSums,
} from '../../protocol/accounting/invoice.ts'
import { credits, instant, jsonText, plural, table, type Style } from '../base/output.ts'
import { periodText, type NamedPeriod } from './period.ts'

/** Formats one JSON document. Amounts are decimal strings of microcredits; times are epoch ms. */
export function invoiceJson(invoice: Invoice, period: NamedPeriod, head?: InvoiceHead): string {
  const { runs: _, ...rest } = invoice
  return jsonText({ ...rest, period, invoice: head })
}

interface TextLayout {
  readonly width: number
  readonly style: Style
}

export function invoiceText(
  invoice: Invoice,
  period: NamedPeriod,
  layout: TextLayout,
  head?: InvoiceHead,
): string {
  const { us, them, lines, settlements } = invoice
  const parts = [
    `account of ${layout.style.bold(us)} with ${layout.style.bold(them)}, ` +
      `${periodText(period)} (UTC)\n`,
  ]
  if (head) parts.push(headText(head))
  for (const [host, home] of [
    [us, them],
    [them, us],
  ] as const) {
    const part = lines.filter(({ creditor }) => creditor === host)
    if (part.length === 0) continue
    parts.push(`work run by ${host} for ${customer(invoice, home)}\n${linesText(part, layout)}`)
  }
  if (settlements.length > 0) parts.push(`settlements\n${settlementsText(invoice, layout)}`)
  parts.push(summaryText(invoice))
  return parts.join('\n')
}

export function customer({ account }: Invoice, site: string): string {
  return account === 'allocations' ? `allocations of ${site}` : site
}

/** Formats credits without the unit, such as `0.025`. */
export function amountText(amount: bigint): string {
  return credits(String(amount))
}

function headText(head: InvoiceHead): string {
  const indent = ' '.repeat(9)
  return headFacts(head)
    .map(
      ([label, text]) => `${label.padEnd(indent.length)}${text.replaceAll('\n', `\n${indent}`)}\n`,
    )
    .join('')
}

function linesText(lines: readonly InvoiceLine[], layout: TextLayout): string {
  return (
    table(
      [
        { title: 'ENTRY', align: 'right' },
        { title: 'ACCEPTED', shrinkTo: 11 },
        { title: 'CONTRACT', shrinkTo: 6 },
        { title: 'HOLD', shrinkTo: 6 },
        { title: 'TASKS', align: 'right' },
        { title: 'CORE-S', align: 'right' },
        { title: 'GIB-S', align: 'right' },
        { title: 'CREDITS', align: 'right' },
        { title: 'USAGE', align: 'right' },
        { title: 'STATEMENT', shrinkTo: 6 },
      ],
      lines.map((line) => [
        String(line.accepted.index),
        instant(line.accepted.at),
        contractText(line),
        line.hold.slice(0, 12),
        String(line.used.tasks),
        String(line.used.core_s),
        String(line.used.gib_s),
        amountText(line.amount) + (line.grant === '' ? '' : '*'),
        String(line.usage.index),
        line.usage.sid.slice(0, 12),
      ]),
      layout,
    ) +
    (lines.some(({ grant }) => grant !== '')
      ? '* paid by an allocation, owed by its authority\n'
      : '')
  )
}

function settlementsText({ settlements }: Invoice, layout: TextLayout): string {
  return table(
    [
      { title: 'ENTRY', align: 'right' },
      { title: 'AGREED' },
      { title: 'DEBTOR', shrinkTo: 8 },
      { title: 'HOW' },
      { title: 'CREDITS', align: 'right' },
      { title: 'REFERENCE', shrinkTo: 8 },
    ],
    settlements.map(({ said, debtor, how, amount, reference }) => [
      String(said.index),
      instant(said.at),
      debtor,
      how,
      amountText(amount),
      reference,
    ]),
    layout,
  )
}

function summaryText(invoice: Invoice): string {
  const { us, them, owedToUs, owedByUs, openingBalance, closingBalance, open } = invoice
  const rows: (readonly [string, string])[] = [
    ['opening balance', amountText(openingBalance)],
    ...sumRows(`${us} ran for ${customer(invoice, them)}`, owedToUs, `${them} settled`),
    ...sumRows(`${them} ran for ${us}`, owedByUs, `${us} settled`),
    ['closing balance', amountText(closingBalance)],
  ]
  for (const { creditor, claimed, disputed } of open) {
    if (claimed > 0n) rows.push([`claimed by ${creditor}, not accepted`, amountText(claimed)])
    if (disputed > 0n) rows.push([`claimed by ${creditor}, disputed`, amountText(disputed)])
  }
  const label = Math.max(...rows.map(([left]) => left.length))
  const value = Math.max(...rows.map(([, right]) => right.length))
  const lines = rows.map(([left, right]) => `${left.padEnd(label)}  ${right.padStart(value)} cr\n`)
  return `${lines.join('')}a positive balance is owed to ${us}\n`
}

function sumRows(
  ran: string,
  { lines, amount, granted, settled }: InvoiceSums,
  settledBy: string,
): (readonly [string, string])[] {
  const rows: (readonly [string, string])[] = []
  if (lines > 0) rows.push([`${ran}, ${plural(lines, 'item')}`, amountText(amount)])
  if (granted > 0n) rows.push(['  portion paid by allocations', amountText(granted)])
  if (settled > 0n) rows.push([settledBy, amountText(settled)])
  return rows
}
