// Starts a process inside a running task of a batch scheduler, through a scheduler command or
// through the job script. The process uses the task's resources and account, and is terminated when
// the task finishes.

import { ok, refuse, type Outcome } from '../../../protocol/base/outcome.ts'
import type { ControlRefusal, Submission, TaskEntry } from '../driver.ts'
import { withVariables } from '../processes/switch-account.ts'
import { renamedVariables } from '../processes/task-variables.ts'
import type { BatchShell, SchedulerDialect } from './dialect.ts'
import { execArguments } from './exec-channel.ts'
import { requireSuccess } from './shell.ts'
import type { BatchTask } from './task-state.ts'
import { taskStart } from './view.ts'

export async function enterBatchTask(
  { dialect, shell }: { readonly dialect: SchedulerDialect; readonly shell: BatchShell },
  {
    submission,
    task,
    jobId,
    isPacked,
  }: {
    readonly submission: Submission
    readonly task: BatchTask
    readonly jobId: string
    /** A process that the scheduler starts would outlive the task in a shared job. */
    readonly isPacked: boolean
  },
  signal: AbortSignal,
): Promise<Outcome<TaskEntry, ControlRefusal>> {
  if (task.status.kind !== 'running') {
    return refuse({ reason: 'state', words: 'the task is not running' })
  }
  const start = taskStart(submission, task.taskIndex)
  // A process in one user namespace cannot see the sockets of another, so `forward` stays outside.
  const innerPrefix = submission.asOwner?.innerPrefix ?? start.prefix
  if (!dialect.enter || isPacked) {
    const prefix = execArguments(task.base, submission.account)
    return ok({ prefix, innerPrefix, environment: shell.environment, cwd: '/' })
  }
  const { directory } = submission.tasks[task.position]!
  const position = submission.tasks.length > 1 ? task.jobPosition : undefined
  const at = { jobId, position, directory }
  const { account } = submission
  // The scheduler may show a job only to its owner.
  const outputAsOwner: BatchShell['output'] = async (argv, stop) =>
    requireSuccess(argv[0] ?? '', await shell.run({ argv, account }, stop))
  const [program = '', ...args] = await dialect.enter(
    { ...shell, output: outputAsOwner },
    at,
    signal,
  )
  if (dialect.containers) {
    if (program === '') return refuse({ reason: 'state', words: 'the task is not running' })
    const prefix = [shell.path(program), ...args]
    return ok({ prefix, isolation: 'pod', environment: shell.environment, cwd: '/' })
  }
  const own = submission.image
    ? { variables: start.variables, prefix: [] }
    : renamedVariables(start.variables)
  const switched = withVariables(account, shell.environment)
  return ok({
    prefix: [...switched.prefix, shell.path(program), ...args, ...own.prefix],
    innerPrefix,
    environment: { ...switched.variables, ...own.variables },
    ...(dialect.unbufferedVariable && { unbufferedVariable: dialect.unbufferedVariable }),
    cwd: '/',
  })
}
