// The endpoints of the local API for what a job would cost.

import { ok } from '../../../protocol/base/outcome.ts'
import { integer, optional, record, text } from '../../../protocol/base/shape.ts'
import { constraintFields, constraintsShape } from '../../../protocol/rules/jobs/constraints.ts'
import { jobDocumentShape, jobNoteBytesMax } from '../../../protocol/rules/jobs/job.ts'
import type { PreflightNote, PreflightResponse, QuoteResponse } from '../../http/api/quotes.ts'
import { json, noParams } from '../../http/params.ts'
import type { Reply } from '../../http/refusal.ts'
import { addressNotes, preflight } from '../preflight.ts'
import { endpoint } from './endpoint.ts'

const question = record({
  job: jobDocumentShape,
  wishes: optional(constraintsShape),
  /** Until when, as it was typed: the quote is found again by it. */
  times: optional(text({ bytesMax: 200 })),
})

const preflightRequest = record({
  job: jobDocumentShape,
  wishes: optional(constraintsShape),
  /** 1 if the job sets its own budget. */
  has_budget: optional(integer({ min: 0, max: 1 })),
})

export const quoteEndpoints = [
  /** The default budget of an unsigned job, and notes for its owner. No other site is asked. */
  endpoint(
    'POST /v1/preflight',
    { socket: 'user', browser: 'none' },
    json(preflightRequest, 2 * jobNoteBytesMax),
    async (node, { job, wishes = {}, has_budget }): Reply<PreflightResponse> =>
      ok(preflight(node, { job, wishes, hasBudget: has_budget === 1 })),
  ),

  /** Notes on the addresses that would get no mail about a job. */
  endpoint(
    'POST /v1/preflight/mail',
    { socket: 'user', browser: 'none' },
    json(record({ notify_to: constraintFields.notify_to })),
    async (node, { notify_to: to = '' }): Reply<readonly PreflightNote[]> =>
      ok(addressNotes(node, to)),
  ),

  /** The fields of a job, unsigned. Sites are asked for bids, and nothing is awarded. */
  endpoint(
    'POST /v1/quotes',
    { socket: 'user', browser: 'user' },
    json(question, 2 * jobNoteBytesMax),
    async ({ quotes, people }, { job, wishes = {}, times }): Reply<QuoteResponse> =>
      (await people.whyNotInProject(job)) ?? quotes.ask(job, wishes, times),
  ),

  /** A quote of the last ten minutes. */
  endpoint(
    'GET /v1/quotes/:hash',
    { socket: 'user', browser: 'none' },
    noParams,
    async ({ quotes }, { hash }): Reply<QuoteResponse> => quotes.kept(hash),
  ),
]
