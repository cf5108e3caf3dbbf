// An HTTP server on 127.0.0.1 for the responses that a real server does not produce on request.

import { once } from 'node:events'
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http'
import type { AddressInfo, Socket } from 'node:net'
import type { Context } from '../../harness.ts'

export interface ScriptedServer {
  readonly origin: string
  readonly server: Server
  readonly requests: readonly IncomingMessage[]
  connections(): number
}

/** `index` counts the requests, starting at 0. */
export type Handler = (request: IncomingMessage, response: ServerResponse, index: number) => unknown

export async function startScriptedServer(ctx: Context, handle: Handler): Promise<ScriptedServer> {
  const requests: IncomingMessage[] = []
  const sockets: Socket[] = []
  const server = createServer((request, response) => {
    handle(request, response, requests.push(request) - 1)
  })
  server.on('connection', (socket) => sockets.push(socket))
  await once(server.listen(0, '127.0.0.1'), 'listening')
  ctx.after(() => {
    server.close()
    for (const socket of sockets) socket.destroy()
  })
  const origin = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  return { origin, server, requests, connections: () => sockets.length }
}

/** Sends the headers for the requested part of `content`, and returns that part. */
export function startRange(
  request: IncomingMessage,
  response: ServerResponse,
  content: Buffer,
  { etag = '"1"', status = 206 } = {},
): Buffer {
  const [, first, last] = /^bytes=(\d+)-(\d+)$/.exec(request.headers.range ?? '') ?? []
  const part = first ? content.subarray(Number(first), Number(last) + 1) : content
  const range = first ? { 'content-range': `bytes ${first}-${last}/${content.length}` } : {}
  response.writeHead(first ? status : 200, { etag, 'content-length': part.length, ...range })
  return part
}
