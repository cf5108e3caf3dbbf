// `gridnode submit`: reads the script and its directives, uploads the inputs to the daemon, and
// signs and submits the job.

import type { SubmitResponse } from '../../protocol/api/jobs.ts'
import { formatBytes, formatCredits, plural } from '../../protocol/base/units.ts'
import { ceilingsText, type Constraints } from '../../protocol/rules/jobs/constraints.ts'
import { dataListPath } from '../../protocol/rules/jobs/data/data-list.ts'
import { jobIdOf, signJob, type JobDocument } from '../../protocol/rules/jobs/job.ts'
import { isArchivePath, isRootPath } from '../../protocol/rules/jobs/roots.ts'
import { piecesOf } from '../../protocol/rules/market/locality/pieces.ts'
import type { OptionTable } from '../base/arguments.ts'
import type { Command, Context } from '../base/command.ts'
import { exitCodes, usageFailure } from '../base/failure.ts'
import { clockText, jsonText } from '../base/output.ts'
import { allowanceText } from '../jobs/allowance-text.ts'
import { watchJob } from '../jobs/watch.ts'
import { postJob } from '../submit/constraints.ts'
import { totalBytes } from '../submit/inputs.ts'
import { mergedOptions, readWorkOrFail } from '../submit/job-script.ts'
import { jobOptionTable } from '../submit/option-help.ts'
import {
  choiceOf,
  choiceOptions,
  quotedTimes,
  settleChoice,
  type Choice,
} from '../submit/plan-selection.ts'
import { printNotes } from '../submit/preflight.ts'
import { checkedJob, prepareJob, printDraft } from '../submit/prepared-job.ts'
import { uploadAndPost } from '../submit/upload.ts'

const options: OptionTable = {
  ...jobOptionTable,
  wait: {
    kind: 'flag',
    short: 'w',
    help:
      "show progress and exit with the job's exit code; on a terminal, also print the " +
      'output of a single-task job',
  },
  fetch: { kind: 'value', value: 'DIR', help: 'wait, then download the results into DIR' },
  ...choiceOptions,
  'dry-run': { kind: 'flag', help: 'print the job document without submitting it' },
  quiet: { kind: 'flag', short: 'q', help: 'print only the job id' },
}

export const submit: Command = {
  usage: ['[options] SCRIPT [args...]', '[options] -- COMMAND [args...]'],
  about:
    'Submits a job to the daemon, which selects the sites that run it. Unless --wait is given, ' +
    'it prints the job id and exits. SCRIPT may contain options in #GRID lines or in Slurm, ' +
    "PBS, LSF or Grid Engine directives (see 'gridnode help directives' and 'gridnode " +
    "explain'). Command-line options override those in the script. '-' reads the script from " +
    'standard input.',
  options,
  stopAtWord: true,
  examples: [
    ['gridnode submit job.sh', 'submit a script with the options in its directives'],
    [
      'gridnode submit --array 1-100 --in data --out "out/*" --budget 20 --wait job.sh',
      'submit an array of 100 tasks and wait for it',
    ],
    [
      "gridnode submit --image docker://python:3.13 --each 's3://lab/run7/*.csv' fit.sh",
      'run one task per object, in a container',
    ],
    ['gridnode submit --cores 4 --require \'os == "linux"\' -- make -j4', 'submit a command'],
    [
      'gridnode submit --fetch results job.sh',
      'wait for the job and download its results into ./results',
    ],
  ],
  notes:
    'Exit codes: 0 the job was submitted or, with --wait, succeeded; 2 usage error; 3 the ' +
    'daemon is not running; 130 interrupted during --wait (the job keeps running). With ' +
    '--wait, a failed job returns the exit code of its first failed task, or 1. If the daemon ' +
    'restarts during --wait, the command waits for it for up to 30 minutes.',
  run: runSubmit,
}

async function runSubmit(context: Context): Promise<number> {
  const { args, terminal, json } = context
  const work = await readWorkOrFail(context)
  const layers = await mergedOptions(context, work.directives)
  const prepared = await prepareJob(context, { work, layers, command: { name: 'submit', options } })
  const { options: merged, data, snapshot, line, constraints } = prepared
  const isQuoted = args.flag('choose') || args.value('take') !== undefined
  if (args.flag('dry-run')) {
    if (isQuoted) {
      throw usageFailure(
        "--dry-run does not contact any site; use 'gridnode quote' to estimate the cost",
      )
    }
    return printDraft(context, prepared)
  }
  const { user, document, notes } = await checkedJob(context, prepared)
  const pieces = isQuoted
    ? piecesOf({ ...snapshot, dataList: data?.list, owner: document.key })
    : undefined
  const request = { document, constraints: constraints ?? {}, times: quotedTimes(merged), pieces }
  const choice = await choiceOf(context, request)
  const { note, sid } = signJob(document, user.signer)
  const signed = choice ? { ...constraints, ...choice.change } : constraints
  const isSilent = json || args.flag('quiet')
  const { returning } = prepared
  const copyBack = returning && (await import('../compat/batch/root-results.ts'))
  const post = () =>
    postJob(context, { note, sid, user, constraints: signed, isSilent, secrets: data?.secrets })
  const { response, sentBytes } = await uploadAndPost(snapshot, context.client(), line, () =>
    copyBack
      ? copyBack.withRecord(context, { ...returning, job: jobIdOf(sid), document }, post)
      : post(),
  )

  data?.localImage?.close()
  // The summary shows the budget, a chosen plan replaces it, and postJob has its own note.
  const redundant = [
    ...(isSilent ? [] : ['budget_raised', 'no_notifications']),
    ...(choice ? ['budget_raised', 'budget_limited'] : []),
  ]
  await printNotes(
    context,
    notes.filter(({ code }) => !redundant.includes(code)),
  )
  if (choice) await settleChoice(context, response.job, { ...request, choice })
  const waits = args.flag('wait') || args.value('fetch') !== undefined
  if (json) await terminal.out.write(waits ? '' : jsonText(response))
  else if (args.flag('quiet')) await terminal.out.write(`${response.job}\n`)
  else {
    const files = snapshot.manifest.files.filter(
      ({ path }) => path !== dataListPath && !isRootPath(path) && !isArchivePath(path),
    )
    const sizeBytes = totalBytes(files)
    const sent = { files: files.length, sizeBytes, bytes: sentBytes, choice }
    await terminal.out.write(submittedText(context, response, { ...document, ...signed }, sent))
  }
  if (!waits) return exitCodes.done
  const code = await watchJob(context, {
    job: response.job,
    fetchInto: args.value('fetch'),
    announce: json,
    quiet: args.flag('quiet'),
  })
  await copyBack?.finishCopyBack(context, response.job)
  return code
}

function submittedText(
  context: Context,
  { job, allowance }: SubmitResponse,
  document: JobDocument & Constraints,
  {
    choice,
    ...sent
  }: {
    readonly files: number
    readonly sizeBytes: number
    readonly bytes: number
    readonly choice: Choice | undefined
  },
): string {
  const inputs =
    sent.files === 0
      ? ''
      : `  ${plural(sent.files, 'input file')}, ${formatBytes(sent.sizeBytes)}, ` +
        `${formatBytes(sent.bytes)} sent\n`
  const now = context.terminal.nowEpochMs()
  const { deadline_ms: deadline, start_by_ms: startBy, at_most: atMost } = document
  const parts = [`at most ${formatCredits(document.budget)}`]
  if (atMost) parts.push(`bids up to ${ceilingsText(atMost)}`)
  if (startBy !== undefined) parts.push(`started by ${clockText(startBy, now)}`)
  if (deadline !== undefined) parts.push(`done by ${clockText(deadline, now)}`)
  if (document.late === 'finish') parts.push('or later')
  const summary = [document.name, ...parts].join(', ')
  const plan = choice
    ? `  ${document.sites.join(' + ')}, done by ` + `${clockText(now + choice.doneInMs, now)}\n`
    : ''
  return (
    `job ${context.style.bold(job)} submitted: ${summary}\n${plan}${inputs}` +
    (allowance ? `  ${allowanceText(allowance, document.user)}\n` : '')
  )
}
