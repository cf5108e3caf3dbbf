// `gridnode billing project`: shows the allocations of projects, and their spending by user and job.

import { hoursText } from '../../protocol/accounting/report-csv.ts'
import { usedText } from '../../protocol/accounting/report-values.ts'
import {
  reportPeriod,
  spendersOf,
  type ProjectHomesResponse,
} from '../../protocol/api/relations.ts'
import { needsAttention, type ProjectRow } from '../../protocol/api/users.ts'
import { amountText, roundedCredits } from '../../protocol/base/amount-text.ts'
import { printResult, type Command, type Context } from '../base/command.ts'
import { failure, usageFailure } from '../base/failure.ts'
import { itemTable, table } from '../base/output.ts'
import { allowanceTable } from '../jobs/allowance-table.ts'
import { allowanceWarning } from '../jobs/allowance-text.ts'
import { hangingText } from '../submit/notes.ts'

export const project: Command = {
  usage: ['[options] [NAME]'],
  about:
    'Shows the allocation, spending and remaining credit of your projects, or of all projects ' +
    'for an administrator. With NAME, it also shows cost and CPU efficiency by user and for ' +
    'the most expensive jobs: in the current period of the allocation or, if another site ' +
    "manages it, in the current month. At the project's authority, it also shows the amount " +
    'granted to each home and the spending that it reported.',
  options: {
    month: {
      kind: 'value',
      value: 'MONTH',
      help: 'with NAME: show the spending in this month (2026-03)',
    },
  },
  examples: [
    ['gridnode billing project', 'list your projects'],
    ['gridnode billing project physics', 'show its spending by user and job'],
    [
      'gridnode billing project climate --month 2026-03',
      "show one month's spending across all homes",
    ],
  ],
  run: runProject,
}

async function runProject(context: Context): Promise<number> {
  const [name, ...more] = context.args.words
  if (more.length > 0) throw usageFailure(`expected one NAME, got '${name} ${more.join(' ')}'`)
  const month = context.args.value('month')
  if (month !== undefined && name === undefined) throw usageFailure('--month requires a NAME')
  const rows = await context.client().call('GET /v1/projects', { query: { name } })
  if (name !== undefined && rows.length === 0) {
    throw failure('not_found', `this site has no project ${name}`)
  }
  const spending =
    name === undefined
      ? undefined
      : await context.client().call('GET /v1/projects/homes', { query: { name, month } })
  return printResult(
    context,
    rows.map((row) => ({ ...row, spending })),
    () =>
      [
        month === undefined ? allocationsText(context, rows) : '',
        ...(spending ? spendingSections(context, rows[0]!.project, spending) : []),
      ]
        .filter((section) => section !== '')
        .join('\n'),
  )
}

function allocationsText(context: Context, rows: readonly ProjectRow[]): string {
  if (rows.length === 0) return 'no projects are configured for you\n'
  const limited = rows.flatMap(({ allowance }) => allowance ?? [])
  const free = rows
    .filter(({ allowance }) => !allowance)
    .map(({ project: name }) => `${name} has no limit\n`)
  const warnings = limited
    .filter(needsAttention)
    .map((row) => hangingText(allowanceWarning(row, ''), context.terminal.out.columns()))
  return (
    (limited.length > 0 ? allowanceTable(context, limited) : '') + [...warnings, ...free].join('')
  )
}

function spendingSections(
  context: Context,
  name: string,
  spending: ProjectHomesResponse,
): string[] {
  return [
    spending.onlyUser === undefined ? '' : 'this site hides the spending of other users\n',
    spending.homes.length > 1 ? homesText(context, spending) : '',
    usersText(context, spending),
    jobsText(context, name, spending),
  ]
}

function homesText(context: Context, { months, homes, spent }: ProjectHomesResponse): string {
  const { terminal, style } = context
  const granted = homes.reduce((sum, home) => sum + BigInt(home.granted ?? 0), 0n)
  const period = months.length > 1 ? `${months[0]} to ${months.at(-1)}` : months[0]
  return table(
    [
      { title: 'HOME', shrinkTo: 8 },
      { title: 'GRANTED (cr)', align: 'right' },
      { title: 'SPENT (cr)', align: 'right' },
    ],
    [
      ...homes.map((home) => [
        home.home,
        home.granted === undefined ? '-' : roundedCredits(home.granted),
        home.spent === undefined ? 'not reported' : roundedCredits(home.spent),
      ]),
      [`total, ${period}`, roundedCredits(granted), roundedCredits(spent)],
    ],
    { width: terminal.out.columns(), style },
  )
}

function usersText(context: Context, spending: ProjectHomesResponse): string {
  const [users, period] = [spendersOf(spending), reportPeriod(spending)]
  if (users.length === 0) return `no spending recorded in ${period}\n`
  const text = itemTable(context, users, [
    { title: 'USER', shrinkTo: 16, cell: ({ user }) => user },
    { title: 'JOBS', align: 'right', cell: ({ usage }) => String(usage?.jobs ?? '-') },
    {
      title: 'CORE-HOURS',
      align: 'right',
      cell: ({ usage }) => (usage ? hoursText(usage.coreSeconds, 2) : '-'),
    },
    { title: 'CPU USED', align: 'right', cell: ({ usage }) => (usage ? usedText(usage) : '-') },
    { title: 'COST (cr)', align: 'right', cell: ({ spent }) => roundedCredits(spent) },
    users.some(({ usage }) => usage?.refunded) && {
      title: 'REFUNDED (cr)',
      align: 'right',
      cell: ({ usage }) => roundedCredits(usage?.refunded ?? '0'),
    },
  ])
  return `spending in ${period}: ${amountText(spending.spent)}\n${text}`
}

function jobsText(context: Context, name: string, spending: ProjectHomesResponse): string {
  const { usage } = spending
  if (!usage || usage.jobs?.length === 0) return ''
  const options = ['-p', reportPeriod(spending), '--project', name, '--by', 'user,job']
  const command = `${context.suggest('report', ...options)}\n`
  if (!usage.jobs) return `too many jobs to rank here; to list them:\n${command}`
  const text = itemTable(context, usage.jobs, [
    { title: 'JOB', cell: ({ job }) => job },
    { title: 'NAME', shrinkTo: 12, cell: (row) => row.name },
    { title: 'USER', shrinkTo: 12, cell: ({ user }) => user },
    { title: 'CORE-HOURS', align: 'right', cell: ({ coreSeconds }) => hoursText(coreSeconds, 2) },
    { title: 'CPU USED', align: 'right', cell: usedText },
    { title: 'COST (cr)', align: 'right', cell: ({ amount }) => roundedCredits(amount) },
  ])
  return `most expensive jobs:\n${text}\nto list all jobs:\n${command}`
}
