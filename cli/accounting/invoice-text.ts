// Formats an invoice as text or JSON.

import { headFacts, type InvoiceHead } from '../../protocol/accounting/invoice-document.ts'
import { priceColumns, priceFormula } from '../../protocol/accounting/invoice-prices.ts'
import {
  contractText,
  settlementText,
  type Invoice,
  type InvoiceLine,
  type InvoiceSums,
} from '../../protocol/accounting/invoice.ts'
import { plural } from '../../protocol/base/units.ts'
import { wrap, type Context } from '../base/command.ts'
import { credits, instant, itemTable, jsonText } from '../base/output.ts'
import { periodText, type NamedPeriod } from './period.ts'

/** Formats one JSON document. Amounts are decimal strings of microcredits; times are epoch ms. */
export function invoiceJson(invoice: Invoice, period: NamedPeriod, head?: InvoiceHead): string {
  const { runs: _, ...rest } = invoice
  return jsonText({ ...rest, period, invoice: head })
}

export function invoiceText(
  invoice: Invoice,
  period: NamedPeriod,
  context: Context,
  head?: InvoiceHead,
): string {
  const { us, them, lines, settlements } = invoice
  const parts = [
    `account of ${context.style.bold(us)} with ${context.style.bold(them)}, ` +
      `${periodText(period)} (UTC)\n`,
  ]
  if (head) parts.push(headText(head))
  for (const [host, home] of [
    [us, them],
    [them, us],
  ] as const) {
    const part = lines.filter(({ creditor }) => creditor === host)
    if (part.length === 0) continue
    parts.push(`work run by ${host} for ${customer(invoice, home)}\n${linesText(part, context)}`)
    parts.push(`prices of ${host}\n${pricesText(part, context)}`)
  }
  if (lines.length > 0) parts.push(`${wrap(priceFormula, 80).join('\n')}\n`)
  if (settlements.length > 0) parts.push(`settlements\n${settlementsText(invoice, context)}`)
  parts.push(summaryText(invoice))
  return parts.join('\n')
}

export function customer({ account }: Invoice, site: string): string {
  return account === 'allocations' ? `allocations of ${site}` : site
}

function headText(head: InvoiceHead): string {
  const indent = ' '.repeat(9)
  return headFacts(head)
    .map(
      ([label, text]) => `${label.padEnd(indent.length)}${text.replaceAll('\n', `\n${indent}`)}\n`,
    )
    .join('')
}

function linesText(lines: readonly InvoiceLine[], context: Context): string {
  return (
    itemTable(context, lines, [
      { title: 'ENTRY', align: 'right', cell: (line) => String(line.accepted.index) },
      { title: 'ACCEPTED', shrinkTo: 11, cell: (line) => instant(line.billedEpochMs) },
      { title: 'CONTRACT', shrinkTo: 6, cell: contractText },
      { title: 'HOLD', cell: (line) => line.hold.slice(0, 12) },
      { title: 'TASKS', align: 'right', cell: (line) => String(line.used.tasks) },
      { title: 'CORE-S', align: 'right', cell: (line) => String(line.used.core_s) },
      { title: 'GIB-S', align: 'right', cell: (line) => String(line.used.gib_s) },
      {
        title: 'CREDITS',
        align: 'right',
        cell: (line) => credits(line.amount) + (line.grant === '' ? '' : '*'),
      },
      { title: 'CLAIM ENTRY', align: 'right', cell: (line) => String(line.usage.index) },
      { title: 'STATEMENT', shrinkTo: 6, cell: (line) => line.usage.sid.slice(0, 12) },
    ]) +
    (lines.some(({ grant }) => grant !== '')
      ? '* paid by a site allocation, owed by its authority\n'
      : '')
  )
}

function pricesText(lines: readonly InvoiceLine[], context: Context): string {
  return itemTable(context, lines, [
    { title: 'ENTRY', align: 'right', cell: (line) => String(line.accepted.index) },
    { title: 'JOB', cell: (line) => line.job ?? '' },
    ...priceColumns
      .filter(({ value }) => lines.some(value))
      .map(({ title, value }) => ({
        title: title.toUpperCase(),
        align: 'right' as const,
        cell: value,
      })),
  ])
}

function settlementsText({ settlements }: Invoice, context: Context): string {
  return itemTable(context, settlements, [
    { title: 'ENTRY', align: 'right', cell: ({ said }) => String(said.index) },
    { title: 'AGREED', cell: ({ billedEpochMs }) => instant(billedEpochMs) },
    { title: 'DEBTOR', shrinkTo: 8, cell: ({ debtor }) => debtor },
    { title: 'HOW', cell: (one) => settlementText(one).how },
    { title: 'CREDITS', align: 'right', cell: ({ amount }) => credits(amount) },
    { title: 'REFERENCE', shrinkTo: 36, cell: (one) => settlementText(one).text },
  ])
}

function summaryText(invoice: Invoice): string {
  const { us, them, owedToUs, owedByUs, openingBalance, closingBalance, open } = invoice
  const rows: (readonly [string, string])[] = [
    ['opening balance', credits(openingBalance)],
    ...sumRows(`${us} ran for ${customer(invoice, them)}`, owedToUs, `${them} settled`),
    ...sumRows(`${them} ran for ${us}`, owedByUs, `${us} settled`),
    ['closing balance', credits(closingBalance)],
  ]
  for (const { creditor, claimed, disputed } of open) {
    if (claimed > 0n) rows.push([`claimed by ${creditor}, not accepted`, credits(claimed)])
    if (disputed > 0n) rows.push([`claimed by ${creditor}, disputed`, credits(disputed)])
  }
  const label = Math.max(...rows.map(([left]) => left.length))
  const value = Math.max(...rows.map(([, right]) => right.length))
  const lines = rows.map(([left, right]) => `${left.padEnd(label)}  ${right.padStart(value)} cr\n`)
  return `${lines.join('')}a positive balance is owed to ${us}\n`
}

function sumRows(
  ran: string,
  { lines, amount, granted, settled, credited }: InvoiceSums,
  settledBy: string,
): (readonly [string, string])[] {
  const rows: (readonly [string, string])[] = []
  if (lines > 0) rows.push([`${ran}, ${plural(lines, 'item')}`, credits(amount)])
  if (granted > 0n) rows.push(['  portion paid by site allocations', credits(granted)])
  if (settled > 0n) rows.push([settledBy, credits(settled)])
  if (credited > 0n) rows.push(['  portion credited or forgiven', credits(credited)])
  return rows
}
