// The Reports page: job usage and cost as a table or a CSV file. The query is stored in the URL.

import { useMemo } from 'preact/hooks'
import { hoursText, reportCsv } from '../../../../protocol/accounting/report-csv.ts'
import { usedText, waitText } from '../../../../protocol/accounting/report-values.ts'
import { reportGroups } from '../../../../protocol/accounting/report.ts'
import type { ReportResponse } from '../../../../protocol/api/report.ts'
import { monthOf, parseMonths } from '../../../../protocol/base/months.ts'
import { CommandFooter, Money, MoneyStat, Table, type Column } from '../shared/components.tsx'
import { CsvButton } from '../shared/controls.tsx'
import { capitalized, grouped, plain } from '../shared/format.ts'
import type { Rendered } from '../shared/html.ts'
import { PageHeader, Stat, Stats } from '../shared/layout.tsx'
import { useResponse } from '../shared/live.ts'
import { linkTo, replaceRoute, type PageProps } from '../shared/route.ts'
import { saveCsv } from '../shared/save.ts'
import { Empty, Pending } from '../shared/status.tsx'
import { AmountBar } from './amount-bar.tsx'
import { reportCommand } from './commands.ts'

const scopeLabels = {
  own: 'Our users\u2019 jobs',
  others: 'Other sites\u2019 jobs here',
  here: 'All jobs run here',
} as const

/** Columns that can be filtered by a single value. */
const filters = ['home', 'site', 'user', 'project', 'queue'] as const

export function Reports({ place: { query }, who: { isAdmin, user } }: PageProps): Rendered {
  const month = monthOf(Date.now())
  const period = query.get('period') ?? ''
  const by = (query.get('by') ?? 'month').split(',')
  const scope = isAdmin ? (query.get('for') ?? 'own') : 'own'
  const months = parseMonths(period, month)
  const only = Object.fromEntries(
    filters.flatMap((name) => (query.has(name) ? [[name, query.get(name)!]] : [])),
  )
  const { value, error } = useResponse('GET /v1/report', {
    query: { from: months?.from ?? '', until: months?.until ?? '', by: by.join(), scope, ...only },
  })
  const at = (change: object): string =>
    linkTo('reports', {
      period,
      by: by.join(),
      for: scope === 'own' ? '' : scope,
      ...only,
      ...change,
    })
  const go = (change: object): void => replaceRoute(at(change))
  const command = reportCommand({
    period,
    by: by.join(),
    scope,
    only: isAdmin ? only : { ...only, user },
  })
  const choice = (
    name: 'period' | 'for',
    label: string,
    all: readonly (readonly [string, string])[],
  ): Rendered => (
    <label>
      {label}{' '}
      <select onChange={(event) => go({ [name]: event.currentTarget.value })}>
        {all.map(([one, text]) => (
          <option value={one} selected={one === (name === 'for' ? scope : period)}>
            {text}
          </option>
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
  return (
    <>
      <PageHeader title="Reports" subtitle="Usage and cost by period, in credits (cr).">
        {value && value.rows.length > 0 && (
          <CsvButton onClick={() => saveCsv(reportCsv(value), `report-${value.site}.csv`)} />
        )}
      </PageHeader>
      <div class="bar">
        {choice('period', 'Period', isOther ? [...periods, [period, plain(period)]] : periods)}
        {isAdmin && choice('for', 'Jobs', Object.entries(scopeLabels))}
        <fieldset>
          <legend class="unseen">Group by</legend>
          <span aria-hidden="true">Group by</span>
          {reportGroups
            .filter((column) => isAdmin || (column !== 'home' && column !== 'user'))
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
      {Object.keys(only).length > 0 && (
        <p>
          Filtered by
          {Object.entries(only).map(([name, value]) => (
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
      <CommandFooter line={command} />
    </>
  )
}

type Row = ReportResponse['rows'][number]
/** Returns a link to the same report, filtered by one value. */
type LinkFor = (column: string, value: string) => string

function Sums({ report, linkFor }: { report: ReportResponse; linkFor: LinkFor }): Rendered {
  const { by, rows, total, unlisted, since, scope } = report
  const columns = useMemo(() => columnsOf(report, linkFor), [report])
  if (rows.length === 0 && !unlisted) {
    return (
      <Empty title="No usage was recorded in this period" icon="chart">
        Choose a longer period, or clear the filters.
      </Empty>
    )
  }
  const last = { ...total, of: by.map((_, at) => (at === 0 ? 'Total' : ' ')) }
  return (
    <>
      <Stats>
        <MoneyStat label={scope === 'own' ? 'Spent' : 'Earned'} amount={total.amount} />
        <Stat label="Tasks" value={grouped(total.tasks)} note={`${grouped(total.failed)} failed`} />
        <Stat label="Core time" {...coreTime(total.coreSeconds)} />
      </Stats>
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

/** Formats usage in core-hours, or in core-seconds if it is small. */
const coreTime = (coreSeconds: number): { value: string; unit: string } =>
  coreSeconds < 360
    ? { value: grouped(coreSeconds), unit: 'core-seconds' }
    : { value: hoursText(coreSeconds, 1), unit: 'core-hours' }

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

function columnsOf(
  { by, rows, scope, total }: ReportResponse,
  linkFor: LinkFor,
): readonly Column<Row>[] {
  const amounts = rows.map(({ amount }) => amount)
  // Small totals need more decimal places.
  const decimals = total.coreSeconds < 36_000 ? 3 : 1
  return [
    ...by.map((title, at) => ({
      title: capitalized(title),
      cell: (row: Row) => {
        const value = row.of[at]!
        if (value === '') return '(none)'
        return rows.includes(row) && filters.some((one) => one === title) ? (
          <a href={linkFor(title, value)}>{plain(value)}</a>
        ) : (
          plain(value).trim()
        )
      },
    })),
    { title: 'Tasks', number: true, cell: ({ tasks }) => grouped(tasks) },
    { title: 'Failed', number: true, cell: ({ failed }) => grouped(failed) },
    { title: 'Core-hours', number: true, cell: (row) => hoursText(row.coreSeconds, decimals) },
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
}
