// `gridnode project`: what the site's projects may still spend, and who has spent it.

import type { ProjectHomesResponse } from '../../node/http/api/relations.ts'
import type { ProjectRow } from '../../node/http/api/users.ts'
import type { Command, Context } from '../base/command.ts'
import { exitCodes, failure, usageFailure } from '../base/failure.ts'
import { credits, jsonText, printable, table } from '../base/output.ts'
import { allowanceTable } from '../jobs/allowance-table.ts'

export const project: Command = {
  usage: ['[options] [NAME]'],
  about:
    'What the projects of the config get, have spent and have left. With NAME also who has spent ' +
    'it: in the period of its allowance, or in this month where another site has that. At the ' +
    "project's authority also what each home was granted and reports as spent. People " +
    "see their own with 'gridnode account'.",
  options: {
    month: { kind: 'value', value: 'MONTH', help: 'with NAME: what was spent in it (2026-03)' },
  },
  examples: [
    ['gridnode project', 'all projects'],
    ['gridnode project physics', 'and who has spent what'],
    ['gridnode project climate --month 2026-03', "a month's sum over all homes"],
  ],
  run: runProject,
}

async function runProject(context: Context): Promise<number> {
  const {
    terminal,
    json,
    args: {
      words: [name, ...more],
    },
  } = context
  if (more.length > 0) throw usageFailure(`expected one NAME, got '${name} ${more.join(' ')}'`)
  const month = context.args.value('month')
  if (month !== undefined && name === undefined) throw usageFailure('--month needs a NAME')
  const rows = await context.client().get<readonly ProjectRow[]>('/v1/projects', { name })
  if (name !== undefined && rows.length === 0) {
    throw failure('not_found', `the config has no section [project.${name}]`)
  }
  const spending =
    name === undefined
      ? undefined
      : await context.client().get<ProjectHomesResponse>('/v1/projects/homes', { name, month })
  await terminal.out.write(
    json
      ? jsonText(rows.map((row) => ({ ...row, spending })))
      : month !== undefined && spending
        ? homesText(context, spending)
        : textOf(context, rows, spending),
  )
  return exitCodes.done
}

function textOf(
  context: Context,
  rows: readonly ProjectRow[],
  spending: ProjectHomesResponse | undefined,
): string {
  if (rows.length === 0) return 'the config has no projects\n'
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
          ? 'nobody has spent anything\n'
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
      [`total, ${period}`, credits(String(granted)), credits(spent)],
    ],
    { width: terminal.out.columns(), style },
  )
  const users = homes.flatMap(({ home, users: rows, granted: given }) =>
    rows.map((row) => (given === undefined ? row : { ...row, user: `${row.user}@${home}` })),
  )
  return users.length === 0 ? sums : `${sums}\n${usersTable(context, users)}`
}

function usersTable({ terminal, style }: Context, users: ProjectRow['people']): string {
  return table(
    [
      { title: 'PERSON', shrinkTo: 8 },
      { title: 'SPENT', align: 'right' },
    ],
    users.map(({ user, spent }) => [printable(user) || '(none)', credits(spent)]),
    { width: terminal.out.columns(), style },
  )
}
