// `gridnode admin-log`: what was done for the whole site, when and by whom.

import type { ActsPage } from '../../node/http/api/console.ts'
import type { Command, Context } from '../base/command.ts'
import { exitCodes, usageFailure } from '../base/failure.ts'
import { instant, jsonText, printable, table } from '../base/output.ts'

export const acts: Command = {
  usage: ['[options]'],
  about:
    'Lists what was done for the whole site, newest first: statements on its ledger, drains, ' +
    'reloads, invitations, orders of operators, and who was let in to its pages. The name is the ' +
    'one that the command line gave: whoever may open admin.sock can give any. It is kept for ' +
    '400 days, 10,000 acts at the most.',
  options: {
    limit: { kind: 'value', short: 'n', value: 'N', help: 'at most so many (default: 20)' },
  },
  examples: [['gridnode admin-log', 'list the most recent admin actions']],
  run: runActs,
}

async function runActs(context: Context): Promise<number> {
  const { args, terminal, json, style } = context
  if (args.words.length > 0) throw usageFailure(`expected options, got '${args.words.join(' ')}'`)
  const limit = args.value('limit') ?? '20'
  if (!/^[1-9][0-9]{0,3}$/.test(limit) || Number(limit) > 1_000) {
    throw usageFailure(`--limit: expected a number from 1 to 1000, got '${limit}'`)
  }
  const { rows, more } = await context.client().get<ActsPage>('/v1/acts', { limit })
  if (json) await terminal.out.write(jsonText({ rows, more }))
  else if (rows.length === 0) await terminal.out.write('nothing was done yet that is kept\n')
  else {
    await terminal.out.write(
      table(
        [{ title: 'WHEN' }, { title: 'WHO' }, { title: 'WHAT', shrinkTo: 20 }],
        rows.map(({ epochMs, who, what }) => [
          instant(epochMs),
          who,
          `gridnode ${printable(what)}`,
        ]),
        { width: terminal.out.columns(), style },
      ),
    )
  }
  return exitCodes.done
}
