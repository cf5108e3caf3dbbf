// Shows on a job's first screen what needs attention: why it cannot run, why its tasks failed, with
// the end of their logs, and which files were not returned.

import { useState } from 'preact/hooks'
import type { FailureGroup, JobDetail } from '../../../../protocol/api/jobs.ts'
import { uploadWarnings } from '../../../../protocol/rules/jobs/data/upload-text.ts'
import { exitCodeAdvice } from '../../../../protocol/rules/jobs/task-reason.ts'
import {
  checkpointWarnings,
  unreturnedWarnings,
} from '../../../../protocol/rules/jobs/unreturned-text.ts'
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

const groupsMax = 3
const rangesCharactersMax = 40

export function JobProblems({ job }: { job: JobDetail }): Rendered {
  const obstacle = job.wait?.obstacle
  // Only the reason is reworded, because the rest of a line is a file name.
  const leftBehind = unreturnedWarnings(job).map((line) => line.replace(/: [^:]*$/, inFormTerms))
  return (
    <>
      {obstacle && (
        <Banner tone="warn" title="No known site can run this job">
          It stays pending until a suitable site appears. To run it now,{' '}
          {inFormTerms(plain(obstacle.advice))}.
          {!job.isOthers &&
            (obstacle.reason !== 'budget' || obstacle.isShared) &&
            ' Resubmitting creates a new job, so cancel this one afterward.'}
        </Banner>
      )}
      {job.failures?.slice(0, groupsMax).map((group) => (
        <Failure key={group.first.task} job={job} group={group} />
      ))}
      <Warnings title="Files were left behind" lines={leftBehind} />
      <Warnings title="An upload failed" lines={uploadWarnings(job)} />
      <Warnings title="A checkpoint was lost" lines={checkpointWarnings(job)} />
    </>
  )
}

function Warnings({ title, lines }: { title: string; lines: readonly string[] }): Rendered | null {
  if (lines.length === 0) return null
  return (
    <Banner tone="warn" title={title}>
      <div class="lines">{lines.map(plain).join('\n')}</div>
    </Banner>
  )
}

function Failure({ job, group }: { job: JobDetail; group: FailureGroup }): Rendered {
  const { tasks, count, first, tail } = group
  const [error, setError] = useState<Refused>()
  const isArray = job.tasks.total > 1
  const which = tasks.length > rangesCharactersMax ? '' : ` (${tasks})`
  const who = !isArray
    ? 'Failed'
    : count === 1
      ? `Task ${first.task} failed`
      : `${plural(count, 'task')}${which} failed`
  const advice = first.reason === 'exit_code' ? exitCodeAdvice(first.exitCode) : undefined
  const label = tail && `End of ${tail.stream}${isArray ? ` of task ${first.task}` : ''}`
  const log = linkTo(`jobs/${job.job}/log`, { task: isArray ? first.task : '', stream: 'both' })
  // The page header has the first offer.
  const remedy = resubmitOffers(job)
    .slice(1)
    .find(({ kind }) => kind === first.reason)
  const actions = (
    <>
      {remedy && (
        <Button small onClick={() => resubmit(job, remedy, setError)}>
          {remedy.label}
        </Button>
      )}
      {first.startedEpochMs !== undefined && (
        <LinkButton small href={log}>
          {tail ? 'Full log' : 'View log'}
        </LinkButton>
      )}
    </>
  )
  return (
    <section class="failure">
      <Banner
        tone="bad"
        title={`${who}: ${describeTask(first, job.memoryMib)}`}
        actions={!tail && actions}
      >
        {tail && (
          <pre tabIndex={0} aria-label={label}>
            {plain(tail.lines.join('\n'))}
          </pre>
        )}
        {advice !== undefined && <p>Hint: {inFormTerms(advice)}.</p>}
        {tail && (
          <div class="row">
            <span class="note">{label}</span>
            {actions}
          </div>
        )}
        {error && <Refusal error={error} />}
      </Banner>
    </section>
  )
}
