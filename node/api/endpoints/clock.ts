// The endpoints of `gridnode admin clock`.

import { ok } from '../../../protocol/base/outcome.ts'
import { record } from '../../../protocol/base/shape.ts'
import { json, noParams } from '../../http/params.ts'
import { endpoint } from './endpoint.ts'

const access = { socket: 'admin', browser: 'none', remote: 'admin' } as const

export const clockEndpoints = [
  endpoint('GET /v1/clock', access, noParams, async ({ siteClock }) => ok(siteClock.status())),

  endpoint(
    'POST /v1/clock/confirm',
    { ...access, log: () => ['clock', '--confirm'] },
    json(record({})),
    async ({ siteClock }) => {
      siteClock.confirm()
      const { systemEpochMs } = siteClock.status()
      return ok({ siteEpochMs: systemEpochMs, systemEpochMs })
    },
  ),
]
