// `gridnode billing project`: shows the remaining allowance of the site's projects and their spending per
// user.

import type { ProjectHomesResponse } from '../../protocol/api/relations.ts'
import type { ProjectRow } from '../../protocol/api/users.ts'
import { printResult, type Command, type Context } from '../base/command.ts'
import { failure, usageFailure } from '../base/failure.ts'
import { credits, itemTable, table } from '../base/output.ts'
import { allowanceTable } from '../jobs/allowance-table.ts'

export const project: Command = {
  usage: ['[options] [NAME]'],
  about:
    'Shows the allocation, spending and remaining credits of the configured projects. With ' +
    'NAME, it also shows the spending per user: for the current allocation period or, if ' +
    "another site manages the allocation, for the current month. At the project's authority, it " +
    'also shows the amount granted to each home and the spending that it reported. Users can ' +
    "view their own allocations with 'gridnode account'.",
  options: {
    month: {
      kind: 'value',
      value: 'MONTH',
      help: 'with NAME: show the spending in this month (2026-03)',
    },
  },
  examples: [
    ['gridnode billing project', 'list all projects'],
    ['gridnode billing project physics', 'show one project and its spending per user'],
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
    throw failure('not_found', `the configuration has no section [project.${name}]`)
  }
  const spending =
    name === undefined
      ? undefined
      : await context.client().call('GET /v1/projects/homes', { query: { name, month } })
  return printResult(
    context,
    rows.map((row) => ({ ...row, spending })),
    () =>
      month !== undefined && spending
        ? homesText(context, spending)
        : textOf(context, rows, spending),
  )
}

function textOf(
  context: Context,
  rows: readonly ProjectRow[],
  spending: ProjectHomesResponse | undefined,
): string {
  if (rows.length === 0) return 'no projects are configured\n'
  const limited = rows.flatMap(({ allowance }) => allowance ?? [])
  const free = rows
    .filter(({ allowance }) => !allowance)
    .map(({ project: name }) => `${name} has no limit\n`)
  const [{ people }] = rows as [ProjectRow]
  return (
    (limited.length > 0 ? allowanceTable(context, limited) : '') +
    free.join('') +
    (!spending
      ? ''
      : spending.homes.length > 1
        ? `\n${homesText(context, spending)}`
        : people.length === 0
          ? 'no spending recorded\n'
          : `\n${usersTable(context, people)}`)
  )
}

function homesText(context: Context, { months, homes, spent }: ProjectHomesResponse): string {
  const { terminal, style } = context
  const granted = homes.reduce((sum, home) => sum + BigInt(home.granted ?? 0), 0n)
  const period = months.length > 1 ? `${months[0]} to ${months.at(-1)}` : months[0]
  const sums = table(
    [
      { title: 'HOME', shrinkTo: 8 },
      { title: 'GRANTED', align: 'right' },
      { title: 'SPENT', align: 'right' },
    ],
    [
      ...homes.map((home) => [
        home.home,
        home.granted === undefined ? '-' : credits(home.granted),
        home.spent === undefined ? 'not reported' : credits(home.spent),
      ]),
      [`total, ${period}`, credits(granted), credits(spent)],
    ],
    { width: terminal.out.columns(), style },
  )
  const users = homes.flatMap(({ home, users: rows, granted: given }) =>
    rows.map((row) => (given === undefined ? row : { ...row, user: `${row.user}@${home}` })),
  )
  return users.length === 0 ? sums : `${sums}\n${usersTable(context, users)}`
}

function usersTable(context: Context, users: ProjectRow['people']): string {
  return itemTable(context, users, [
    { title: 'USER', shrinkTo: 8, cell: ({ user }) => user || '(none)' },
    { title: 'SPENT', align: 'right', cell: ({ spent }) => credits(spent) },
  ])
}
