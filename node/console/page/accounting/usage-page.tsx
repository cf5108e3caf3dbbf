// The Usage page: a user's remaining allowance, reserved credit and spending.

import { reportCsv } from '../../../../protocol/accounting/report-csv.ts'
import type { LostRow, MoneyResponse } from '../../../../protocol/api/console.ts'
import type { JobSummary } from '../../../../protocol/api/jobs.ts'
import type { ReportResponse } from '../../../../protocol/api/report.ts'
import type { AllowanceRow } from '../../../../protocol/api/users.ts'
import { monthAfter, monthOf } from '../../../../protocol/base/months.ts'
import { isSameProject, projectKey } from '../../../../protocol/rules/jobs/users/project-name.ts'
import {
  Ago,
  CommandFooter,
  JobLink,
  Money,
  MoneyStat,
  Table,
  type Column,
} from '../shared/components.tsx'
import { CsvButton, LinkButton } from '../shared/controls.tsx'
import { grouped, hundredths, lastDay, message, plain, totalAmount } from '../shared/format.ts'
import type { Rendered } from '../shared/html.ts'
import { Card, PageHeader, Stats } from '../shared/layout.tsx'
import { useResponse } from '../shared/live.ts'
import { linkTo, type PageProps } from '../shared/route.ts'
import { saveCsv } from '../shared/save.ts'
import { Empty, Pending, StateBadge } from '../shared/status.tsx'
import { AmountBar } from './amount-bar.tsx'
import { DayBars } from './day-bars.tsx'

const monthsShown = 12
const allowancesShown = 2

export function Usage({ who }: PageProps): Rendered {
  const month = monthOf(Date.now())
  const { value, error } = useResponse('GET /v1/view/money')
  const { value: spent, error: reportError } = useResponse('GET /v1/report', {
    query: {
      from: monthAfter(month, 1 - monthsShown),
      until: month,
      by: 'month,project',
      user: who.user,
    },
  })
  if (!value || !spent) return <Pending title="Usage" error={error ?? reportError} />
  const { allowances, held, dearest, days, lost, lostBy } = value
  const projects = projectsOf(spent, held, month)
  const spentNow = totalAmount(spent.rows.filter(({ of: [one] }) => one === month))
  const hasUsage = spent.rows.length > 0
  return (
    <>
      <PageHeader
        title="Usage"
        subtitle={`What your jobs cost, in credits (cr), the unit of account between sites.${
          allowances.length === 0 ? ' You have no spending limit at this site.' : ''
        }`}
      >
        {hasUsage && (
          <CsvButton onClick={() => saveCsv(reportCsv(spent), `usage-${who.user}.csv`)} />
        )}
      </PageHeader>
      <Stats>
        {allowances.slice(0, allowancesShown).map((row) => (
          <Remaining key={row.project} row={row} />
        ))}
        <MoneyStat label="Spent this month" amount={spentNow} note={`${month}, in UTC`} />
        <MoneyStat label="Reserved" amount={totalAmount(held)} note="For unfinished jobs" />
        <MoneyStat
          label="Cost of failed tasks"
          amount={lost}
          note="Estimate for the last 30 days"
        />
      </Stats>
      {days.some(({ amount }) => amount !== '0') && (
        <Card title="Daily cost">
          <DayBars days={days} />
        </Card>
      )}
      {allowances.length > 0 && (
        <Card title="Allocations" flush>
          <Table
            label="allocations"
            columns={allowanceColumns}
            rows={allowances}
            keyOf={({ project }) => project ?? ''}
          />
        </Card>
      )}
      {lostBy.length > 0 && (
        <Card
          title="Cost of failed tasks"
          subtitle="The jobs with the highest cost in the last 30 days"
          flush
        >
          <Table
            label="jobs with failed tasks"
            columns={lostColumns}
            rows={lostBy}
            keyOf={({ job }) => job}
          />
        </Card>
      )}
      {dearest.length > 0 && (
        <Card title="Most expensive jobs" flush>
          <Table
            label="most expensive jobs"
            columns={jobColumns}
            rows={dearest}
            keyOf={({ job }) => job}
          />
        </Card>
      )}
      {hasUsage ? (
        <>
          <Card title="By project" flush>
            <Table
              label="by project"
              columns={projectColumns(projects)}
              rows={projects}
              keyOf={({ project }) => project}
            />
          </Card>
          <Card
            title="By month"
            actions={<a href={linkTo('reports', { by: 'month,project' })}>All months</a>}
            flush
          >
            <Table
              label="by month"
              columns={monthColumns(spent)}
              rows={monthsOf(spent)}
              keyOf={(row) => row.month}
            />
          </Card>
        </>
      ) : (
        <Empty
          title="No usage yet"
          icon="chart"
          action={
            <LinkButton kind="primary" href={linkTo('submit')}>
              Submit job
            </LinkButton>
          }
        >
          The usage and cost of your jobs appear here when their tasks finish.
        </Empty>
      )}
      <CommandFooter line="gridnode account" />
    </>
  )
}

function Remaining({ row }: { row: AllowanceRow }): Rendered {
  const { project, left, spent, gets } = row
  const source = project === undefined ? '' : ` in ${plain(project)}`
  return (
    <MoneyStat
      label={`${left === undefined ? 'Spent' : 'Remaining'}${source}`}
      amount={left ?? spent}
      tone={left === '0' ? 'bad' : undefined}
      note={
        <>
          Of {hundredths(gets)} cr, until <span class="whole">{lastDay(row.untilEpochMs)}</span>
        </>
      }
    />
  )
}

/** What happens to jobs when an allowance is exhausted. */
const exhaustedLabels = {
  stop: 'Jobs wait',
  slow: 'Lowest priority',
  warn: 'Warning only',
} as const

const amountOf = (amount: string | undefined): Rendered | string =>
  amount === undefined ? '–' : <Money amount={amount} />

const exhaustedText = ({ beyond, of }: AllowanceRow): string =>
  of === undefined ? exhaustedLabels[beyond] : 'Requests more'

const allowanceColumns: readonly Column<AllowanceRow>[] = [
  { title: 'Source', cell: ({ project }) => <b>{plain(project ?? 'Personal allocation')}</b> },
  { title: 'Limit (cr)', number: true, cell: ({ gets }) => amountOf(gets) },
  { title: 'Period', cell: ({ of, period }) => (of === undefined ? period : '–') },
  { title: 'Spent (cr)', number: true, cell: ({ spent }) => amountOf(spent) },
  { title: 'Reserved (cr)', number: true, cell: ({ held }) => amountOf(held) },
  { title: 'Remaining (cr)', number: true, cell: ({ left }) => amountOf(left) },
  { title: 'Until', cell: ({ untilEpochMs }) => lastDay(untilEpochMs) },
  { title: 'When exhausted', cell: exhaustedText },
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
      held: totalAmount(held.filter((one) => isSameProject(one.project, project))),
      thisMonth: totalAmount(own.filter(({ of }) => of[0] === month)),
      total: totalAmount(own),
    }
  })
}

const projectColumns = (rows: readonly ProjectRow[]): readonly Column<ProjectRow>[] => [
  { title: 'Project', cell: ({ project }) => plain(project) || '(none)' },
  { title: 'Reserved (cr)', number: true, cell: ({ held }) => amountOf(held) },
  { title: 'Spent this month (cr)', number: true, cell: ({ thisMonth }) => amountOf(thisMonth) },
  { title: 'Last 12 months (cr)', number: true, cell: ({ total }) => amountOf(total) },
  {
    title: 'Share',
    cell: ({ total }) => <AmountBar amount={total} of={rows.map((row) => row.total)} />,
  },
]

interface MonthRow {
  readonly month: string
  readonly tasks: number
  readonly amount: string
  readonly failed: number
}

function monthsOf({ rows }: ReportResponse): readonly MonthRow[] {
  const months = Map.groupBy(rows, ({ of }) => of[0]!)
  return [...months]
    .map(([month, own]) => ({
      month,
      tasks: own.reduce((sum, { tasks }) => sum + tasks, 0),
      amount: totalAmount(own),
      failed: own.reduce((sum, { failed }) => sum + failed, 0),
    }))
    .toReversed()
}

function monthColumns(spent: ReportResponse): readonly Column<MonthRow>[] {
  const amounts = monthsOf(spent).map(({ amount }) => amount)
  return [
    { title: 'Month', cell: ({ month }) => month },
    { title: 'Tasks', number: true, cell: ({ tasks }) => grouped(tasks) },
    { title: 'Failed', number: true, cell: ({ failed }) => grouped(failed) },
    { title: 'Spent (cr)', number: true, cell: ({ amount }) => amountOf(amount) },
    {
      title: 'Share',
      cell: ({ amount }) => <AmountBar amount={amount} of={amounts} />,
    },
  ]
}

const jobLink = ({ job, name }: { readonly job: string; readonly name: string }): Rendered => (
  <>
    <JobLink job={job} name={name} /> <span class="id">{job.slice(0, 4)}</span>
  </>
)

const lostColumns: readonly Column<LostRow>[] = [
  { title: 'Job', cell: jobLink },
  { title: 'Cost (cr)', number: true, cell: ({ lost }) => amountOf(lost) },
  {
    title: 'Failed tasks',
    number: true,
    cell: ({ failed, tasks }) => `${grouped(failed)} of ${grouped(tasks)}`,
  },
  {
    title: 'Reason',
    wide: true,
    // The job's note describes its progress, not why tasks failed.
    cell: ({ cause, note }) =>
      message(cause ?? (note === undefined ? 'The job was purged' : 'Not recorded')),
  },
]

const jobColumns: readonly Column<JobSummary>[] = [
  { title: 'Job', cell: jobLink },
  { title: 'Spent (cr)', number: true, cell: ({ spent }) => amountOf(spent) },
  {
    title: 'Age',
    number: true,
    cell: ({ submittedEpochMs }) => <Ago at={submittedEpochMs} />,
  },
  { title: 'State', cell: (job) => <StateBadge state={job.state} /> },
]
