// `gridnode billing ledger`: shows balances and entries, exports the ledger for auditors, and sets the
// credit limits of other sites.

import { resolve } from 'node:path'
import type { LedgerEntryRow } from '../../../protocol/api/ledger.ts'
import { compareBytes } from '../../../protocol/base/ids.ts'
import { shellWord } from '../../../protocol/base/shell-word.ts'
import { plural } from '../../../protocol/base/units.ts'
import { creditsArgument, expectArguments, siteArgument } from '../../base/argument-values.ts'
import { numberOption } from '../../base/arguments.ts'
import { printResult, wrap, type Command, type Context } from '../../base/command.ts'
import { usageFailure } from '../../base/failure.ts'
import { credits, cut, itemTable, printable } from '../../base/output.ts'
import { exportEntries } from '../../verify/export-entries.ts'
import { runReceipt } from './receipt.ts'
import { recoverLedger, rootKeyOption, rotateKeys } from './repair.ts'
import { digest, documents, prune, snapshot } from './retention.ts'
import { requestStatement, statementActions, statementOptions } from './statements.ts'

const ledgerNotes = [
  "'entries' lists the signed statements in ledger order. 'export' writes the ledger to DIR " +
    "for 'gridnode audit verify'; DIR must be new or contain an older export. 'credit' issues a signed " +
    'statement that sets how much SITE may owe this site.',
  "'open' lists the items that await a decision by either site, with the commands that resolve " +
    "them. 'settle' records an external payment.",
].join('\n\n')

const advancedNotes = [
  "'receipt' is the same as 'gridnode audit receipt'. " +
    "'digest' lists the local tasks of one day, or " +
    "with --json prints them as documents. 'documents' prints the locally stored private " +
    "documents of a job, for 'gridnode audit verify --documents'.",
  "'snapshot' records the current accounting state in the ledger. 'prune' deletes the oldest " +
    'entries.',
  "'recover' and 'rotate' require the root key, and the daemon must be stopped. 'recover' " +
    'starts a new epoch after the database was restored from a backup or lost: unfinished jobs ' +
    "are terminated, and missing entries are retrieved from the peers. 'rotate' replaces the " +
    'statement and witness keys after a compromise.',
  'HOLD is a prefix of the statement id of a credit hold, or of a tranche id.',
  "'accept' accepts a claim, 'dispute' contests it, and 'resolve' ends a dispute. 'forgive' " +
    "writes off a claim or a balance. 'rule' prints an arbiter's signed ruling. " +
    "'close' closes the open items with a site that has left.",
  "With a HOLD from an invoice, 'dispute' requests a credit note, 'forgive' issues one, and " +
    "'decline' rejects the request.",
].join('\n\n')

export const ledger: Command = {
  usage: [
    '[options]',
    'entries [--ledger DIR]',
    'export DIR',
    'credit SITE CREDITS|default',
    'open',
    'settle SITE CREDITS --paid-by us|them --reference TEXT',
    'settle --agree STATEMENT',
  ],
  about:
    'Without a subcommand, shows the balance, credit holds and claims between this site and ' +
    'each other site. The subcommands inspect, export and maintain the ledger, and issue ' +
    'statements manually.',
  options: {
    from: {
      kind: 'value',
      value: 'N|DIR',
      help:
        'entries: first index (default: the latest entries); recover: an exported ledger of ' +
        'this site or a peer, if the database is lost or lacks entries',
    },
    limit: { kind: 'value', short: 'n', value: 'N', help: 'entries: maximum number (default: 20)' },
    out: {
      kind: 'value',
      isAdvanced: true,
      value: 'FILE',
      help: 'receipt, documents: write to FILE',
    },
    ledger: {
      kind: 'list',
      value: 'DIR',
      help: 'entries: read this export, without verifying it; receipt check: exported ledgers that contain the keys',
    },
    below: {
      kind: 'value',
      isAdvanced: true,
      value: 'INDEX',
      help: 'prune: index of the first entry to retain',
    },
    mirror: {
      kind: 'list',
      isAdvanced: true,
      value: 'DIR',
      help: 'prune: an export that contains the entries (two are required)',
    },
    retention: {
      kind: 'value',
      isAdvanced: true,
      value: 'TIME',
      help: 'prune: minimum age of pruned entries (default: from the configuration)',
    },
    'root-key': {
      ...rootKeyOption,
      isAdvanced: true,
      help: `recover, rotate: ${rootKeyOption.help}`,
    },
    full: { kind: 'flag', help: 'entries: show all fields' },
    ...statementOptions,
  },
  examples: [
    ['gridnode billing ledger', 'show the balances'],
    ['gridnode billing ledger entries --limit 5 --full', 'show the last five statements'],
    [
      'gridnode billing ledger export /tmp/a-ledger',
      'export for an auditor, who runs gridnode audit verify /tmp/a-ledger',
    ],
    [
      'gridnode billing ledger credit b.example 100',
      'allow b.example to owe this site up to 100 credits',
    ],
    ['gridnode billing ledger credit b.example default', 'revert to the configured credit limit'],
    [
      'gridnode billing ledger open',
      'list pending claims, disputes and payments, with suggested commands',
    ],
    [
      'gridnode billing ledger settle b.example 20 --paid-by us --reference "bank 17"',
      'record a payment of 20 credits to b.example',
    ],
  ],
  notes: ledgerNotes,
  advanced: {
    usage: [
      'settle SITE CREDITS --allocations --reference TEXT',
      'accept HOLD [CREDITS]',
      'dispute HOLD --contest CREDITS --reason TEXT [--doc FILE]',
      'resolve HOLD --offer CREDITS | --agree [CREDITS]',
      'resolve HOLD --clause | --ruling FILE',
      'forgive HOLD|SITE CREDITS [--reference TEXT]',
      'decline HOLD --reason TEXT',
      'rule HOLD CREDITS',
      'close SITE [--forgive]',
      'digest DAY',
      'documents JOB [--out FILE]',
      'snapshot',
      'prune',
      'recover',
      'rotate',
    ],
    examples: [
      ['gridnode billing ledger recover', 'recover after db/ was restored from a backup'],
      ['gridnode billing ledger recover --from /backup/a-ledger', 'recover after db/ was lost'],
      ['gridnode billing ledger recover --from b-ledger', 'add entries that b cannot resend'],
    ],
    notes: advancedNotes,
  },
  run: runLedger,
}

async function runLedger(context: Context): Promise<number> {
  const [action, ...positionals] = context.args.words
  const isStatement = action !== undefined && Object.hasOwn(statementActions, action)
  if (isStatement) return statementActions[action]!(context, positionals)
  switch (action) {
    case undefined:
    case 'summary':
      expectArguments(positionals, [])
      return summary(context)
    case 'entries':
      expectArguments(positionals, [])
      return entries(context)
    case 'export':
      return exportLedger(context, expectArguments(positionals, ['DIR']))
    case 'credit':
      return setCreditLimit(context, expectArguments(positionals, ['SITE', 'CREDITS']))
    case 'receipt':
      return runReceipt(context, positionals)
    case 'digest':
      return digest(context, expectArguments(positionals, ['DAY'])[0]!)
    case 'documents':
      return documents(context, expectArguments(positionals, ['JOB'])[0]!)
    case 'snapshot':
      expectArguments(positionals, [])
      return snapshot(context)
    case 'prune':
      expectArguments(positionals, [])
      return prune(context)
    case 'recover':
      expectArguments(positionals, [])
      return recoverLedger(context)
    case 'rotate':
      expectArguments(positionals, [])
      return rotateKeys(context)
    default:
      throw usageFailure(
        `unknown subcommand 'billing ledger ${action}'; see 'gridnode help billing ledger --all'`,
      )
  }
}

async function summary(context: Context): Promise<number> {
  const { style } = context
  const response = await context.client().call('GET /v1/ledger')
  const count = plural(response.entries, 'entry', 'entries')
  const head =
    `ledger of ${style.bold(response.site)}: ${count}\n` +
    `  federation ${printable(response.federationName || response.federation)}\n  root hash  ${response.rootHash}\n`
  const pairs = response.pairs.toSorted((a, b) => compareBytes(a.site, b.site))
  return printResult(context, response, () =>
    pairs.length === 0
      ? head
      : `${head}\n${itemTable(context, pairs, [
          { title: 'WITH', shrinkTo: 8, cell: (pair) => pair.site },
          { title: 'BALANCE', align: 'right', cell: (pair) => credits(pair.balance) },
          { title: 'WE RESERVE', align: 'right', cell: (pair) => credits(pair.heldByUs) },
          { title: 'THEY RESERVE', align: 'right', cell: (pair) => credits(pair.heldByThem) },
          { title: 'WE CLAIM', align: 'right', cell: (pair) => credits(pair.claimedByUs) },
          { title: 'THEY CLAIM', align: 'right', cell: (pair) => credits(pair.claimedByThem) },
        ])}\na positive balance is owed to this site; 'gridnode sites peers' shows the limits\n`,
  )
}

async function entries(context: Context): Promise<number> {
  const { args } = context
  const limit = numberOption(args, 'limit', {}) ?? 20
  let from = numberOption(args, 'from', { min: 0 })
  const paths = args.list('ledger').map((path) => resolve(context.terminal.cwd, path))
  if (paths.length > 0) {
    const found = await exportEntries(paths, { from, limit })
    return printResult(context, found, () => entriesText(context, found))
  }
  if (from === undefined) {
    const { entries: count } = await context.client().call('GET /v1/ledger')
    from = Math.max(0, count - limit)
  }
  const rows = await context.client().call('GET /v1/ledger/entries', { query: { from, limit } })
  return printResult(context, rows, () => entriesText(context, rows))
}

function entriesText(context: Context, rows: readonly LedgerEntryRow[]): string {
  const { args } = context
  if (rows.length === 0) return 'no entries\n'
  if (args.flag('full')) return rows.map((row) => fullEntryText(context, row)).join('')
  return itemTable(context, rows, [
    { title: 'INDEX', align: 'right', cell: (row) => String(row.index) },
    { title: 'KIND', cell: (row) => row.kind },
    { title: 'FROM', shrinkTo: 8, cell: (row) => row.from },
    { title: 'TO', shrinkTo: 8, cell: (row) => row.to },
    { title: 'NO', align: 'right', cell: (row) => String(row.number) },
    { title: 'STATEMENT', cell: (row) => row.sid.slice(0, 12) },
    { title: 'CONTENT', shrinkTo: 10, cell: (row) => bodyText(row.body) },
  ])
}

/** Fields that are common to all statements or already shown in the row. */
const plainKeys = new Set(['e', 'fed', 'from', 'to', 'n', 'at'])

function bodyText(body: LedgerEntryRow['body']): string {
  const own = Object.entries(body).filter(([name]) => !plainKeys.has(name))
  return own.map(([name, value]) => `${name}=${valueText(value)}`).join(' ')
}

function valueText(value: unknown): string {
  return cut(typeof value === 'string' ? value : JSON.stringify(value), 40)
}

function fullEntryText(context: Context, row: LedgerEntryRow): string {
  const width = Math.min(context.terminal.out.columns(), 100)
  const head =
    `${row.index}  ${context.style.bold(row.kind)} ${row.number}, ` +
    `${row.from} to ${row.to || 'all'}\n     ${row.sid}\n`
  const lines = Object.entries(row.body).flatMap(([name, value]) => {
    const text = typeof value === 'string' ? value : JSON.stringify(value)
    return wrap(`${name} ${printable(text)}`, width - 5)
  })
  return `${head}${lines.map((line) => `     ${line}\n`).join('')}`
}

async function exportLedger(context: Context, [named]: readonly string[]): Promise<number> {
  const { terminal } = context
  const directory = resolve(terminal.cwd, named!)
  const response = await context.client().call('POST /v1/ledger/export', { body: { directory } })
  return printResult(
    context,
    response,
    () =>
      `${plural(response.entries, 'entry', 'entries')} written to ${response.directory}, root ` +
      `hash\n  ${response.rootHash}\nverify the export with: gridnode audit verify ${shellWord(named!)}\n`,
  )
}

async function setCreditLimit(context: Context, positionals: readonly string[]): Promise<number> {
  const [name, text = ''] = positionals
  const site = siteArgument(name)
  if (text === 'default') return requestStatement(context, { verb: 'credit_default', site })
  const limit = creditsArgument(text)
  const body = { site, limit }
  const response = await context.client().call('POST /v1/credit', { body })
  return printResult(
    context,
    response,
    () =>
      `${site} may owe this site up to ${credits(limit)} ` + `cr\n  statement ${response.sid}\n`,
  )
}
