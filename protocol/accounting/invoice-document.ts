// Adds the details that a finance office requires to an invoice: a number, the parties' addresses,
// a due date and the total in a currency. The total is the net charge for the period less its credit
// notes and forgiven debts, so the totals of all periods minus the payments equal the balance.

import { sha256Hex } from '../base/crypto.ts'
import { encode } from '../base/encoding.ts'
import { compareBytes, type SiteName } from '../base/ids.ts'
import { isoTime, monthAfter, monthOf, monthStart } from '../base/months.ts'
import { decimalCredits } from '../base/units.ts'
import type { CreditValue, InvoiceTerms } from '../rules/jobs/users/billing-rules.ts'
import { csvText, type Cell, type CsvForm } from './csv.ts'
import { dueDateOfCharge } from './debt-age.ts'
import { priceColumns } from './invoice-prices.ts'
import type { Invoice } from './invoice.ts'

interface Party {
  readonly site: SiteName
  readonly address: readonly string[]
}

export interface InvoiceHead {
  /** Both sites compute it, and no upgrade may change it: a reprint would be paid again. */
  readonly number: string
  /** The first digits of the federation's ID. */
  readonly federation: string
  /** The last day of the period, such as `2026-03-31`. */
  readonly date: string
  readonly dueDate: string
  /** The ledger does not reach the end of the period, so the total can still change. */
  readonly isProvisional: boolean
  /** The end of the export that the invoice is based on, if it precedes the end of the period. */
  readonly exportEndEpochMs?: number
  readonly payee: Party
  readonly payer: Party
  /** Microcredits; never negative. */
  readonly total: bigint
  /** The credit notes and forgiven debts of each party, which `total` includes. */
  readonly credited?: { readonly byPayee: bigint; readonly byPayer: bigint }
  /** Decimal strings. */
  readonly money?: {
    readonly currency: string
    readonly perCredit: string
    readonly total: string
  }
  /** Empty unless this site is the payee. */
  readonly note: readonly string[]
}

/**
 * Creates the invoice header. Returns undefined for an open-ended period, which is a statement of
 * account rather than an invoice.
 */
export function invoiceHead(
  invoice: Invoice,
  terms: InvoiceTerms,
  nowEpochMs: number,
  exportEndEpochMs = Infinity,
): InvoiceHead | undefined {
  const {
    us,
    them,
    period: { fromEpochMs, untilEpochMs },
  } = invoice
  if (untilEpochMs === Number.MAX_SAFE_INTEGER) return undefined
  const net = invoice.settlements
    .filter(({ how }) => how === 'paid')
    .reduce(
      (sum, { creditor, amount }) => (creditor === us ? sum + amount : sum - amount),
      invoice.closingBalance - invoice.openingBalance,
    )
  const [payee, payer, total] = net < 0n ? [them, us, -net] : [us, them, net]
  const party = (site: SiteName): Party => ({
    site,
    address: Object.hasOwn(terms.addresses, site) ? terms.addresses[site]! : [],
  })
  const creditedBy = (site: SiteName): bigint =>
    (site === us ? invoice.owedToUs : invoice.owedByUs).credited
  const month = monthOf(fromEpochMs)
  const isMonth =
    fromEpochMs === monthStart(month) && untilEpochMs === monthStart(monthAfter(month))
  const dates = isMonth ? [month] : [dayText(fromEpochMs), dayText(untilEpochMs - 1)]
  const pair = sha256Hex(encode([us, them].toSorted(compareBytes)))
    .slice(0, 8)
    .toUpperCase()
  const { creditValue: value, paymentTermSeconds, suffixFromEpochMs = Infinity } = terms
  const federation = invoice.federation.slice(0, 6).toUpperCase()
  return {
    number:
      [...dates.map((date) => date.replaceAll('-', '')), pair].join('-') +
      (invoice.account === 'allocations' ? '-A' : '') +
      (fromEpochMs >= suffixFromEpochMs ? `-${federation}` : ''),
    federation,
    date: dayText(untilEpochMs - 1),
    dueDate: dayText(dueDateOfCharge(untilEpochMs - 1, paymentTermSeconds)),
    isProvisional: Math.min(nowEpochMs, exportEndEpochMs) < untilEpochMs,
    ...(exportEndEpochMs < untilEpochMs && { exportEndEpochMs }),
    payee: party(payee),
    payer: party(payer),
    total,
    ...(creditedBy(us) + creditedBy(them) > 0n && {
      credited: { byPayee: creditedBy(payee), byPayer: creditedBy(payer) },
    }),
    ...(value && {
      money: {
        currency: value.currency,
        perCredit: decimalText(BigInt(value.millionths), 6).replace(/\.?0+$/, ''),
        total: inCurrency(total, value),
      },
    }),
    note: payee === us ? terms.note : [],
  }
}

/** Returns the labeled header lines that every format shows. */
export function headFacts(head: InvoiceHead): (readonly [label: string, text: string])[] {
  const { money, total, exportEndEpochMs: end } = head
  const reason = end === undefined ? 'the period is open' : `the export ends on ${dayText(end)}`
  const party = ({ site, address }: Party): string => [site, ...address].join('\n')
  const credits = `${decimalCredits(total)} cr`
  const { byPayee = 0n, byPayer = 0n } = head.credited ?? {}
  const credited = [
    byPayee > 0n && `${decimalCredits(byPayee)} cr by ${head.payee.site}, deducted from the total`,
    byPayer > 0n &&
      `${decimalCredits(byPayer)} cr by ${head.payer.site}, included in the total; offset it against unpaid invoices first`,
  ].filter((line) => line !== false)
  return [
    ['Invoice', head.number + (head.isProvisional ? ` (provisional: ${reason})` : '')],
    ['From', party(head.payee)],
    ['To', party(head.payer)],
    ['Date', head.date],
    ['Due', head.dueDate],
    [
      'Total',
      money
        ? `${money.total} ${money.currency} (${credits} at ${money.perCredit} ${money.currency})`
        : credits,
    ],
    ...(credited.length > 0 ? [['Credited', credited.join('\n')] as const] : []),
    ['Ledger', `federation ${head.federation}`],
    ...(head.note.length > 0 ? [['Note', head.note.join('\n')] as const] : []),
  ]
}

/** Converts credits to a currency, rounding half away from zero to its smallest unit. */
export function inCurrency(microcredits: bigint, { millionths, decimals }: CreditValue): string {
  const unit = 10n ** BigInt(12 - decimals)
  const exact = (microcredits < 0n ? -microcredits : microcredits) * BigInt(millionths)
  const rounded = (exact + unit / 2n) / unit
  return `${microcredits < 0n && rounded > 0n ? '-' : ''}${decimalText(rounded, decimals)}`
}

/** Formats a date as `2026-03-31`, in UTC. */
export function dayText(epochMs: number): string {
  return isoTime(epochMs).slice(0, 10)
}

/**
 * Formats an invoice as CSV, with one row per charge and settlement and one for the total. Only the
 * total is converted to the currency, because rounded rows would not add up to it.
 */
export function invoiceCsv(
  invoice: Invoice,
  head: InvoiceHead | undefined,
  form?: CsvForm,
): string {
  const first = [head?.number ?? '', head?.date ?? '', head?.dueDate ?? '']
  const credits = (amount: bigint): Cell => ({ decimal: decimalCredits(amount) })
  const unpriced = priceColumns.map(() => '')
  const rows: Cell[][] = [
    ...invoice.lines.map(({ creditor, debtor, accepted, used, amount, grant, ...line }) => [
      ...first,
      grant === '' ? 'charge' : 'allocation',
      creditor,
      debtor,
      accepted.index,
      isoTime(accepted.at),
      used.tasks,
      used.core_s,
      used.gib_s,
      credits(amount),
      '',
      '',
      grant,
      '',
      '',
      line.job ?? '',
      line.items === undefined ? line.hold : '',
      isoTime(line.billedEpochMs),
      ...priceColumns.map(({ value }) => value(line) && { decimal: value(line) }),
    ]),
    ...invoice.settlements.map(
      ({ creditor, debtor, said, how, amount, reference, creditNote, billedEpochMs }) => [
        ...first,
        how,
        creditor,
        debtor,
        said.index,
        isoTime(said.at),
        '',
        '',
        '',
        credits(amount),
        '',
        '',
        reference,
        '',
        '',
        creditNote?.job ?? '',
        creditNote?.hold ?? '',
        isoTime(billedEpochMs),
        ...unpriced,
      ],
    ),
  ]
  if (head) {
    const { payee, payer, money } = head
    rows.push([
      ...first,
      head.isProvisional ? 'provisional_total' : 'total',
      payee.site,
      payer.site,
      '',
      '',
      '',
      '',
      '',
      credits(head.total),
      money ? { decimal: money.total } : '',
      money?.currency ?? '',
      head.note.join(', '),
      payee.address.join(', '),
      payer.address.join(', '),
      '',
      '',
      '',
      ...unpriced,
    ])
  }
  return csvText(
    [
      'invoice',
      'date',
      'due_date',
      'kind',
      'creditor',
      'debtor',
      'entry',
      'time_utc',
      'tasks',
      'core_seconds',
      'gib_seconds',
      'credits',
      'amount',
      'currency',
      'reference',
      'creditor_address',
      'debtor_address',
      'job',
      'hold',
      'billed_utc',
      ...priceColumns.map(({ key }) => key),
    ],
    rows,
    form,
  )
}

function decimalText(units: bigint, decimals: number): string {
  const digits = String(units).padStart(decimals + 1, '0')
  return decimals === 0 ? digits : `${digits.slice(0, -decimals)}.${digits.slice(-decimals)}`
}
