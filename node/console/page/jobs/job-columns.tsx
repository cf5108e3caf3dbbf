// The columns of the list of jobs, of which a person chooses.

import { useState } from 'preact/hooks'
import type { JobSummary } from '../../../http/api/jobs.ts'
import { Ago, JobState, Money, type Column } from '../shared/components.tsx'
import { plain } from '../shared/format.ts'
import type { Inside, Shown } from '../shared/html.ts'
import { choiceOf, choose, isExact } from '../shared/preferences.ts'
import { linkTo } from '../shared/route.ts'
import { TaskBar } from './task-bar.tsx'

// Stored preferences contain this name and the column titles, so neither may change.
const setting = 'job columns'

const first: Column<JobSummary> = {
  title: 'job',
  sort: 'name',
  cell: ({ job, name }) => (
    <>
      <a class="name" href={linkTo(`jobs/${job}`)}>
        {plain(name) || job.slice(0, 4)}
      </a>{' '}
      <span class="id">{job.slice(0, 4)}</span>
    </>
  ),
}
const others: readonly Column<JobSummary>[] = [
  { title: 'user', sort: 'user', cell: ({ user }) => plain(user) },
  {
    title: 'state',
    wide: true,
    cell: (job) => (
      <>
        <JobState job={job} /> {next(job)}
      </>
    ),
  },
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
const usual = 'state,tasks,cost,age,where'

/** Where one learns more of what is wrong: the output of what failed, or why tasks wait. */
function next({ job, name, state, tasks, isOthers }: JobSummary): Inside {
  const waits = state !== 'held' && state !== 'cancelled' && tasks.waiting > 0
  const [word, to] =
    tasks.failed > 0 && !isOthers
      ? (['log', linkTo(`jobs/${job}/log`, { stream: 'stderr' })] as const)
      : waits || state === 'expired'
        ? (['why', linkTo(`jobs/${job}/why`)] as const)
        : []
  return (
    word !== undefined && (
      <a href={to} aria-label={`${word} of ${plain(name) || job.slice(0, 4)}`}>
        {word}
      </a>
    )
  )
}

/** The columns to show, and what chooses them. */
export function useColumns(hasUsers: boolean): readonly [readonly Column<JobSummary>[], Shown] {
  const [kept, keep] = useState(choiceOf(setting) || usual)
  const titles = kept.split(',')
  const turn = (title: string): void => {
    const left = titles.includes(title) ? titles.filter((one) => one !== title) : [...titles, title]
    choose(setting, left.join(','))
    keep(left.join(','))
  }
  const shown = others.filter(
    ({ title }) => titles.includes(title) || (title === 'user' && hasUsers),
  )
  return [
    [first, ...shown],
    <details class="columns">
      <summary>columns</summary>
      {others.map(({ title }) => (
        <label key={title}>
          <input type="checkbox" checked={titles.includes(title)} onChange={() => turn(title)} />{' '}
          {title}
        </label>
      ))}
    </details>,
  ]
}

/** One of them, because their names are long; all for those who point at it or ask. */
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
