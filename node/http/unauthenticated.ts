// Reserves connections for logged-in users by limiting the number of unauthenticated ones. When a
// new connection exceeds the limit, the oldest is closed.

import type { Server } from 'node:http'
import type { Socket } from 'node:net'

export interface Unauthenticated {
  /** Marks a connection on which a logged-in user has sent a request. */
  markAuthenticated(socket: Socket): void
}

export function boundUnauthenticated(server: Server, max: number): Unauthenticated {
  // In order of arrival.
  const open = new Set<Socket>()
  server.on('connection', (socket) => {
    open.add(socket)
    socket.once('close', () => open.delete(socket))
    if (open.size <= max) return
    const [oldest] = open
    oldest!.destroy()
    open.delete(oldest!)
  })
  return { markAuthenticated: (socket) => void open.delete(socket) }
}
