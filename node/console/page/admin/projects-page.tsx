// The Projects page. An administrator sees all projects with their members and spending, and can
// top them up. Other users see the allowances of their own projects.

import type { ProjectHomeRow, ProjectHomesResponse } from '../../../../protocol/api/relations.ts'
import type { ProjectRow } from '../../../../protocol/api/users.ts'
import { CommandFooter, Money, Table, type Column } from '../shared/components.tsx'
import { Button } from '../shared/controls.tsx'
import { hundredths, plain } from '../shared/format.ts'
import type { Rendered } from '../shared/html.ts'
import { Card, Details, PageHeader } from '../shared/layout.tsx'
import { useResponse } from '../shared/live.ts'
import { linkTo, type PageProps } from '../shared/route.ts'
import { Empty, Pending } from '../shared/status.tsx'
import { useActions, type Ask } from './actions.tsx'
import { AllowanceBar, AllowanceStats, topUp } from './allowance.tsx'

const membersShown = 5
const spendersShown = 100

export function Projects({ place: { query }, who }: PageProps): Rendered {
  if (!who.isAdmin) return <OwnProjects />
  const name = query.get('name')
  return name ? <Project key={name} name={name} /> : <AllProjects />
}

type Funded = Pick<ProjectRow, 'project' | 'allowance'>

const allowanceColumns: readonly Column<Funded>[] = [
  {
    title: 'Allocation',
    wide: true,
    cell: ({ project, allowance }) => <AllowanceBar name={project} row={allowance} />,
  },
  {
    title: 'Remaining (cr)',
    number: true,
    cell: ({ allowance }) => allowance?.left !== undefined && <Money amount={allowance.left} />,
  },
]

const keyOf = ({ project }: Funded): string => project

function OwnProjects(): Rendered {
  const { value, error } = useResponse('GET /v1/view/account')
  if (!value) return <Pending title="Projects" error={error} />
  const rows = (value.projects ?? []).map((project): Funded => {
    const allowance = value.allowances.find((one) => one.project === project)
    return { project, ...(allowance && { allowance }) }
  })
  const name = { title: 'Project', cell: ({ project }: Funded) => <b>{project}</b> }
  return (
    <>
      <PageHeader title="Projects" subtitle="The projects to which you can charge jobs." />
      {rows.length === 0 ? (
        <Empty title="You are not a member of any project" icon="card">
          The site’s administrator can add you to one. You can submit jobs without a project.
        </Empty>
      ) : (
        <Table
          label="your projects"
          columns={[name, ...allowanceColumns]}
          rows={rows}
          keyOf={keyOf}
        />
      )}
      <CommandFooter line="gridnode account" />
    </>
  )
}

/** Only a project's authority can add to its allowance. */
function TopUpButton({
  row: { project, allowance },
  ask,
  small,
}: {
  row: Funded
  ask: Ask
  small?: boolean
}): Rendered | null {
  if (!allowance || allowance.of !== undefined) return null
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

function ConfigNote(): Rendered {
  return (
    <p class="note">
      Projects, their members and allocations are set in <code>gridnode.toml</code>, in{' '}
      <code>[project.NAME]</code>. Then reload the config on <a href={linkTo('site')}>This site</a>.
    </p>
  )
}

function AllProjects(): Rendered {
  const { value: rows, error } = useResponse('GET /v1/projects')
  const [ask, outcome] = useActions()
  if (!rows) return <Pending title="Projects" error={error} />
  const columns: readonly Column<ProjectRow>[] = [
    {
      title: 'Project',
      cell: ({ project }) => <a href={linkTo('projects', { name: project })}>{project}</a>,
    },
    {
      title: 'Members',
      cell: ({ members = [] }) => (
        <div class="members">
          {plain(members.slice(0, membersShown).join(', '))}
          {members.length > membersShown && ` and ${members.length - membersShown} more`}
        </div>
      ),
    },
    ...allowanceColumns,
    { title: 'Actions', plain: true, cell: (row) => <TopUpButton row={row} ask={ask} small /> },
  ]
  return (
    <>
      <PageHeader
        title="Projects"
        subtitle="Shared allocations to which their members charge jobs."
      />
      {outcome}
      {rows.length === 0 ? (
        <Empty title="No projects are configured" icon="card">
          <ConfigNote />
        </Empty>
      ) : (
        <>
          <Card flush>
            <Table label="projects" columns={columns} rows={rows} keyOf={keyOf} />
          </Card>
          <ConfigNote />
        </>
      )}
      <CommandFooter line="gridnode billing project" />
    </>
  )
}

function Project({ name }: { name: string }): Rendered {
  const { value, error } = useResponse('GET /v1/projects', { query: { name } })
  const spending = useResponse('GET /v1/projects/homes', { query: { name } })
  const [ask, outcome] = useActions()
  const [row] = value ?? []
  if (!row || !spending.value)
    return <Pending title={plain(name)} error={error ?? spending.error} />
  const { project, allowance, members = [], each } = row
  return (
    <>
      <PageHeader title={project} back={{ href: linkTo('projects'), label: 'Projects' }}>
        <TopUpButton row={row} ask={ask} />
      </PageHeader>
      {outcome}
      {allowance && <AllowanceStats row={allowance} />}
      <div class="grid with-aside">
        <div>
          <Spending spending={spending.value} />
        </div>
        <Card title="Settings">
          <Details
            rows={[
              ['Members', plain(members.join(', ')) || 'None at this site'],
              !allowance && ['Allocation', 'No limit'],
              each !== undefined && ['Limit per member', `${hundredths(each)} cr`],
              ['Managed by', allowance?.of],
            ]}
          />
          <ConfigNote />
        </Card>
      </div>
      <CommandFooter line={`gridnode billing project ${project}`} />
    </>
  )
}

type Spender = ProjectHomeRow['users'][number]

const spenderColumns: readonly Column<Spender>[] = [
  { title: 'User', wide: true, cell: ({ user }) => plain(user) },
  { title: 'Spent (cr)', number: true, cell: ({ spent }) => <Money amount={spent} /> },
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

function Spending({ spending: { months, homes } }: { spending: ProjectHomesResponse }): Rendered {
  const period = months.length > 1 ? `${months[0]} to ${months.at(-1)}` : months[0]
  const spenders = homes
    .flatMap(({ home, users, granted }) =>
      users.map(({ user, spent }) => ({
        user: `${user || '(none)'}${granted === undefined ? '' : `@${home}`}`,
        spent,
      })),
    )
    .sort((a, b) => Number(b.spent) - Number(a.spent))
  return (
    <>
      <Card title="Spending by user" subtitle={period} flush>
        {spenders.length === 0 ? (
          <Empty title="No spending in this period" icon="chart">
            Members charge a job to the project by naming it when they submit.
          </Empty>
        ) : (
          <Table
            label="spending by user"
            columns={spenderColumns}
            rows={spenders.slice(0, spendersShown)}
            keyOf={({ user }) => user}
          />
        )}
        {spenders.length > spendersShown && (
          <p class="note">Only the top {spendersShown} users are listed.</p>
        )}
      </Card>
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
