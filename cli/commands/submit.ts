// `gridnode submit`: reads the script and its directives, uploads the inputs to the daemon, and
// signs and submits the job.

import type { OptionTable } from '../base/arguments.ts'
import { advancedOptions, type Command, type Context } from '../base/command.ts'
import { planSubmission } from '../results/check/fetched-jobs.ts'
import { mergedOptions, readWorkOrFail } from '../submit/job-script.ts'
import { jobOptionNotes, jobOptionTable } from '../submit/option-help.ts'
import { choiceOptions } from '../submit/plan-selection.ts'
import { prepareJob } from '../submit/prepared-job.ts'
import { recordSubmission, scriptRecord } from '../submit/submission-record.ts'
import { submissionOptions, submitPrepared } from './jobs/submit-job.ts'

const options: OptionTable = {
  ...jobOptionTable,
  ...submissionOptions,
  ...advancedOptions(choiceOptions),
}

export const submit: Command = {
  usage: ['[options] SCRIPT [args...]', '[options] -- COMMAND [args...]'],
  about:
    'Submits a job and prints its id. SCRIPT may set options in #GRID lines or in Slurm, PBS, LSF ' +
    "or Grid Engine directives; the command line overrides them. 'gridnode quote' previews a job.",
  options,
  stopAtWord: true,
  examples: [
    ['gridnode submit job.sh', 'submit a script with the options in its directives'],
    [
      'gridnode submit --array 1-100 --in data --fetch results job.sh',
      'run 100 tasks, wait for them, and download their results',
    ],
    [
      'gridnode submit --nodes 2 --cores 8 --in solver -- srun ./solver',
      'run an MPI program with 16 processes',
    ],
  ],
  advanced: {
    examples: [
      [
        "gridnode submit --image docker://python:3.13 --each 's3://lab/run7/*.csv' fit.sh",
        'run one task per object, in a container',
      ],
      ['gridnode submit --cores 4 --require \'os == "linux"\' -- make -j4', 'submit a command'],
    ],
    notes:
      `${jobOptionNotes}\n\n` +
      "'-' reads the script from standard input. For the directives, see 'gridnode help directives'. " +
      '--wait also prints the output of a single-task job; in a pipe, to standard error.\n\n' +
      'Exit codes: 0 the job was submitted or, with --wait, succeeded; 2 usage error; 3 the ' +
      'daemon is not running; 130 interrupted during --wait (the job keeps running). With ' +
      '--wait, a failed job returns the exit code of its first failed task, or 1. If the daemon ' +
      'restarts during --wait, the command waits for it for up to 30 minutes.',
  },
  run: runSubmit,
}

async function runSubmit(context: Context): Promise<number> {
  const work = await readWorkOrFail(context)
  const layers = await mergedOptions(context, work.directives)
  const prepared = await prepareJob(context, {
    work,
    layers,
    command: { name: 'submit', options, plan: planSubmission },
  })
  const { given, words, rest } = context.args
  const command = { kind: 'submit', words, rest } as const
  return submitPrepared(context, prepared, ({ job }) =>
    recordSubmission(
      context.terminal,
      job,
      { command, given, script: scriptRecord(work.source) },
      prepared,
    ),
  )
}
