// Local API endpoints that govern the federation, approve and retire members, and block guests.

import type { IssuedResponse } from '../../../protocol/api/ledger.ts'
import type { MotionRequest } from '../../../protocol/api/relations.ts'
import { ok } from '../../../protocol/base/outcome.ts'
import { integer, list, optional, record, siteName, text } from '../../../protocol/base/shape.ts'
import type { OperatorRequest } from '../../../protocol/machine/model/operator-requests.ts'
import { userPattern } from '../../../protocol/rules/jobs/users/user-note.ts'
import { witnessesMax } from '../../../protocol/rules/ledger/statement.ts'
import { json, noParams } from '../../http/params.ts'
import type { Reply } from '../../http/refusal.ts'
import { refusalOf } from '../../loop/refusals.ts'
import { sorted } from '../../loop/tables.ts'
import type { Services } from '../services.ts'
import { endpoint } from './endpoint.ts'

const guest = { site: siteName(), user: optional(text({ bytesMax: 64, pattern: userPattern })) }
const reason = text({ bytesMax: 200, pattern: /^[^\u0000-\u001f\u007f]+$/ })
const sites = optional(list(siteName(), { max: witnessesMax }))
const siteCount = optional(integer({ min: 0, max: witnessesMax }))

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
    'POST /v1/federation/motions',
    { socket: 'admin', browser: 'none', remote: 'admin', log: (params) => motionArgs(params) },
    json(
      record({
        governors: sites,
        threshold: siteCount,
        witnesses: sites,
        quorum: siteCount,
        authorities: sites,
        expel: optional(siteName()),
        readmit: optional(siteName()),
        recover: optional(integer({ min: 0, max: 1 })),
      }),
    ),
    async (node, { recover, ...change }) =>
      issueForOperator(node, { verb: 'propose', change, recover: recover === 1 }),
  ),

  endpoint(
    'POST /v1/federation/vote',
    {
      socket: 'admin',
      browser: 'admin',
      remote: 'admin',
      log: ({ motion }) => ['federation', 'vote', motion],
    },
    json(record({ motion: text({ bytesMax: 64, pattern: /^[0-9a-f]{16,}$/ }) })),
    async (node, { motion }) => issueForOperator(node, { verb: 'vote', motion }),
  ),

  endpoint(
    'POST /v1/federation/approve',
    {
      socket: 'admin',
      browser: 'admin',
      remote: 'admin',
      log: ({ site }) => ['federation', 'approve', site],
    },
    json(record({ site: siteName() })),
    async (node, { site }) => issueForOperator(node, { verb: 'approve', site }),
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

function motionArgs(motion: MotionRequest): string[] {
  const { expel, readmit, governors, threshold, witnesses, quorum, authorities } = motion
  const options = {
    governor: governors,
    threshold,
    witness: witnesses,
    quorum,
    authority: authorities,
  }
  return [
    'federation',
    ...(expel ? ['expel', expel] : readmit ? ['expel', readmit, '--undo'] : ['policy']),
    ...Object.entries(options).flatMap(([name, value = []]) =>
      [value].flat().map((one) => `--${name}=${one}`),
    ),
    ...(authorities?.length === 0 ? ['--clear-authorities'] : []),
    ...(motion.recover === 1 ? ['--recover'] : []),
  ]
}

function guestArg({ site, user }: { readonly site: string; readonly user?: string }): string {
  return user ? `${user}@${site}` : site
}

export async function issueForOperator(
  { loop, watchers }: Pick<Services, 'loop' | 'watchers'>,
  params: OperatorRequest,
): Reply<IssuedResponse> {
  const response = await watchers.requestIssue(loop, { kind: 'operatorRequested', asked: params })
  if (response.kind !== 'issued') return refusalOf(response)
  const { sids, detail, note, left } = response
  return ok({ sids, detail, note, left })
}
