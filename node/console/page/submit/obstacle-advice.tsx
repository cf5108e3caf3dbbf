// Warns before submission that no known site can run the job, and offers to fix the request.

import { amountText } from '../../../../protocol/rules/jobs/shortfall.ts'
import type { Obstacle, ObstacleReason } from '../../../../protocol/rules/jobs/wait-reason.ts'
import { smallerRequest } from '../../../web/resubmission.ts'
import { Button } from '../shared/controls.tsx'
import { plain } from '../shared/format.ts'
import type { Rendered } from '../shared/html.ts'
import { Banner } from '../shared/status.tsx'
import { optionButtonLabel } from './submit-options.tsx'

/** The options that remove an obstacle for which no value can be suggested. */
const optionsFor: Readonly<Partial<Record<ObstacleReason, readonly string[]>>> = {
  placement: ['place', 'sites'],
  account: ['place'],
  budget: ['budget'],
  credit: ['walltime', 'cores'],
  allowance: ['walltime', 'cores'],
  requirements: ['require'],
  licences: ['licences'],
}

/** @param applyOption focuses the field of an option, or sets it to `value` */
export function ObstacleAdvice({
  obstacle,
  applyOption,
}: {
  obstacle: Obstacle
  applyOption: (option: string, value?: string) => void
}): Rendered {
  const smaller = smallerRequest(obstacle)
  return (
    <Banner
      tone="warn"
      role="alert"
      title="No site can run this job."
      actions={
        smaller ? (
          <Button
            onClick={() => applyOption(smaller.option, smaller.most > 0 ? smaller.value : '')}
          >
            Use {amountText(smaller.option, smaller.most)}
          </Button>
        ) : (
          optionsFor[obstacle.reason]?.map((option) => (
            <Button key={option} onClick={() => applyOption(option)}>
              {optionButtonLabel(option)}
            </Button>
          ))
        )
      }
    >
      It {plain(obstacle.detail)}.
    </Banner>
  )
}
