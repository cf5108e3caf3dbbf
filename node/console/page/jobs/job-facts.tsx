// The key metrics and settings of a job, and the booked time of a rental.

import type { JobDetail } from '../../../../protocol/api/jobs.ts'
import { schedulingFacts } from '../../../../protocol/api/text/scheduling-text.ts'
import { formatDuration } from '../../../../protocol/base/units.ts'
import { preemptionText } from '../../../../protocol/rules/jobs/preemption-text.ts'
import { ownerLossText } from '../../../../protocol/rules/market/lost-work.ts'
import { Money, MoneyStat } from '../shared/components.tsx'
import { LinkButton } from '../shared/controls.tsx'
import { age, capitalized, clockText, grouped, plain, plural, roughly } from '../shared/format.ts'
import type { Rendered } from '../shared/html.ts'
import { Card, Details, Stat, Stats } from '../shared/layout.tsx'
import { linkTo } from '../shared/route.ts'
import { Banner, Progress } from '../shared/status.tsx'
import { JobUsage } from './job-usage.tsx'

export function JobStats({ job }: { job: JobDetail }): Rendered {
  const { tasks, endedEpochMs, endsAboutEpochMs, costsAbout } = job
  const end =
    endedEpochMs !== undefined
      ? `Ended ${clockText(endedEpochMs)}`
      : endsAboutEpochMs !== undefined && `Estimated completion ${clockText(endsAboutEpochMs)}`
  const total =
    costsAbout === undefined ? (
      <>
        Budget <Money amount={job.budget} /> cr
      </>
    ) : (
      `Estimated total ${roughly(costsAbout)} cr`
    )
  return (
    <>
      <Stats>
        {tasks.total > 1 && (
          <Stat label="Tasks done" value={grouped(tasks.done)} unit={`of ${grouped(tasks.total)}`}>
            <Progress label="Tasks done" value={tasks.done} max={tasks.total} tone="good" />
          </Stat>
        )}
        <Stat
          label={endedEpochMs === undefined ? 'Since submission' : 'Turnaround'}
          value={age(job.submittedEpochMs, endedEpochMs)}
          note={end}
        />
        <MoneyStat
          label="Cost"
          amount={job.spent}
          note={total}
          href={linkTo(`jobs/${job.job}/money`)}
        />
      </Stats>
      <JobUsage job={job} />
    </>
  )
}

export function RentalBooking({ job }: { job: JobDetail }): Rendered | null {
  const { rental, endedEpochMs, tasks } = job
  if (!rental) return null
  const { startEpochMs: start, endEpochMs: end, confirmed, failure } = rental
  const now = Date.now()
  const status = failure
    ? 'The rental fell through.'
    : endedEpochMs !== undefined || now >= end
      ? 'The rental has ended.'
      : !confirmed
        ? 'The sites have not confirmed it yet.'
        : now < start
          ? `It starts in ${age(now, start)}.`
          : `It ends in ${age(now, end)}.`
  return (
    <Banner
      tone={failure ? 'bad' : 'neutral'}
      title={`${confirmed && !failure ? 'Booked' : 'Requested'} from ${clockText(start)} to ${clockText(end)}`}
      actions={<LinkButton href="#/rentals">Rentals</LinkButton>}
    >
      {plural(tasks.total, 'machine')} for {formatDuration(job.walltimeSeconds)}. {status}
    </Banner>
  )
}

export function QueuePosition({ job }: { job: JobDetail }): Rendered | null {
  const facts = schedulingFacts(job.scheduling, (epochMs) => clockText(epochMs))
  if (facts.length === 0) return null
  return (
    <Card title="In the queue">
      <Details rows={facts.map(([label, text]) => [capitalized(label), capitalized(text)])} />
    </Card>
  )
}

export function JobFacts({ job }: { job: JobDetail }): Rendered {
  const { preempted, parent, children, startByEpochMs, deadlineEpochMs } = job
  const history = preempted ? `; ${preemptionText(preempted)}` : ''
  return (
    <Card title="Details">
      <Details
        rows={[
          ['Sites', job.sites.join(', ') || 'None'],
          ['Policy', capitalized(job.policy)],
          job.interruptible && ['Capacity', `Interruptible${history}`],
          job.lostWork && ['Lost work', ownerLossText(job.lostWork)],
          ['Requirements', plain(job.requirements)],
          ['Queue', job.queue],
          ['Project', job.project],
          startByEpochMs !== undefined && ['Start by', clockText(startByEpochMs)],
          deadlineEpochMs !== undefined && ['Deadline', clockText(deadlineEpochMs)],
          job.heldTasks !== undefined && job.tasks.total > 1 && ['Held', `Tasks ${job.heldTasks}`],
          parent !== undefined && ['Parent job', <a href={linkTo(`jobs/${parent}`)}>{parent}</a>],
          children && [
            'Child jobs',
            `${grouped(children.jobs)}, ${children.unfinished} unfinished`,
          ],
        ]}
      />
    </Card>
  )
}
