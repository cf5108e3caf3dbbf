// Local API endpoints that create, list and revoke the invitations with which sites join the
// federation [PEER-2].

import { sha256Hex, toHex } from '../../../protocol/base/crypto.ts'
import type { Hash } from '../../../protocol/base/ids.ts'
import { ok } from '../../../protocol/base/outcome.ts'
import { hex, integer, optional, record, text } from '../../../protocol/base/shape.ts'
import { formatDuration } from '../../../protocol/base/units.ts'
import { formatJoinToken, secretBytes } from '../../../protocol/rules/ledger/membership.ts'
import { ledgerHead } from '../../../protocol/rules/ledger/tables.ts'
import { viewerOf } from '../../http/caller.ts'
import { json, noParams } from '../../http/params.ts'
import { refused } from '../../http/refusal.ts'
import { refusalOf } from '../../loop/refusals.ts'
import { sorted, viewOf } from '../../loop/tables.ts'
import { clock } from '../../system/clock.ts'
import { entropy } from '../../system/entropy.ts'
import { endpoint } from './endpoint.ts'

/** The id of an invitation is a prefix of the hash of its secret. */
const idDigits = 12
const listedMax = 1_000

export const invitationEndpoints = [
  /** Creates a token with which another site can join the federation. */
  endpoint(
    'POST /v1/invites',
    {
      socket: 'admin',
      browser: 'admin',
      remote: 'admin',
      log: ({ valid_seconds: seconds, note }) => [
        'invite',
        '--valid',
        formatDuration(seconds),
        ...(note === undefined ? [] : ['--note', note]),
      ],
    },
    json(
      record({
        valid_seconds: integer({ min: 60, max: 90 * 86_400 }),
        note: optional(text({ bytesMax: 100, pattern: /^[^\u0000-\u001f\u007f]+$/ })),
      }),
    ),
    async (node, { valid_seconds: validSeconds, note }, caller) => {
      const { self, loop, tables, watchers, network, networkKey, tunnelUrl: url } = node
      if (network.addresses().length === 0 && url === '') {
        return refused(
          'conflict',
          'a new site could not reach this one: set network.listen or network.url, or ' +
            'create the invitation at another member',
        )
      }
      const secret = toHex(entropy.randomBytes(secretBytes))
      const secretHash = sha256Hex(secret)
      const expiresEpochMs = clock.now() + validSeconds * 1000
      const response = await watchers.request(loop, {
        kind: 'inviteRequested',
        secretHash,
        expiresEpochMs,
        issuer: viewerOf(caller)?.key,
        ...(note !== undefined && { note }),
      })
      if (response.kind !== 'done') return refusalOf(response)
      const token = formatJoinToken({
        federation: self.federation,
        name: ledgerHead(viewOf(tables))?.federationName ?? '',
        sponsor: self.site,
        key: toHex(networkKey.publicKey),
        addresses: [...network.addresses()].slice(0, 16),
        secret,
        expires: expiresEpochMs,
      })
      return ok({
        token,
        id: secretHash.slice(0, idDigits),
        expiresEpochMs,
        ...(url !== '' && { url }),
      })
    },
  ),

  endpoint(
    'GET /v1/invites',
    { socket: 'admin', browser: 'admin', remote: 'admin' },
    noParams,
    async ({ tables }) => {
      const open = sorted(tables, 'invites')
        .filter(([, { usedBy, expiresEpochMs }]) => usedBy === '' && expiresEpochMs > clock.now())
        .map(([hash, { expiresEpochMs, note }]) => ({
          id: hash.slice(0, idDigits),
          expiresEpochMs,
          ...(note !== undefined && { note }),
        }))
        .sort((a, b) => b.expiresEpochMs - a.expiresEpochMs)
      return ok({ invites: open.slice(0, listedMax), total: open.length })
    },
  ),

  endpoint(
    'POST /v1/invites/revoke',
    {
      socket: 'admin',
      browser: 'admin',
      remote: 'admin',
      log: ({ id }) => ['invite', 'revoke', id],
    },
    json(record({ id: hex({ bytes: idDigits / 2 }) })),
    async ({ tables, loop, watchers }, { id }) => {
      const found = sorted(tables, 'invites').find(([hash]) => hash.startsWith(id))
      if (!found) {
        return refused('not_found', `invitation ${id} not found; run 'gridnode admin invite list'`)
      }
      const response = await watchers.request(loop, {
        kind: 'inviteRevoked',
        secretHash: found[0] as Hash,
      })
      return response.kind === 'done'
        ? ok({ detail: `revoked invitation ${id}` })
        : refusalOf(response)
    },
  ),
]
