// [FORWARD-13] Lets the hand-overs of an array's tasks share the queries that they would all send to the daemon.

import { orAborted } from '../../../node/system/waiting.ts'
import type { SiteClient } from '../../base/client.ts'

interface Arguments {
  readonly body?: { readonly job?: object }
  readonly signal?: AbortSignal
}

/** These change nothing at the daemon. */
const queries = [
  'GET /v1/info',
  'POST /v1/preflight/share',
  'POST /v1/preflight',
  'POST /v1/quotes',
]
/** An upload separates such a response from its use by more than this. */
const ageMsMax = 2_000

export function withSharedRequests(client: SiteClient): SiteClient {
  const recent = new Map<string, Promise<unknown>>()
  const call = (route: string, args: Arguments = {}): Promise<unknown> => {
    const send = client.call as typeof call
    if (!queries.includes(route)) return send(route, args)
    const { signal, ...rest } = args
    // No response depends on the names of the output files.
    const key = JSON.stringify([route, rest], (name, value: unknown) =>
      name === 'streams' ? undefined : value,
    )
    if (!recent.has(key)) {
      const forget = (): void => void recent.delete(key)
      const response = send(route, rest)
      response.then(() => setTimeout(forget, ageMsMax).unref(), forget)
      recent.set(key, response)
    }
    return signal ? orAborted(recent.get(key)!, signal) : recent.get(key)!
  }
  return { ...client, call } as SiteClient
}
