// Checks a submission against the limits and abilities of the embedded executor.

import type { Abilities, Submission, SubmitRefusal } from '../driver.ts'
import { checkImage } from '../processes/image-command.ts'
import {
  checkMounts,
  checkReadOnly,
  checkSeenAt,
  type SandboxOptions,
} from '../processes/sandbox.ts'
import { checkSubmission } from '../tranche-store.ts'
import { queueName, type EmbeddedConfig } from './config.ts'
import type { TaskQueue } from './queue.ts'

const tasksQueuedMaxDefault = 100_000

/** The abilities that do not depend on the sandbox. */
export const baseAbilities: Abilities = {
  hold: true,
  signal: true,
  suspend: true,
  accounting: true,
  memoryEnforced: true,
  requeue: false,
  reservations: true,
  gpus: false,
  licences: false,
  nodes: false,
  chunks: false,
  accounts: false,
  seenAt: false,
}

interface Executor {
  readonly config: EmbeddedConfig
  readonly abilities: Abilities
  readonly sandbox: SandboxOptions | undefined
}

/** Returns why the submission is rejected, or undefined if it is accepted. */
export function submitRefusal(
  { config, abilities, sandbox: configured }: Executor,
  taskQueue: TaskQueue,
  submission: Submission,
): SubmitRefusal | undefined {
  const queue = queueName(config)
  const sandbox = submission.asOwner ? undefined : configured
  const { coresPerTask, memoryBytesPerTask, walltimeSeconds } = submission.resources
  const problem = checkSubmission(submission)
  if (problem) return { reason: 'refused', words: problem }
  if (submission.queue !== undefined && submission.queue !== queue) {
    const words = `unknown queue ${submission.queue}: the only queue is ${queue}`
    return { reason: 'queueUnknown', words }
  }
  const unsupported =
    missingAbility(abilities, submission) ??
    checkImage(submission, sandbox) ??
    (sandbox && checkMounts(sandbox, submission)) ??
    (sandbox && submission.readOnly && checkReadOnly(sandbox, submission.readOnly))
  if (unsupported !== undefined) return { reason: 'refused', words: unsupported }
  const checks: readonly [unit: string, limit: number, requested: number][] = [
    ['cores', config.cores, coresPerTask],
    ['bytes of memory', config.memoryBytes, memoryBytesPerTask],
    ['seconds of walltime', config.walltimeSecondsMax, walltimeSeconds],
  ]
  for (const [unit, limit, requested] of checks) {
    if (requested <= limit) continue
    const words = `${requested} ${unit} per task exceed the limit of ${limit}; request less`
    return { reason: 'tooLarge', words }
  }
  const limit = config.tasksQueuedMax ?? tasksQueuedMaxDefault
  if (taskQueue.tasksQueued + submission.tasks.length <= limit) return undefined
  const words = `the queue is full (${taskQueue.tasksQueued} tasks pending, limit ${limit}); try again later`
  return { reason: 'full', words }
}

function missingAbility(
  abilities: Abilities,
  { seenAt, account, image }: Submission,
): string | undefined {
  if (account !== undefined && !abilities.accounts) {
    return `cannot run as account ${account.name}: the daemon must run as root and use the sandbox`
  }
  if (seenAt === undefined || image) return undefined
  return abilities.seenAt
    ? checkSeenAt(seenAt)
    : 'cannot mount the task directory at the submission path: no sandbox is available'
}
