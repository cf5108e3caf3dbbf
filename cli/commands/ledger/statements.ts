// `gridnode billing ledger open`, and the statements that an operator issues manually: accept, dispute,
// decline, resolve, forgive, rule, settle and close. This file converts arguments into requests; the
// daemon decides whether a statement may be issued.

import { readFileSync } from 'node:fs'
import { resolve } from 'node:path'
import type { IssuedResponse, OpenRow } from '../../../protocol/api/ledger.ts'
import type { StatementBody } from '../../../protocol/api/request-bodies.ts'
import { sha256Hex } from '../../../protocol/base/crypto.ts'
import { plural } from '../../../protocol/base/units.ts'
import { creditsArgument, expectArguments, siteArgument } from '../../base/argument-values.ts'
import type { OptionTable } from '../../base/arguments.ts'
import { printResult, type Context } from '../../base/command.ts'
import { failure, usageFailure } from '../../base/failure.ts'
import { age, credits, day, itemTable, printable } from '../../base/output.ts'

export const statementOptions: OptionTable = {
  contest: {
    kind: 'value',
    isAdvanced: true,
    value: 'CREDITS',
    help: 'dispute: the contested part of the claim or charge',
  },
  reason: {
    kind: 'value',
    isAdvanced: true,
    value: 'TEXT',
    help: 'dispute, decline: reason, recorded in both ledgers',
  },
  doc: {
    kind: 'value',
    isAdvanced: true,
    value: 'FILE',
    help: 'dispute: supporting document; only its hash is recorded, so keep FILE',
  },
  offer: {
    kind: 'value',
    isAdvanced: true,
    value: 'CREDITS',
    help: 'resolve: propose to close the credit hold at this amount',
  },
  agree: { kind: 'flag', help: "settle, resolve: accept the other site's proposal" },
  clause: {
    kind: 'flag',
    isAdvanced: true,
    help: "resolve: invoke the contract's clause for an unresponsive home",
  },
  ruling: {
    kind: 'value',
    isAdvanced: true,
    value: 'FILE',
    help: "resolve: submit the arbiter's ruling",
  },
  'paid-by': {
    kind: 'value',
    value: 'us|them',
    help: 'settle: the site that made the external payment',
  },
  reference: { kind: 'value', value: 'TEXT', help: 'settle, forgive: unique payment reference' },
  allocations: {
    kind: 'flag',
    isAdvanced: true,
    help: "settle: record SITE's payment for work on its site allocations",
  },
  forgive: { kind: 'flag', isAdvanced: true, help: 'close: also write off unaccepted claims' },
}

type Run = (context: Context, positionals: readonly string[]) => Promise<number>

export const statementActions: Readonly<Record<string, Run>> = {
  open: listOpen,
  accept: (context, positionals) => {
    const [hold, amount] = expectArguments(positionals, ['HOLD', 'CREDITS'], 1)
    return requestStatement(context, {
      verb: 'accept',
      hold: holdArgument(hold),
      ...(amount !== undefined && { amount: creditsArgument(amount) }),
    })
  },
  dispute: (context, positionals) => {
    const [hold] = expectArguments(positionals, ['HOLD'])
    const { args, terminal } = context
    const doc = args.value('doc')
    return requestStatement(context, {
      verb: 'dispute',
      hold: holdArgument(hold),
      contested: creditsArgument(requiredOption(context, 'contest')),
      reason: requiredOption(context, 'reason'),
      doc: doc === undefined ? '' : sha256Hex(fileBytes(resolve(terminal.cwd, doc))),
    })
  },
  decline: (context, positionals) =>
    requestStatement(context, {
      verb: 'decline',
      hold: holdArgument(expectArguments(positionals, ['HOLD'])[0]),
      reason: requiredOption(context, 'reason'),
    }),
  resolve: resolveHold,
  forgive: (context, positionals) => {
    const [target = '', amount] = expectArguments(positionals, ['HOLD or SITE', 'CREDITS'])
    // A site name contains a dot or a letter after f, whereas a hold id is hexadecimal.
    if (/^[0-9a-f]{8,64}$/.test(target)) {
      return requestStatement(context, {
        verb: 'forgive_claim',
        hold: target,
        reference: context.args.value('reference'),
        amount: creditsArgument(amount),
      })
    }
    const today = day(context.terminal.nowEpochMs())
    const reference = context.args.value('reference') ?? `forgiven ${today}`
    return requestStatement(context, {
      verb: 'forgive_balance',
      site: siteArgument(target),
      amount: creditsArgument(amount),
      reference,
    })
  },
  rule: (context, positionals) => {
    const [hold = '', amount] = expectArguments(positionals, ['HOLD', 'CREDITS'])
    if (!/^[0-9a-f]{64}$/.test(hold)) {
      throw usageFailure(
        `expected the full statement id of a credit hold (64 hexadecimal digits), got '${hold}'`,
      )
    }
    return requestStatement(context, { verb: 'rule', hold, amount: creditsArgument(amount) })
  },
  settle,
  close: (context, positionals) => {
    const [site] = expectArguments(positionals, ['SITE'])
    const forgive = context.args.flag('forgive') ? 1 : 0
    return requestStatement(context, { verb: 'close', site: siteArgument(site), forgive })
  },
}

function resolveHold(context: Context, positionals: readonly string[]): Promise<number> {
  const { args, terminal } = context
  const [arg, amount] = expectArguments(positionals, ['HOLD', 'CREDITS'], 1)
  const hold = holdArgument(arg)
  const [offer, file] = [args.value('offer'), args.value('ruling')]
  const options: readonly (StatementBody | false)[] = [
    offer !== undefined && { verb: 'offer', hold, amount: creditsArgument(offer) },
    args.flag('agree') && {
      verb: 'agree',
      hold,
      ...(amount !== undefined && { amount: creditsArgument(amount) }),
    },
    args.flag('clause') && { verb: 'clause', hold },
    file !== undefined && {
      verb: 'ruling',
      hold,
      note: fileBytes(resolve(terminal.cwd, file)).toString(),
    },
  ]
  const chosen = options.filter((one) => one !== false)
  const [only] = chosen
  if (chosen.length !== 1 || !only || (amount !== undefined && only.verb !== 'agree')) {
    throw usageFailure('expected one of --offer CREDITS, --agree, --clause and --ruling FILE')
  }
  return requestStatement(context, only)
}

function settle(context: Context, positionals: readonly string[]): Promise<number> {
  const { args } = context
  if (args.flag('agree')) {
    const [sid] = expectArguments(positionals, ['STATEMENT'])
    return requestStatement(context, { verb: 'settle_agree', settle: holdArgument(sid) })
  }
  const [site, amount] = expectArguments(positionals, ['SITE', 'CREDITS'])
  if (args.flag('allocations')) {
    if ((args.value('paid-by') ?? 'them') !== 'them') {
      throw usageFailure('--allocations: the host records the payment; expected --paid-by them')
    }
    return requestStatement(context, {
      verb: 'settle_allocations',
      site: siteArgument(site),
      amount: creditsArgument(amount),
      reference: requiredOption(context, 'reference'),
    })
  }
  const payer = requiredOption(context, 'paid-by')
  if (payer !== 'us' && payer !== 'them') {
    throw usageFailure(`--paid-by: expected us or them, got '${payer}'`)
  }
  const reference = requiredOption(context, 'reference')
  return requestStatement(context, {
    verb: 'settle',
    site: siteArgument(site),
    amount: creditsArgument(amount),
    payer,
    reference,
  })
}

function holdArgument(arg: string | undefined): string {
  if (arg !== undefined && /^[0-9a-f]{4,64}$/.test(arg)) return arg
  throw usageFailure(
    "expected at least 4 digits of a statement or tranche id, from 'gridnode billing ledger open', got " +
      `'${arg}'`,
  )
}

function requiredOption({ args }: Context, name: string): string {
  const value = args.value(name)
  if (value !== undefined) return value
  throw usageFailure(`--${name} is required`)
}

function fileBytes(path: string): Buffer {
  try {
    return readFileSync(path)
  } catch (error) {
    throw failure('not_found', `cannot read ${path}: ${(error as Error).message}`)
  }
}

export async function requestStatement(context: Context, body: StatementBody): Promise<number> {
  return printIssued(context, await context.client().call('POST /v1/ledger/word', { body }))
}

/** Prints the result of an operator's request, and the items that remain open. */
export function printIssued(context: Context, response: IssuedResponse): Promise<number> {
  return printResult(context, response, () => issuedText(response))
}

function issuedText(response: IssuedResponse): string {
  // The output of a ruling is redirected to a file, so nothing else may be printed.
  if (response.note !== '') return response.note
  const issued = response.sids.map((sid) => `  statement ${sid}\n`).join('')
  const left = response.left.map((line) => `  ${printable(line)}\n`).join('')
  return `${printable(response.detail)}\n${issued}${left === '' ? '' : `still open:\n${left}`}`
}

async function listOpen(context: Context, positionals: readonly string[]): Promise<number> {
  expectArguments(positionals, [])
  const rows = await context.client().call('GET /v1/ledger/open')
  return printResult(context, rows, () => openText(context, rows))
}

function openText(context: Context, rows: readonly OpenRow[]): string {
  const { style, terminal } = context
  if (rows.length === 0) return 'no open items\n'
  const now = terminal.nowEpochMs()
  const late = rows.filter(({ pastDue }) => pastDue).length
  const text = itemTable(context, rows, [
    { title: 'KIND', cell: (row) => row.kind },
    { title: 'ID', cell: (row) => row.sid.slice(0, 16) },
    { title: 'WITH', shrinkTo: 8, cell: (row) => row.site },
    { title: 'OUR ROLE', cell: (row) => row.role },
    { title: 'AMOUNT', align: 'right', cell: (row) => credits(row.amount) },
    { title: 'CLAIMED', align: 'right', cell: (row) => credits(row.claimed) },
    { title: 'ACCEPTED', align: 'right', cell: (row) => credits(row.accepted) },
    { title: 'AGE', align: 'right', cell: (row) => age(row.sinceEpochMs, now) },
    {
      title: 'DUE',
      paint: (text) => (text === pastDueText ? style.red(text) : text),
      cell: (row) => dueText(row, now),
    },
  ])
  const notes = rows
    .map((row) => {
      const todo = row.todo.map((command) => `    gridnode billing ledger ${command}\n`).join('')
      return `\n${row.sid.slice(0, 16)}: ${printable(row.detail)}\n${todo}`
    })
    .join('')
  return `${text}${late > 0 ? `${plural(late, 'item')} past due\n` : ''}${notes}`
}

const pastDueText = 'past due'

function dueText({ dueEpochMs, pastDue }: OpenRow, now: number): string {
  if (pastDue) return pastDueText
  return dueEpochMs === undefined ? '' : `in ${age(now, dueEpochMs)}`
}
