// The page of one job: a summary, and tabs for its tasks, placement, log, results, cost, script and
// history.

import type { JobDetail } from '../../../../protocol/api/jobs.ts'
import { CommandFooter } from '../shared/components.tsx'
import { LinkButton } from '../shared/controls.tsx'
import { plain } from '../shared/format.ts'
import type { Rendered } from '../shared/html.ts'
import { Card, PageHeader, Tabs } from '../shared/layout.tsx'
import { later } from '../shared/lazy-page.tsx'
import { useResponse } from '../shared/live.ts'
import { linkTo, type PageRoute } from '../shared/route.ts'
import { Empty, Pending } from '../shared/status.tsx'
import { jobCommand } from './commands.ts'
import { JobCost } from './job-cost.tsx'
import { JobHeader } from './job-header.tsx'
import { JobTasks } from './job-tasks.tsx'

const JobHistory = later('JobHistory', () => import('./job-history.tsx'))
const Log = later('Log', () => import('./log/log-page.tsx'))
const Results = later('Results', () => import('./results/results-page.tsx'))
const Why = later('Why', () => import('./placement/placement-page.tsx'))

function Script({ job }: { job: JobDetail }): Rendered {
  return (
    <>
      {job.argsText !== undefined && (
        <Card title="Arguments" flush>
          <pre class="text">{plain(job.argsText)}</pre>
        </Card>
      )}
      <Card title="Script" flush>
        <pre class="text" tabIndex={0} aria-label="script">
          {plain(job.script)}
        </pre>
      </Card>
    </>
  )
}

type TabProps = { job: JobDetail; query: PageRoute['query'] }

/** Tabs by route segment. The first tab has none. */
const tabs: Readonly<Record<string, readonly [title: string, (props: TabProps) => Rendered]>> = {
  '': ['Tasks', JobTasks],
  why: ['Placement', Why],
  log: ['Log', Log],
  results: ['Results', Results],
  money: ['Cost', JobCost],
  script: ['Script', Script],
  acts: ['History', JobHistory],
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
}): Rendered {
  const { value: job, error } = useResponse('GET /v1/jobs/:id', { id })
  if (error?.code === 'not_found') {
    return (
      <>
        <PageHeader title={`Job ${id}`} />
        <Empty
          title="Job not found"
          icon="search"
          action={<LinkButton href="#/jobs">Show jobs</LinkButton>}
        >
          Check the ID. The job may also have been purged, or belong to another user or site.
        </Empty>
      </>
    )
  }
  if (!job) return <Pending title={`Job ${id}`} error={error} />
  const shown = Object.keys(tabs).filter((name) => !job.isSummary || !privateTabs.includes(name))
  const tab = shown.includes(requested) ? requested : ''
  const [, Tab] = tabs[tab]!
  return (
    <>
      <JobHeader key={job.job} job={job} tab={tab} />
      <Tabs
        label="job details"
        tabs={shown.map((name) => ({
          href: linkTo(name === '' ? `jobs/${job.job}` : `jobs/${job.job}/${name}`, {
            stream: name === 'log' && job.tasks.failed > 0 ? 'both' : '',
          }),
          title: tabs[name]![0],
          isCurrent: name === tab,
        }))}
      />
      <Tab job={job} query={query} />
      <CommandFooter line={jobCommand(job, tab, query)} />
    </>
  )
}
