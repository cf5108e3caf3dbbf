// `gridnode audit admin-log`: lists administrative actions with their time and user.

import { adminCommand } from '../../protocol/api/admin-command.ts'
import { numberOption, rejectWords } from '../base/arguments.ts'
import { printResult, type Command, type Context } from '../base/command.ts'
import { instant, itemTable } from '../base/output.ts'

export const adminLog: Command = {
  usage: ['[options]'],
  about:
    'Lists administrative actions, newest first: ledger statements, drains, reloads, ' +
    'invitations, operator commands and access granted to the web console. The user name is ' +
    'supplied by the client and is not authenticated: any account that can open admin.sock can ' +
    'use any name. Entries are retained for 400 days, up to 10,000 entries.',
  options: {
    limit: {
      kind: 'value',
      short: 'n',
      value: 'N',
      help: 'maximum number of entries (default: 20)',
    },
  },
  examples: [['gridnode audit admin-log', 'list the most recent admin actions']],
  run: runAdminLog,
}

async function runAdminLog(context: Context): Promise<number> {
  const { args } = context
  rejectWords(args)
  const limit = numberOption(args, 'limit', { max: 1_000 }) ?? 20
  const { rows, more } = await context.client().call('GET /v1/acts', { query: { limit } })
  return printResult(context, { rows, more }, () =>
    rows.length === 0
      ? 'the admin log is empty\n'
      : itemTable(context, rows, [
          { title: 'WHEN', cell: ({ epochMs }) => instant(epochMs) },
          { title: 'WHO', cell: ({ who }) => who },
          { title: 'WHAT', shrinkTo: 20, cell: ({ what }) => adminCommand(what) },
        ]),
  )
}
