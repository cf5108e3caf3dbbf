// The Reports page: job usage and cost as a table or a CSV file. The query is stored in the URL.

import { useMemo } from 'preact/hooks'
import { hoursText, reportCsv } from '../../../../protocol/accounting/report-csv.ts'
import { usedText, waitText } from '../../../../protocol/accounting/report-values.ts'
import { reportGroups } from '../../../../protocol/accounting/report.ts'
import { monthOf, parseMonths } from '../../../../protocol/base/months.ts'
import type { ReportResponse } from '../../../http/api/report.ts'
import { Command, Money, Refusal, Table, type Column } from '../shared/components.tsx'
import { grouped, plain, plural } from '../shared/format.ts'
import type { Shown } from '../shared/html.ts'
import { useResponse } from '../shared/live.ts'
import { linkTo, replaceRoute, withQuery, type PageProps } from '../shared/route.ts'
import { saveCsv } from '../shared/save.ts'
import { AmountBar } from './amount-bar.tsx'
import { reportCommand } from './commands.ts'

const scopeLabels = {
  own: 'our users\u2019 jobs',
  others: 'other sites\u2019 jobs here',
  here: 'all jobs run here',
} as const

/** Columns that can be filtered by a single value. */
const filters = ['home', 'site', 'user', 'project', 'queue'] as const

export function Reports({ place: { query }, who: { isAdmin, user } }: PageProps): Shown {
  const month = monthOf(Date.now())
  const period = query.get('period') ?? ''
  const by = (query.get('by') ?? 'month').split(',')
  const scope = isAdmin ? (query.get('for') ?? 'own') : 'own'
  const months = parseMonths(period, month)
  const only = Object.fromEntries(
    filters.flatMap((name) => (query.has(name) ? [[name, query.get(name)!]] : [])),
  )
  const { value, error } = useResponse<ReportResponse>(
    withQuery('v1/report', {
      ...months,
      by: by.join(),
      scope,
      ...only,
    }),
  )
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
  ): Shown => (
    <label>
      {label}{' '}
      <select
        onChange={(event: Event) => go({ [name]: (event.target as HTMLSelectElement).value })}
      >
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
    ['', 'all months'],
    [month, 'this month'],
    ['last-month', 'last month'],
    [month.slice(0, 4), 'this year'],
    [String(Number(month.slice(0, 4)) - 1), 'last year'],
  ] as const
  const isOther = !periods.some(([one]) => one === period)
  return (
    <>
      <h1>Reports</h1>
      <div class="bar">
        {choice('period', 'period', isOther ? [...periods, [period, plain(period)]] : periods)}
        {isAdmin && choice('for', 'jobs', Object.entries(scopeLabels))}
        <fieldset>
          <legend class="unseen">group by</legend>
          <span aria-hidden="true">group by</span>
          {reportGroups
            .filter((column) => isAdmin || (column !== 'home' && column !== 'user'))
            .map((column) => (
              <label>
                <input
                  type="checkbox"
                  checked={by.includes(column)}
                  onChange={() => toggle(column)}
                />{' '}
                {column}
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
              {name} <b>{plain(value)}</b> (<a href={at({ [name]: '' })}>clear</a>)
            </>
          ))}
        </p>
      )}
      {!months && (
        <p class="refusal" role="alert">
          Expected a month such as 2026-03, a range such as 2026-01..2026-03, or a year.
        </p>
      )}
      {error && <Refusal error={error} />}
      {value && (
        <Sums report={value} linkFor={(name: string, one: string) => at({ [name]: one })} />
      )}
      <div class="foot">
        {value && value.rows.length > 0 && (
          <button
            type="button"
            class="plain"
            onClick={() => saveCsv(reportCsv(value), `report-${value.site}.csv`)}
          >
            Download CSV
          </button>
        )}
        <Command line={command} />
      </div>
    </>
  )
}

type Row = ReportResponse['rows'][number]
/** Returns a link to the same report, filtered by one value. */
type LinkFor = (column: string, value: string) => string

function Sums({ report, linkFor }: { report: ReportResponse; linkFor: LinkFor }): Shown {
  const { by, rows, total, unlisted, since, scope } = report
  const columns = useMemo(() => columnsOf(report, linkFor), [report])
  if (rows.length === 0 && !unlisted) {
    return <p class="empty">No usage was recorded in this period.</p>
  }
  const last = { ...total, of: by.map((_, at) => (at === 0 ? 'total' : ' ')) }
  return (
    <>
      <p class="answer">
        <Money amount={total.amount} /> cr {scope === 'own' ? 'spent' : 'earned'} for{' '}
        {grouped(total.tasks)} tasks and <span class="whole">{workText(total.coreSeconds)}</span>
      </p>
      <Table
        label="report"
        columns={columns}
        rows={[...rows, last]}
        keyOf={({ of }: Row) => JSON.stringify(of)}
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
const workText = (coreSeconds: number): string =>
  coreSeconds < 360 ? plural(coreSeconds, 'core-second') : `${hoursText(coreSeconds, 1)} core-hours`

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
      title,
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
    { title: 'tasks', number: true, cell: ({ tasks }) => grouped(tasks) },
    { title: 'failed', number: true, cell: ({ failed }) => grouped(failed) },
    { title: 'core-hours', number: true, cell: (row) => hoursText(row.coreSeconds, decimals) },
    { title: 'used', number: true, cell: usedText },
    ...(total.gpuSeconds === undefined
      ? []
      : [
          {
            title: 'GPU-hours',
            number: true,
            cell: ({ gpuSeconds = 0 }: Row) => hoursText(gpuSeconds, decimals),
          },
        ]),
    ...(scope === 'own' ? [{ title: 'wait', number: true, cell: waitText }] : []),
    { title: 'GiB-hours', number: true, cell: (row) => hoursText(row.gibSeconds, decimals) },
    {
      title: scope === 'own' ? 'cost' : 'earned',
      number: true,
      cell: ({ amount }) => <Money amount={amount} />,
    },
    ...(total.refunded === undefined
      ? []
      : [
          {
            title: 'refunded',
            number: true as const,
            cell: ({ refunded = '0' }: Row) => <Money amount={refunded} />,
          },
        ]),
    { title: 'jobs', number: true, cell: ({ jobs }) => grouped(jobs) },
    {
      title: 'share',
      wide: true,
      cell: (row) => rows.includes(row) && <AmountBar amount={row.amount} of={amounts} />,
    },
  ]
}
