// The selectable columns of the job list.

import { useState } from 'preact/hooks'
import type { JobSummary } from '../../../../protocol/api/jobs.ts'
import { Ago, JobLink, Money, type Column } from '../shared/components.tsx'
import { briefId, capitalized, jobName, plain } from '../shared/format.ts'
import type { Inside, Rendered } from '../shared/html.ts'
import { isExact, preferenceOf, setPreference } from '../shared/preferences.ts'
import { linkTo } from '../shared/route.ts'
import { JobBadge, KindBadge } from './job-badge.tsx'
import { reasonText } from './job-state.ts'
import { TaskBar } from './task-bar.tsx'

// Stored preferences contain this name and the column titles, so neither may change. `labels`
// overrides the displayed titles.
const setting = 'job columns'

const first: Column<JobSummary> = {
  title: 'Job',
  sort: 'name',
  cell: (job) => (
    <>
      <JobLink job={job.job} name={job.name} /> <span class="id">{briefId(job)}</span>{' '}
      <KindBadge job={job} />
    </>
  ),
}
/** Follows the state column, and is selected with it. */
const reason: Column<JobSummary> = {
  title: 'Reason',
  wide: true,
  cell: (job) => {
    const [text, link] = [reasonText(job), detailsLink(job)]
    return link ? (
      <>
        {text && `${text} · `}
        {link}
      </>
    ) : (
      text || undefined
    )
  },
}
const others: readonly Column<JobSummary>[] = [
  { title: 'user', sort: 'user', cell: ({ user }) => plain(user) },
  { title: 'state', cell: (job) => <JobBadge job={job} /> },
  {
    title: 'tasks',
    sort: 'tasks',
    isDescending: true,
    cell: ({ tasks }) => <TaskBar tasks={tasks} />,
  },
  {
    title: 'cost',
    sort: 'cost',
    number: true,
    isDescending: true,
    cell: ({ spent }) => <Money amount={spent} />,
  },
  { title: 'held', number: true, cell: ({ held }) => <Money amount={held} /> },
  {
    title: 'age',
    sort: 'age',
    number: true,
    cell: ({ submittedEpochMs }) => <Ago at={submittedEpochMs} />,
  },
  {
    title: 'took',
    number: true,
    cell: ({ submittedEpochMs, endedEpochMs }) =>
      endedEpochMs && <Ago at={submittedEpochMs} until={endedEpochMs} />,
  },
  { title: 'queue', cell: ({ queue = '' }) => queue },
  { title: 'project', cell: ({ project = '' }) => project },
  { title: 'where', cell: ({ sites }) => sitesText(sites) },
]
const defaultColumns = 'state,tasks,cost,age,where'
const labels: Readonly<Record<string, string>> = {
  cost: 'cost (cr)',
  held: 'reserved (cr)',
  took: 'elapsed',
  where: 'sites',
}
const labelOf = (title: string): string => capitalized(labels[title] ?? title)

/**
 * Links to the details of a problem: the log of a failed task, or the reason why tasks are pending.
 */
function detailsLink({ job, name, state, tasks, isOthers }: JobSummary): Inside {
  const waits = state !== 'held' && state !== 'cancelled' && tasks.waiting > 0
  const [label, to] =
    tasks.failed > 0 && !isOthers
      ? (['Log', linkTo(`jobs/${job}/log`, { stream: 'stderr' })] as const)
      : waits || state === 'expired'
        ? (['Placement', linkTo(`jobs/${job}/why`)] as const)
        : []
  return (
    label !== undefined && (
      <a href={to} aria-label={`${label} of ${jobName({ job, name })}`}>
        {label}
      </a>
    )
  )
}

/** Returns the selected columns and the column selector. */
export function useColumns(hasUsers: boolean): readonly [readonly Column<JobSummary>[], Rendered] {
  const [stored, setStored] = useState(preferenceOf(setting) || defaultColumns)
  const titles = stored.split(',')
  const toggle = (title: string): void => {
    const left = titles.includes(title) ? titles.filter((one) => one !== title) : [...titles, title]
    setPreference(setting, left.join(','))
    setStored(left.join(','))
  }
  const shown = others.filter(
    ({ title }) => titles.includes(title) || (title === 'user' && hasUsers),
  )
  return [
    [
      first,
      ...shown.flatMap((column) => [
        { ...column, title: labelOf(column.title) },
        ...(column.title === 'state' ? [reason] : []),
      ]),
    ],
    <details class="columns">
      <summary>Columns</summary>
      {others.map(({ title }) => (
        <label key={title}>
          <input type="checkbox" checked={titles.includes(title)} onChange={() => toggle(title)} />{' '}
          {labelOf(title)}
        </label>
      ))}
    </details>,
  ]
}

/**
 * Shows only the first site, because names are long. The tooltip and the exact values setting show
 * all.
 */
function sitesText(sites: readonly string[]): Inside {
  const [first = '', ...others] = sites
  if (isExact()) return sites.map((site) => <span class="block">{site}</span>)
  return others.length === 0 ? (
    first
  ) : (
    <span title={sites.join(', ')}>
      {first} +{others.length}
    </span>
  )
}
