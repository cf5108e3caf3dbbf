// The interface through which commands send requests to a site's daemon, on this machine or on
// another. The code for remote sites is loaded on demand, so local commands do not pay for it.

import { existsSync } from 'node:fs'
import { join } from 'node:path'
import type { Duplex } from 'node:stream'
import type { DaemonInfo } from '../../protocol/api/jobs.ts'
import {
  requestFor,
  type Abortable,
  type AnyArgs,
  type ArgsList,
  type BytesRoute,
  type JsonRoute,
  type LineOf,
  type LinesRoute,
  type ResponseOf,
  type Route,
  type WebSocketRoute,
} from '../../protocol/api/route-request.ts'
import type { RemoteSite } from '../../protocol/rules/jobs/users/remote-site.ts'
import {
  chunksOf,
  ConnectionLost,
  jsonOf,
  linesOf,
  requestBody,
  requestStream,
  requestUpgrade,
  type Call,
  type Transport,
} from './exchange.ts'
import { hasCode, isUnreachable, OtherVersion } from './failure.ts'
import { requestSigner } from './identify.ts'
import { openReconnection, type Reconnection } from './reconnect.ts'
import type { SelectedSite } from './site-selection.ts'
import { socketTransport } from './socket-transport.ts'
import type { Terminal } from './terminal.ts'

type CallOptions = Abortable & Pick<Call, 'acceptsAnyVersion'>

export interface Client {
  /** Set if requests may go to another machine. */
  readonly remote?: RemoteSite | undefined
  call<R extends JsonRoute>(route: R, ...args: ArgsList<R, CallOptions>): Promise<ResponseOf<R>>
  /** Returns the response body without parsing it. */
  callForBytes<R extends BytesRoute>(route: R, ...args: ArgsList<R, Abortable>): Promise<Uint8Array>
  /** Yields the values of a JSON Lines stream until the daemon closes it. */
  lines<R extends LinesRoute>(route: R, ...args: ArgsList<R, Abortable>): AsyncIterable<LineOf<R>>
  /** At a remote site or after `awaitJob`, the download of a file resumes where it broke. */
  bytes<R extends BytesRoute>(route: R, ...args: ArgsList<R, Abortable>): AsyncIterable<Uint8Array>
  /** Opens a WebSocket as a byte stream. `signal` aborts only the handshake. */
  upgrade<R extends WebSocketRoute>(route: R, ...args: ArgsList<R, Abortable>): Promise<Duplex>
}

export type SiteClient = Client & Pick<Reconnection, 'awaitJob' | 'tolerates'>

/** Refusals of the gateway that the same command would not get on the leader's machine. */
const needsSocket = ['local_only', 'not_admin', 'no_login', 'unproven']

/** Returns a client for the socket of a data directory that does not identify its user. */
export function openClient(directory: string): Client {
  return clientOver(socketTransport(directory, {}))
}

/** @param retries whether to wait for a remote site that does not respond */
export function siteClient(site: SelectedSite, { retries } = { retries: true }): SiteClient {
  const reconnection = openReconnection(site, retries)
  const { awaitJob, tolerates, isAwaitingJob } = reconnection
  const send = siteTransport(site, reconnection, retries)
  const resumes = (): boolean => site.remote !== undefined || isAwaitingJob()
  return { ...clientOver(send, resumes), remote: site.remote, awaitJob, tolerates }
}

function siteTransport(
  site: SelectedSite,
  reconnection: Reconnection,
  retries: boolean,
): Transport {
  const { directory, terminal, remote } = site
  const local = socketTransport(directory, {
    name: nameOf(terminal),
    sign: requestSigner(terminal),
    prove: async () => (await import('./login-proof.ts')).proveLogin(clientOver(local), terminal),
  })
  const hasLeader = (): boolean => site.isLocal && existsSync(join(directory, 'leader'))
  if (!remote) {
    return (call, exchange) =>
      reconnection.repeat(call, (progress) =>
        local(call, exchange).catch(async (error: unknown) => {
          progress.isSent = error instanceof ConnectionLost
          if (!isUnreachable(error) || progress.isSent || !hasLeader()) throw error
          const { awaitLeader, ledElsewhere } = await import('./remote/leader.ts')
          if (!retries || reconnection.isAwaitingJob())
            throw (await ledElsewhere(directory)) ?? error
          if (!(await awaitLeader(site, call.signal))) throw error
          return local(call, exchange)
        }),
      )
  }
  const prove = async (send: Transport): Promise<void> => {
    const { proveSharedLogin } = await import('./login-proof.ts')
    const shared = { site: remote.site, directory: join(directory, 'people') }
    await proveSharedLogin(clientOver(send), terminal, shared)
  }
  let loading: Promise<Transport> | undefined
  return async (call, exchange) => {
    loading ??= import('./remote/transport.ts').then(({ remoteTransport }) =>
      remoteTransport(
        { ...site, remote },
        { reconnection, prove, local: site.isLocal ? local : undefined },
      ),
    )
    return (await loading)(call, exchange).catch(async (error: unknown) => {
      if (!needsSocket.some((code) => hasCode(error, code)) || !hasLeader()) throw error
      const { ledElsewhere } = await import('./remote/leader.ts')
      throw (await ledElsewhere(directory)) ?? error
    })
  }
}

function clientOver(transport: Transport, resumes = (): boolean => false): Client {
  // The transports must not take it for an outage, because they would wait for its end.
  const send: Transport = (call, exchange) =>
    transport(call, exchange).catch((error: unknown) => {
      throw hasCode(error, 'other_version') ? new OtherVersion(error.message) : error
    })
  return {
    async call(route, ...[args]) {
      return jsonOf(await send(callOf(route, args), requestBody))
    },
    callForBytes: (route, ...[args]) =>
      send({ ...callOf(route, args), isPooled: true }, requestBody),
    async *lines(route, ...[args]) {
      yield* linesOf<LineOf<typeof route>>(
        await send({ ...callOf(route, args), isStream: true }, requestStream),
      )
    },
    async *bytes(route, ...[args]) {
      const call = { ...callOf(route, args), isStream: true, isPooled: true }
      if (resumes()) yield* (await import('./resume.ts')).resumedDownload(send, call)
      else yield* explained(async () => chunksOf(await send(call, requestStream)))
    },
    upgrade: (route, ...[args]) => send({ ...callOf(route, args), isStream: true }, requestUpgrade),
  }
}

/** A response that has started cannot state why it ends. The response to a second request can. */
async function* explained(
  open: () => Promise<AsyncIterable<Uint8Array>>,
): AsyncIterable<Uint8Array> {
  try {
    yield* await open()
  } catch (error) {
    if (error instanceof ConnectionLost) for await (const _ of await open()) break
    throw error
  }
}

/** Returns the user's name. Under sudo, this is the invoking user rather than root. */
function nameOf({ env }: Terminal): string | undefined {
  return env['GRIDNODE_USER'] || env['SUDO_USER'] || env['LOGNAME'] || env['USER']
}

function callOf(route: Route, args: (AnyArgs & CallOptions) | undefined): Call {
  const { method, path, body, isRepeatable } = requestFor(route, args)
  const { signal, acceptsAnyVersion } = args ?? {}
  const call = { route, method, path, isRepeatable, signal, acceptsAnyVersion }
  if (body === undefined) return call
  if (body instanceof Uint8Array) {
    const headers = { 'content-type': 'application/octet-stream' }
    return { ...call, body, headers, isPooled: true }
  }
  const isText = typeof body === 'string'
  return {
    ...call,
    body: Buffer.from(isText ? body : JSON.stringify(body)),
    headers: { 'content-type': isText ? 'text/plain; charset=utf-8' : 'application/json' },
  }
}

/** Returns undefined if the daemon is unreachable. It may have any version. */
export async function infoIfRunning(client: Client): Promise<DaemonInfo | undefined> {
  try {
    return await client.call('GET /v1/info', { acceptsAnyVersion: true })
  } catch (error) {
    if (isUnreachable(error)) return undefined
    throw error
  }
}
