// The commands that only group others. Their subcommands are listed in command-table.ts.

import { helpText, type Command, type Context } from '../base/command.ts'
import { exitCodes, usageFailure } from '../base/failure.ts'
import { unknownSubcommand } from '../command-hints.ts'

export const job = group(
  'job',
  'Changes a submitted job, controls its tasks, or gives access to a running task. The common ' +
    'operations are commands of their own: status, logs, wait, fetch, cancel, resubmit and why.',
  [
    ['gridnode job hold 3f2a', 'keep the pending tasks of a job from starting'],
    ['gridnode job alter 3f2a --budget 20', 'raise the budget of a job'],
    ['gridnode job peek 3f2a', 'list the files of a running task'],
  ],
)

export const admin = group(
  'admin',
  "Maintains a site. Run these commands on the daemon's machine, as an administrator. See also " +
    'the commands init, start, stop, join, health and users.',
  [
    ['gridnode admin reload', 'apply changes to the configuration'],
    ['gridnode admin drain', 'stop accepting new tasks'],
  ],
)

export const billing = group(
  'billing',
  'Shows and manages costs, allocations, invoices and the balances between sites.',
  [
    ['gridnode billing balance', 'show what this site owes and is owed'],
    ['gridnode billing report --by user', 'show usage and cost per user'],
    ['gridnode billing invoice b.example --period 2026-03', 'print the invoice for one month'],
  ],
)

function group(name: string, about: string, examples: Command['examples']): Command {
  const command: Command = {
    usage: [],
    about,
    options: {},
    // The options after a mistyped subcommand must not hide the typo.
    stopAtWord: true,
    examples,
    run: (context) => runGroup(context, name, command),
  }
  return command
}

async function runGroup(
  { args, terminal, json, commands }: Context,
  name: string,
  command: Command,
): Promise<number> {
  const [word] = args.words
  if (word === undefined && !json) {
    await terminal.out.write(helpText(commands, { name, title: name }, command))
    return exitCodes.done
  }
  const names = Object.keys(commands[name]?.subcommands ?? {})
  if (word === undefined) throw usageFailure(`expected a subcommand: ${names.join(', ')}`)
  throw unknownSubcommand(commands, { group: name, word })
}
