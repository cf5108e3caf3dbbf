// The Usage page: a user's spending, allocations and projects, and the usage report.

import type { LostRow, MoneyResponse } from '../../../../protocol/api/console.ts'
import { type JobSummary } from '../../../../protocol/api/jobs.ts'
import { monthOf } from '../../../../protocol/base/months.ts'
import { Project } from '../admin/project-page.tsx'
import { JobBadge } from '../jobs/job-badge.tsx'
import { Ago, JobLink, Money, MoneyStat, Table, type Column } from '../shared/components.tsx'
import { briefId, grouped, message, totalAmount } from '../shared/format.ts'
import type { Rendered } from '../shared/html.ts'
import { Card, PageHeader, Stats } from '../shared/layout.tsx'
import { useResponse } from '../shared/live.ts'
import { linkTo, type PageProps } from '../shared/route.ts'
import { Pending } from '../shared/status.tsx'
import { Allocations } from './allocations.tsx'
import { DayBars } from './day-bars.tsx'
import { UsageReport } from './usage-report.tsx'

export function Usage({ place, who }: PageProps): Rendered {
  const name = place.query.get('name')
  return name ? (
    <Project key={name} name={name} isAdmin={who.isAdmin} />
  ) : (
    <AllUsage place={place} who={who} />
  )
}

function AllUsage({ place, who }: PageProps): Rendered {
  const month = monthOf(Date.now())
  const { value, error } = useResponse('GET /v1/view/money')
  const projects = useResponse('GET /v1/projects')
  const spent = useResponse('GET /v1/report', {
    query: { from: month, until: month, by: 'month', user: who.user },
  })
  if (!value || !spent.value || !projects.value) {
    return <Pending title="Usage" error={error ?? spent.error ?? projects.error} />
  }
  const { allowances, held, lost } = value
  // A member's remaining credit also depends on the project's limit per user.
  const rows = projects.value.map((row) => {
    const allowance = allowances.find(({ project }) => project === row.project)
    return allowance && !who.isAdmin ? { ...row, allowance } : row
  })
  return (
    <>
      <PageHeader
        title="Usage"
        subtitle={`What jobs cost, in credits (cr).${
          allowances.length === 0 ? ' You have no spending limit at this site.' : ''
        }`}
      />
      <Stats>
        <MoneyStat label="Spent this month" amount={spent.value.total.amount} note="By your jobs" />
        <MoneyStat label="Reserved" amount={totalAmount(held)} note="For your unfinished jobs" />
        <MoneyStat
          label="Cost of failed tasks"
          amount={lost}
          note="Estimate for your last 30 days"
        />
      </Stats>
      <Allocations
        personal={allowances.find(({ project }) => project === undefined)}
        projects={rows}
        isAdmin={who.isAdmin}
      />
      <UsageReport place={place} who={who} projects={rows.map(({ project }) => project)} />
      <OwnCosts money={value} />
      <p class="note">
        Charges between sites are recorded in signed ledgers.{' '}
        <a href={linkTo('verify')}>Verify the ledgers</a>
      </p>
    </>
  )
}

function OwnCosts({ money: { days, lostBy, dearest } }: { money: MoneyResponse }): Rendered {
  return (
    <>
      {days.some(({ amount }) => amount !== '0') && (
        <Card title="Your daily cost">
          <DayBars days={days} />
        </Card>
      )}
      {lostBy.length > 0 && (
        <Card
          title="Cost of your failed tasks"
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
        <Card title="Your most expensive jobs" flush>
          <Table
            label="most expensive jobs"
            columns={jobColumns}
            rows={dearest}
            keyOf={({ job }) => job}
          />
        </Card>
      )}
    </>
  )
}

const jobLink = ({ name, ...job }: Pick<JobSummary, 'job' | 'number' | 'name'>): Rendered => (
  <>
    <JobLink job={job.job} name={name} /> <span class="id">{briefId(job)}</span>
  </>
)

const lostColumns: readonly Column<LostRow>[] = [
  { title: 'Job', cell: jobLink },
  { title: 'Cost (cr)', number: true, cell: ({ lost }) => <Money amount={lost} /> },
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
  { title: 'Spent (cr)', number: true, cell: ({ spent }) => <Money amount={spent} /> },
  {
    title: 'Age',
    number: true,
    cell: ({ submittedEpochMs }) => <Ago at={submittedEpochMs} />,
  },
  { title: 'State', cell: (job) => <JobBadge job={job} /> },
]
