// Explains why no known site can run a job, and offers to resubmit it with a smaller request.

import { amountText } from '../../../../protocol/rules/jobs/shortfall.ts'
import type { JobDetail } from '../../../http/api/jobs.ts'
import { plain } from '../shared/format.ts'
import type { Shown } from '../shared/html.ts'
import { linkTo } from '../shared/route.ts'
import { smallerRequest } from './resubmit-tasks.ts'

export function ObstacleAdvice({ job }: { job: JobDetail }): Shown {
  const obstacle = job.wait?.obstacle
  if (!obstacle) return <span />
  const smaller = job.isOthers ? undefined : smallerRequest(obstacle)
  const resubmit = (): void => {
    if (!smaller) return
    location.hash = linkTo('submit', { again: job.job, [smaller.option]: smaller.value })
  }
  return (
    <section class="failure obstacle">
      <p>
        This job stays queued until a suitable site appears. To run it now, {plain(obstacle.advice)}
        .
      </p>
      {smaller && (
        <p class="choices">
          <button type="button" class="plain" onClick={resubmit}>
            Resubmit with {amountText(smaller.option, smaller.most)}
          </button>
          <span class="note">
            This creates a new job. Cancel this one if you no longer need it.
          </span>
        </p>
      )}
    </section>
  )
}
