// `gridnode billing` without a valid subcommand. The subcommands are listed in command-table.ts.

import { nearest } from '../../protocol/base/nearest.ts'
import { helpText, type Command, type Context } from '../base/command.ts'
import { exitCodes, usageFailure } from '../base/failure.ts'

export const billing: Command = {
  usage: [],
  about: 'Shows and manages costs, allowances, invoices and the balances between sites.',
  options: {},
  examples: [
    ['gridnode billing balance', 'show what this site owes and is owed'],
    ['gridnode billing report --by user', 'show usage and cost per user'],
    ['gridnode billing invoice b.example --period 2026-03', 'print the invoice for one month'],
  ],
  run: runBilling,
}

async function runBilling({ args, terminal, json, commands }: Context): Promise<number> {
  const [word] = args.words
  if (word === undefined && !json) {
    await terminal.out.write(helpText(commands, { name: 'billing', title: 'billing' }, billing))
    return exitCodes.done
  }
  const names = Object.keys(commands['billing']?.subcommands ?? {})
  if (word === undefined) throw usageFailure(`expected a subcommand: ${names.join(', ')}`)
  const near = nearest(word, names)
  const hint =
    near === undefined ? `Expected one of ${names.join(', ')}.` : `Did you mean '${near}'?`
  throw usageFailure(`unknown subcommand 'billing ${word}'. ${hint}`)
}
