// `gridnode report`: what jobs have used and cost, by month, site, home, user, project, queue or
// job.

import type { ReportResponse } from '../../node/http/api/report.ts'
import { reportCsv } from '../../protocol/accounting/report-csv.ts'
import { reportGroups, reportScopes } from '../../protocol/accounting/report.ts'
import { jobRecords, type RecordFormat } from '../../protocol/accounting/usage-records.ts'
import { monthOf, parseMonths } from '../../protocol/base/months.ts'
import { reportHtml } from '../accounting/report-html.ts'
import { reportTable } from '../accounting/report-table.ts'
import type { Command, Context } from '../base/command.ts'
import { exitCodes, usageFailure } from '../base/failure.ts'
import { credits, jsonText, plural, table } from '../base/output.ts'

export const report: Command = {
  usage: ['[options]'],
  about:
    'What jobs have used and cost, by month in UTC. It counts tasks that have run, in the month ' +
    'in which they ended, and a job once, with the first of them. Credits count in the month in ' +
    "which they were accepted, so those of a month and site are those of 'gridnode invoice'. " +
    'With people.own_work they are also what people have paid for jobs at home.',
  options: {
    period: {
      kind: 'value',
      short: 'p',
      value: 'PERIOD',
      help:
        'a month (2026-03), months (2026-01..2026-03), a year (2026), last-month; ' +
        'default: everything',
    },
    by: {
      kind: 'value',
      value: 'COLUMNS',
      help: `some of ${reportGroups.join()}; default: month`,
    },
    for: {
      kind: 'value',
      value: 'WHOM',
      help:
        "own (this site's users, wherever their jobs ran), others (other sites' jobs that " +
        'ran here) or here (all that ran here); default: own',
    },
    home: { kind: 'value', value: 'SITE', help: 'only jobs of this home' },
    site: { kind: 'value', value: 'SITE', help: 'only what ran there' },
    user: { kind: 'value', value: 'USER', help: 'only jobs of this user' },
    project: { kind: 'value', value: 'PROJECT', help: 'only jobs of this project' },
    queue: { kind: 'value', value: 'QUEUE', help: 'only jobs of this queue' },
    format: {
      kind: 'value',
      short: 'f',
      value: 'FORMAT',
      help:
        'text, csv, json, html (a page to print), or for own jobs ur (OGF Usage Records 2.0) ' +
        'or apel (EMI CAR, for APEL); default text',
    },
    spreadsheet: { kind: 'flag', help: 'csv that spreadsheets open with the right letters' },
    comma: {
      kind: 'flag',
      shownAs: 'decimal-comma',
      help: 'csv with ; between columns, and decimals such as 1,5',
    },
  },
  examples: [
    ['gridnode report --by month,project', 'what each project has used'],
    ['gridnode report -p last-month --by user,site -f csv', 'for a program, by cron'],
    ['gridnode report --by month,user --spreadsheet > used.csv', 'to open in a spreadsheet'],
    ['gridnode report -p 2026-12 --by job --user ada', "ada's jobs of December, the dearest first"],
    ['gridnode report -p 2026 --by month,project -f html > 2026.html', 'to print'],
    ['gridnode report -p last-month -f ur', 'for an accounting system, with users and projects'],
    ['gridnode report --for others --by month,home', 'whom this cluster has worked for'],
  ],
  notes:
    'USED is the part of its cores that tasks have kept busy, where hosts tell it; WAIT the mean ' +
    'time from the submission of a job to the start of a task. REFUNDED is the part of COST ' +
    "that 'gridnode refund' has returned to users.\n\n" +
    'Other sites do not say whose jobs they send, so users and projects are known of own jobs ' +
    'alone. With job there is a row for each job and site, the dearest first. The newest 50,000 ' +
    'have one, also when the jobs themselves are forgotten. In CSV there is no row for the ' +
    "total. A text that a spreadsheet would take for a formula has a ' before it. With ur there " +
    'is one record for each month, job and site; the same record again replaces the older one.',
  run: runReport,
}

const formats = ['text', 'csv', 'json', 'html', 'ur', 'apel'] as const

async function runReport(context: Context): Promise<number> {
  const { args, terminal, json } = context
  if (args.words.length > 0) throw usageFailure(`expected options, got '${args.words.join(' ')}'`)
  const form = { hasMark: args.flag('spreadsheet'), hasCommas: args.flag('comma') }
  const isForm = form.hasMark || form.hasCommas
  const named = args.value('format') ?? (json ? 'json' : isForm ? 'csv' : 'text')
  const format = formats.find((one) => one === named)
  if (!format) throw usageFailure(`--format: expected ${formats.join(', ')}, got '${named}'`)
  if (isForm && format !== 'csv') throw usageFailure('--spreadsheet and --comma are for csv')
  const isRecords = format === 'ur' || format === 'apel'
  if (isRecords && args.value('by') !== undefined) {
    throw usageFailure(`--by and --format ${format} exclude each other: each job has a record`)
  }
  const by = (isRecords ? recordColumns : (args.value('by') ?? 'month')).split(',')
  const unknown = by.find((one) => !reportGroups.some((group) => group === one))
  if (unknown !== undefined) {
    throw usageFailure(`--by: expected some of ${reportGroups.join()}, got '${unknown}'`)
  }
  const scope = args.value('for') ?? 'own'
  if (!reportScopes.some((one) => one === scope)) {
    throw usageFailure(`--for: expected ${reportScopes.join(', ')}, got '${scope}'`)
  }
  const only = Object.fromEntries(
    (['home', 'site', 'user', 'project', 'queue'] as const).flatMap((name) =>
      args.value(name) === undefined ? [] : [[name, args.value(name)!]],
    ),
  )
  if (isRecords && scope !== 'own') {
    throw usageFailure(
      `--format ${format} is for own jobs; gridnode invoice SITE --format ${format} has others`,
    )
  }
  if (by.includes('job') && scope !== 'own') {
    throw usageFailure(`--by job is for own jobs, got --for ${scope}`)
  }
  const months = monthsOf(args.value('period'), monthOf(terminal.nowEpochMs()))
  const answer = await context.client().get<ReportResponse>('/v1/report', {
    ...months,
    scope,
    ...only,
    by: [...new Set(by)].join(),
  })
  await terminal.out.write(
    format === 'json'
      ? jsonText(answer)
      : format === 'csv'
        ? reportCsv(answer, form)
        : format === 'html'
          ? reportHtml(answer, {
              only,
              older: unlistedText(answer),
              period:
                args.value('period') === undefined
                  ? 'all months'
                  : [...new Set([months.from, months.until])].join(' to '),
              nowEpochMs: terminal.nowEpochMs(),
            })
          : isRecords
            ? recordsText(answer, terminal.nowEpochMs(), format)
            : reportText(context, answer),
  )
  if (isRecords && answer.unlisted) await terminal.err.write(`no record: ${unlistedText(answer)}`)
  return exitCodes.done
}

/** All that tells records of one job apart. */
const recordColumns = 'month,user,queue,job'

function recordsText(
  { site: home, by, rows }: ReportResponse,
  nowEpochMs: number,
  format: RecordFormat,
): string {
  return jobRecords(
    rows.map(({ of, ran, amount, ...sums }) => {
      const at = (column: string): string => of[by.indexOf(column)] ?? ''
      return {
        ...sums,
        home,
        ran,
        amount: BigInt(amount),
        month: at('month'),
        site: at('site'),
        user: at('user'),
        project: at('project'),
        queue: at('queue'),
        job: at('job'),
        name: at('name'),
      }
    }),
    nowEpochMs,
    format,
  )
}

function unlistedText({ unlisted }: ReportResponse): string {
  return unlisted
    ? `${plural(unlisted.tasks, 'task')} for ${credits(unlisted.amount)} ` +
        'more, of jobs that are not kept one by one\n'
    : ''
}

/** The first and the last month of a period. Throws a usage failure. */
export function monthsOf(
  text: string | undefined,
  now: string,
): { readonly from: string; readonly until: string } {
  const months = parseMonths(text ?? '', now)
  if (months) return months
  throw usageFailure(
    '--period: expected a month such as 2026-03, months such as ' +
      `2026-01..2026-03, a year, or last-month, got '${text}'`,
  )
}

function reportText({ terminal, style }: Context, answer: ReportResponse): string {
  const older = unlistedText(answer)
  if (answer.since === undefined) return older || 'nothing has run yet that is counted\n'
  const { titles, splits, rows } = reportTable(answer)
  const text = table(
    titles.map((name, at) => ({
      title: name.toUpperCase(),
      ...(at >= splits ? ({ align: 'right' } as const) : name !== 'job' && { shrinkTo: 7 }),
    })),
    rows.map((cells) => [...cells]),
    { width: terminal.out.columns(), style },
  )
  return `${text}${older}kept since ${answer.since}, months in UTC\n`
}
