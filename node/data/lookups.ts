// Pins URLs and resolves image tags for users of the web console, whose browsers cannot.
//
// Invariants: every request passes the site's address guard [DATA-7], and none carries a credential
// of the daemon. The caller learns only a file's size, version and type, never its content.

import { ok, refuse, type Outcome } from '../../protocol/base/outcome.ts'
import type { Source } from '../../protocol/rules/jobs/data/data-list.ts'
import { openRate } from '../net/rate.ts'
import { BoundedMap } from '../system/bounded-map.ts'
import { clock } from '../system/clock.ts'
import { openHttpClient } from './client.ts'
import { identifyRemoteImage } from './image-file.ts'
import { DataError, type AddressPolicy, type HttpClient } from './interface.ts'
import { pinSource, readSourceStart, type PinRequest } from './pin.ts'
import { resolveImage, type DocumentCache, type ResolvedImage } from './registry.ts'
import { openRetries } from './retries.ts'
import { recordingOrigins, type Connection } from './small-response.ts'

interface LookupError {
  readonly text: string
  /** The site's config does not allow the address. */
  readonly isForbidden?: boolean
}

type Lookup<Value> = Promise<Outcome<Value, LookupError>>

export type SourceLookups = (user: string) => {
  pin(request: Omit<PinRequest, 'token'>): Lookup<{
    readonly source: Source
    readonly origins: readonly string[]
    readonly warning?: string | undefined
  }>
  imageFile(request: Pick<PinRequest, 'url' | 'sha256'>): Lookup<ResolvedImage>
  image(reference: string): Lookup<ResolvedImage>
}

const timeoutMs = 15_000
const retryPolicy = { delaysMs: [250], waitMsMax: 5_000 }
/** The form repeats its lookups at every pause in typing. A failure is retried sooner. */
const cacheMs = { found: 60_000, failed: 5_000 }
const cacheSizeMax = 256
const perMinute = 120
const usersMax = 10_000
/** A user gets at most half of what the others leave. */
const runningMax = 128

/** Each lookup has its own connections, which end with it. */
export function sourceLookups(
  policy: () => AddressPolicy,
  architectures?: () => Promise<readonly string[]>,
): SourceLookups {
  const rate = openRate(perMinute, usersMax)
  const cache = new BoundedMap<string, { readonly result: Lookup<unknown>; untilMs: number }>(
    cacheSizeMax,
  )
  const texts = new BoundedMap<string, string>(cacheSizeMax)
  const documents: DocumentCache = {
    read: async (url) => texts.get(url),
    write: async (url, text) => texts.refresh(url, text),
  }
  /** The user of each lookup in progress. */
  const running: string[] = []

  function lookUp<Value>(
    user: string,
    what: unknown,
    work: (connection: Connection) => Promise<Value>,
  ): Lookup<Value> {
    const key = JSON.stringify([user, what])
    const known = cache.get(key)
    if (known && known.untilMs > clock.monotonicMs()) return known.result as Lookup<Value>
    const own = running.filter((one) => one === user).length
    if (own >= runningMax - running.length || !rate.allow(user)) {
      return Promise.resolve(refuse({ text: 'too many URLs are being checked; wait a minute' }))
    }
    running.push(user)
    const result = attempt(openHttpClient({ policy }), work)
    const entry = { result, untilMs: Infinity }
    const finish = (isFound: boolean): void => {
      running.splice(running.indexOf(user), 1)
      entry.untilMs = clock.monotonicMs() + (isFound ? cacheMs.found : cacheMs.failed)
    }
    result.then(
      (outcome) => finish(outcome.ok),
      () => finish(false),
    )
    cache.refresh(key, entry)
    return result
  }

  return (user) => ({
    pin: (request) => lookUp(user, request, (connection) => pin(connection, request)),
    imageFile: (request) =>
      lookUp(user, ['image', request], async (connection) => {
        const { source, origins } = await pin(connection, request)
        const read = (length: number) => readSourceStart(connection, request, length)
        return { ...(await identifyRemoteImage(request.url, source, read)), origins, notes: [] }
      }),
    // Without an environment, no login file is read.
    image: (reference) =>
      lookUp(user, reference, (connection) =>
        resolveImage({ ...connection, env: {}, loginAdvice, documents, architectures }, reference),
      ),
  })
}

const loginAdvice = "check the name; a private image must be submitted with 'gridnode submit'"

async function pin(connection: Connection, request: PinRequest) {
  const origins = new Set([new URL(request.url).origin])
  let warning: string | undefined
  const source = await pinSource(
    { ...connection, client: recordingOrigins(connection.client, origins) },
    { ...request, skipsChecksum: true, onWarning: (text) => (warning = text) },
  )
  return { source, origins: [...origins], warning }
}

async function attempt<Value>(
  client: HttpClient,
  work: (connection: Connection) => Promise<Value>,
): Lookup<Value> {
  const abort = new AbortController()
  const timer = clock.after(timeoutMs, () =>
    abort.abort(new DataError('unavailable', `no response within ${timeoutMs / 1000} s`)),
  )
  try {
    return ok(await work({ client, signal: abort.signal, retries: openRetries(retryPolicy) }))
  } catch (error) {
    if (!(error instanceof DataError)) throw error
    if (error.code !== 'forbidden_address') return refuse({ text: error.message })
    const text = `${error.message}; its administrator can allow the server with data.allow`
    return refuse({ text, isForbidden: true })
  } finally {
    timer.stop()
    client.close()
  }
}
