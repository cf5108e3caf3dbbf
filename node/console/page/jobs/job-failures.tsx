// Shows why a job's tasks failed: one row per cause, with its tasks and an example.

import { useState } from 'preact/hooks'
import type { FailureGroup, JobDetail } from '../../../../protocol/api/jobs.ts'
import { shortRanges } from '../../../../protocol/base/ranges.ts'
import { exitCodeAdvice } from '../../../../protocol/rules/jobs/task-reason.ts'
import { Refusal } from '../shared/components.tsx'
import { Button, LinkButton } from '../shared/controls.tsx'
import { plain, plural } from '../shared/format.ts'
import type { Rendered } from '../shared/html.ts'
import { linkTo } from '../shared/route.ts'
import type { Refused } from '../shared/session.ts'
import { Banner } from '../shared/status.tsx'
import { resubmitOffers } from './resubmit-offers.ts'
import { resubmit } from './resubmit.ts'
import { describeTask, inFormTerms } from './task-text.ts'

const rangesShownMax = 24
/** Keeps the address of a selection within the limits of proxies. */
const rangesLinkedMax = 1_000

export function JobFailures({ job }: { job: JobDetail }): Rendered | null {
  const { failures = [], failuresOther: other, failuresUnread: unread } = job
  if (failures.length === 0) return null
  return (
    <Banner tone="bad">
      {failures.map((group) => (
        <Failure key={group.first.task} job={job} group={group} isOnly={failures.length === 1} />
      ))}
      {other && (
        <div class="failure">
          <span>
            {plural(other.count, 'task')} (<TasksLink job={job} tasks={other.tasks} />) failed with{' '}
            {plural(other.causes, 'other cause')}.
          </span>
        </div>
      )}
      {unread && (
        <div class="failure">
          <span>
            Not examined: {plural(unread.count, 'more failed task')}, whose causes may differ.
            Continue with tasks <TasksLink job={job} tasks={unread.next} />.
          </span>
        </div>
      )}
    </Banner>
  )
}

function TasksLink({ job, tasks }: { job: JobDetail; tasks: string }): Rendered {
  const linked = shortRanges(tasks, rangesLinkedMax).replace(',…', '')
  // The selected tasks are listed below the task map, which may be off the screen.
  const reveal = (): void => document.querySelector('.counts-line')?.scrollIntoView()
  return (
    <a href={linkTo(`jobs/${job.job}`, { tasks: linked })} onClick={reveal}>
      {shortRanges(tasks, rangesShownMax)}
    </a>
  )
}

/** @param isOnly there is no other cause, which leaves space for the end of the log */
function Failure({
  job,
  group,
  isOnly,
}: {
  job: JobDetail
  group: FailureGroup
  isOnly: boolean
}): Rendered {
  const { tasks, count, first, tail } = group
  const [error, setError] = useState<Refused>()
  const isArray = job.tasks.total > 1
  const who = !isArray ? (
    'Failed'
  ) : count === 1 ? (
    `Task ${first.task} failed`
  ) : (
    <>
      {plural(count, 'task')} (<TasksLink job={job} tasks={tasks} />) failed
    </>
  )
  const advice = first.reason === 'exit_code' ? exitCodeAdvice(first.exitCode) : undefined
  const quoted = isOnly && tail ? tail.lines.join('\n') : ''
  const label = `End of ${tail?.stream}${isArray ? ` of task ${first.task}` : ''}`
  const log = linkTo(`jobs/${job.job}/log`, { task: isArray ? first.task : '', stream: 'both' })
  // The page header has the first offer.
  const remedy = resubmitOffers(job)
    .slice(1)
    .find(({ kind }) => kind === first.reason)
  return (
    <section class="failure">
      <div>
        <b>
          {who}: {describeTask(first, job.memoryMib)}
        </b>
        {first.message && !quoted.includes(first.message) && <samp>{plain(first.message)}</samp>}
        {quoted && (
          <pre tabIndex={0} aria-label={label}>
            {plain(quoted)}
          </pre>
        )}
        {group.isLogMissing && <p>The log is unavailable.</p>}
        {advice !== undefined && <p>Hint: {inFormTerms(advice)}.</p>}
        {remedy && !job.isResubmitted && (
          <p>
            <Button small onClick={() => resubmit(job, remedy, setError)}>
              {remedy.label}
            </Button>
          </p>
        )}
        {error && <Refusal error={error} />}
      </div>
      {first.startedEpochMs !== undefined && !group.isLogMissing && (
        <LinkButton small href={log}>
          Log<span class="unseen"> of task {first.task}</span>
        </LinkButton>
      )}
    </section>
  )
}
