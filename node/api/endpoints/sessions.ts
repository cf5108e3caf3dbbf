// The endpoint of streamed sessions in running tasks [STREAM-1].

import { ok } from '../../../protocol/base/outcome.ts'
import { viewerOf } from '../../http/caller.ts'
import { noParams } from '../../http/params.ts'
import { endpoint } from './endpoint.ts'

export const sessionEndpoints = [
  /** The signed request in the first frame authorizes the session, whose job may be remote. */
  endpoint(
    'GET /v1/jobs/:id/session',
    { socket: 'user', browser: 'none', remote: 'submit' },
    noParams,
    async ({ sessions }, { id }, caller) => {
      const params = { job: id, viewer: viewerOf(caller) }
      return ok({ upgrade: (stream) => sessions.accept(stream, params) })
    },
  ),
]
