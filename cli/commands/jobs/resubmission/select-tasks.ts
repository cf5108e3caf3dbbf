// Decides which tasks `resubmit` runs, and whether the new job replaces the earlier one.

import { failedTasks } from '../../../../node/web/resubmission.ts'
import type { TaskRow } from '../../../../protocol/api/jobs.ts'
import { abbreviate } from '../../../../protocol/base/clip.ts'
import {
  commonRanges,
  formatRanges,
  rangesOf,
  rangesSize,
  type Ranges,
} from '../../../../protocol/base/ranges.ts'
import { plural } from '../../../../protocol/base/units.ts'
import type { Dialect } from '../../../../protocol/rules/jobs/job.ts'
import { arrayVariables } from '../../../../protocol/scripts/array-variables.ts'
import {
  overrideJobOptions,
  readArray,
  type JobOptions,
} from '../../../../protocol/scripts/options/job-options.ts'
import type { Context } from '../../../base/command.ts'
import { failure, usageFailure } from '../../../base/failure.ts'
import type { JobHome } from '../../../jobs/job-home.ts'
import { taskRanges } from '../../../jobs/task-rows.ts'

export interface Selection {
  /** Undefined for the entire job. */
  readonly tasks: Ranges | undefined
  /** The earlier job has not started, and is cancelled once the new one exists. */
  readonly replaces: boolean
  /** Empty unless tasks are selected because they failed. */
  readonly failed: readonly TaskRow[]
  readonly text: string
}

export async function selectTasks(
  context: Context,
  { label: job, name, detail }: JobHome,
): Promise<Selection> {
  const { args } = context
  const ways = ['all', 'tasks', 'array', 'each']
    .filter((option) => args.flag(option))
    .map((option) => `--${option}`)
  if (name.tasks !== undefined) ways.push('JOB[TASKS]')
  if (ways.length > 1) throw usageFailure(`${ways.join(' and ')} are mutually exclusive`)
  const { total, waiting, queued, cancelled } = detail.tasks
  const whole = { tasks: undefined, replaces: false, failed: [], text: `job ${job}` }
  const some = (tasks: Ranges, noun: string): Selection => {
    if (total === 1) return whole
    const text = `${plural(rangesSize(tasks), noun)} of job ${job}: ${abbreviate(formatRanges(tasks))}`
    return { ...whole, tasks, text }
  }
  const listed = args.value('tasks') ?? name.tasks
  if (listed !== undefined) return some(listedTasks(listed, detail.taskNumbers), 'task')
  const isOpen = detail.endedEpochMs === undefined
  // A requeued task is pending too, but a replacement would lose its checkpoint.
  const hasRun = detail.used !== undefined
  if (isOpen && !hasRun && waiting + queued === total) return { ...whole, replaces: true }
  if (ways.length > 0) return whole
  const failed = await failedTasks(detail, (query) =>
    context.client().call('GET /v1/jobs/:id/tasks', { id: job, query }),
  )
  if (failed.length > 0) {
    const selection = some(rangesOf(failed.map(({ task }) => task)), 'failed task')
    const unfinished = total - detail.tasks.done - failed.length
    const others = plural(
      unfinished,
      unfinished === cancelled ? 'cancelled task' : 'unfinished task',
    )
    return {
      ...selection,
      failed,
      text: selection.text + (unfinished > 0 ? ` (not its ${others})` : ''),
    }
  }
  if (!isOpen) return whole
  throw failure(
    'conflict',
    `job ${job} has started, and no task has failed. Stop it first with ` +
      `'${context.suggest('cancel', job)}', or add --all to run it a second time.`,
  )
}

function listedTasks(text: string, taskNumbers: string): Ranges {
  const read = readArray(text)
  if (!read.ok || text.includes('%')) {
    throw usageFailure(
      `--tasks: expected task numbers such as 3 or 3-5,9, got '${abbreviate(text)}'`,
    )
  }
  const { tasks } = read.value.array!
  if (rangesSize(commonRanges(tasks, taskRanges(taskNumbers))) === rangesSize(tasks)) return tasks
  throw usageFailure(`expected tasks among ${abbreviate(taskNumbers)}, got ${abbreviate(text)}`)
}

/** Restricts a job to `tasks`, and retains its array's variables and limit on concurrent tasks. */
export function withTasks(
  options: JobOptions,
  tasks: Ranges | undefined,
  dialect: Dialect | undefined,
  eachMatches?: readonly string[],
): JobOptions {
  if (!tasks) return options
  const array = { tasks, atOnce: options.array?.atOnce ?? 0 }
  const all: Ranges = eachMatches ? [[0, eachMatches.length - 1]] : (options.array?.tasks ?? tasks)
  const environment = arrayVariables(dialect, all).map(([name, value]) => ({ name, value }))
  return {
    ...overrideJobOptions({ environment }, options),
    array,
    ...(eachMatches && { eachMatches }),
  }
}
