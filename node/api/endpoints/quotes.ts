// Local API endpoints for quotes and preflight checks of a job.

import { ok } from '../../../protocol/base/outcome.ts'
import {
  integer,
  list,
  oneOf,
  optional,
  record,
  siteName,
  text,
} from '../../../protocol/base/shape.ts'
import type { Tables } from '../../../protocol/base/tables.ts'
import {
  constraintFields,
  constraintsShape,
  rentalMachinesShape,
} from '../../../protocol/rules/jobs/constraints.ts'
import { jobDocumentShape, jobNoteBytesMax } from '../../../protocol/rules/jobs/job.ts'
import { startMsMax } from '../../../protocol/rules/market/announce.ts'
import { jobPiecesShape, type JobPieces } from '../../../protocol/rules/market/locality/pieces.ts'
import { ownedPieces } from '../../home/job-pieces.ts'
import { checkSigner, viewerOf, type Caller } from '../../http/caller.ts'
import { json, noParams } from '../../http/params.ts'
import { viewOf } from '../../loop/tables.ts'
import { sharePolicy } from '../share-policy.ts'
import { addressNotes, preflight } from '../submit/preflight.ts'
import { uploaderOf } from '../uploads.ts'
import { endpoint } from './endpoint.ts'

const quoteFields = {
  job: jobDocumentShape,
  wishes: optional(constraintsShape),
  /** The job's time options as typed. They are part of the quote's cache key. */
  times: optional(text({ bytesMax: 200 })),
  /** [PLACE-1] Without them, no site is assumed to have any of the job's inputs. */
  pieces: optional(jobPiecesShape),
}

const rentalQuoteRequest = record({
  ...quoteFields,
  /** The earliest and the latest start. */
  begin_ms: integer({ min: 0, max: startMsMax }),
  start_by_ms: integer({ min: 0, max: startMsMax }),
  /** The machines at each site. Default: any sites. */
  machines: optional(rentalMachinesShape),
  /** The line that the caller will book. The response is then the table last shown, if any. */
  take: optional(integer({ min: 1, max: Number.MAX_SAFE_INTEGER })),
})

const preflightRequest = record({
  job: jobDocumentShape,
  wishes: optional(constraintsShape),
  /** 1 if the job sets its own budget. */
  has_budget: optional(integer({ min: 0, max: 1 })),
})

export const quoteEndpoints = [
  /**
   * Returns the default budget of an unsigned job and notes for its owner. No other site is
   * queried.
   */
  endpoint(
    'POST /v1/preflight',
    { socket: 'user', browser: 'none', remote: 'submit' },
    json(preflightRequest, 2 * jobNoteBytesMax),
    async (node, { job, wishes: constraints = {}, has_budget }, caller) => {
      // A dry run names no key.
      const viewer = viewerOf(caller)
      const own = viewer ? { ...job, user: viewer.user, key: viewer.key } : job
      return ok(preflight(node, { job: own, wishes: constraints, hasBudget: has_budget === 1 }))
    },
  ),

  /** Returns the paths that must not leave the site, and whether a job with roots can be placed. */
  endpoint(
    'POST /v1/preflight/share',
    { socket: 'user', browser: 'none', remote: 'submit' },
    json(
      record({
        sites: list(siteName(), { max: 64 }),
        place: oneOf('anywhere', 'home', 'remote'),
        user: text({ bytesMax: 64 }),
        project: text({ bytesMax: 63 }),
        software: optional(
          record({
            modules: list(text({ bytesMax: 200 }), { max: 100 }),
            cvmfs: list(text({ bytesMax: 80 }), { max: 100 }),
          }),
        ),
      }),
    ),
    async (node, job, caller) => {
      const viewer = viewerOf(caller)
      const software = viewer?.token ? undefined : await node.siteSoftware.policy()
      return ok(sharePolicy(node, { ...job, user: viewer?.user ?? job.user }, software))
    },
  ),

  /** Returns notes on the addresses that would receive no mail about a job. */
  endpoint(
    'POST /v1/preflight/mail',
    { socket: 'user', browser: 'none', remote: 'submit' },
    json(record({ notify_to: constraintFields.notify_to })),
    async (node, { notify_to: to = '' }) => ok(addressNotes(node, to)),
  ),

  /** Quotes an unsigned job: sites are asked for bids, but nothing is awarded. */
  endpoint(
    'POST /v1/quotes',
    { socket: 'user', browser: 'user', remote: 'submit' },
    json(record(quoteFields), 2 * jobNoteBytesMax),
    async ({ quotes, users, tables }, { job, wishes: constraints = {}, times, pieces }, caller) =>
      checkSigner(viewerOf(caller), job) ??
      (await users.checkMembership(job)) ??
      quotes.request(job, constraints, times, piecesFor(tables, caller, job.key, pieces)),
  ),

  /** [RENT-5] Searches for the starts at which sites can rent out the job's tasks as machines. */
  endpoint(
    'POST /v1/quotes/rental',
    { socket: 'user', browser: 'user', remote: 'submit' },
    json(rentalQuoteRequest, 2 * jobNoteBytesMax),
    async ({ quotes, users, tables }, body, caller) => {
      const { job, wishes: constraints = {}, times, pieces, machines = [] } = body
      return (
        checkSigner(viewerOf(caller), job) ??
        (await users.checkMembership(job)) ??
        quotes.requestRental(
          { document: job, constraints, times, pieces: piecesFor(tables, caller, job.key, pieces) },
          {
            earliestEpochMs: body.begin_ms,
            latestEpochMs: body.start_by_ms,
            machines,
            take: body.take,
          },
        )
      )
    },
  ),

  /** Returns a cached quote from the last ten minutes. */
  endpoint(
    'GET /v1/quotes/:hash',
    { socket: 'user', browser: 'none', remote: 'submit' },
    noParams,
    async ({ quotes }, { hash }, caller) => quotes.cached(hash, viewerOf(caller)?.key),
  ),
]

/** [PLACE-1] A quoted job is unsigned, so only the daemon's own account can choose the key. */
function piecesFor(tables: Tables, caller: Caller, key: string, pieces?: JobPieces) {
  if (!pieces) return undefined
  const recorded = Array.from(viewOf(tables).entries('sitePieces'), ([name]) => name.split('/')[1]!)
  return { ...pieces, common: ownedPieces(pieces.common, uploaderOf(caller)?.key ?? key, recorded) }
}
