// `gridnode cancel`: cancels jobs with a request signed by their owner.

import type { JobDetail } from '../../protocol/api/jobs.ts'
import { printedId } from '../../protocol/api/shown-state.ts'
import { plural } from '../../protocol/base/units.ts'
import { printResult, type Command, type Context } from '../base/command.ts'
import { CommandFailure, exitCodes } from '../base/failure.ts'
import { jsonText, paintState, printable } from '../base/output.ts'
import { controlOptions, filterOptions, selectJobs } from '../jobs/control-command.ts'
import { cancelOwnJob, requestValue, withHome, type JobHome } from '../jobs/job-home.ts'
import { homeByUniqueName, resolveNames } from '../jobs/job-lookup.ts'
import { tasksText } from '../jobs/job-text.ts'
import { taskRanges } from '../jobs/task-rows.ts'
import { copyCancelledBack, type Cancelled } from '../results/cancelled-jobs.ts'

export const cancel: Command = {
  usage: ['[options] JOB...', '[options] --name NAME'],
  about:
    'Cancels jobs. Pending tasks are not started, running tasks are terminated, and existing ' +
    'results are retained. Only the owner of a job or an operator can cancel it. Cancelling a ' +
    'finished job has no effect. JOB is a number, an id, or a name that only one of your unfinished jobs has.',
  options: {
    ...filterOptions,
    children: {
      kind: 'flag',
      help: 'also cancel the jobs that its tasks submitted (--may-submit)',
    },
    operator: controlOptions['operator']!,
  },
  examples: [
    ['gridnode cancel 3f2a', 'cancel a job'],
    ['gridnode cancel 3f2a[3-5]', 'cancel some tasks of an array'],
    ['gridnode cancel --name test', 'cancel all your unfinished jobs with this name'],
  ],
  run: runCancel,
}

const endedStates: readonly string[] = ['done', 'failed', 'cancelled', 'expired']

async function runCancel(context: Context): Promise<number> {
  const { args, terminal, json, style } = context
  const names = await resolveNames(context, await selectJobs(context, args.words))
  if (names.length === 0) {
    return printResult(context, [], () => 'no matching unfinished jobs\n')
  }
  const details: JobDetail[] = []
  const cancelled: Cancelled[] = []
  let firstRefusal: CommandFailure | undefined
  for (const jobArg of names) {
    try {
      const home = await homeByUniqueName(context, jobArg, { isOperator: args.flag('operator') })
      details.push(await cancelOne(context, home))
      const { tasks } = home.name
      cancelled.push({ job: home.job, tasks: tasks === undefined ? undefined : taskRanges(tasks) })
    } catch (error) {
      // A failure to cancel one job does not affect the others.
      if (!(error instanceof CommandFailure) || error.exitCode !== exitCodes.failed) throw error
      firstRefusal ??= error
      if (names.length > 1) await terminal.err.write(`job ${jobArg}: ${printable(error.message)}\n`)
    }
  }
  if (json && details.length > 0) {
    await terminal.out.write(jsonText(names.length === 1 ? details[0] : details))
  }
  if (!json) {
    for (const detail of details) {
      const { state, tasks, children } = detail
      const job = printedId(detail, context.terminal.out)
      const shown =
        state === 'cancelled'
          ? paintState(state, style)
          : endedStates.includes(state)
            ? `has already finished (${paintState(state, style)})`
            : 'is being cancelled'
      await terminal.out.write(`job ${job} ${shown}: ${tasksText(tasks)}\n`)
      if (!children?.unfinished) continue
      const jobs = `${plural(children.unfinished, 'job')} that it submitted`
      await terminal.out.write(
        args.flag('children')
          ? `cancelling ${jobs}\n`
          : `not cancelled: ${jobs}; run '${context.suggest('cancel', '--children', job)}'\n`,
      )
    }
  }
  await copyCancelledBack(context, cancelled)
  if (!firstRefusal) return exitCodes.done
  if (names.length === 1) throw firstRefusal
  return exitCodes.failed
}

async function cancelOne(context: Context, home: JobHome): Promise<JobDetail> {
  const isOperator = context.args.flag('operator')
  const { site, job } = home
  const { tasks } = home.name
  const children = context.args.flag('children') && { children: 1 }
  if (site !== '' || tasks !== undefined || isOperator || children) {
    const params = { ...children, ...(tasks !== undefined && { tasks }) }
    const response = await requestValue(context, { site, job, verb: 'cancel', isOperator, params })
    return withHome(response.job, site)
  }
  return cancelOwnJob(context, job)
}
