// A project's page: its allocation, and its spending by user, job and site. Members can open it,
// and administrators can also top it up.

import { hoursText } from '../../../../protocol/accounting/report-csv.ts'
import { usedText } from '../../../../protocol/accounting/report-values.ts'
import {
  reportPeriod,
  spendersOf,
  type Spender,
  type ProjectHomeRow,
  type ProjectHomesResponse,
  type ProjectJobRow,
} from '../../../../protocol/api/relations.ts'
import type { ProjectRow } from '../../../../protocol/api/users.ts'
import { isOver } from '../../../../protocol/rules/jobs/users/term.ts'
import { CommandFooter, JobLink, Money, Table, type Column } from '../shared/components.tsx'
import { Button } from '../shared/controls.tsx'
import { grouped, hundredths, plain } from '../shared/format.ts'
import type { Rendered } from '../shared/html.ts'
import { Card, Details, PageHeader } from '../shared/layout.tsx'
import { useResponse } from '../shared/live.ts'
import { linkTo } from '../shared/route.ts'
import { commandWord } from '../shared/shell-quote.ts'
import { Empty, Pending } from '../shared/status.tsx'
import { useActions, type Ask } from './actions.tsx'
import { AllowanceStats, topUp } from './allowance.tsx'

const spendersShown = 100
/** Ranking the jobs is too expensive to repeat whenever a job changes. */
const pollIntervalMs = 60_000

/** Only a project's authority can add to its allocation. */
export function TopUpButton({
  row: { project, allowance },
  ask,
  small,
}: {
  row: Pick<ProjectRow, 'project' | 'allowance'>
  ask: Ask
  small?: boolean
}): Rendered | null {
  if (!allowance || allowance.of !== undefined || isOver(allowance.term?.state)) return null
  return (
    <Button
      small={small}
      kind={small ? 'secondary' : 'primary'}
      onClick={() => ask(topUp('project', project, allowance))}
    >
      Top up…
    </Button>
  )
}

export function ConfigNote(): Rendered {
  return (
    <p class="note">
      Projects, their members and allocations are set with <code>gridnode billing allocation</code>,
      or in <code>gridnode.toml</code>, in <code>[project.NAME]</code>. After editing the file,
      reload it on <a href={linkTo('site')}>This site</a>.
    </p>
  )
}

export function Project({ name, isAdmin }: { name: string; isAdmin: boolean }): Rendered {
  const { value, error } = useResponse('GET /v1/projects', { query: { name } })
  const spending = useResponse('GET /v1/projects/homes', {
    query: { name },
    everyMs: pollIntervalMs,
  })
  const [ask, outcome] = useActions()
  const [row] = value ?? []
  if (!row || !spending.value)
    return <Pending title={plain(name)} error={error ?? spending.error} />
  const { project, allowance, members = [], each } = row
  return (
    <>
      <PageHeader title={project} back={{ href: linkTo('money'), label: 'Usage' }}>
        {isAdmin && <TopUpButton row={row} ask={ask} />}
      </PageHeader>
      {outcome}
      {allowance && <AllowanceStats row={allowance} />}
      <div class="grid with-aside">
        <div>
          <Spending project={project} spending={spending.value} />
        </div>
        <Card title="Settings">
          <Details
            rows={[
              [
                'Members',
                plain(members.join(', ')) ||
                  (spending.value.onlyUser ? 'Hidden by this site' : 'None at this site'),
              ],
              !allowance && ['Allocation', 'No limit'],
              each !== undefined && ['Limit per member', `${hundredths(each)} cr`],
              ['Managed by', allowance?.of],
            ]}
          />
          {isAdmin && <ConfigNote />}
        </Card>
      </div>
      <CommandFooter line={`gridnode billing project ${commandWord(project)}`} />
    </>
  )
}

const spenderColumns: readonly Column<Spender>[] = [
  { title: 'User', wide: true, cell: ({ user }) => plain(user) },
  { title: 'Jobs', number: true, cell: ({ usage }) => (usage ? grouped(usage.jobs) : '-') },
  {
    title: 'Core-hours',
    number: true,
    cell: ({ usage }) => (usage ? hoursText(usage.coreSeconds, 2) : '-'),
  },
  { title: 'CPU used', number: true, cell: ({ usage }) => (usage ? usedText(usage) : '-') },
  { title: 'Cost (cr)', number: true, cell: ({ spent }) => <Money amount={spent} /> },
]

const refundColumn: Column<Spender> = {
  title: 'Refunded (cr)',
  number: true,
  cell: ({ usage }) => <Money amount={usage?.refunded ?? '0'} />,
}

const jobColumns: readonly Column<ProjectJobRow>[] = [
  { title: 'Job', wide: true, cell: JobLink },
  { title: 'User', cell: ({ user }) => plain(user) },
  { title: 'Core-hours', number: true, cell: ({ coreSeconds }) => hoursText(coreSeconds, 2) },
  { title: 'CPU used', number: true, cell: usedText },
  { title: 'Cost (cr)', number: true, cell: ({ amount }) => <Money amount={amount} /> },
]

const homeColumns: readonly Column<ProjectHomeRow>[] = [
  { title: 'Site', wide: true, cell: ({ home }) => home },
  {
    title: 'Granted (cr)',
    number: true,
    cell: ({ granted }) => granted && <Money amount={granted} />,
  },
  {
    title: 'Spent (cr)',
    number: true,
    cell: ({ spent }) => (spent === undefined ? 'not reported' : <Money amount={spent} />),
  },
]

function Spending({
  project,
  spending,
}: {
  project: string
  spending: ProjectHomesResponse
}): Rendered {
  const { homes, onlyUser } = spending
  const period = reportPeriod(spending).replace('..', ' to ')
  const spenders = spendersOf(spending)
  const hasRefunds = spenders.some(({ usage }) => usage?.refunded)
  const { jobs } = spending.usage
  const allJobs = linkTo('reports', { project, period: reportPeriod(spending), by: 'user,job' })
  return (
    <>
      <Card
        title="Spending by user"
        subtitle={onlyUser ? `${period}. This site hides the spending of other users.` : period}
        actions={<a href={linkTo('reports', { project, by: 'month,user' })}>All months</a>}
        flush
      >
        {spenders.length === 0 ? (
          <Empty title="No spending in this period" icon="chart">
            Members charge a job to the project by naming it when they submit.
          </Empty>
        ) : (
          <Table
            label="spending by user"
            columns={hasRefunds ? [...spenderColumns, refundColumn] : spenderColumns}
            rows={spenders.slice(0, spendersShown)}
            keyOf={({ user }) => user}
          />
        )}
        {spenders.length > spendersShown && (
          <p class="note">Only the top {spendersShown} users are listed.</p>
        )}
      </Card>
      {jobs?.length !== 0 && (
        <Card
          title="Most expensive jobs"
          subtitle="CPU used is the share of the allocated core time in which the cores were busy."
          actions={<a href={allJobs}>All jobs</a>}
          flush
        >
          {jobs ? (
            <Table
              label="most expensive jobs"
              columns={jobColumns}
              rows={jobs}
              keyOf={({ job }) => job}
            />
          ) : (
            <Empty title="Too many jobs to rank here" icon="list">
              Select All jobs for a report, or All months and then a user.
            </Empty>
          )}
        </Card>
      )}
      {homes.length > 1 && (
        <Card title="Spending by site" subtitle={period} flush>
          <Table
            label="spending by site"
            columns={homeColumns}
            rows={homes}
            keyOf={({ home }) => home}
          />
        </Card>
      )}
    </>
  )
}
