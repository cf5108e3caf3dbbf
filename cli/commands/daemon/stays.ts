// `gridnode admin stays`: lists what keeps waiting jobs at this site.

import { stayDaysMax, type StaysResponse } from '../../../protocol/api/stays.ts'
import { stayLabel, stayUsers } from '../../../protocol/api/text/stay-text.ts'
import { plural } from '../../../protocol/base/units.ts'
import { numberOption } from '../../base/arguments.ts'
import { printResult, type Command, type Context } from '../../base/command.ts'
import { usageFailure } from '../../base/failure.ts'
import { itemTable } from '../../base/output.ts'

export const stays: Command = {
  usage: ['[options]'],
  about:
    'Lists the reasons for which waiting jobs cannot run at other sites, each with the setting or ' +
    'step that would remove it. CORE-HOURS is cores times waiting time in the period, and WAITING ' +
    'counts the jobs and array tasks that wait now. A job counts under its first reason only.',
  options: {
    days: {
      kind: 'value',
      value: 'N',
      help: `the period, including today (default: 7; at most ${stayDaysMax})`,
    },
  },
  examples: [
    ['gridnode admin stays', 'list the reasons of the last week'],
    ['gridnode admin stays --days 30 --json', "include the codes and the users' shares"],
  ],
  async run(context) {
    if (context.args.words.length > 0)
      throw usageFailure('unexpected argument; to select a period, use --days N')
    const query = { days: numberOption(context.args, 'days', { max: stayDaysMax }) ?? 7 }
    const response = await context.client().call('GET /v1/stays', { query })
    return printResult(context, response, () => listText(context, response))
  },
}

function listText(context: Context, { days, rows, omittedRows }: StaysResponse): string {
  if (rows.length === 0)
    return `no waiting job had to stay at this site in the last ${plural(days, 'day')}\n`
  const fixes = [...new Set(rows.map(({ fix }) => fix))]
  const table = itemTable(context, rows, [
    { title: 'CORE-HOURS', align: 'right', cell: (row) => (row.coreSeconds / 3_600).toFixed(1) },
    { title: 'WAITING', align: 'right', cell: (row) => String(row.tasks) },
    { title: 'USERS', cell: stayUsers },
    { title: 'FIX', cell: (row) => `[${fixes.indexOf(row.fix) + 1}]` },
    { title: 'REASON', cell: stayLabel },
  ])
  const more = omittedRows > 0 ? `and ${plural(omittedRows, 'smaller reason')}\n` : ''
  return `${table}${more}\n${fixes.map((fix, at) => `[${at + 1}] ${fix}\n`).join('')}`
}
