// Resubmits a job by repeating its recorded command: in the same directory and with the same
// variables, but with the script and the input files as they are now.

import { relative } from 'node:path'
import type { JobDetail } from '../../../../protocol/api/jobs.ts'
import { sha256Hex } from '../../../../protocol/base/crypto.ts'
import type { NumberedJob } from '../../../../protocol/base/decimal-id.ts'
import { formatRanges } from '../../../../protocol/base/ranges.ts'
import type { JobDocument } from '../../../../protocol/rules/jobs/job.ts'
import type { JobOptions } from '../../../../protocol/scripts/options/job-options.ts'
import type { Arguments } from '../../../base/arguments.ts'
import type { Context } from '../../../base/command.ts'
import { usageFailure } from '../../../base/failure.ts'
import { repeatNative, repeatTranslated } from '../../../batch/native/repeat-native.ts'
import { readBatchScript } from '../../../batch/script.ts'
import { submitBatch } from '../../../batch/submission.ts'
import { sitesOfClusters } from '../../../compat/slurm/clusters.ts'
import { planSubmission } from '../../../results/check/fetched-jobs.ts'
import { storedHandling } from '../../../results/check/handlings.ts'
import { finishCopyBack } from '../../../results/root-results.ts'
import {
  commandLineOptions,
  mergedOptions,
  readScript,
  readWorkOrFail,
} from '../../../submit/job-script.ts'
import { printNote } from '../../../submit/notes.ts'
import { prepareJob } from '../../../submit/prepared-job.ts'
import type { ScriptText } from '../../../submit/script-text.ts'
import { recordSubmission, type SubmissionRecord } from '../../../submit/submission-record.ts'
import { printSubmitted, submitPrepared, waitOnRequest } from '../submit-job.ts'
import { fileOptions, optionsText, withChanges } from './changed-options.ts'
import { withTasks, type Selection } from './select-tasks.ts'

interface Repetition {
  readonly rerunOf: string
  readonly record: SubmissionRecord
  readonly selection: Selection
  readonly isHeld: boolean
  /** Options of the stored job that override the recorded ones. */
  readonly altered: Arguments['given']
  readonly onSubmitted: (job: NumberedJob, document: JobDocument) => Promise<void>
}

/** These applied only to the first run. */
const startOptions = ['hold', 'begin', 'deadline', 'start-by', 'late']
const variablesShownMax = 8

/** Returns the exit code. */
export async function repeatCommand(context: Context, repetition: Repetition): Promise<number> {
  const { args } = context
  const { onSubmitted, rerunOf } = repetition
  const { record, text, notes } = updatedRecord(context, repetition)
  const { command, given, tasks, eachMatches } = record
  if (!args.flag('quiet') && !context.json) {
    for (const note of notes) await printNote(context.terminal, `  ${note}`)
  }
  const earlier = recordedContext(context, record)
  if (command.kind === 'submit') {
    const work = await readWorkOrFail(earlier, 'submit', text)
    const hadInputs = repetition.record.given.some(({ name }) => name === 'in')
    if (args.flag('in') && !hadInputs && work.directives.options.inputs) {
      throw usageFailure(
        "--in would replace the script's inputs; add a '#GRID --in' line to the script instead",
      )
    }
    const all = await mergedOptions(earlier, work.directives)
    const layers = {
      ...all,
      merged: withTasks(all.merged, tasks, work.directives.dialect, eachMatches),
    }
    const prepared = await prepareJob(earlier, {
      work,
      layers,
      command: { name: 'resubmit', options: {}, plan: planSubmission },
    })
    return submitPrepared(context, { ...prepared, rerunOf }, (job, document) => {
      recordSubmission(earlier.terminal, job.job, record, prepared)
      return onSubmitted(job, document)
    })
  }
  const unsupported = ['dry-run', 'out'].find((name) => args.flag(name))
  if (unsupported)
    throw usageFailure(`--${unsupported} does not apply to a job from sbatch, qsub or bsub`)
  const { overrides } = commandLineOptions({ given })
  const piped = record.script?.kind === 'piped' ? text : undefined
  const first = await context.client().call('GET /v1/jobs/:id', { id: rerunOf })
  const native = await repeatThroughScheduler(earlier, first, { record, piped, overrides })
  if (native) {
    await printSubmitted(context, native.response, native.document)
    await onSubmitted(native.response, native.document)
    return waitOnRequest(context, native.response, finishCopyBack)
  }
  const { job, directives } = await readBatchScript(
    earlier,
    command.dialect,
    command.args,
    undefined,
    { script: text, overrides },
  )
  const isPlaced = overrides.sites ?? overrides.place
  const sites =
    !isPlaced && (await sitesOfClusters(context, 'sbatch', directives.switches.clusters))
  const options = withTasks(
    { ...job.options, ...(sites && { sites }) },
    tasks,
    command.dialect,
    eachMatches,
  )
  const repeated = { invocation: record, rerunOf }
  const translated =
    first.native?.isTranslated &&
    (await repeatTranslated(earlier, { job: { ...job, options }, directives }, repeated))
  // The user writes no further files for this job, so it needs no rescan.
  const { response, document } =
    translated || (await submitBatch(earlier, { ...job, options, ...repeated, waits: true }))
  const isCopy = first.native && !translated && !storedHandling(earlier, response.job)?.asOwner
  if (isCopy && !args.flag('quiet') && !context.json) {
    await printNote(context.terminal, '  unlike the earlier job, this one runs in a copy')
  }
  await printSubmitted(context, response, document)
  await onSubmitted(response, document)
  return waitOnRequest(context, response, finishCopyBack)
}

/** A job that was in the home's scheduler goes there again. */
async function repeatThroughScheduler(
  context: Context,
  { job: rerunOf, native, taskNumbers }: JobDetail,
  {
    record,
    piped,
    overrides,
  }: { record: SubmissionRecord; piped: ScriptText | undefined; overrides: JobOptions },
): ReturnType<typeof repeatNative> {
  const { command, tasks } = record
  if (!native || command.kind !== 'batch') return undefined
  // The scheduler would give some of the tasks another SLURM_ARRAY_TASK_COUNT.
  if (tasks && formatRanges(tasks) !== taskNumbers) return undefined
  const bytes = piped && Buffer.from(piped.text, piped.isUtf8 ? 'utf8' : 'latin1')
  const repeated = { rerunOf, invocation: record, piped: bytes }
  return repeatNative(context, command, overrides, repeated)
}

/** Returns the record of the new job, its script, and notes that state what is used. */
function updatedRecord(
  { args, terminal }: Context,
  { record, selection, altered, isHeld }: Repetition,
): {
  readonly record: SubmissionRecord
  readonly text: ScriptText | undefined
  readonly notes: readonly string[]
} {
  const { directory } = record
  const ambiguous = args.given.find(
    ({ name, value = '/' }) => fileOptions.includes(name) && !/^(\/|\w+:)/.test(value),
  )
  if (ambiguous && directory !== terminal.cwd) {
    throw usageFailure(`--${ambiguous.name} has a relative path; run this command in ${directory}`)
  }
  const outdated = selection.replaces ? (isHeld ? [] : ['hold']) : startOptions
  const dropped = record.given.filter(({ name }) => outdated.includes(name))
  const retained = record.given.filter((option) => !dropped.includes(option))
  const given = withChanges(withChanges(retained, altered), args.given)
  const named = args.list('env').map((value) => value.split('=')[0])
  const variables = Object.entries(record.variables).filter(([name]) => !named.includes(name))
  const differing = variables
    .filter(([name, value]) => terminal.env[name] !== value)
    .map(([name]) => name)
  const more = differing.length > variablesShownMax ? ' and others' : ''
  const { script, text, note } = currentScript(record)
  const notes = [
    note,
    `input files: as they are now, in ${directory}`,
    given.length > 0 && `options: ${optionsText(given)}`,
    dropped.length > 0 && `not repeated: ${optionsText(dropped)}`,
    differing.length > 0 &&
      `variables that keep their earlier values: ${differing.slice(0, variablesShownMax).join(' ')}${more}; ` +
        '--env NAME uses the current one',
  ].filter((one) => typeof one === 'string')
  const tasks =
    args.flag('array') || args.flag('each') ? undefined : (selection.tasks ?? record.tasks)
  return {
    record: { ...record, given, script, tasks, variables: Object.fromEntries(variables) },
    text,
    notes,
  }
}

function currentScript({ script, directory }: SubmissionRecord): Pick<
  SubmissionRecord,
  'script'
> & {
  readonly text?: ScriptText
  readonly note?: string
} {
  if (!script) return { script }
  if (script.kind === 'piped') {
    return {
      script,
      text: script,
      note: 'script: as read from the pipe; to change it, submit a new job',
    }
  }
  const text = readScript(script.path, script.path, 'submit')
  const hash = sha256Hex(text.text)
  const note = `script: ${relative(directory, script.path)}, ${hash === script.hash ? 'unchanged' : 'with your changes'}`
  return { script: { ...script, hash }, text, note }
}

function recordedContext(
  context: Context,
  { command, given, directory, variables }: SubmissionRecord,
): Context {
  const { terminal, args } = context
  return {
    ...context,
    terminal: { ...terminal, cwd: directory, env: { ...terminal.env, ...variables } },
    args: {
      ...args,
      given,
      value: (name) => given.find((option) => option.name === name)?.value ?? args.value(name),
      ...(command.kind === 'submit' && { words: command.words, rest: command.rest }),
    },
  }
}
