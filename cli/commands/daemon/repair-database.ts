// `gridnode admin repair`: checks every record of the database, and repairs the damaged ones.

import { resolve } from 'node:path'
import { plural } from '../../../protocol/base/units.ts'
import { expectArguments } from '../../base/argument-values.ts'
import { printResult, type Command, type Context } from '../../base/command.ts'
import { usageFailure } from '../../base/failure.ts'
import { printable } from '../../base/output.ts'
import { untilFinished } from './maintenance.ts'

export const repair: Command = {
  usage: ['[--from DIR]', '--rebuild [--discard]'],
  about:
    'Checks every record of the database, and repairs damaged ledger entries from other sites, ' +
    "the latest backup or DIR. An entry is accepted only if it matches this site's own signed " +
    'tree. The daemon also does this slowly in the background. Exits with 1 if damage remains.',
  options: {
    from: {
      kind: 'list',
      value: 'DIR',
      help: 'a backup, or an export of this site or the counterparty',
    },
    rebuild: { kind: 'flag', help: 'copy the intact records of a stopped site to a new database' },
    discard: { kind: 'flag', help: 'with --rebuild: accept the loss of the records that it names' },
  },
  examples: [
    ['gridnode admin repair', 'check and repair the database'],
    ['gridnode admin repair --from /archive/ledger', 'also use an export'],
  ],
  notes:
    "Run --rebuild as the daemon's account. It needs space for a second database, and moves the " +
    'old one to replaced-TIME/ in the data directory. Jobs keep running.',
  run: runRepair,
}

async function runRepair(context: Context): Promise<number> {
  const { args, terminal } = context
  expectArguments(args.words, [])
  const from = args.list('from').map((path) => resolve(terminal.cwd, path))
  if (args.flag('rebuild')) {
    if (from.length > 0) throw usageFailure('--from needs a running daemon; use it after --rebuild')
    return runRebuild(context)
  }
  if (args.flag('discard')) throw usageFailure('--discard requires --rebuild')
  const response = await untilFinished(() =>
    context.client().call('POST /v1/repair', { body: { from } }),
  )
  const { repaired, remaining, damaged, failures, advice } = response
  await printLines(context, response, [
    `${plural(repaired, 'record')} repaired; ${remaining === 0 ? 'the database is intact' : 'still damaged:'}`,
    ...damaged.map((one) => `  ${one}`),
    ...(remaining > damaged.length ? [`  and ${remaining - damaged.length} more`] : []),
    ...failures.map((one) => `cannot read ${one}`),
    ...advice,
  ])
  return remaining === 0 ? 0 : 1
}

async function runRebuild(context: Context): Promise<number> {
  const { rebuild } = await import('../../../node/site/damage/rebuild.ts')
  const done = await rebuild(resolve(context.directory), { discard: context.args.flag('discard') })
  return printLines(context, done, [
    `${plural(done.records, 'record')} copied; the old database is in ${done.replaced}`,
    ...(done.surplus > 0 ? [`${plural(done.surplus, 'record')} had returned after deletion`] : []),
    ...done.discarded.map((kind) => `damaged ${kind} were discarded`),
    done.missing === 0
      ? 'the ledger is complete; start the daemon'
      : `the ledger lacks ${plural(done.missing, 'record')}; start the daemon, and run: gridnode admin repair`,
  ])
}

async function printLines(
  context: Context,
  result: object,
  lines: readonly string[],
): Promise<number> {
  return printResult(context, result, () => lines.map((line) => `${printable(line)}\n`).join(''))
}
