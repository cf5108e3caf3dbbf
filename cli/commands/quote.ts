// `gridnode quote`: previews a job: its options, its files, its cost and its completion time.

import type { QuoteResponse } from '../../protocol/api/quotes.ts'
import { amountText } from '../../protocol/base/amount-text.ts'
import type { OptionTable } from '../base/arguments.ts'
import type { Command, Context } from '../base/command.ts'
import { exitCodes } from '../base/failure.ts'
import { clockText, jsonText, printable } from '../base/output.ts'
import { planSubmission } from '../results/check/fetched-jobs.ts'
import { jobOptionTable, showingOnly } from '../submit/option-help.ts'
import { requestQuote, sameCommand } from '../submit/plan-selection.ts'
import { noPlan, plansText, sizeText } from '../submit/quote-text.ts'
import { previewedJob, quotedJob } from '../submit/quoted-job.ts'
import { explain, previewText } from './explain.ts'

const options: OptionTable = {
  ...showingOnly(
    ['array', 'cores', 'memory', 'walltime', 'gpus', 'nodes', 'begin', 'deadline', 'sites'],
    jobOptionTable,
  ),
  'dry-run': {
    kind: 'flag',
    help: 'only show the options, including defaults, and the files; needs no daemon',
  },
  all: {
    kind: 'flag',
    help: 'also show what sbatch would send, dominated plans, and why sites do not bid',
  },
}

export const quote: Command = {
  usage: ['[options] SCRIPT [args...]', '[options] -- COMMAND [args...]'],
  about:
    'Previews a job: the options that its script sets, the ignored directives, the files to ' +
    'send, and the cost and completion time that the sites offer. Nothing is ' +
    "submitted, uploaded or reserved. It accepts the same job options as 'gridnode submit'.",
  options,
  stopAtWord: true,
  examples: [
    ['gridnode quote train.sh', 'check a script, and list the available plans'],
    ['gridnode quote --all train.sh', 'also preview sbatch, and list all plans and sites'],
    ['gridnode submit --take 2 train.sh', 'submit the job with the second plan of the last quote'],
  ],
  notes:
    'AT MOST is the amount that would be reserved; the charge cannot exceed it. TYPICAL is the ' +
    'cost if the tasks run as long as those of your earlier jobs with this name. DONE BY ' +
    'assumes the full walltime. TO MOVE is the part of large inputs that the sites must fetch ' +
    'first; STARTS includes that time. * marks the plan that is used by default. A plan is valid for ' +
    'ten minutes.\n\nWith --all, the first sections preview sbatch, qsub or bsub, and overflow, which offer the ' +
    "job's directory. They ignore the options on this command line, and are omitted with " +
    '--json and --dry-run.\n\nExit codes: 0 plans are available, 1 no plan is available, 2 usage error, ' +
    '3 the daemon is not running. With --dry-run, 1 means that the script cannot be submitted.',
  run: runQuote,
}

async function runQuote(context: Context): Promise<number> {
  const { args, terminal, json } = context
  if (args.flag('dry-run')) return explain.run(context)
  // A scheduler accepts options that `submit` rejects.
  if (!json && args.flag('all') && args.value('template') === undefined) {
    const { batchPreview } = await import('./jobs/batch-preview.ts')
    await terminal.out.write(await batchPreview(context))
  }
  const previewed = await previewedJob(context, planSubmission)
  if (!json) await terminal.out.write(previewText(context, previewed))
  const job = await quotedJob(context, previewed)
  const response = await requestQuote(context, job)
  if (json) {
    await terminal.out.write(jsonText(response))
    return response.plans.length > 0 ? exitCodes.done : exitCodes.failed
  }
  const best = response.plans.find((plan) => plan.best) ?? response.plans[0]
  if (!best) throw noPlan(job, response)
  await terminal.out.write(
    `${sizeText(job.document, response.tasks)}\n` +
      plansText(context, response, args.flag('all')) +
      laterText(context, response) +
      `to submit: ${sameCommand(context, 'submit', ['--take', String(best.number)])}\n`,
  )
  return exitCodes.done
}

function laterText(context: Context, { later, madeEpochMs }: QuoteResponse): string {
  if (!later) return ''
  const clock = clockText(later.epochMs, madeEpochMs)
  // A time without a date refers to its next occurrence.
  const begin = ['--begin', clock.slice(-5)]
  return (
    `from ${clock}, about ${amountText(later.about)} at ${printable(later.site)} according to its ` +
    `price list:\n  ${sameCommand(context, 'submit', begin)}\n`
  )
}
