// Checks a submission against the limits and abilities of the embedded executor.

import type { Abilities, Submission, SubmitRefusal } from '../driver.ts'
import { seenAtFault } from '../processes/sandbox.ts'
import { faultOf } from '../tranche-store.ts'
import { queueName, type EmbeddedConfig } from './config.ts'
import type { TaskQueue } from './queue.ts'

const tasksQueuedMaxDefault = 100_000

interface Executor {
  readonly config: EmbeddedConfig
  readonly abilities: Abilities
}

/** Returns why the submission is rejected, or undefined if it is accepted. */
export function submitRefusal(
  { config, abilities }: Executor,
  taskQueue: TaskQueue,
  submission: Submission,
): SubmitRefusal | undefined {
  const queue = queueName(config)
  const { coresPerTask, memoryBytesPerTask, walltimeSeconds } = submission.resources
  const fault = faultOf(submission)
  if (fault) return { reason: 'refused', words: fault }
  if (submission.queue !== undefined && submission.queue !== queue) {
    const words = `expected queue ${queue}, the only one here, got ${submission.queue}`
    return { reason: 'queueUnknown', words }
  }
  const unable = missingAbility(abilities, submission)
  if (unable !== undefined) return { reason: 'refused', words: unable }
  const asked: readonly [what: string, most: number, came: number][] = [
    ['cores', config.cores, coresPerTask],
    ['bytes of memory', config.memoryBytes, memoryBytesPerTask],
    ['seconds of walltime', config.walltimeSecondsMax, walltimeSeconds],
  ]
  for (const [what, most, came] of asked) {
    if (came <= most) continue
    const words = `expected at most ${most} ${what} for a task, got ${came}; ask for less`
    return { reason: 'tooLarge', words }
  }
  const most = config.tasksQueuedMax ?? tasksQueuedMaxDefault
  if (taskQueue.tasksQueued + submission.tasks.length <= most) return undefined
  const words = `${taskQueue.tasksQueued} tasks wait and at most ${most} may; submit again later`
  return { reason: 'full', words }
}

function missingAbility(abilities: Abilities, { seenAt, account }: Submission): string | undefined {
  if (account !== undefined && !abilities.accounts) {
    return `expected no other account, got ${account.name}: the node is not root or unsandboxed`
  }
  if (seenAt === undefined) return undefined
  return abilities.seenAt
    ? seenAtFault(seenAt)
    : 'expected no path to show the directory under: there is no sandbox'
}
