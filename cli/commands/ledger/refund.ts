// `gridnode refund` and `gridnode topup`: return a job's cost to its allowance, and add to an
// allowance once.

import type { AdjustmentResponse } from '../../../node/http/api/report.ts'
import { parseCredits } from '../../../protocol/base/units.ts'
import type { Command, Context } from '../../base/command.ts'
import { exitCodes, usageFailure } from '../../base/failure.ts'
import { jsonText, printable } from '../../base/output.ts'

const reason = { kind: 'value', value: 'TEXT', help: 'why, for gridnode acts; required' } as const

export const refund: Command = {
  usage: ['[options] JOB [CREDITS] --reason TEXT'],
  about:
    'Refunds what a job has cost, or CREDITS of it, to the allowance that paid. The refund shows ' +
    "in the job, in 'gridnode report' and in 'gridnode acts'. For the administrator.",
  options: { reason },
  examples: [
    ['gridnode refund 3fa9 --reason "node failure"', 'all of its cost'],
    ['gridnode refund 3fa9 2.5 --reason "slow file system"', 'a part'],
  ],
  notes:
    'A refund counts in the month of the charge. It does not change what this site owes the ' +
    "host: only the host can reduce that, with 'gridnode ledger forgive'.",
  async run(context) {
    const [job = '', credits, ...more] = context.args.words
    if (!/^[0-9a-f]{4,12}$/.test(job) || more.length > 0) {
      throw usageFailure(
        "expected 4 to 12 digits of a job's id, and optionally credits, got " +
          `'${context.args.words.join(' ')}'`,
      )
    }
    return adjust(context, '/v1/refunds', {
      job,
      ...(credits !== undefined && { amount: amountOf(credits) }),
    })
  },
}

export const topup: Command = {
  usage: [
    '[options] CREDITS --user USER --reason TEXT',
    '[options] CREDITS --project PROJECT --reason TEXT',
  ],
  about:
    'Adds CREDITS to the allowance of a user or a project, once. What is unspent expires with ' +
    'the current period. For the administrator.',
  options: {
    user: { kind: 'value', value: 'USER', help: "add to this user's allowance" },
    project: { kind: 'value', value: 'PROJECT', help: "add to this project's allowance" },
    reason,
  },
  examples: [['gridnode topup 50 --user ada --reason "thesis deadline"', 'for this period only']],
  async run(context) {
    const { args } = context
    const [user, project] = [args.value('user'), args.value('project')]
    if ((user === undefined) === (project === undefined)) {
      throw usageFailure('expected either --user or --project')
    }
    return adjust(context, '/v1/topups', {
      payer: user === undefined ? 'project' : 'user',
      name: user ?? project,
      amount: amountOf(args.words.join(' ')),
    })
  },
}

function amountOf(text: string): string {
  const amount = parseCredits(text)
  if (amount === undefined) throw usageFailure(`expected credits such as 100 or 0.5, got '${text}'`)
  return String(amount)
}

async function adjust(context: Context, route: string, params: object): Promise<number> {
  const why = context.args.value('reason') ?? ''
  if (why === '') throw usageFailure('expected --reason TEXT')
  const response = await context
    .client()
    .post<AdjustmentResponse>(route, { ...params, reason: why })
  await context.terminal.out.write(
    context.json ? jsonText(response) : `${printable(response.detail)}\n`,
  )
  return exitCodes.done
}
