// `gridnode admin-log`: lists administrative actions with their time and user.

import { rejectWords } from '../base/arguments.ts'
import type { Command, Context } from '../base/command.ts'
import { exitCodes, usageFailure } from '../base/failure.ts'
import { instant, itemTable, jsonText, printable } from '../base/output.ts'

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
  examples: [['gridnode admin-log', 'list the most recent admin actions']],
  run: runAdminLog,
}

async function runAdminLog(context: Context): Promise<number> {
  const { args, terminal, json } = context
  rejectWords(args)
  const limit = args.value('limit') ?? '20'
  if (!/^[1-9][0-9]{0,3}$/.test(limit) || Number(limit) > 1_000) {
    throw usageFailure(`--limit: expected a number from 1 to 1000, got '${limit}'`)
  }
  const { rows, more } = await context
    .client()
    .call('GET /v1/acts', { query: { limit: Number(limit) } })
  if (json) await terminal.out.write(jsonText({ rows, more }))
  else if (rows.length === 0) await terminal.out.write('the admin log is empty\n')
  else {
    await terminal.out.write(
      itemTable(context, rows, [
        { title: 'WHEN', cell: ({ epochMs }) => instant(epochMs) },
        { title: 'WHO', cell: ({ who }) => who },
        { title: 'WHAT', shrinkTo: 20, cell: ({ what }) => `gridnode ${printable(what)}` },
      ]),
    )
  }
  return exitCodes.done
}
