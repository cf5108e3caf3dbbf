// A small in-memory table of endpoints, one for each form of request and response. It includes
// streams that never end, fail midway, or differ from their declared length.

import { endpointsFor } from '../../../node/http/endpoint.ts'
import {
  booleanParam,
  bytes,
  count,
  json,
  noParams,
  note,
  oneOf,
  query,
  stringParam,
} from '../../../node/http/params.ts'
import { refused } from '../../../node/http/refusal.ts'
import { sha256Hex } from '../../../protocol/base/crypto.ts'
import { limits } from '../../../protocol/base/limits.ts'
import { ok } from '../../../protocol/base/outcome.ts'
import { amount, hash, list, record, siteName } from '../../../protocol/base/shape.ts'

export interface FakeNode {
  readonly asked: string[]
  readonly chunks: Map<string, Uint8Array>
  /** The streams that were started, and how each one ended. */
  readonly streams: { ended: string }[]
}

export function fakeNode(): FakeNode {
  return { asked: [], chunks: new Map(), streams: [] }
}

/** A contract that allows any route, parameters and response. */
export type AnyRoutes = Record<string, { readonly [key: string]: unknown; response: unknown }>

const endpoint = endpointsFor<FakeNode, AnyRoutes>()
const piece = Buffer.from('12345')

export const endpoints = [
  endpoint(
    'GET /v1/info',
    { socket: 'user', browser: 'public', remote: 'none' },
    noParams,
    async () => ok({ site: 'site-a' }),
  ),
  endpoint(
    'POST /v1/chunks/missing',
    { socket: 'user', browser: 'none', remote: 'none' },
    json(record({ hashes: list(hash(), { max: 9 }) })),
    async ({ chunks }, { hashes }) => ok({ missing: hashes.filter((one) => !chunks.has(one)) }),
  ),
  endpoint(
    'PUT /v1/chunks/:hash',
    { socket: 'user', browser: 'none', remote: 'none' },
    bytes(limits.chunkBytes),
    async ({ chunks }, asked) => {
      if (sha256Hex(asked.bytes) !== asked.hash) return refused('malformed', 'it has another hash')
      chunks.set(asked.hash, asked.bytes)
      return ok(undefined)
    },
  ),
  endpoint(
    'POST /v1/jobs',
    { socket: 'user', browser: 'none', remote: 'none' },
    note(limits.apiBodyBytes),
    async (_, asked) => {
      if (asked.note === 'slow') await new Promise(() => {})
      if (asked.note === 'broken') throw new Error('secret details of a bug')
      return ok({ job: 'abcdef012345' })
    },
  ),
  endpoint(
    'GET /v1/jobs',
    { socket: 'user', browser: 'none', remote: 'none' },
    query({
      state: oneOf(['open', 'all'], 'open'),
      user: stringParam,
      limit: count({ min: 1, max: 1_000, otherwise: 100 }),
    }),
    async (_, asked) => ok(asked),
  ),
  endpoint(
    'GET /v1/jobs/:id',
    { socket: 'user', browser: 'none', remote: 'none' },
    noParams,
    async (_, { id }) =>
      id === '0000' ? refused('ambiguous', '0000 begins 2 jobs') : ok({ job: id }),
  ),
  endpoint(
    'GET /v1/jobs/:id/events',
    { socket: 'user', browser: 'none', remote: 'none' },
    noParams,
    async ({ streams }, { id }, { signal }) =>
      ok(stream({ streams, signal, follow: id === 'ffff' }, (at) => ({ at }), 2)),
  ),
  endpoint(
    'GET /v1/jobs/:id/log',
    { socket: 'user', browser: 'none', remote: 'none' },
    query({ follow: booleanParam }),
    async ({ streams }, { id, follow }, { signal }) => {
      const endless = id === 'beef'
      const part = endless ? new Uint8Array(64 * 1024).fill(0x61) : Buffer.from('line\n')
      return ok({
        sizeBytes: undefined,
        bytes:
          id === 'dead'
            ? failing()
            : stream({ streams, signal, follow }, () => part, endless ? 1_000_000 : 2),
      })
    },
  ),
  endpoint(
    'GET /v1/jobs/:id/results/file',
    { socket: 'user', browser: 'none', remote: 'none' },
    query({ path: stringParam }),
    async ({ streams }, { path }, { signal }) => {
      const sizeBytes = path === 'short' ? 11 : path === 'long' ? 9 : 10
      return ok({ sizeBytes, bytes: stream({ streams, signal, follow: false }, () => piece, 2) })
    },
  ),
  endpoint(
    'POST /v1/credit',
    {
      socket: 'admin',
      browser: 'none',
      remote: 'none',
      log: ({ site }) => ['ledger', 'credit', site],
    },
    json(record({ site: siteName(), limit: amount() })),
    async ({ asked }, { site, limit }) => {
      asked.push(`credit ${site} ${limit}`)
      return ok({})
    },
  ),
]

/** Yields `count` items, one each time the reader is ready, then ends or waits for the signal. */
async function* stream<T>(
  {
    streams,
    signal,
    follow,
  }: Pick<FakeNode, 'streams'> & {
    readonly signal: AbortSignal
    readonly follow: boolean
  },
  item: (index: number) => T,
  items: number,
): AsyncIterable<T> {
  const entry = { ended: '' }
  streams.push(entry)
  try {
    for (let index = 0; index < items; index++) {
      if (signal.aborted) break
      yield item(index)
    }
    if (follow && !signal.aborted) {
      await new Promise((resolve) => signal.addEventListener('abort', resolve, { once: true }))
    }
    entry.ended = signal.aborted ? 'aborted' : 'whole'
  } finally {
    entry.ended ||= 'returned'
  }
}

async function* failing(): AsyncIterable<Uint8Array> {
  yield Buffer.from('half')
  throw new Error('the disk is gone')
}
