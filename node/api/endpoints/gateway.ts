// The public endpoints through which a command on another machine identifies the site and, on a
// login node, proves its account.

import { ok, refuse } from '../../../protocol/base/outcome.ts'
import { hex, record, text } from '../../../protocol/base/shape.ts'
import { userPattern } from '../../../protocol/rules/jobs/users/user-note.ts'
import { authorityOf } from '../../http/certificate.ts'
import { json, noParams } from '../../http/params.ts'
import { refused, type ApiRefused } from '../../http/refusal.ts'
import { version } from '../../system/version.ts'
import { noRemote } from '../../users/gateway-info.ts'
import type { Services } from '../services.ts'
import { endpoint } from './endpoint.ts'

const access = { socket: 'user', browser: 'public', remote: 'public' } as const
const claim = { user: text({ bytesMax: 64, pattern: userPattern }), key: hex({ bytes: 32 }) }
const bodyBytesMax = 1_024

export const gatewayEndpoints = [
  /** The Unix sockets respond even without `api.remote`, for a login over ssh. */
  endpoint('GET /v1/gateway', access, noParams, async ({ gateway, networkKey }, _, { via }) => {
    const { site, key } = gateway.address()
    return gateway.isEnabled || via === 'socket'
      ? ok({ site, key, version, certificate: await authorityOf(site, networkKey) })
      : refuse(noRemote(site))
  }),

  endpoint(
    'POST /v1/gateway/challenge',
    access,
    json(record(claim), bodyBytesMax),
    async (node, params) =>
      node.sharedDirectory
        ? ok({ nonce: node.sharedDirectory.challenge(params) })
        : notShared(node),
  ),

  endpoint(
    'POST /v1/gateway/proof',
    access,
    json(record({ ...claim, nonce: hex({ bytes: 16 }) }), bodyBytesMax),
    async (node, params) => node.sharedDirectory?.prove(params) ?? notShared(node),
  ),
]

function notShared({ gateway, self: { site } }: Services): ApiRefused {
  return gateway.isEnabled
    ? refused(
        'no_proof',
        `${site} has no directory for login nodes (api.shared); run gridnode login`,
      )
    : refuse(noRemote(site))
}
