// `gridnode resubmit`: runs a job or its failed tasks again as a new job.

import { existsSync } from 'node:fs'
import type { ResubmissionResponse } from '../../../protocol/api/drafts.ts'
import type { JobDetail } from '../../../protocol/api/jobs.ts'
import type { NumberedJob } from '../../../protocol/base/decimal-id.ts'
import { formatRanges } from '../../../protocol/base/ranges.ts'
import { plural } from '../../../protocol/base/units.ts'
import { placeText } from '../../../protocol/rules/jobs/failures.ts'
import type { JobDocument } from '../../../protocol/rules/jobs/job.ts'
import { underHeading, type Command, type Context } from '../../base/command.ts'
import { failure, hasCode, usageFailure } from '../../base/failure.ts'
import { userName } from '../../base/user-key.ts'
import type { JobHome } from '../../jobs/job-home.ts'
import { homeByIdOrName } from '../../jobs/job-lookup.ts'
import { commandLineOptions } from '../../submit/job-script.ts'
import { printNote } from '../../submit/notes.ts'
import { jobOptionTable, showingOnly } from '../../submit/option-help.ts'
import { submissionRecord, type SubmissionRecord } from '../../submit/submission-record.ts'
import { currentOptions } from './resubmission/changed-options.ts'
import { repeatCommand } from './resubmission/repeat-command.ts'
import { replaceJob } from './resubmission/replace-job.ts'
import { selectTasks, type Selection } from './resubmission/select-tasks.ts'
import { prepareStoredCopy } from './resubmission/stored-copy.ts'
import { submissionOptions, submitPrepared } from './submit-job.ts'

/** The default of every option is its earlier value. */
const jobOptions = Object.fromEntries(
  Object.entries(jobOptionTable)
    .filter(([name]) => name !== 'template' && name !== 'dialect')
    .map(([name, spec]) => [name, { ...spec, help: spec.help.replace(/ \(default[^)]*\)/, '') }]),
)

export const resubmit: Command = {
  usage: ['JOB [options]'],
  about:
    'Runs the failed tasks of a job again as a new job, or all tasks if none failed. It repeats ' +
    'the original command with the script and the input files as they are now, so correct them ' +
    "first. JOB is a number, an id or a name. The job options of 'gridnode submit' override the earlier values.",
  options: {
    ...underHeading('Tasks', {
      all: { kind: 'flag', help: 'run all tasks, even if only some failed' },
      tasks: { kind: 'value', value: 'LIST', help: 'run these tasks: 3,7-9' },
    }),
    ...showingOnly(['cores', 'memory', 'walltime', 'gpus', 'nodes', 'sites', 'budget'], jobOptions),
    ...submissionOptions,
  },
  examples: [
    ['gridnode resubmit 3f2a', 'run the failed tasks again'],
    ['gridnode resubmit 3f2a --memory 2G --wait', 'run them with more memory, and wait'],
  ],
  notes:
    'Tasks keep their numbers. The results of the other tasks stay with the earlier job. A job ' +
    'that has not started is replaced: it is cancelled once the new job exists.\n\nA job from the ' +
    'web console, the API or another machine runs with the script and the inputs that the site has stored.',
  advanced: {
    notes:
      'Environment variables keep their earlier values, and repeatable options add to the earlier ' +
      'ones. The options --hold, --begin, --deadline, --start-by and --late of submit are repeated only if ' +
      'the job is replaced. Only then do your jobs that depend on it wait for the new job. With several nodes, ' +
      '--cores applies to each. Variables such as SLURM_ARRAY_TASK_COUNT describe the original array. ' +
      'The commands and variables of about 5,000 recent jobs are recorded in ~/.local/state/gridnode/submissions.\n\n' +
      "The exit codes are those of 'gridnode submit'.",
  },
  run: runResubmit,
}

async function runResubmit(context: Context): Promise<number> {
  const { args, terminal } = context
  const home = await ownJob(context)
  const { job, detail } = home
  const selection = await selectTasks(context, home)
  const stored = await storedJob(context, job)
  if (!args.flag('quiet') && !context.json) {
    await printNote(terminal, `resubmitting ${selection.text}`)
    const places =
      detail.failsAt
        ?.filter(({ kind }) => kind === 'faulty' || kind === 'avoided')
        .map(placeText) ?? []
    if (places.length > 0)
      await printNote(terminal, `avoiding ${places.join(', ')}, unless no other place is eligible`)
  }
  const onSubmitted = async (later: NumberedJob, document: JobDocument): Promise<void> => {
    await warnOfSameLimits(context, { detail, selection, document })
    if (selection.replaces)
      await replaceJob(context, { earlier: detail, later }, stored?.original?.dependents)
  }
  const record = submissionRecord(terminal, job)
  const missing = record && missingPath(record)
  if (record && missing === undefined) {
    return repeatCommand(context, {
      rerunOf: job,
      record,
      selection,
      isHeld: detail.state === 'held',
      altered: currentOptions(stored, args),
      onSubmitted,
    })
  }
  const { tasks } = selection
  const instead = context.suggest(
    'submit',
    ...(tasks ? ['--array', formatRanges(tasks)] : []),
    'SCRIPT',
  )
  const prepared = await prepareStoredCopy(context, stored, { tasks, instead })
  const why = record ? `${missing} no longer exists` : 'its command is not recorded on this machine'
  await printNote(
    terminal,
    `note: the job runs with its original script and inputs, because ${why}. To use corrected files:`,
  )
  await terminal.err.write(`  ${instead}\n`)
  if (stored?.leftOut) await printNote(terminal, `note: not copied: ${stored.leftOut.join(', ')}`)
  return submitPrepared(context, { ...prepared, rerunOf: job }, onSubmitted)
}

async function ownJob(context: Context): Promise<JobHome> {
  const { args, terminal } = context
  if (args.words.length !== 1 || args.rest) throw usageFailure('expected one job id or name')
  // Reports invalid values before any other output.
  commandLineOptions(args)
  const home = await homeByIdOrName(context, args.words[0])
  const { label: job, site, detail } = home
  if (site !== '')
    throw failure('conflict', `job ${job} was submitted at ${site}; resubmit it there`)
  if (detail.rental) throw failure('conflict', `job ${job} is a rental; use 'gridnode rent'`)
  if (detail.user === userName(terminal)) return home
  throw failure('not_owner', `job ${job} belongs to ${detail.user}; only its owner can resubmit it`)
}

/** Returns undefined for a token. */
async function storedJob(
  { client }: Context,
  id: string,
): Promise<ResubmissionResponse | undefined> {
  try {
    return await client().call('GET /v1/view/jobs/:id/again', { id })
  } catch (error) {
    if (['not_found', 'no_login', 'not_allowed'].some((code) => hasCode(error, code)))
      return undefined
    throw error
  }
}

function missingPath({ directory, script }: SubmissionRecord): string | undefined {
  return [directory, ...(script?.kind === 'file' ? [script.path] : [])].find(
    (path) => !existsSync(path),
  )
}

async function warnOfSameLimits(
  { terminal }: Context,
  {
    detail,
    selection,
    document,
  }: { readonly detail: JobDetail; readonly selection: Selection; readonly document: JobDocument },
): Promise<void> {
  const isRaised = {
    memory: document.memory_mib > detail.memoryMib,
    walltime: document.walltime_seconds > detail.walltimeSeconds,
  }
  for (const limit of ['memory', 'walltime'] as const) {
    const count = selection.failed.filter((row) => row.reason === limit).length
    if (count === 0 || isRaised[limit]) continue
    await printNote(
      terminal,
      `warning: ${plural(count, 'task')} ran out of ${limit}, and the new job requests no more; --${limit} raises the limit`,
    )
  }
}
