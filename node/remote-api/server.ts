// The gateway: serves the API over TLS on the site's port, to commands and programs on other
// machines [GATE-1].
//
// Invariants: only TLS 1.3 is offered, because TLS 1.2 would sign bytes that the client chooses
// with the site's network key. Routes that exist only for browsers are not served. If `api.remote`
// is false, no request is parsed, and every client receives the same error.

import { Socket } from 'node:net'
import type { Duplex } from 'node:stream'
import { createSecureContext, TLSSocket, type SecureContext } from 'node:tls'
import type { KeyPair } from '../../protocol/base/crypto.ts'
import { ok } from '../../protocol/base/outcome.ts'
import { parseRemoteAddress } from '../../protocol/rules/jobs/users/remote-site.ts'
import type { Gate } from '../http/authentication.ts'
import { certificateOf } from '../http/certificate.ts'
import { rawRefusal } from '../http/exchange.ts'
import { refused } from '../http/refusal.ts'
import { startServer, type ApiServerOptions } from '../http/server.ts'
import { noRemote } from '../users/gateway-info.ts'
import {
  gatewayBounds,
  openConnections,
  type Connection,
  type Connections,
  type GatewayBounds,
} from './connections.ts'
import { authenticate, type CredentialParts } from './credentials.ts'

interface GatewayOptions<Node> extends Pick<
  ApiServerOptions<Node>,
  'endpoints' | 'node' | 'logger' | 'logAction'
> {
  readonly isEnabled: boolean
  readonly networkKey: KeyPair
  readonly credentials: CredentialParts
  /** Returns the site's advertised addresses, which may change. */
  addresses(): readonly string[]
  readonly bounds?: Partial<GatewayBounds>
}

export interface Gateway {
  /** Takes over a connection whose TLS handshake has not been read yet. */
  accept(stream: Duplex, address: string): void
  counters(): Readonly<Record<string, number>>
  stop(): Promise<void>
}

/** Several 4 MiB chunks may share a slow connection. */
const uploadMs = 600_000
/** TCP keep-alive, so that firewalls keep quiet connections and lost clients are noticed. */
const keepAliveMs = 20_000

export async function startGateway<Node>(options: GatewayOptions<Node>): Promise<Gateway> {
  const { credentials, networkKey } = options
  let dropped = 0
  const connections = openConnections({ ...gatewayBounds, ...options.bounds }, () => dropped++)
  const connectionOf = new WeakMap<Socket, Connection>()
  const server = options.isEnabled
    ? await startServer({
        ...options,
        listen: 'none',
        endpoints: options.endpoints
          .filter(({ access }) => access.remote !== 'none')
          .map((one) => ({ ...one, access: { ...one.access, browser: 'none' as const } })),
        gate: gateOf(credentials, connections, connectionOf),
        bounds: { requestMs: uploadMs },
      })
    : undefined
  let cached: { readonly hosts: string; readonly context: Promise<SecureContext> } | undefined
  const secureContext = (): Promise<SecureContext> => {
    const hosts = options.addresses().flatMap((text) => {
      const address = parseRemoteAddress(text)
      return address?.kind === 'tls' ? [address.host] : []
    })
    if (cached?.hosts !== hosts.join()) {
      const context = certificateOf(credentials.site, networkKey, hosts).then((certificate) =>
        createSecureContext({ ...certificate, minVersion: 'TLSv1.3' }),
      )
      cached = { hosts: hosts.join(), context }
    }
    return cached.context
  }

  return {
    accept(stream, address) {
      let socket: TLSSocket | undefined
      const connection: Connection = {
        address,
        bytesRead: () => (stream instanceof Socket ? stream : socket)?.bytesRead ?? 0,
        destroy() {
          socket?.destroy()
          stream.destroy()
        },
      }
      if (stream.destroyed || !connections.add(connection)) return void stream.destroy()
      if (stream instanceof Socket) stream.setNoDelay(true).setKeepAlive(true, keepAliveMs)
      const serve = (secureContext: SecureContext): void => {
        if (stream.destroyed) return connections.remove(connection)
        const secure = new TLSSocket(stream, {
          isServer: true,
          secureContext,
          ALPNProtocols: ['http/1.1'],
        })
        socket = secure
        connectionOf.set(secure, connection)
        secure.on('error', () => connection.destroy())
        secure.once('close', () => {
          connections.remove(connection)
          stream.destroy()
        })
        if (server) return server.accept(secure)
        const { reason, detail } = noRemote(credentials.site)
        secure.once('data', () => secure.end(rawRefusal(reason, detail)))
      }
      secureContext().then(serve, (error: unknown) => {
        options.logger.error('cannot create the certificate of the port', { error })
        connections.remove(connection)
        stream.destroy()
      })
    },
    counters() {
      const counts = server?.counters() ?? {}
      return { ...counts, api_refused_busy: (counts['api_refused_busy'] ?? 0) + dropped }
    },
    async stop() {
      connections.stop()
      await server?.stop()
    },
  }
}

function gateOf(
  credentials: CredentialParts,
  connections: Connections,
  connectionOf: WeakMap<Socket, Connection>,
): Gate {
  return {
    headers: { 'x-content-type-options': 'nosniff' },
    // `connections` limits the anonymous clients, from before their handshake.
    isPublic: false,
    watch: credentials.watch,
    admit(request) {
      const connection = connectionOf.get(request.socket)!
      // The remaining pipelined requests of a closed connection are not worth a signature check.
      if (request.socket.destroyed) return refused('busy', 'the connection is closed')
      const admitted = authenticate(credentials, request, request.url ?? '')
      const { caller } = admitted
      if (caller.via === 'remote' && !connections.authenticate(connection, caller.viewer.user)) {
        return refused('busy', `${caller.viewer.user} has too many connections to this site`)
      }
      if (caller.via !== 'remote' && !connections.allowAnonymous(connection)) {
        connection.destroy()
        return refused('busy', 'too many unauthenticated requests')
      }
      return ok({ ...admitted, address: connection.address })
    },
  }
}
