// `gridnode quote`: what a job would cost and when it would be done, before it is submitted.

import type { QuoteResponse } from '../../node/http/api/quotes.ts'
import type { OptionTable } from '../base/arguments.ts'
import type { Command, Context } from '../base/command.ts'
import { exitCodes } from '../base/failure.ts'
import { clockText, credits, jsonText, printable } from '../base/output.ts'
import { askQuote, sameCommand } from '../submit/plan-selection.ts'
import { noPlan, plansText, sizeText } from '../submit/quote-text.ts'
import { quotedJob } from '../submit/quoted-job.ts'
import { jobOptionTable } from './submit.ts'

const options: OptionTable = {
  ...jobOptionTable,
  all: { kind: 'flag', help: 'also plans that another one beats, and why sites do not bid' },
}

export const quote: Command = {
  usage: ['[options] SCRIPT [args...]', '[options] -- COMMAND [args...]'],
  about:
    'Asks the sites what a job would cost and when it would be done. Nothing is submitted, sent ' +
    'or reserved. Takes the options of submit.',
  options,
  stopAtWord: true,
  examples: [
    ['gridnode quote train.sh', 'what there is to choose from'],
    ['gridnode quote --all train.sh', 'every plan, and why sites do not bid'],
    ['gridnode submit --take 2 train.sh', 'then: the second plan, as it was shown'],
  ],
  notes:
    'AT MOST is what would be set aside: no more is charged. USUALLY is the cost if tasks run as ' +
    'long as your earlier ones of this name did. DONE BY counts the whole walltime. * marks ' +
    'where the job would go without a choice. For ten minutes a plan can be taken.\n\n' +
    'Exit codes: 0 there are plans, 1 there are none, 2 wrong usage, 3 the node is not running.',
  run: runQuote,
}

async function runQuote(context: Context): Promise<number> {
  const { args, terminal, json } = context
  const job = await quotedJob(context)
  const answer = await askQuote(context, job)
  if (json) {
    await terminal.out.write(jsonText(answer))
    return answer.plans.length > 0 ? exitCodes.done : exitCodes.failed
  }
  const best = answer.plans.find((plan) => plan.best) ?? answer.plans[0]
  if (!best) throw noPlan(job, answer)
  await terminal.out.write(
    `${sizeText(job.document, answer.tasks)}\n` +
      plansText(context, answer, args.flag('all')) +
      laterText(context, answer) +
      `take one: ${sameCommand(context, 'submit', ['--take', String(best.number)])}\n`,
  )
  return exitCodes.done
}

function laterText(context: Context, { later, madeEpochMs }: QuoteResponse): string {
  if (!later) return ''
  const clock = clockText(later.epochMs, madeEpochMs)
  // The time alone is the next one of that name.
  const begin = ['--begin', clock.slice(-5)]
  return (
    `from ${clock} on about ${credits(later.about)} at ${printable(later.site)} by its ` +
    `price list:\n  ${sameCommand(context, 'submit', begin)}\n`
  )
}
