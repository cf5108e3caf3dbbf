// The page of one job: a summary, and tabs for its tasks, placement, log, results, cost, script and
// history.

import type { JobDetail } from '../../../http/api/jobs.ts'
import { Ago, Command, JobState, ReadOut, Refusal } from '../shared/components.tsx'
import { age, clockText, noteText, plain } from '../shared/format.ts'
import type { Shown } from '../shared/html.ts'
import { later } from '../shared/lazy-page.tsx'
import { useResponse } from '../shared/live.ts'
import { linkTo, type PageRoute } from '../shared/route.ts'
import { jobCommand } from './commands.ts'
import { JobCost } from './job-cost.tsx'
import { JobTasks } from './job-tasks.tsx'

const JobActions = later('JobActions', () => import('./job-actions.tsx'))
const JobHistory = later('JobHistory', () => import('./job-history.tsx'))
const Log = later('Log', () => import('./log/log-page.tsx'))
const Results = later('Results', () => import('./results-page.tsx'))
const NotifyOnEnd = later('NotifyOnEnd', () => import('./notify-button.tsx'))
const Why = later('Why', () => import('./placement-page.tsx'))

function Script({ job }: { job: JobDetail }): Shown {
  return (
    <pre class="text" tabIndex={0} aria-label="script">
      {plain(job.script)}
    </pre>
  )
}

/** Tabs by route segment. The first tab has none. */
const tabs: Readonly<
  Record<string, (props: { job: JobDetail; query: PageRoute['query'] }) => Shown>
> = {
  '': JobTasks,
  why: Why,
  log: Log,
  results: Results,
  money: JobCost,
  script: Script,
  acts: JobHistory,
}

const labels: Readonly<Record<string, string>> = {
  '': 'tasks',
  why: 'placement',
  money: 'cost',
  acts: 'history',
}

/** Tabs that are hidden for other users' jobs, unless the site exposes their contents. */
const privateTabs: readonly string[] = ['log', 'results', 'script', 'acts']

export function JobView({
  place: {
    words: [, id = '', requested = ''],
    query,
  },
}: {
  place: PageRoute
}): Shown {
  const { value: job, error } = useResponse<JobDetail>(`v1/jobs/${id}`)
  if (error)
    return (
      <>
        <h1>Job {id}</h1>
        <Refusal error={error} />
      </>
    )
  if (!job) return <h1>Job {id}</h1>
  const shown = Object.keys(tabs).filter(
    (name) =>
      (!job.isSummary || !privateTabs.includes(name)) &&
      (name !== 'acts' || job.asked !== undefined),
  )
  const tab = shown.includes(requested) ? requested : ''
  const Tab = tabs[tab] ?? JobTasks
  const short = job.job.slice(0, 4)
  return (
    <>
      <header class="job">
        <h1>
          {plain(job.name) || short} <span class="id">{job.job}</span>
        </h1>
        <p class="facts">
          {plain(job.user)} · submitted {clockText(job.submittedEpochMs)},{' '}
          {age(job.submittedEpochMs)} ago
          {job.endedEpochMs !== undefined && (
            <>
              {' '}
              · elapsed <Ago at={job.submittedEpochMs} until={job.endedEpochMs} />
            </>
          )}
          {!job.isOthers && (
            <>
              {' '}
              · <a href={linkTo('submit', { again: job.job })}>resubmit</a>
            </>
          )}
        </p>
        <p class="sentence">
          <JobState job={job} />
        </p>
        <ReadOut text={`${job.state}: ${noteText(job)}`} />
        {job.endedEpochMs === undefined && (
          <>
            <JobActions job={job} />
            <NotifyOnEnd key={job.job} job={job} />
          </>
        )}
      </header>
      <nav class="tabs" aria-label="job details">
        {shown.map((name) => (
          <a
            href={linkTo(name === '' ? `jobs/${job.job}` : `jobs/${job.job}/${name}`, {
              stream: name === 'log' && job.tasks.failed > 0 ? 'both' : '',
            })}
            aria-current={name === tab ? 'page' : undefined}
          >
            {labels[name] ?? name}
          </a>
        ))}
      </nav>
      <Tab job={job} query={query} />
      <div class="foot">
        <Command line={jobCommand(job, tab, query)} />
      </div>
    </>
  )
}
