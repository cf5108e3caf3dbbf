// Tests the requests that are built from the API contract. The type check verifies the lines marked
// with `@ts-expect-error`: it fails if one of them compiles.

import type { Client } from '../../../cli/base/client.ts'
import { endpoint } from '../../../node/api/endpoints/endpoint.ts'
import { complete, endpoints } from '../../../node/api/endpoints/table.ts'
import { json, noParams, query, stringParam } from '../../../node/http/params.ts'
import type { Client as FederationClient } from '../../../node/scheduler/federation/client.ts'
import { infoSchema, treeSchema } from '../../../node/scheduler/federation/responses.ts'
import type { JobDetail } from '../../../protocol/api/jobs.ts'
import { routeRequest } from '../../../protocol/api/route-request.ts'
import { ok } from '../../../protocol/base/outcome.ts'
import { integer, record, text } from '../../../protocol/base/shape.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('API contract')

t('fills in the path parameter and encodes the query', () => {
  const requests = [
    routeRequest('GET /v1/jobs/:id', { id: '3f2a' }),
    routeRequest('GET /v1/jobs/:id', { id: '3f2a', query: { tasks: ['3-5', 9], wait: 0 } }),
    routeRequest('GET /v1/sites/:site/log', { site: 'a.example', query: { path: 'tile/0' } }),
    routeRequest('GET /v1/jobs', { query: { user: undefined, like: 'a b,é&*', name: '' } }),
  ]
  assert.equal(
    requests.map(({ method, path }) => `${method} ${path}`),
    [
      'GET /v1/jobs/3f2a',
      'GET /v1/jobs/3f2a?tasks=3-5,9&wait=0',
      'GET /v1/sites/a.example/log?path=tile%2F0',
      'GET /v1/jobs?like=a%20b%2C%C3%A9%26*&name=',
    ],
  )
})

t('[GATE-4] a POST may be retried only if the API contract lists its route as repeatable', () => {
  const requests = [
    routeRequest('GET /v1/info'),
    routeRequest('PUT /v1/chunks', { body: new Uint8Array() }),
    routeRequest('POST /v1/jobs/:id/cancel', { id: '3f2a', body: 'note' }),
    routeRequest('POST /v1/keys', { body: 'note' }),
  ]
  assert.equal(
    requests.map(({ isRepeatable }) => isRepeatable),
    [true, true, true, false],
  )
})

t('the daemon has one endpoint for each route', () => {
  assert.equal(new Set(endpoints.map(({ route }) => route)).size, endpoints.length)
})

export async function invalidCalls(client: Client): Promise<JobDetail> {
  // @ts-expect-error: unknown route
  await client.call('GET /v1/job')
  // @ts-expect-error: wrong method
  await client.call('POST /v1/info', { body: {} })
  // @ts-expect-error: missing path parameter
  await client.call('GET /v1/jobs/:id')
  // @ts-expect-error: unknown query parameter
  await client.call('GET /v1/jobs', { query: { limits: 1 } })
  // @ts-expect-error: missing query parameter
  await client.call('GET /v1/ledger/digest')
  // @ts-expect-error: wrong type in the body
  await client.call('POST /v1/backup', { body: { directory: 1 } })
  // @ts-expect-error: the response is not JSON
  await client.call('GET /v1/metrics')
  // @ts-expect-error: a caller cannot choose the response type
  await client.call<JobDetail>('GET /v1/info')
  // @ts-expect-error: wrong response type
  return client.call('GET /v1/info')
}

export async function invalidSchemas(client: FederationClient, signal: AbortSignal): Promise<void> {
  await client.json(routeRequest('GET /v1/info'), infoSchema, signal)
  // @ts-expect-error: the schema is that of another route
  await client.json(routeRequest('GET /v1/info'), treeSchema, signal)
}

export function invalidEndpoints(): void {
  const access = { socket: 'user', browser: 'none', remote: 'none' } as const
  const [route, none] = ['POST /v1/mail/test', async () => ok([])] as const
  const sent = async () => ok({ to: '' })
  const valid = endpoint(route, access, json(record({ to: text() })), sent)
  // @ts-expect-error: unknown route
  endpoint('GET /v1/job', access, noParams, none)
  // @ts-expect-error: wrong response type
  endpoint(route, access, json(record({ to: text() })), none)
  // @ts-expect-error: wrong type in the body
  endpoint(route, access, json(record({ to: integer({ min: 0, max: 1 }) })), sent)
  // @ts-expect-error: extra field in the body
  endpoint(route, access, json(record({ to: text(), from: text() })), sent)
  // @ts-expect-error: missing query parameter
  endpoint('GET /v1/offers', access, noParams, none)
  // @ts-expect-error: extra query parameter
  endpoint('GET /v1/peers', access, query({ site: stringParam }), none)
  // @ts-expect-error: missing routes
  complete([valid])
}
