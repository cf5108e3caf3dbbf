// Calls the stable API of a site in another federation with a token [FED-2].
//
// Invariants: the token is sent only after the site's key or certificate has been verified, and no
// message quotes it. Every request is safe to repeat.

import { open } from 'node:fs/promises'
import type { Agent, IncomingMessage } from 'node:http'
import type { Socket } from 'node:net'
import { callbackify } from 'node:util'
import * as v from 'valibot'
import {
  type BytesRoute,
  type JsonRoute,
  type LinesRoute,
  type Provides,
  type RouteRequest,
} from '../../../protocol/api/route-request.ts'
import { clip } from '../../../protocol/base/clip.ts'
import { parseRemoteAddress } from '../../../protocol/rules/jobs/users/remote-site.ts'
import { decodeToken, tokenBytesMax } from '../../../protocol/rules/jobs/users/token.ts'
import { clock } from '../../system/clock.ts'
import { parseJson, readAtMost } from '../../system/decoding.ts'
import { codeOf, Failure, messageOf } from '../../system/failure.ts'
import { http } from '../../system/http.ts'
import {
  connectMs,
  connectToSite,
  httpTarget,
  type ApiAddress,
  type SiteDial,
} from '../../web/site-connection.ts'
import { SchedulerFailure } from '../driver.ts'
import { errorSchema } from './responses.ts'

/** The site has rejected a request. `code` is the error code of its API. */
export class Rejected extends Failure {
  override readonly name = 'Rejected'
}

interface Route {
  readonly agent: Agent
  readonly host: string
  readonly prefix: string
}

interface Credential {
  readonly text: string
  readonly site: string
  readonly user: string
  readonly routes: Route[]
}

const silenceMs = 60_000
const connectionsMax = 16
const jsonBytesMax = 64 * 2 ** 20
/** These errors do not depend on the request, so they count as an outage. */
const outageStatuses: ReadonlySet<number> = new Set([401, 408, 421, 429, 500, 502, 503, 504])

export class Client {
  readonly #tokenPath: string
  readonly #proxy: URL | undefined
  #credential: Credential | undefined

  /** @param proxy the URL of the HTTP proxy for the token's https addresses, or '' */
  constructor(tokenPath: string, proxy = '') {
    this.#tokenPath = tokenPath
    this.#proxy = proxy === '' ? undefined : new URL(proxy)
  }

  /** Reads the token file again, so that a new token needs no restart. Returns `USER@SITE`. */
  async account(): Promise<string> {
    const text = await readToken(this.#tokenPath)
    if (text !== this.#credential?.text) {
      const token = decodeToken(text)
      if (!token.ok) throw new SchedulerFailure('missing', `${this.#tokenPath}: ${token.refusal}`)
      const { site, user, key, addresses } = token.value
      const routes = routesTo(addresses, { key, proxy: this.#proxy })
      this.close()
      this.#credential = { text, site, user, routes }
    }
    return `${this.#credential.user}@${this.#credential.site}`
  }

  /**
   * The other site is not trusted, so `schema` validates the response. It must fit the contract.
   *
   * @throws SchedulerFailure, Rejected
   */
  async json<R extends JsonRoute, Schema extends v.GenericSchema>(
    call: RouteRequest<R>,
    schema: Schema & NoInfer<Provides<R, v.InferInput<Schema>>>,
    signal: AbortSignal,
  ): Promise<v.InferOutput<Schema>> {
    const parsed = v.safeParse(schema, await readJson(this.send(call, signal)))
    if (parsed.success) return parsed.output
    throw new SchedulerFailure(
      'malformed',
      `unexpected response to ${call.method} ${call.path.split('?')[0]}`,
    )
  }

  /** @throws SchedulerFailure, Rejected */
  bytes(call: RouteRequest<BytesRoute | LinesRoute>, signal: AbortSignal): AsyncIterable<Buffer> {
    return this.send(call, signal)
  }

  protected async *send(
    call: RouteRequest,
    signal: AbortSignal,
  ): AsyncGenerator<Buffer, void, undefined> {
    if (!this.#credential) await this.account()
    const credential = this.#credential!
    try {
      const response = await sendToAny(credential, call, signal)
      const { statusCode = 0 } = response
      if (statusCode >= 200 && statusCode < 300) return yield* response
      const body = v.safeParse(errorSchema, await readJson(response))
      if (!body.success) throw new Error(`HTTP status ${statusCode}`)
      const message = clip(body.output.error.message, 400)
      if (outageStatuses.has(statusCode)) throw new Error(message)
      throw new Rejected(body.output.error.code, `${credential.site}: ${message}`)
    } catch (error) {
      if (error instanceof Rejected) throw error
      const code = signal.aborted ? 'aborted' : 'unreachable'
      throw new SchedulerFailure(code, `cannot use ${credential.site}: ${messageOf(error)}`, error)
    }
  }

  close(): void {
    for (const { agent } of this.#credential?.routes ?? []) agent.destroy()
    this.#credential = undefined
  }
}

async function readToken(path: string): Promise<string> {
  try {
    await using file = await open(path)
    const { mode, size } = await file.stat()
    if ((mode & 0o077) !== 0) throw new Error('other accounts can access it; run chmod 600')
    if (size > 2 * tokenBytesMax) throw new Error('it is too large')
    return (await file.readFile('utf8')).trim()
  } catch (error) {
    const why = codeOf(error) === 'ENOENT' ? 'it does not exist' : messageOf(error)
    throw new SchedulerFailure('missing', `cannot use the token file ${path}: ${why}`)
  }
}

/** Tries each address in turn, and the first one twice, because its idle connection may be dead. */
async function sendToAny(
  { text, routes }: Credential,
  call: RouteRequest,
  signal: AbortSignal,
): Promise<IncomingMessage> {
  let failure: unknown = new Error('the token has no address other than ssh; set api.remote there')
  for (const route of [...routes, ...routes.slice(0, 1)]) {
    signal.throwIfAborted()
    try {
      const response = await send(route, text, call, signal)
      routes.unshift(...routes.splice(routes.indexOf(route), 1))
      return response
    } catch (error) {
      failure = error
    }
  }
  throw failure
}

function send(
  { agent, host, prefix }: Route,
  token: string,
  { method, path, body }: RouteRequest,
  signal: AbortSignal,
): Promise<IncomingMessage> {
  const isRaw = body instanceof Uint8Array
  const headers = {
    host,
    authorization: `Bearer ${token}`,
    ...(body && { 'content-type': isRaw ? 'application/octet-stream' : 'application/json' }),
  }
  return new Promise((resolve, reject) => {
    const request = http.request({ agent, method, path: prefix + path, headers, signal }, resolve)
    request.setTimeout(silenceMs, () => request.destroy(new Error('the site does not respond')))
    request.on('error', reject).end(isRaw ? body : body && JSON.stringify(body))
  })
}

/** Routes through the proxy come first, because a firewall may drop direct connections silently. */
function routesTo(addresses: readonly string[], dial: Omit<SiteDial, 'signal'>): Route[] {
  const usable = addresses.flatMap((address) => {
    const parsed = parseRemoteAddress(address)
    return parsed && parsed.kind !== 'ssh' ? [parsed] : []
  })
  const proxied = dial.proxy ? usable.filter(({ kind }) => kind === 'https') : []
  return [
    ...proxied.map((address) => routeTo(address, dial)),
    ...usable.map((address) => routeTo(address, { ...dial, proxy: undefined })),
  ]
}

function routeTo(address: ApiAddress, dial: Omit<SiteDial, 'signal'>): Route {
  const target = httpTarget(address)
  const connect = async (): Promise<Socket> => {
    const signal = clock.deadline(connectMs)
    try {
      return (await connectToSite(address, { ...dial, signal })).socket
    } catch (cause) {
      const why = cause instanceof Failure ? cause.message : codeOf(cause) || messageOf(cause)
      throw new Error(`${target.host}: ${signal.aborted ? 'timed out' : why}`, { cause })
    }
  }
  const agent = new http.Agent({ keepAlive: true, maxSockets: connectionsMax })
  agent.createConnection = (_, done) => {
    callbackify(connect)(done!)
    return undefined
  }
  return { agent, ...target }
}

/** Returns undefined if the body is not JSON or is too large. */
async function readJson(body: AsyncIterable<Buffer>): Promise<unknown> {
  const bytes = await readAtMost(body, jsonBytesMax)
  return bytes && parseJson(bytes.toString())
}
