// `gridnode invoice`: lists what two sites have accepted and settled in a period, with the
// statements.

import { chargedToAuthority } from '../../../protocol/accounting/allocation-account.ts'
import {
  invoiceCsv,
  invoiceHead,
  type InvoiceHead,
} from '../../../protocol/accounting/invoice-document.ts'
import { openInvoice, type Invoice } from '../../../protocol/accounting/invoice.ts'
import { factsOfRun, usageRecords } from '../../../protocol/accounting/usage-records.ts'
import { invoiceHtml } from '../../accounting/invoice-html.ts'
import { billingOption, invoiceTerms } from '../../accounting/invoice-terms.ts'
import { invoiceJson, invoiceText } from '../../accounting/invoice-text.ts'
import {
  chooseBook,
  expectMember,
  openBooks,
  siteArgument,
  walkBook,
  type Book,
} from '../../accounting/open-ledgers.ts'
import { parsePeriod, type NamedPeriod } from '../../accounting/period.ts'
import type { Command, Context } from '../../base/command.ts'
import { exitCodes, failure, usageFailure } from '../../base/failure.ts'

export const invoice: Command = {
  usage: ['[options] SITE', '[options] SITE --from DIR...'],
  about:
    'The account between SITE and this site over a period: each amount that was accepted, with ' +
    'the usage it is for, what was settled, and the balance before and after. From the log of ' +
    'the local node, or from exported ledgers, which are verified first.',
  options: {
    period: {
      kind: 'value',
      short: 'p',
      value: 'PERIOD',
      help: 'a month (2026-03) or days (2026-03-01..2026-03-14), UTC; default: everything',
    },
    format: {
      kind: 'value',
      short: 'f',
      value: 'FORMAT',
      help:
        'text, json, csv, html (to print), ur (OGF Usage Records 2.0) or apel (EMI CAR, ' +
        'for APEL); default text',
    },
    from: { kind: 'list', value: 'DIR', help: 'exported ledgers, or a directory of them' },
    as: { kind: 'value', value: 'SITE', help: 'whose account, when several ledgers are given' },
    billing: billingOption,
    allocations: {
      kind: 'flag',
      help: "the work that this site did on SITE's allocations and shared projects",
    },
  },
  examples: [
    ['gridnode invoice b.example --period 2026-03', 'March, as text'],
    ['gridnode invoice b.example -p 2026-03 -f html > march.html', 'a page to print'],
    ['gridnode invoice a.example -p 2026-03 --allocations', 'to the authority of a project'],
    ['gridnode invoice b.example --from a-ledger', 'from an export, without a node'],
  ],
  notes:
    'A statement belongs to the period that holds the time its author gave it. With --period the ' +
    'document is an invoice: it has a number, a due date, and the addresses and currency of ' +
    '[billing]. With ur and apel there is one record for each final usage, accepted or not.',
  run: runInvoice,
}

const formats = ['text', 'json', 'csv', 'html', 'ur', 'apel'] as const
type Format = (typeof formats)[number]

async function runInvoice(context: Context): Promise<number> {
  const { args, terminal } = context
  const them = siteArgument(args.words[0])
  const period = parsePeriod(args.value('period'))
  const format = formatOf(context)
  const directories = args.list('from')
  const more = args.words.slice(1)
  if (more.length > 0 && directories.length === 0) {
    throw usageFailure(`expected one site, got ${args.words.join(' ')}`)
  }
  const books = await openBooks(context, [...directories, ...more])
  const book = chooseBook(books, { as: args.value('as'), other: them })
  if (book.site === them) {
    throw usageFailure(`${them} has no account with itself; expected another site`)
  }
  const account = args.flag('allocations') ? ('allocations' as const) : undefined
  const writer = openInvoice({ us: book.site, them, period, ...(account && { account }) })
  let hasAllocationWork = false
  const { history, members } = await walkBook(context, book, (event, known) => {
    const charged = chargedToAuthority(event, known)
    hasAllocationWork ||= charged?.kind === 'accepted' && charged.hold.home === them
    const taken = account ? charged : event
    if (taken) writer.take(taken)
  })
  expectMember(them, members, book)
  const written = writer.result(history)
  if (!written.ok) {
    throw failure(
      'too_many_lines',
      `more than ${written.refusal.max} items in this period; choose a shorter one`,
    )
  }
  const isInvoice = args.value('period') !== undefined && format !== 'ur' && format !== 'apel'
  const head = isInvoice
    ? invoiceHead(written.value, await invoiceTerms(context, books), terminal.nowEpochMs())
    : undefined
  await terminal.out.write(documentOf(context, { format, book, period, head }, written.value))
  if (hasAllocationWork && !account) {
    await terminal.err.write(
      `work on allocations of ${them} is invoiced separately: add ` + '--allocations\n',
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
    throw usageFailure(`--json and --format ${named} exclude each other`)
  }
  return format
}

function documentOf(
  { terminal, style }: Context,
  {
    format,
    book,
    period,
    head,
  }: {
    readonly format: Format
    readonly book: Book
    readonly period: NamedPeriod
    readonly head: InvoiceHead | undefined
  },
  found: Invoice,
): string {
  switch (format) {
    case 'text':
      return invoiceText(found, period, { width: terminal.out.columns(), style }, head)
    case 'json':
      return invoiceJson(found, period, head)
    case 'csv':
      return invoiceCsv(found, head)
    case 'html':
      return invoiceHtml(
        found,
        period,
        {
          book: book.name,
          entries: book.entries,
          madeEpochMs: terminal.nowEpochMs(),
        },
        head,
      )
    case 'ur':
    case 'apel':
      return usageRecords(found.runs.map(factsOfRun), format)
  }
}
