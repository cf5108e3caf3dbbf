// A person's money: what they may still spend, what their jobs hold, what they have spent.

import { lostOf } from '../../../../protocol/accounting/failed-task-cost.ts'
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
import { useAnswer } from '../shared/live.ts'
import { linkTo, withQuery, type PageProps } from '../shared/route.ts'
import { saveCsv } from '../shared/save.ts'
import { AmountBar } from './amount-bar.tsx'
import { DayBars } from './day-bars.tsx'

const monthsShown = 12

export function Money({ who }: PageProps): Shown {
  const month = monthOf(Date.now())
  const { value, error } = useAnswer<MoneyResponse>('v1/view/money')
  const { value: spent } = useAnswer<ReportResponse>(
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
        <h1>Money</h1>
        <Refusal error={error} />
      </>
    )
  if (!value) return <h1>Money</h1>
  const { allowances, held, dearest, days, lost, lostBy } = value
  const isFree = allowances.length === 0
  const heldNow = sumOf(held)
  const projects = spent ? projectsOf(spent, held, month) : []
  const spentNow = sumOf(spent?.rows.filter(({ of: [one] }) => one === month) ?? [])
  const lostText =
    BigInt(lost) > 0n &&
    ` In the last 30 days, about ${hundredths(lost)} cr went to` + ' tasks that failed.'
  return (
    <>
      <h1>Money</h1>
      {allowances.map((row) => (
        <p class="answer">{leftText(row)}</p>
      ))}
      <p class={isFree ? 'answer' : ''}>
        {hundredths(spentNow)} cr spent this month, {hundredths(heldNow)} cr held for jobs that are
        open.{lostText}
        {isFree && ' Nothing limits what you spend here.'}
      </p>
      {days.some(({ amount }) => amount !== '0') && <DayBars days={days} />}
      {allowances.length > 0 && (
        <Table
          label="what pays for your jobs"
          columns={allowanceColumns}
          rows={allowances}
          keyOf={({ project }: AllowanceRow) => project ?? ''}
        />
      )}
      {lostBy.length > 0 && (
        <>
          <h2>Spent for nothing, in 30 days</h2>
          <Table
            label="jobs with tasks that failed"
            columns={lostColumns}
            rows={lostBy}
            keyOf={({ job }: LostRow) => job}
          />
        </>
      )}
      {dearest.length > 0 && (
        <>
          <h2>Dearest jobs</h2>
          <Table
            label="dearest jobs"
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
            onClick={() => saveCsv(reportCsv(spent), `money-${who.user}.csv`)}
          >
            Save as CSV
          </button>
        )}
        <a href={linkTo('reports', { by: 'month,project' })}>all months</a>
        <a href={linkTo('ledger')}>ledger</a>
        <Command words="gridnode account" />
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
      You may still spend {hundredths(row.left)} cr{from} until{' '}
      <span class="whole">{lastDay(row)}</span>.
    </>
  )
}

/** What becomes of jobs when an allowance is spent. */
const then = { stop: 'jobs wait', slow: 'jobs go last', warn: 'only told' } as const

const amountOf = (amount: string | undefined): Shown | string =>
  amount === undefined ? '–' : <Amount amount={amount} />

const thenText = ({ beyond, of }: AllowanceRow): string =>
  of === undefined ? then[beyond] : 'asks for more'

const allowanceColumns: readonly Column<AllowanceRow>[] = [
  { title: 'pays from', cell: ({ project }) => <b>{plain(project ?? 'own allowance')}</b> },
  { title: 'gets', number: true, cell: ({ gets }) => amountOf(gets) },
  { title: 'each', cell: ({ of, period }) => (of === undefined ? period : '–') },
  { title: 'spent', number: true, cell: ({ spent }) => amountOf(spent) },
  { title: 'held', number: true, cell: ({ held }) => amountOf(held) },
  { title: 'left', number: true, cell: ({ left }) => amountOf(left) },
  { title: 'until', cell: lastDay },
  { title: 'when spent', wide: true, cell: thenText },
]

interface ProjectRow {
  readonly project: string
  readonly held: string
  readonly thisMonth: string
  readonly inAll: string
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
      inAll: sumOf(own),
    }
  })
}

const projectColumns = (rows: readonly ProjectRow[]): readonly Column<ProjectRow>[] => [
  { title: 'project', cell: ({ project }) => plain(project) || 'none' },
  { title: 'held now', number: true, cell: ({ held }) => amountOf(held) },
  { title: 'spent this month', number: true, cell: ({ thisMonth }) => amountOf(thisMonth) },
  { title: 'in 12 months', number: true, cell: ({ inAll }) => amountOf(inAll) },
  {
    title: 'share',
    wide: true,
    cell: ({ inAll }) => <AmountBar amount={inAll} of={rows.map((row) => row.inAll)} />,
  },
]

interface MonthRow {
  readonly month: string
  readonly tasks: number
  readonly amount: string
  readonly lost: string
}

const lostIn = (rows: ReportResponse['rows']): string =>
  String(rows.reduce((sum, row) => sum + lostOf({ ...row, amount: BigInt(row.amount) }), 0n))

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
  const most = monthsOf(spent).map(({ amount }) => amount)
  return [
    { title: 'month', cell: ({ month }) => month },
    { title: 'tasks', number: true, cell: ({ tasks }) => grouped(tasks) },
    { title: 'spent', number: true, cell: ({ amount }) => amountOf(amount) },
    { title: 'for failed tasks', number: true, cell: ({ lost }) => amountOf(lost) },
    {
      title: 'share',
      wide: true,
      cell: ({ amount }) => <AmountBar amount={amount} of={most} />,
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
  { title: 'lost', number: true, cell: ({ lost }) => amountOf(lost) },
  { title: 'spent', number: true, cell: ({ spent }) => amountOf(spent) },
  {
    title: 'failed',
    number: true,
    cell: ({ failed, tasks }) => `${grouped(failed)} of ${grouped(tasks)}`,
  },
  {
    title: 'why',
    wide: true,
    cell: ({ cause, note }) => sentence(cause ?? note ?? 'the job is forgotten'),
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
