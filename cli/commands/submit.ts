// `gridnode submit`: reads the script and its directives, uploads the inputs to the daemon, and
// signs and submits the job.

import type { SubmitResponse } from '../../protocol/api/jobs.ts'
import { formatBytes, formatCredits } from '../../protocol/base/units.ts'
import { ceilingsText, type Constraints } from '../../protocol/rules/jobs/constraints.ts'
import { dataListPath } from '../../protocol/rules/jobs/data/data-list.ts'
import { jobIdOf, signJob, type JobDocument } from '../../protocol/rules/jobs/job.ts'
import { isArchivePath, isRootPath } from '../../protocol/rules/jobs/roots.ts'
import { piecesOf } from '../../protocol/rules/market/locality/pieces.ts'
import { slurmAliases } from '../../protocol/scripts/options/native-options.ts'
import type { OptionTable } from '../base/arguments.ts'
import { underHeading, type Command, type Context } from '../base/command.ts'
import { exitCodes, usageFailure } from '../base/failure.ts'
import { clockText, jsonText, plural } from '../base/output.ts'
import { allowanceText } from '../jobs/allowance-text.ts'
import { watchJob } from '../jobs/watch.ts'
import { postJob } from '../submit/constraints.ts'
import { totalBytes } from '../submit/inputs.ts'
import { mergedOptions, readWorkOrFail } from '../submit/job-script.ts'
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

/** The options that describe a job, shared by `submit`, `quote` and `explain`. */
export const jobOptionTable: OptionTable = {
  ...underHeading('Job', {
    name: {
      kind: 'value',
      short: 'J',
      value: 'NAME',
      help: 'job name, at most 128 bytes (default: the script name)',
    },
    array: {
      kind: 'value',
      short: 'a',
      value: 'TASKS',
      help: 'array indices: 0-15, 1-9:2, 1,5,7-9; %4 runs at most 4 tasks concurrently',
    },
    each: {
      kind: 'value',
      value: 'PATTERN',
      help: 'run one task per local or s3:// match; a task gets only its match, whose path is in $GRIDNODE_INPUT',
    },
    template: {
      kind: 'value',
      value: 'NAME',
      help: "use one of the site's job templates as the script",
    },
    dialect: {
      kind: 'value',
      value: 'NAME',
      help: 'parse directives as slurm, pbs, torque, lsf or grid_engine',
    },
  }),
  ...underHeading('Resources', {
    cores: {
      kind: 'value',
      short: 'c',
      value: 'N',
      aliases: [slurmAliases.cpus],
      help: 'cores per task (default: 1)',
    },
    memory: {
      kind: 'value',
      short: 'm',
      value: 'SIZE',
      aliases: [slurmAliases.mem],
      help: 'memory per task (default: 1GiB)',
    },
    walltime: {
      kind: 'value',
      short: 't',
      value: 'TIME',
      aliases: [slurmAliases.time],
      help: 'time limit per task: 90s, 2h (default: 1h)',
    },
    gpus: {
      kind: 'value',
      value: 'N',
      help: 'GPUs per task',
    },
    licences: {
      kind: 'value',
      value: 'LIST',
      shownAs: 'licenses',
      help: 'licenses per task: matlab:2,ansys',
    },
  }),
  ...underHeading('Files and environment', {
    in: {
      kind: 'list',
      short: 'i',
      value: 'PATH[=NAME]',
      help:
        "input for the job's directory (repeatable): a file or directory (append ,readonly to let " +
        'tasks share it); an http(s) or s3 URL, optionally followed by ,name=PATH ,sha256=HEX ' +
        ",bytes=A-B or ,token=VARIABLE; or a site's data set, data:NAME[/PATH]. {task} is " +
        'replaced by the task number',
    },
    share: {
      kind: 'list',
      value: 'PATH[,readonly]',
      help:
        'a directory that the job sees at its own path (repeatable): the files that the job names ' +
        'are sent, and results return to it; with ,readonly, it is sent whole, once per site',
    },
    'no-share': {
      kind: 'flag',
      help: 'do not send the software and files that the script uses',
    },
    image: {
      kind: 'value',
      value: 'IMAGE',
      help: 'container image: docker://REFERENCE, a .sif or .sqsh file, a directory, or data:NAME/PATH',
    },
    out: {
      kind: 'list',
      short: 'o',
      value: 'PATTERN',
      help:
        'output files to return, such as results/*.csv (repeatable); default for a script with ' +
        'scheduler directives: all new and changed files',
    },
    'out-to': {
      kind: 'value',
      value: 'URL/',
      help: 'upload the --out files from the host to S3 or WebDAV; also takes ,token=VARIABLE',
    },
    checkpoint: {
      kind: 'list',
      value: 'PATTERN',
      help:
        'files that a preempted, stopped or requeued task keeps for its next attempt, such as ' +
        'state/ (repeatable)',
    },
    env: {
      kind: 'list',
      short: 'e',
      value: 'NAME[=VALUE]',
      help: 'set an environment variable; without =VALUE, use its current value (repeatable)',
    },
  }),
  ...underHeading('Scheduling', {
    queue: { kind: 'value', value: 'NAME', help: 'queue at the home site' },
    priority: {
      kind: 'value',
      value: 'N',
      help: 'priority among your jobs: 1 to 2047, highest first (default: 1024)',
    },
    hold: { kind: 'flag', help: "hold the job until 'gridnode release'" },
    after: {
      kind: 'value',
      value: 'LIST',
      help: 'dependencies: afterok:3f2a:41bb,afterany:77c0 (separate with ? if any one suffices)',
    },
    begin: {
      kind: 'value',
      value: 'WHEN',
      help: 'earliest start: now+2hours, 16:00, 2030-01-20T12:00',
    },
    'start-by': { kind: 'value', value: 'WHEN', help: 'every task must start by then' },
    'start-within': {
      kind: 'value',
      value: 'TIME',
      help: 'expire the job if no task can be placed for this long (default: 7d)',
    },
    deadline: {
      kind: 'value',
      value: 'WHEN',
      help: 'every task must end by then; same format as --begin',
    },
    late: {
      kind: 'value',
      value: 'HOW',
      help: 'action for late tasks: end (default) or finish',
    },
  }),
  ...underHeading('Placement', {
    place: { kind: 'value', value: 'PLACE', help: 'anywhere (default), home or remote' },
    sites: { kind: 'value', value: 'A,B', help: 'run only at these sites' },
    'may-submit': {
      kind: 'value',
      value: 'CREDITS',
      help: 'let the tasks submit jobs, with this total budget; requires --sites or --place home',
    },
    'sites-max': {
      kind: 'value',
      value: 'N',
      shownAs: 'max-sites',
      help: 'maximum number of sites used concurrently: 1, 2 or 3',
    },
    policy: { kind: 'value', value: 'POLICY', help: 'cheapest, soonest or balanced (default)' },
    require: {
      kind: 'value',
      value: 'EXPR',
      help: "site requirements: 'speed_permille >= 1500'",
    },
    rank: {
      kind: 'value',
      value: 'EXPR',
      help: "site preference, highest value first: 'cores_free'",
    },
  }),
  ...underHeading('Cost', {
    budget: {
      kind: 'value',
      value: 'CREDITS',
      help: "maximum cost of the job (default: based on its size, from 100 up to the site's limit)",
    },
    'at-most': {
      kind: 'value',
      value: 'LIST',
      shownAs: 'max-price',
      help: 'highest acceptable price: core-hour=2,gpu-hour=15',
    },
    interruptible: {
      kind: 'flag',
      help: 'accept cheaper capacity that hosts may preempt; a preempted task runs again',
    },
    project: { kind: 'value', value: 'NAME', help: 'project to charge' },
    allocation: {
      kind: 'value',
      value: 'NAME',
      help: 'allocation of the home site that pays for remote tasks',
    },
  }),
  ...underHeading('Notifications', {
    notify: {
      kind: 'value',
      value: 'LIST',
      help:
        'notify on: start, end, fail (the first failed task), stuck, budget (90 % spent), ' +
        'all; also walltime-50, -80, -90 and -100 (percent used)',
    },
    'notify-to': { kind: 'value', value: 'ADDRESS', help: 'comma-separated email addresses' },
  }),
}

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
