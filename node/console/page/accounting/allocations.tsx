// The allocations on the Usage page: the user's own, and those of the projects that the user may open.

import { useState } from 'preact/hooks'
import { lastDay, type AllowanceRow, type ProjectRow } from '../../../../protocol/api/users.ts'
import { useActions } from '../admin/actions.tsx'
import { AllowanceBar } from '../admin/allowance.tsx'
import { ConfigNote, TopUpButton } from '../admin/project-page.tsx'
import { Money, NameLink, Table, type Column } from '../shared/components.tsx'
import { grouped } from '../shared/format.ts'
import type { Rendered } from '../shared/html.ts'
import { Card } from '../shared/layout.tsx'
import { linkTo } from '../shared/route.ts'

/** The personal allocation has the project ''. */
type Row = Pick<ProjectRow, 'project' | 'allowance'>

const rowsShown = 50

export function Allocations({
  personal,
  projects,
  isAdmin,
}: {
  personal: AllowanceRow | undefined
  projects: readonly Row[]
  isAdmin: boolean
}): Rendered {
  const [ask, outcome] = useActions()
  const rows = personal ? [{ project: '', allowance: personal }, ...projects] : projects
  const [search, setSearch] = useState('')
  const found = rows.filter(({ project }) =>
    project.toLowerCase().includes(search.trim().toLowerCase()),
  )
  const actions: Column<Row> = {
    title: 'Actions',
    plain: true,
    cell: (row) =>
      row.project !== '' && (
        <span class="whole">
          <TopUpButton row={row} ask={ask} small />
        </span>
      ),
  }
  return (
    <>
      {outcome}
      {rows.length > 0 && (
        <Card
          title="Allocations and projects"
          subtitle={
            rows.length > rowsShown
              ? `Showing ${Math.min(rowsShown, found.length)} of ${grouped(rows.length)}.`
              : projects.length > 0 && 'Open a project for its spending by user and job.'
          }
          actions={
            rows.length > rowsShown && (
              <input
                type="search"
                aria-label="Find a project"
                placeholder="Find a project"
                value={search}
                onInput={({ currentTarget }) => setSearch(currentTarget.value)}
              />
            )
          }
          flush
        >
          <Table
            label="allocations and projects"
            columns={isAdmin ? [...columns, actions] : columns}
            rows={found.slice(0, rowsShown)}
            keyOf={({ project }) => project}
          />
        </Card>
      )}
      {isAdmin && <ConfigNote />}
    </>
  )
}

const exhaustedLabels = {
  stop: 'Jobs wait',
  slow: 'Lowest priority',
  warn: 'Warning only',
} as const

const columns: readonly Column<Row>[] = [
  {
    title: 'Project',
    cell: ({ project }) =>
      project === '' ? (
        '(personal)'
      ) : (
        <NameLink href={linkTo('projects', { name: project })} name={project} />
      ),
  },
  {
    title: 'Allocation',
    wide: true,
    cell: ({ project, allowance }) => (
      <AllowanceBar name={project || 'your account'} row={allowance} />
    ),
  },
  {
    title: 'Remaining (cr)',
    number: true,
    cell: ({ allowance }) =>
      allowance?.left === undefined ? '–' : <Money amount={allowance.left} />,
  },
  {
    title: 'Until',
    cell: ({ allowance }) => (allowance ? <span class="whole">{lastDay(allowance)}</span> : '–'),
  },
  {
    title: 'When exhausted',
    cell: ({ allowance }) =>
      !allowance
        ? '–'
        : allowance.of === undefined
          ? exhaustedLabels[allowance.beyond]
          : 'Requests more',
  },
]
