// Local API endpoints for billing: invoice settings, refunds and top-ups.

import type { AdjustmentResponse } from '../../../protocol/api/report.ts'
import { jobWordPattern, parseJobNumber } from '../../../protocol/base/decimal-id.ts'
import { ok } from '../../../protocol/base/outcome.ts'
import { amount, oneOf, optional, record, text } from '../../../protocol/base/shape.ts'
import type { OperatorRequest } from '../../../protocol/machine/model/operator-requests.ts'
import { defaultTerms } from '../../../protocol/rules/jobs/users/billing-rules.ts'
import { creditsText } from '../../../protocol/scripts/options/table/entry.ts'
import { json, noParams } from '../../http/params.ts'
import { refused, type Reply } from '../../http/refusal.ts'
import { refusalOf } from '../../loop/refusals.ts'
import { jobsWithNumber } from '../../views/jobs/archived-jobs.ts'
import { chargedJobs } from '../ledger/job-usage-records.ts'
import type { Services } from '../services.ts'
import { endpoint } from './endpoint.ts'

export const reason = text({ bytesMax: 128, pattern: /^[^\u0000-\u001f\u007f]+$/ })

export const billingEndpoints = [
  endpoint(
    'GET /v1/billing',
    { socket: 'user', browser: 'login', remote: 'read' },
    noParams,
    async ({ self }) => {
      const { creditValue, paymentTermSeconds, addresses, note, suffixFromEpochMs } =
        self.billing ?? defaultTerms
      return ok({ creditValue, paymentTermSeconds, addresses, note, suffixFromEpochMs })
    },
  ),

  /** Without an amount, refunds everything not yet refunded. */
  endpoint(
    'POST /v1/refunds',
    {
      socket: 'admin',
      browser: 'admin',
      remote: 'admin',
      // The amount of a full refund is only in the response.
      log: ({ job, reason }, response) => [
        'refund',
        job,
        creditsText(BigInt(response.amount)),
        '--reason',
        reason,
      ],
    },
    json(
      record({
        job: text({ bytesMax: 12, pattern: jobWordPattern }),
        amount: optional(amount()),
        reason,
      }),
    ),
    async (node, { reason: _, ...params }) => {
      const number = parseJobNumber(params.job)
      const numbered = number === undefined ? [] : await jobsWithNumber(node.tables, number)
      // Any user can register a job under the number of another user's.
      const newestByUser = new Map(numbered.toReversed().map((one) => [one.user, one]))
      const [job, other] = new Set([
        ...[...newestByUser.values()].flatMap((one) => (one.number === number ? one.id : [])),
        ...(params.job.length < 4 ? [] : await chargedJobs(node.tables, params.job)),
      ])
      if (job === undefined && params.job.length < 4)
        return refused('not_found', `job ${params.job} not found`)
      return other === undefined
        ? adjust(node, { verb: 'refund', ...params, job: job ?? params.job })
        : refused(
            'conflict',
            `several jobs start with ${params.job} or have this number; add more digits of the hexadecimal id`,
          )
    },
  ),

  /** Adds to an allowance for its current period. */
  endpoint(
    'POST /v1/topups',
    {
      socket: 'admin',
      browser: 'admin',
      remote: 'admin',
      log: ({ payer, name, amount, reason }) => [
        'topup',
        creditsText(amount),
        `--${payer}`,
        name,
        '--reason',
        reason,
      ],
    },
    json(
      record({
        payer: oneOf('user', 'project'),
        name: text({ bytesMax: 64, pattern: /^[A-Za-z0-9._@-]+$/ }),
        amount: amount(),
        reason,
      }),
    ),
    async (node, { reason: _, ...params }) => adjust(node, { verb: 'topup', ...params }),
  ),
]

async function adjust(
  { loop, watchers }: Services,
  command: OperatorRequest,
): Reply<AdjustmentResponse> {
  const response = await watchers.request(loop, { kind: 'operatorRequested', asked: command })
  return response.kind === 'issued'
    ? ok({ amount: response.amount ?? '0', detail: response.detail })
    : refusalOf(response)
}
