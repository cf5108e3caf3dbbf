// Suggests the command that replaces a job whose request no site can meet.

import { smallerRequest } from '../../node/web/resubmission.ts'
import type { Obstacle } from '../../protocol/rules/jobs/wait-reason.ts'
import type { Context } from '../base/command.ts'

/** For a job with several nodes, only the user can decide how to divide the request. */
const layoutOptions: Partial<Record<Obstacle['reason'], string>> = {
  nodes: '--nodes N',
  cores: '--nodes N --cores N',
  memory: '--memory SIZE',
}

/** Returns undefined if a smaller request does not remove the obstacle. */
export function resubmitAdvice(
  { suggest }: Pick<Context, 'suggest'>,
  job: string,
  obstacle: Obstacle,
): string | undefined {
  const smaller = smallerRequest(obstacle)
  const options = smaller ? `--${smaller.option} ${smaller.value}` : layoutOptions[obstacle.reason]
  return options && suggest('resubmit', job, options)
}
