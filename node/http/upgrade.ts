// Lets an endpoint respond with a WebSocket. The handshake is an ordinary GET request, with the
// usual authentication, access rule and errors, until the handler returns an `Upgrade`.
//
// Invariant: a WebSocket is destroyed when its request's signal is aborted.

import type { IncomingMessage, Server, ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import type { Duplex } from 'node:stream'
import { ok } from '../../protocol/base/outcome.ts'
import { http } from '../system/http.ts'
import { refused, type Reply } from './refusal.ts'
import { openShares } from './shares.ts'

/**
 * The result of a WebSocket endpoint. `upgrade` is not called if the handshake fails, so a handler
 * releases its resources when the call's signal is aborted.
 */
export interface Upgrade {
  /** @param remoteAddress the client's IP address, or '' if it is unknown */
  upgrade(stream: Duplex, remoteAddress: string): void
}

interface UpgradeOptions {
  readonly signal: AbortSignal
  readonly address: string
  /** The user or source, which gets at most half of what the others leave. */
  readonly share: string | undefined
  onAccepted(): void
}

export interface Upgrades {
  /** Completes the handshake, and resolves when the connection has closed. */
  run(response: ServerResponse, result: Upgrade, options: UpgradeOptions): Reply<void>
  /** Closes the connections that have left the server, including pending handshakes. */
  closeAll(): void
}

export function isUpgrade(result: unknown): result is Upgrade {
  return typeof (result as Partial<Upgrade> | null | undefined)?.upgrade === 'function'
}

/** Any other request with an Upgrade header, such as one for h2c, is served as plain HTTP/1.1. */
export function isHandshake({ method, headers }: IncomingMessage): boolean {
  return (
    method === 'GET' &&
    headers.upgrade?.toLowerCase() === 'websocket' &&
    headers['transfer-encoding'] === undefined &&
    Number(headers['content-length'] ?? 0) === 0
  )
}

/** Passes the handshakes that arrive at `server` to `serve`. At most `max` WebSockets are open. */
export function openUpgrades(
  server: Server,
  max: number,
  serve: (request: IncomingMessage, response: ServerResponse) => void,
): Upgrades {
  /** The bytes that followed the handshake on each connection. */
  const heads = new Map<Socket, Buffer>()
  const shares = openShares(max)

  server.on('upgrade', (request: IncomingMessage, socket: Socket, head: Buffer) => {
    socket.on('error', () => socket.destroy())
    heads.set(socket, head)
    socket.once('close', () => heads.delete(socket))
    const response = new http.ServerResponse(request)
    response.shouldKeepAlive = false
    try {
      response.assignSocket(socket)
    } catch {
      // The client has pipelined the handshake behind an unfinished request.
      return void socket.destroy()
    }
    response.once('finish', () => socket.destroySoon())
    // node:http has stopped forwarding this event, which a streamed response waits for.
    socket.on('drain', () => response.socket && response.emit('drain'))
    serve(request, response)
  })

  return {
    async run(response, result, options) {
      const { signal, address, share } = options
      const { req: request } = response
      const { socket } = request
      // Loaded on first use, because most daemons never need it.
      const { acceptWebSocket } = await import('../web/websocket.ts')
      signal.throwIfAborted()
      const head = heads.get(socket)
      if (!head) {
        const detail =
          'expected a WebSocket handshake; a web server must forward the headers Upgrade and ' +
          'Connection'
        return refused('malformed', detail)
      }
      using slot = shares.take(share)
      if (!slot) return refused('busy', 'too many WebSockets are open; try again later')
      const closed = new Promise((resolve) => socket.once('close', resolve))
      const destroy = (): void => void socket.destroy()
      response.detachSocket(socket)
      server.maxConnections += 1
      signal.addEventListener('abort', destroy, { once: true })
      try {
        acceptWebSocket(request, socket, head, (stream) => {
          options.onAccepted()
          result.upgrade(stream, address)
        })
        await closed
      } finally {
        destroy()
        signal.removeEventListener('abort', destroy)
        server.maxConnections -= 1
      }
      return ok(undefined)
    },
    closeAll() {
      for (const socket of heads.keys()) socket.destroy()
    },
  }
}
