// `gridnode billing refund` and `gridnode billing topup`: refund a job's cost to its allowance, or add credits to
// an allowance once.

import type { AdjustmentResponse } from '../../../protocol/api/report.ts'
import { jobWordPattern } from '../../../protocol/base/decimal-id.ts'
import { creditsArgument } from '../../base/argument-values.ts'
import { printResult, type Command, type Context } from '../../base/command.ts'
import { usageFailure } from '../../base/failure.ts'
import { printable } from '../../base/output.ts'
import { payerOption } from './allocation.ts'

const reason = {
  kind: 'value',
  value: 'TEXT',
  help: 'reason recorded in the admin log (required)',
} as const

export const refund: Command = {
  usage: ['[options] JOB [CREDITS] --reason TEXT'],
  about:
    'Refunds the cost of a job, or CREDITS of it, to the allocation that paid for it. The ' +
    "refund appears in the job's status, in 'gridnode billing report' and in 'gridnode audit admin-log'. " +
    'Administrators only.',
  options: { reason },
  examples: [
    ['gridnode billing refund 3fa9 --reason "node failure"', 'refund the entire cost'],
    ['gridnode billing refund 3fa9 2.5 --reason "slow file system"', 'refund part of the cost'],
  ],
  notes:
    'A refund is booked in the month of the charge. It does not change what this site owes the ' +
    "host; only the host can reduce that debt, with 'gridnode billing ledger forgive'.",
  async run(context) {
    const [job = '', credits, ...more] = context.args.words
    if (!jobWordPattern.test(job) || more.length > 0) {
      throw usageFailure(
        'expected a job number or 4 to 12 digits of a job id, optionally followed by credits, got ' +
          `'${context.args.words.join(' ')}'`,
      )
    }
    const amount = credits === undefined ? undefined : creditsArgument(credits)
    const body = { job, amount, reason: requiredReason(context) }
    return printAdjustment(context, await context.client().call('POST /v1/refunds', { body }))
  },
}

export const topup: Command = {
  usage: [
    '[options] CREDITS --user USER --reason TEXT',
    '[options] CREDITS --project PROJECT --reason TEXT',
  ],
  about:
    'Adds CREDITS to the allocation of a user or a project, once. Unspent credits expire at the ' +
    'end of the current period, or with a dated allocation. Administrators only.',
  options: {
    user: { kind: 'value', value: 'USER', help: "add to this user's allocation" },
    project: { kind: 'value', value: 'PROJECT', help: "add to this project's allocation" },
    reason,
  },
  examples: [
    [
      'gridnode billing topup 50 --user ada --reason "thesis deadline"',
      'add 50 credits for the current period',
    ],
  ],
  async run(context) {
    const { args } = context
    const body = {
      ...payerOption(context),
      amount: creditsArgument(args.words.join(' ')),
      reason: requiredReason(context),
    } as const
    return printAdjustment(context, await context.client().call('POST /v1/topups', { body }))
  },
}

function requiredReason({ args }: Context): string {
  const text = args.value('reason') ?? ''
  if (text === '') throw usageFailure('--reason TEXT is required')
  return text
}

async function printAdjustment(context: Context, response: AdjustmentResponse): Promise<number> {
  return printResult(context, response, () => `${printable(response.detail)}\n`)
}
