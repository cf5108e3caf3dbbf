// `gridnode billing report`: reports usage and cost by month, site, home, user, project, queue or job.

import { probeName } from '../../node/overflow/setup/self-test/probe.ts'
import { reportCsv } from '../../protocol/accounting/report-csv.ts'
import { reportGroups, reportScopes } from '../../protocol/accounting/report.ts'
import { jobRecords, type RecordFormat } from '../../protocol/accounting/usage-records.ts'
import type { ReportResponse } from '../../protocol/api/report.ts'
import { amountText, roundedCredits } from '../../protocol/base/amount-text.ts'
import { monthOf, parseMonths } from '../../protocol/base/months.ts'
import { plural } from '../../protocol/base/units.ts'
import { reportHtml } from '../accounting/report-html.ts'
import { reportTable } from '../accounting/report-table.ts'
import { rejectWords } from '../base/arguments.ts'
import type { Command, Context } from '../base/command.ts'
import { exitCodes, usageFailure } from '../base/failure.ts'
import { jsonText, table } from '../base/output.ts'

export const report: Command = {
  usage: ['[options]'],
  about:
    'Reports the usage and cost of jobs by month (UTC). A task that ran is counted in the ' +
    'month in which it finished, and a job is counted once, with its first such task. Credits ' +
    'are counted in the month in which they were accepted, so the amounts for a month and site ' +
    "match 'gridnode billing invoice'. With users.local_price_factor, credits also include " +
    'charges to users for jobs run at the home site.',
  options: {
    period: {
      kind: 'value',
      short: 'p',
      value: 'PERIOD',
      help: 'a month (2026-03), range (2026-01..2026-03), year (2026) or last-month (default: all)',
    },
    by: {
      kind: 'value',
      value: 'COLUMNS',
      help: `group by any of ${reportGroups.join()} (default: month)`,
    },
    for: {
      kind: 'value',
      value: 'WHOM',
      help:
        'own (jobs of local users, at any site; default), others (guest jobs) or here (all ' +
        'jobs run at this site)',
    },
    home: { kind: 'value', value: 'SITE', help: 'only jobs from this home' },
    site: { kind: 'value', value: 'SITE', help: 'only tasks that ran at this site' },
    user: { kind: 'value', value: 'USER', help: 'only jobs of this user' },
    project: { kind: 'value', value: 'PROJECT', help: 'only jobs of this project' },
    queue: { kind: 'value', value: 'QUEUE', help: 'only jobs in this queue' },
    format: {
      kind: 'value',
      short: 'f',
      value: 'FORMAT',
      help:
        'text (default), csv, json, html (printable); with --for own also ur (OGF Usage ' +
        'Records 2.0) or apel (EMI CAR, for APEL)',
    },
    spreadsheet: { kind: 'flag', help: 'CSV with a byte order mark, for spreadsheets' },
    comma: {
      kind: 'flag',
      shownAs: 'decimal-comma',
      help: 'CSV with semicolons as separators and decimal commas (1,5)',
    },
  },
  examples: [
    [
      'gridnode billing report --project physics --by user',
      "show who spent a project's allocation",
    ],
    ['gridnode billing report --by month,project', 'show the monthly usage of each project'],
    [
      'gridnode billing report -p last-month --by user,site -f csv',
      "export last month's usage as CSV",
    ],
    [
      'gridnode billing report --by month,user --spreadsheet > used.csv',
      'create a file for a spreadsheet',
    ],
    [
      'gridnode billing report -p 2026-12 --by job --user ada',
      "list ada's jobs in December, most expensive first",
    ],
    [
      'gridnode billing report -p 2026 --by month,project -f html > 2026.html',
      'create a printable report',
    ],
    [
      'gridnode billing report -p last-month -f ur',
      'export usage records with users and projects for an accounting system',
    ],
    [
      'gridnode billing report --for others --by month,home',
      'show the usage of guest jobs by home site',
    ],
  ],
  notes:
    'The text format rounds amounts; the other formats are exact. ' +
    'DISCARDED is the part of the core time whose results were dropped, so that the task ran again. ' +
    'CPU USED is the CPU efficiency of the tasks, where the host reports it. WAIT is the mean time ' +
    'from the submission of a job to the start of a task. REFUNDED is the part of COST that ' +
    "was returned to users with 'gridnode billing refund'.\n\nUsers and projects are reported only for " +
    'jobs of local users. With --by job, there is one row per job and site, most expensive ' +
    'first. These rows are retained for 400 days, and the latest 50,000 for ten years, as are ' +
    'the totals. JOB NUMBER is shown in the first 1,000 rows, for jobs that the site still has. ' +
    'CSV output has no total row, and text that a spreadsheet would interpret as a ' +
    "formula is prefixed with '. The ur format has one record per month, job and site; a " +
    'repeated record replaces the earlier one.',
  run: runReport,
}

const formats = ['text', 'csv', 'json', 'html', 'ur', 'apel'] as const

async function runReport(context: Context): Promise<number> {
  const { args, terminal, json } = context
  rejectWords(args)
  const form = { hasMark: args.flag('spreadsheet'), hasCommas: args.flag('comma') }
  const isForm = form.hasMark || form.hasCommas
  const named = args.value('format') ?? (json ? 'json' : isForm ? 'csv' : 'text')
  const format = formats.find((one) => one === named)
  if (!format) throw usageFailure(`--format: expected ${formats.join(', ')}, got '${named}'`)
  if (isForm && format !== 'csv')
    throw usageFailure('--spreadsheet and --decimal-comma require --format csv')
  const isRecords = format === 'ur' || format === 'apel'
  if (isRecords && args.value('by') !== undefined) {
    throw usageFailure(
      `--by and --format ${format} are mutually exclusive: records are always per job`,
    )
  }
  const by = (isRecords ? recordColumns : (args.value('by') ?? 'month')).split(',')
  const unknown = by.find((one) => !reportGroups.some((group) => group === one))
  if (unknown !== undefined) {
    throw usageFailure(`--by: expected any of ${reportGroups.join()}, got '${unknown}'`)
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
      `--format ${format} requires --for own; for guest jobs, use gridnode billing invoice SITE ` +
        `--format ${format}`,
    )
  }
  if (by.includes('job') && scope !== 'own') {
    throw usageFailure(`--by job requires --for own, got --for ${scope}`)
  }
  const months = monthsOf(args.value('period'), monthOf(terminal.nowEpochMs()))
  const response = await context.client().call('GET /v1/report', {
    query: {
      ...months,
      scope,
      ...only,
      by: [...new Set(by)].join(),
    },
  })
  await terminal.out.write(
    format === 'json'
      ? jsonText(response)
      : format === 'csv'
        ? reportCsv(response, form)
        : format === 'html'
          ? reportHtml(response, {
              only,
              older: unlistedText(response),
              period:
                args.value('period') === undefined
                  ? 'all months'
                  : [...new Set([months.from, months.until])].join(' to '),
              nowEpochMs: terminal.nowEpochMs(),
            })
          : isRecords
            ? recordsText(response, terminal.nowEpochMs(), format)
            : reportText(context, response),
  )
  if (isRecords && response.unlisted)
    await terminal.err.write(`not exported: ${unlistedText(response)}`)
  return exitCodes.done
}

/** The columns that distinguish the records of a job. */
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
    ? `${plural(unlisted.tasks, 'more task')} costing ${amountText(unlisted.amount)}, from jobs ` +
        'that are not recorded individually\n'
    : ''
}

/** Returns the first and last month of a period. Throws a usage failure if it is invalid. */
export function monthsOf(
  text: string | undefined,
  now: string,
): { readonly from: string; readonly until: string } {
  const months = parseMonths(text ?? '', now)
  if (months) return months
  throw usageFailure(
    '--period: expected a month such as 2026-03, a range such as 2026-01..2026-03, a year, or ' +
      `last-month, got '${text}'`,
  )
}

function reportText({ args, terminal, style }: Context, response: ReportResponse): string {
  const older = unlistedText(response)
  if (response.since === undefined) return older || 'no usage recorded yet\n'
  const { titles, splits, rows } = reportTable(response, roundedCredits)
  // A job's id determines these columns.
  const details = response.by.includes('job') ? ['name', 'user', 'project', 'queue', 'home'] : []
  // A report by job always has the project, which wastes width if only one is selected.
  const omitted =
    response.by.includes('job') && args.value('project') ? titles.indexOf('project') : -1
  const isShown = (_: unknown, at: number): boolean => at !== omitted
  const text = table(
    titles
      .map((name, at) => ({
        title: name.toUpperCase().replace('(CR)', '(cr)'),
        ...(at >= splits
          ? ({ align: 'right' } as const)
          : { isKey: !details.includes(name), shrinkTo: name === 'job' ? Infinity : 10 }),
      }))
      .filter(isShown),
    rows.map((cells) => cells.filter(isShown)),
    { width: terminal.out.columns(), style },
  )
  const tests = response.rows.some(({ of }) => of[response.by.indexOf('name')] === probeName)
    ? `${probeName}: a short job with which the site tests overflow as its user\n`
    : ''
  return `${text}${older}${tests}recorded since ${response.since}, months in UTC\n`
}
