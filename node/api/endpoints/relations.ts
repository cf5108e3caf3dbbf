// Local API endpoints that retire members and block guests.

import type { IssuedResponse } from '../../../protocol/api/ledger.ts'
import { ok } from '../../../protocol/base/outcome.ts'
import { integer, optional, record, siteName, text } from '../../../protocol/base/shape.ts'
import type { OperatorRequest } from '../../../protocol/machine/model/operator-requests.ts'
import { userPattern } from '../../../protocol/rules/jobs/users/user-note.ts'
import { json, noParams } from '../../http/params.ts'
import type { Reply } from '../../http/refusal.ts'
import { refusalOf } from '../../loop/refusals.ts'
import { sorted } from '../../loop/tables.ts'
import type { Services } from '../services.ts'
import { endpoint } from './endpoint.ts'

const guest = { site: siteName(), user: optional(text({ bytesMax: 64, pattern: userPattern })) }
const reason = text({ bytesMax: 200, pattern: /^[^\u0000-\u001f\u007f]+$/ })

export const relationEndpoints = [
  endpoint(
    'GET /v1/guests/blocked',
    { socket: 'admin', browser: 'admin', remote: 'admin' },
    noParams,
    async ({ tables }) => ok(sorted(tables, 'blocked').map(([, block]) => block)),
  ),

  /** Without `user`, blocks the entire site. */
  endpoint(
    'POST /v1/guests/block',
    {
      socket: 'admin',
      browser: 'admin',
      remote: 'admin',
      log: (params) => ['guests', 'block', guestArg(params), '--reason', params.reason],
    },
    json(record({ ...guest, reason })),
    async (node, params) => {
      node.pool.inspectSoon()
      return issueForOperator(node, { verb: 'block', ...params })
    },
  ),

  endpoint(
    'POST /v1/guests/unblock',
    {
      socket: 'admin',
      browser: 'admin',
      remote: 'admin',
      log: (params) => ['guests', 'unblock', guestArg(params)],
    },
    json(record(guest)),
    async (node, params) => issueForOperator(node, { verb: 'unblock', ...params }),
  ),

  endpoint(
    'POST /v1/federation/retire',
    {
      socket: 'admin',
      browser: 'none',
      remote: 'admin',
      log: ({ site, forgive }) => [
        'federation',
        'retire',
        site,
        ...(forgive === 1 ? ['--forgive'] : []),
      ],
    },
    json(record({ site: siteName(), forgive: integer({ min: 0, max: 1 }) })),
    async (node, { site, forgive }) =>
      issueForOperator(node, { verb: 'retire', site, forgive: forgive === 1 }),
  ),

  endpoint(
    'POST /v1/federation/reinstate',
    {
      socket: 'admin',
      browser: 'none',
      remote: 'admin',
      log: ({ site }) => ['federation', 'retire', site, '--undo'],
    },
    json(record({ site: siteName() })),
    async (node, { site }) => issueForOperator(node, { verb: 'reinstate', site }),
  ),
]

function guestArg({ site, user }: { readonly site: string; readonly user?: string }): string {
  return user ? `${user}@${site}` : site
}

export async function issueForOperator(
  { loop, watchers }: Pick<Services, 'loop' | 'watchers'>,
  params: OperatorRequest,
): Reply<IssuedResponse> {
  const response = await watchers.request(loop, { kind: 'operatorRequested', asked: params })
  if (response.kind !== 'issued') return refusalOf(response)
  const { sids, detail, note, left } = response
  return ok({ sids, detail, note, left })
}
