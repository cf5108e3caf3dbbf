// `gridnode billing invoice`: lists the amounts that two sites accepted and settled in a period, with the
// corresponding statements.

import { chargedToAuthority } from '../../../protocol/accounting/allocation-account.ts'
import {
  invoiceCsv,
  invoiceHead,
  type InvoiceHead,
} from '../../../protocol/accounting/invoice-document.ts'
import { openInvoice, type Invoice } from '../../../protocol/accounting/invoice.ts'
import { factsOfRun, usageRecords } from '../../../protocol/accounting/usage-records.ts'
import { monthAfter, monthOf } from '../../../protocol/base/months.ts'
import { invoiceHtml } from '../../accounting/invoice-html.ts'
import { billingOption, invoiceTerms } from '../../accounting/invoice-terms.ts'
import { invoiceJson, invoiceText } from '../../accounting/invoice-text.ts'
import {
  fromDirectories,
  openLedgers,
  requireMember,
  selectLedger,
  walkLedger,
  warnOfExportEnds,
  type LedgerSource,
} from '../../accounting/open-ledgers.ts'
import { parsePeriod, type NamedPeriod } from '../../accounting/period.ts'
import { siteArgument } from '../../base/argument-values.ts'
import type { Command, Context } from '../../base/command.ts'
import { exitCodes, failure, usageFailure } from '../../base/failure.ts'

export const invoice: Command = {
  usage: ['[options] SITE', '[options] SITE --from DIR...'],
  about:
    'Prints the statement of account between SITE and this site for a period: each accepted ' +
    'amount with its job, usage and prices, the credit notes and payments, ' +
    'and the opening and closing balances. The data ' +
    "comes from the local daemon's ledger or from exported ledgers, which are verified first.",
  options: {
    period: {
      kind: 'value',
      short: 'p',
      value: 'PERIOD',
      help: 'a month (2026-03, last-month) or date range (2026-03-01..2026-03-14) in UTC (default: all)',
    },
    format: {
      kind: 'value',
      short: 'f',
      value: 'FORMAT',
      help:
        'text (default), json, csv, html (printable), ur (OGF Usage Records 2.0) or apel (EMI ' +
        'CAR, for APEL)',
    },
    from: { kind: 'list', value: 'DIR', help: 'an exported ledger, or a directory of them' },
    as: { kind: 'value', value: 'SITE', help: 'site to report on, if several ledgers are given' },
    billing: billingOption,
    allocations: {
      kind: 'flag',
      help: "invoice the work charged to SITE's site allocations and shared projects",
    },
  },
  examples: [
    ['gridnode billing invoice b.example --period 2026-03', 'print the invoice for March'],
    [
      'gridnode billing invoice b.example -p 2026-03 -f html > march.html',
      'create a printable invoice',
    ],
    [
      'gridnode billing invoice a.example -p 2026-03 --allocations',
      'invoice the authority of a project',
    ],
    [
      'gridnode billing invoice b.example --from a-ledger',
      'read an exported ledger, without the daemon',
    ],
  ],
  notes:
    'A charge belongs to the period of its acceptance. With --period, the ' +
    'document is an invoice, with a number, a due date, and the addresses and currency from ' +
    '[billing]. The ur and apel formats contain one record per final usage statement, whether ' +
    'or not it was accepted.',
  run: runInvoice,
}

const formats = ['text', 'json', 'csv', 'html', 'ur', 'apel'] as const
type Format = (typeof formats)[number]

async function runInvoice(context: Context): Promise<number> {
  const { args, terminal } = context
  const them = siteArgument(args.words[0])
  const named = args.value('period')
  const lastMonth = monthAfter(monthOf(terminal.nowEpochMs()), -1)
  const period = parsePeriod(named === 'last-month' ? lastMonth : named)
  const format = formatOf(context)
  const directories = fromDirectories(args)
  const sources = await openLedgers(
    context,
    directories,
    args.flag('allocations') ? undefined : them,
  )
  const ledger = selectLedger(sources, { as: args.value('as'), other: them })
  if (ledger.site === them) {
    throw usageFailure(`${them} cannot invoice itself; specify another site`)
  }
  const account = args.flag('allocations') ? ('allocations' as const) : undefined
  const withRuns = format === 'ur' || format === 'apel'
  const writer = openInvoice(
    { us: ledger.site, them, period, ...(account && { account }) },
    { withRuns },
  )
  let hasAllocationWork = false
  const { history, members } = await walkLedger(context, ledger, (event, known) => {
    const charged = chargedToAuthority(event, known)
    hasAllocationWork ||= charged?.kind === 'accepted' && charged.hold.home === them
    const taken = account ? charged : event
    if (taken) writer.take(taken)
  })
  requireMember(them, members, ledger)
  const written = writer.result(history)
  if (!written.ok) {
    throw failure(
      'too_many_lines',
      `this period has more than ${written.refusal.max} items; specify a shorter period`,
    )
  }
  const isInvoice = named !== undefined && !withRuns
  const head = isInvoice
    ? invoiceHead(
        written.value,
        await invoiceTerms(context, sources),
        terminal.nowEpochMs(),
        ledger.exportEndEpochMs,
      )
    : undefined
  await terminal.out.write(
    documentOf(context, { format, book: ledger, period, head }, written.value),
  )
  await warnOfExportEnds(context, [ledger], period.untilEpochMs)
  if (hasAllocationWork && !account) {
    await terminal.err.write(
      `work on site allocations of ${them} is invoiced separately: add ` + '--allocations\n',
    )
  }
  return exitCodes.done
}

function formatOf({ args, json }: Context): Format {
  const named = args.value('format') ?? (json ? 'json' : 'text')
  const format = formats.find((one) => one === named)
  if (format === undefined) {
    throw usageFailure(`--format: expected ${formats.join(', ')}, got '${named}'`)
  }
  if (json && format !== 'json') {
    throw usageFailure(`--json and --format ${named} are mutually exclusive`)
  }
  return format
}

function documentOf(
  context: Context,
  {
    format,
    book: ledger,
    period,
    head,
  }: {
    readonly format: Format
    readonly book: LedgerSource
    readonly period: NamedPeriod
    readonly head: InvoiceHead | undefined
  },
  found: Invoice,
): string {
  switch (format) {
    case 'text':
      return invoiceText(found, period, context, head)
    case 'json':
      return invoiceJson(found, period, head)
    case 'csv':
      return invoiceCsv(found, head)
    case 'html':
      return invoiceHtml(
        found,
        period,
        {
          ledger: ledger.name,
          entries: ledger.entries,
          generatedEpochMs: context.terminal.nowEpochMs(),
        },
        head,
      )
    case 'ur':
    case 'apel':
      return usageRecords(found.runs.map(factsOfRun), format)
  }
}
