// Compares a job with a run at its home, and plans the software that it takes along.

import type { SharePolicy } from '../../../protocol/api/quotes.ts'
import type { Context } from '../../base/command.ts'
import { failure } from '../../base/failure.ts'
import {
  homeSetup,
  linesOf,
  type HomeSetup,
  type SetupRequest,
} from '../software/home-setup/home-setup.ts'
import { planSoftware, type SoftwarePlan } from '../software/site-layers/sent-software.ts'
import { isChecked, type Job } from './home-variables.ts'

interface Circumstances {
  readonly policy: SharePolicy
  readonly isHomeChosen: boolean
  /** The job's sites include its home, and the home runs jobs. */
  readonly canStay: boolean
  readonly hasRoots: boolean
}

/**
 * A checked job is compared wherever its owner sends it. A laptop and a task do not have the home's
 * scheduler and modules.
 */
export async function setupFor(
  context: Context,
  work: Job & Omit<SetupRequest, 'scheduler'> & { readonly queuedBy?: Context | undefined },
  { policy, isHomeChosen, canStay, hasRoots }: Circumstances,
): Promise<HomeSetup & SoftwarePlan> {
  const { terminal } = context
  const { queuedBy, options } = work
  const { site, scheduler = 'none', isAlone } = policy
  const isAtHome = site !== '' && !('credentials' in terminal) && !terminal.env['GRIDNODE_CONTRACT']
  const mayLeave = isAtHome && !isHomeChosen && !(isAlone && canStay)
  const isFree = queuedBy !== undefined || (mayLeave && canStay && options.place !== 'anywhere')
  const applies = isFree || (mayLeave && isChecked(work))
  if (!applies || options.image !== undefined) return { obstacles: [] }
  if (site === '') throw failure('unreachable', 'the daemon does not respond')
  const maintainers = (queuedBy ?? context).isOnProxyMachine
    ? (policy.moduleMaintainers ?? [])
    : undefined
  const software =
    hasRoots && isFree
      ? await planSoftware(
          context,
          { ...work, maintainers, lines: linesOf(work) },
          { policy, waits: !queuedBy },
        )
      : {}
  if (software.obstacle) return { ...software, obstacles: [] }
  const moduleVariables = software.sent?.variables
  return {
    ...software,
    ...(await homeSetup(queuedBy ?? context, {
      ...work,
      scheduler,
      maintainers,
      moduleVariables,
      probed: policy.facts?.additions,
    })),
  }
}
