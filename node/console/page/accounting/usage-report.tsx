// The report on the Usage page: usage and cost as a table or a CSV file. Its query is in the URL.

import { useEffect, useMemo, useRef } from 'preact/hooks'
import { hoursText, reportCsv } from '../../../../protocol/accounting/report-csv.ts'
import { discardedText, usedText, waitText } from '../../../../protocol/accounting/report-values.ts'
import { reportGroups } from '../../../../protocol/accounting/report.ts'
import type { ReportResponse } from '../../../../protocol/api/report.ts'
import { monthOf, parseMonths } from '../../../../protocol/base/months.ts'
import { CommandFooter, Money, Table, type Column } from '../shared/components.tsx'
import { CsvButton } from '../shared/controls.tsx'
import { capitalized, grouped, plain } from '../shared/format.ts'
import type { Rendered } from '../shared/html.ts'
import { Card } from '../shared/layout.tsx'
import { useResponse } from '../shared/live.ts'
import { linkTo, replaceRoute, type PageProps } from '../shared/route.ts'
import { saveCsv } from '../shared/save.ts'
import { Empty, Pending } from '../shared/status.tsx'
import { AmountBar } from './amount-bar.tsx'
import { reportCommand } from './commands.ts'
import { reportFilters, reportSelection } from './report-selection.ts'

const scopeLabels = {
  own: 'Our users\u2019 jobs',
  others: 'Other sites\u2019 jobs here',
  here: 'All jobs run here',
} as const

/** @param projects the projects that the user may open */
export function UsageReport({
  place: { words, query },
  who,
  projects,
}: PageProps & { projects: readonly string[] }): Rendered {
  const month = monthOf(Date.now())
  const selection = reportSelection(query, who, projects)
  const { period, scope, only, chosen, sharedProject } = selection
  const by = selection.by.split(',')
  const months = parseMonths(period, month)
  const { value, error } = useResponse('GET /v1/report', {
    query: { from: months?.from ?? '', until: months?.until ?? '', by: by.join(), scope, ...only },
  })
  const top = useRef<HTMLDivElement>(null)
  useEffect(() => {
    if (words[0] === 'reports') top.current!.scrollIntoView()
  }, [words[0]])
  const at = (change: object): string =>
    linkTo(words[0]!, {
      period,
      by: by.join(),
      for: scope === 'own' ? '' : scope,
      ...chosen,
      ...change,
    })
  const go = (change: object): void => replaceRoute(at(change))
  const selected = { period, for: scope, project: sharedProject ?? '' }
  const choice = (
    name: keyof typeof selected,
    label: string,
    all: readonly (readonly [string, string])[],
  ): Rendered => (
    <label>
      {label}{' '}
      <select
        value={selected[name]}
        onChange={(event) => go({ [name]: event.currentTarget.value })}
      >
        {all.map(([one, text]) => (
          <option value={one}>{text}</option>
        ))}
      </select>
    </label>
  )
  const toggle = (column: string): void => {
    const left = by.includes(column) ? by.filter((one) => one !== column) : [...by, column]
    go({ by: (left.length === 0 ? ['month'] : left).join() })
  }
  const periods = [
    ['', 'All months'],
    [month, 'This month'],
    ['last-month', 'Last month'],
    [month.slice(0, 4), 'This year'],
    [String(Number(month.slice(0, 4)) - 1), 'Last year'],
  ] as const
  const isOther = !periods.some(([one]) => one === period)
  const whose = [
    ['', 'Your jobs'],
    ...projects.map((name) => [name, `Project ${name}`] as const),
  ] as const
  const download = value && value.rows.length > 0 && (
    <CsvButton onClick={() => saveCsv(reportCsv(value), `report-${value.site}.csv`)} />
  )
  return (
    <div ref={top}>
      <Card title="Report" actions={download}>
        <div class="bar">
          {choice('period', 'Period', isOther ? [...periods, [period, plain(period)]] : periods)}
          {who.isAdmin
            ? choice('for', 'Jobs', Object.entries(scopeLabels))
            : who.seesOthers && projects.length > 0 && choice('project', 'Jobs', whose)}
          <fieldset>
            <legend class="unseen">Group by</legend>
            <span aria-hidden="true">Group by</span>
            {reportGroups
              .filter((column) => who.isAdmin || column !== 'home' || by.includes(column))
              .map((column) => (
                <label>
                  <input
                    type="checkbox"
                    checked={by.includes(column)}
                    onChange={() => toggle(column)}
                  />{' '}
                  {capitalized(column)}
                </label>
              ))}
          </fieldset>
        </div>
        {Object.keys(chosen).length > 0 && (
          <p>
            Filtered by
            {Object.entries(chosen).map(([name, value]) => (
              <>
                {' '}
                {name} <b>{plain(value)}</b> (<a href={at({ [name]: '' })}>Clear</a>)
              </>
            ))}
          </p>
        )}
        {!months && (
          <p class="refusal" role="alert">
            Expected a month such as 2026-03, a range such as 2026-01..2026-03, or a year.
          </p>
        )}
        {value ? (
          <Sums report={value} linkFor={(name: string, one: string) => at({ [name]: one })} />
        ) : (
          months && <Pending error={error} />
        )}
        <CommandFooter line={reportCommand(selection)} />
      </Card>
    </div>
  )
}

type Row = ReportResponse['rows'][number]
/** Returns a link to the same report, filtered by one value. */
type LinkFor = (column: string, value: string) => string

function Sums({ report, linkFor }: { report: ReportResponse; linkFor: LinkFor }): Rendered {
  const { by, rows, total, unlisted, since } = report
  const columns = useMemo(() => columnsOf(report, linkFor), [report])
  if (rows.length === 0 && !unlisted) {
    return (
      <Empty title="No usage was recorded in this period" icon="chart">
        Jobs appear here when their tasks finish. Choose a longer period or other jobs.
      </Empty>
    )
  }
  const last = { ...total, of: by.map((_, at) => (at === 0 ? 'Total' : ' ')) }
  return (
    <>
      <Table
        label="report"
        columns={columns}
        rows={[...rows, last]}
        keyOf={({ of }) => JSON.stringify(of)}
      />
      {unlisted && (
        <p class="note">
          <Money amount={unlisted.amount} /> cr more for {grouped(unlisted.tasks)} tasks of jobs
          that are not itemized
        </p>
      )}
      <p class="note">
        {since === undefined ? 'Months' : `Recorded since ${monthText(since)}; months`} are in UTC.
      </p>
    </>
  )
}

/** Formats `2026-12` as `December 2026`. */
const monthText = (month: string): string =>
  `${monthNames[Number(month.slice(5, 7)) - 1]} ${month.slice(0, 4)}`
const monthNames = [
  'January',
  'February',
  'March',
  'April',
  'May',
  'June',
  'July',
  'August',
  'September',
  'October',
  'November',
  'December',
] as const

/** A job needs four columns to identify it. The CSV file has all columns. */
const omittedForJobs = new Set(['Failed', 'Wait', 'GiB-hours', 'Jobs', 'Share'])

function columnsOf(
  { by, rows, scope, total }: ReportResponse,
  linkFor: LinkFor,
): readonly Column<Row>[] {
  const amounts = rows.map(({ amount }) => amount)
  // Small totals need more decimal places.
  const decimals = total.coreSeconds < 36_000 ? 3 : 1
  const columns: readonly Column<Row>[] = [
    ...by.map((title, at) => ({
      title: capitalized(title),
      cell: (row: Row) => {
        const value = row.of[at]!
        if (value === '') return '(none)'
        if (title === 'job' && rows.includes(row))
          return <a href={linkTo(`jobs/${value}`)}>{value}</a>
        return rows.includes(row) && reportFilters.some((one) => one === title) ? (
          <a href={linkFor(title, value)}>{plain(value)}</a>
        ) : (
          plain(value).trim()
        )
      },
    })),
    { title: 'Tasks', number: true, cell: ({ tasks }) => grouped(tasks) },
    { title: 'Failed', number: true, cell: ({ failed }) => grouped(failed) },
    { title: 'Core-hours', number: true, cell: (row) => hoursText(row.coreSeconds, decimals) },
    ...(total.discardedSeconds === undefined
      ? []
      : [{ title: 'Discarded', number: true, cell: discardedText }]),
    { title: 'CPU used', number: true, cell: usedText },
    ...(total.gpuSeconds === undefined
      ? []
      : [
          {
            title: 'GPU-hours',
            number: true,
            cell: ({ gpuSeconds = 0 }: Row) => hoursText(gpuSeconds, decimals),
          },
        ]),
    ...(scope === 'own' ? [{ title: 'Wait', number: true, cell: waitText }] : []),
    { title: 'GiB-hours', number: true, cell: (row) => hoursText(row.gibSeconds, decimals) },
    {
      title: scope === 'own' ? 'Cost (cr)' : 'Earned (cr)',
      number: true,
      cell: ({ amount }) => <Money amount={amount} />,
    },
    ...(total.refunded === undefined
      ? []
      : [
          {
            title: 'Refunded (cr)',
            number: true as const,
            cell: ({ refunded = '0' }: Row) => <Money amount={refunded} />,
          },
        ]),
    { title: 'Jobs', number: true, cell: ({ jobs }) => grouped(jobs) },
    {
      title: 'Share',
      cell: (row) => rows.includes(row) && <AmountBar amount={row.amount} of={amounts} />,
    },
  ]
  return by.includes('job') ? columns.filter(({ title }) => !omittedForJobs.has(title)) : columns
}
