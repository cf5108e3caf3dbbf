// The tunnel endpoint: a WebSocket whose bytes are a connection to the site's port [ROUTE-2]. Only
// the web console's listeners serve it, behind a web server.

import { ok } from '../../../protocol/base/outcome.ts'
import { noParams } from '../../http/params.ts'
import { refused } from '../../http/refusal.ts'
import { endpoint } from './endpoint.ts'

export const tunnelEndpoint = endpoint(
  'GET /v1/tunnel',
  { socket: 'none', browser: 'public', remote: 'none' },
  noParams,
  async ({ network, tunnelUrl }) =>
    tunnelUrl === ''
      ? refused('not_found', 'this site has no tunnel; its administrator can set network.url')
      : ok({ upgrade: (stream, address) => network.accept(stream, address) }),
)
