// The Usage page: a user's remaining allowance, reserved credit and spending.

import { failedTaskCost } from '../../../../protocol/accounting/failed-task-cost.ts'
import { reportCsv } from '../../../../protocol/accounting/report-csv.ts'
import { monthAfter, monthOf } from '../../../../protocol/base/months.ts'
import { isSameProject, projectKey } from '../../../../protocol/rules/jobs/users/project-name.ts'
import type { LostRow, MoneyResponse } from '../../../http/api/console.ts'
import type { JobSummary } from '../../../http/api/jobs.ts'
import type { ReportResponse } from '../../../http/api/report.ts'
import type { AllowanceRow } from '../../../http/api/users.ts'
import {
  Ago,
  Command,
  JobState,
  Money as Amount,
  Refusal,
  Table,
  type Column,
} from '../shared/components.tsx'
import { grouped, hundredths, plain, sentence } from '../shared/format.ts'
import type { Shown } from '../shared/html.ts'
import { useResponse } from '../shared/live.ts'
import { linkTo, withQuery, type PageProps } from '../shared/route.ts'
import { saveCsv } from '../shared/save.ts'
import { AmountBar } from './amount-bar.tsx'
import { DayBars } from './day-bars.tsx'

const monthsShown = 12

export function Money({ who }: PageProps): Shown {
  const month = monthOf(Date.now())
  const { value, error } = useResponse<MoneyResponse>('v1/view/money')
  const { value: spent } = useResponse<ReportResponse>(
    withQuery('v1/report', {
      from: monthAfter(month, 1 - monthsShown),
      until: month,
      by: 'month,project',
      user: who.user,
    }),
  )
  if (error)
    return (
      <>
        <h1>Usage</h1>
        <Refusal error={error} />
      </>
    )
  if (!value) return <h1>Usage</h1>
  const { allowances, held, dearest, days, lost, lostBy } = value
  const isFree = allowances.length === 0
  const heldNow = sumOf(held)
  const projects = spent ? projectsOf(spent, held, month) : []
  const spentNow = sumOf(spent?.rows.filter(({ of: [one] }) => one === month) ?? [])
  const lostText =
    BigInt(lost) > 0n && ` Failed tasks cost about ${hundredths(lost)} cr in the last 30 days.`
  return (
    <>
      <h1>Usage</h1>
      {allowances.map((row) => (
        <p class="answer">{leftText(row)}</p>
      ))}
      <p class={isFree ? 'answer' : ''}>
        {hundredths(spentNow)} cr spent this month, {hundredths(heldNow)} cr reserved for unfinished
        jobs.{lostText}
        {isFree && ' You have no spending limit at this site.'}
      </p>
      {days.some(({ amount }) => amount !== '0') && <DayBars days={days} />}
      {allowances.length > 0 && (
        <Table
          label="allowances and allocations"
          columns={allowanceColumns}
          rows={allowances}
          keyOf={({ project }: AllowanceRow) => project ?? ''}
        />
      )}
      {lostBy.length > 0 && (
        <>
          <h2>Cost of failed tasks, last 30 days</h2>
          <Table
            label="jobs with failed tasks"
            columns={lostColumns}
            rows={lostBy}
            keyOf={({ job }: LostRow) => job}
          />
        </>
      )}
      {dearest.length > 0 && (
        <>
          <h2>Most expensive jobs</h2>
          <Table
            label="most expensive jobs"
            columns={jobColumns}
            rows={dearest}
            keyOf={({ job }: JobSummary) => job}
          />
        </>
      )}
      {spent && spent.rows.length > 0 && (
        <>
          <h2>By project</h2>
          <Table
            label="by project"
            columns={projectColumns(projects)}
            rows={projects}
            keyOf={({ project }: ProjectRow) => project}
          />
          <h2>By month</h2>
          <Table
            label="by month"
            columns={monthColumns(spent)}
            rows={monthsOf(spent)}
            keyOf={(row: MonthRow) => row.month}
          />
        </>
      )}
      <div class="foot">
        {spent && spent.rows.length > 0 && (
          <button
            type="button"
            class="plain"
            onClick={() => saveCsv(reportCsv(spent), `usage-${who.user}.csv`)}
          >
            Download CSV
          </button>
        )}
        <a href={linkTo('reports', { by: 'month,project' })}>all months</a>
        <a href={linkTo('ledger')}>ledger</a>
        <Command line="gridnode account" />
      </div>
    </>
  )
}

const sumOf = (rows: readonly { readonly amount: string }[]): string =>
  String(rows.reduce((sum, { amount }) => sum + BigInt(amount), 0n))

const lastDay = ({ untilEpochMs }: AllowanceRow): string =>
  new Date(untilEpochMs - 1).toISOString().slice(0, 10)

function leftText(row: AllowanceRow): Shown {
  const from = row.project === undefined ? '' : ` from ${plain(row.project)}`
  return row.left === undefined ? (
    <>
      You have spent {hundredths(row.spent)} of {hundredths(row.gets)} cr{from}.
    </>
  ) : (
    <>
      You can still spend {hundredths(row.left)} cr{from} until{' '}
      <span class="whole">{lastDay(row)}</span>.
    </>
  )
}

/** What happens to jobs when an allowance is exhausted. */
const exhaustedLabels = {
  stop: 'jobs wait',
  slow: 'lowest priority',
  warn: 'warning only',
} as const

const amountOf = (amount: string | undefined): Shown | string =>
  amount === undefined ? '–' : <Amount amount={amount} />

const exhaustedText = ({ beyond, of }: AllowanceRow): string =>
  of === undefined ? exhaustedLabels[beyond] : 'requests more'

const allowanceColumns: readonly Column<AllowanceRow>[] = [
  { title: 'source', cell: ({ project }) => <b>{plain(project ?? 'personal allowance')}</b> },
  { title: 'limit', number: true, cell: ({ gets }) => amountOf(gets) },
  { title: 'period', cell: ({ of, period }) => (of === undefined ? period : '–') },
  { title: 'spent', number: true, cell: ({ spent }) => amountOf(spent) },
  { title: 'reserved', number: true, cell: ({ held }) => amountOf(held) },
  { title: 'remaining', number: true, cell: ({ left }) => amountOf(left) },
  { title: 'until', cell: lastDay },
  { title: 'when exhausted', wide: true, cell: exhaustedText },
]

interface ProjectRow {
  readonly project: string
  readonly held: string
  readonly thisMonth: string
  readonly total: string
}

function projectsOf(
  { rows }: ReportResponse,
  held: MoneyResponse['held'],
  month: string,
): readonly ProjectRow[] {
  // The report's spelling of a project overrides that of a job.
  const names = new Map(
    [...held.map(({ project }) => project), ...rows.map(({ of }) => of[1]!)].map((name) => [
      projectKey(name),
      name,
    ]),
  )
  return [...names.values()].toSorted().map((project) => {
    const own = rows.filter(({ of }) => of[1] === project)
    return {
      project,
      held: sumOf(held.filter((one) => isSameProject(one.project, project))),
      thisMonth: sumOf(own.filter(({ of }) => of[0] === month)),
      total: sumOf(own),
    }
  })
}

const projectColumns = (rows: readonly ProjectRow[]): readonly Column<ProjectRow>[] => [
  { title: 'project', cell: ({ project }) => plain(project) || 'none' },
  { title: 'reserved', number: true, cell: ({ held }) => amountOf(held) },
  { title: 'spent this month', number: true, cell: ({ thisMonth }) => amountOf(thisMonth) },
  { title: 'last 12 months', number: true, cell: ({ total }) => amountOf(total) },
  {
    title: 'share',
    wide: true,
    cell: ({ total }) => <AmountBar amount={total} of={rows.map((row) => row.total)} />,
  },
]

interface MonthRow {
  readonly month: string
  readonly tasks: number
  readonly amount: string
  readonly lost: string
}

const lostIn = (rows: ReportResponse['rows']): string =>
  String(
    rows.reduce((sum, row) => sum + failedTaskCost({ ...row, amount: BigInt(row.amount) }), 0n),
  )

function monthsOf({ rows }: ReportResponse): readonly MonthRow[] {
  const months = Map.groupBy(rows, ({ of }) => of[0]!)
  return [...months]
    .map(([month, own]) => ({
      month,
      tasks: own.reduce((sum, { tasks }) => sum + tasks, 0),
      amount: sumOf(own),
      lost: lostIn(own),
    }))
    .toReversed()
}

function monthColumns(spent: ReportResponse): readonly Column<MonthRow>[] {
  const amounts = monthsOf(spent).map(({ amount }) => amount)
  return [
    { title: 'month', cell: ({ month }) => month },
    { title: 'tasks', number: true, cell: ({ tasks }) => grouped(tasks) },
    { title: 'spent', number: true, cell: ({ amount }) => amountOf(amount) },
    { title: 'failed tasks', number: true, cell: ({ lost }) => amountOf(lost) },
    {
      title: 'share',
      wide: true,
      cell: ({ amount }) => <AmountBar amount={amount} of={amounts} />,
    },
  ]
}

const jobLink = ({ job, name }: { readonly job: string; readonly name: string }): Shown => (
  <>
    <a class="name" href={linkTo(`jobs/${job}`)}>
      {plain(name) || job.slice(0, 4)}
    </a>{' '}
    <span class="id">{job.slice(0, 4)}</span>
  </>
)

const lostColumns: readonly Column<LostRow>[] = [
  { title: 'job', cell: jobLink },
  { title: 'cost of failures', number: true, cell: ({ lost }) => amountOf(lost) },
  { title: 'spent', number: true, cell: ({ spent }) => amountOf(spent) },
  {
    title: 'failed',
    number: true,
    cell: ({ failed, tasks }) => `${grouped(failed)} of ${grouped(tasks)}`,
  },
  {
    title: 'reason',
    wide: true,
    cell: ({ cause, note }) => sentence(cause ?? note ?? 'the job was purged'),
  },
]

const jobColumns: readonly Column<JobSummary>[] = [
  { title: 'job', cell: jobLink },
  { title: 'spent', number: true, cell: ({ spent }) => amountOf(spent) },
  {
    title: 'age',
    number: true,
    cell: ({ submittedEpochMs }) => <Ago at={submittedEpochMs} />,
  },
  { title: 'state', wide: true, cell: (job) => <JobState job={job} /> },
]
