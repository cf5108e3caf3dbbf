// Leaves room for people who are logged in: connections on which nobody has shown a login take at
// most a part of all. When a further one comes, the oldest of them is closed.

import type { Server } from 'node:http'
import type { Socket } from 'node:net'

export interface Unauthenticated {
  /** Somebody who is logged in has asked on this connection. */
  know(socket: Socket): void
}

export function boundUnauthenticated(server: Server, max: number): Unauthenticated {
  // In the order in which they came.
  const open = new Set<Socket>()
  server.on('connection', (socket) => {
    open.add(socket)
    socket.once('close', () => open.delete(socket))
    if (open.size <= max) return
    const [oldest] = open
    oldest!.destroy()
    open.delete(oldest!)
  })
  return { know: (socket) => void open.delete(socket) }
}
