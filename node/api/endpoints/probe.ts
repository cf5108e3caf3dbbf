// The endpoints of `gridnode admin probe`.

import { ok } from '../../../protocol/base/outcome.ts'
import { integer, optional, record, text } from '../../../protocol/base/shape.ts'
import { accountPattern } from '../../../protocol/rules/jobs/users/account-map.ts'
import { json, noParams } from '../../http/params.ts'
import { refused } from '../../http/refusal.ts'
import { messageOf } from '../../system/failure.ts'
import { endpoint } from './endpoint.ts'

export const access = { socket: 'admin', browser: 'none', remote: 'admin' } as const
export const probeFields = {
  timeout_seconds: integer({ min: 1, max: 7 * 86_400 }),
  account: optional(text({ bytesMax: 300, pattern: accountPattern })),
}

export const probeEndpoints = [
  endpoint(
    'POST /v1/probe',
    { ...access, log: ({ account }) => ['probe', ...(account ? ['--job-account', account] : [])] },
    json(record(probeFields)),
    async ({ probe, portAddresses }, { timeout_seconds: timeoutSeconds, account }) =>
      probe
        .start({ timeoutSeconds, account, addresses: portAddresses() })
        .then(ok, (error) => refused('conflict', `cannot probe the site: ${messageOf(error)}`)),
  ),

  endpoint('GET /v1/probe', access, noParams, async ({ probe }) => {
    const latest = probe.latest()
    return latest ? ok(latest) : refused('not_found', 'no probe has run since the daemon started')
  }),

  endpoint(
    'POST /v1/probe/cancel',
    { ...access, log: () => ['probe', '(interrupted)'] },
    json(record({})),
    async ({ probe }) => {
      probe.cancel()
      return ok({ detail: 'the test jobs are being cancelled' })
    },
  ),
]
