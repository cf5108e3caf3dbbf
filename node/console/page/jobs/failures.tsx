// Shows on a job's first screen why its tasks failed: each cause with the end of the log.

import { exitCodeAdvice } from '../../../../protocol/rules/jobs/task-reason.ts'
import type { FailureGroup, JobDetail } from '../../../http/api/jobs.ts'
import { plain, plural } from '../shared/format.ts'
import type { Shown } from '../shared/html.ts'
import { linkTo } from '../shared/route.ts'
import { describeTask } from './task-text.ts'

const groupsMax = 3
const rangesCharactersMax = 40

export function Failures({ job }: { job: JobDetail }): Shown {
  const groups = (job.failures ?? [])
    .filter(({ tail, first }) => tail || adviceOf(first))
    .slice(0, groupsMax)
  return (
    <div class="failures">
      {groups.map((group) => (
        <Failure key={group.tasks} job={job} group={group} />
      ))}
    </div>
  )
}

function adviceOf({ reason, exitCode }: FailureGroup['first']): string | undefined {
  return reason === 'exit_code' ? exitCodeAdvice(exitCode) : undefined
}

function Failure({ job, group }: { job: JobDetail; group: FailureGroup }): Shown {
  const { tasks, count, first, tail } = group
  const isArray = job.tasks.total > 1
  const which = tasks.length > rangesCharactersMax ? '' : ` (${tasks})`
  const who = !isArray
    ? 'Failed'
    : count === 1
      ? `Task ${first.task} failed`
      : `${plural(count, 'task')}${which} failed`
  const advice = adviceOf(first)
  const label = tail && `end of ${tail.stream}${isArray ? ` of task ${first.task}` : ''}`
  const log = linkTo(`jobs/${job.job}/log`, { task: isArray ? first.task : '', stream: 'both' })
  return (
    <section class="failure">
      <p>
        <b>{who}:</b> {describeTask(first, job.memoryMib)}
      </p>
      {tail && (
        <>
          <pre tabIndex={0} aria-label={label}>
            {plain(tail.lines.join('\n'))}
          </pre>
          <p class="note">
            {label} · <a href={log}>full log</a>
          </p>
        </>
      )}
      {advice !== undefined && <p class="note">Hint: {advice}.</p>}
    </section>
  )
}
