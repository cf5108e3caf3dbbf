// Makes the listeners of a task available on this machine [PORT-6]. Workers on different nodes use
// the same ports, so a listener at A.B.C.D appears at 127.B.C.D.

import { createServer, type Server, type Socket } from 'node:net'
import type { Endpoint } from '../../../node/web/channel-frames.ts'
import { isOwnAccount } from '../../base/bridge.ts'
import { resetSocket } from './channels.ts'

interface WorkerPortHandlers {
  /** `target` is the task's listener, as `ADDRESS:PORT`. */
  onConnection(socket: Socket, target: string): void
  note(text: string): void
}

const retryMs = 1_000
/** The task that had the port before may not have reported its end yet. */
const silentFailures = 3

/** Returns a function that replaces the set of listeners. Open connections are not affected. */
export function openWorkerPorts(
  handlers: WorkerPortHandlers,
): (listeners: readonly Endpoint[]) => void {
  const closers = new Map<string, () => void>()
  return (listeners) => {
    const wanted = new Map(listeners.map((one) => [`${one.address}:${one.port}`, one]))
    for (const [target, close] of closers) {
      if (!wanted.has(target) && closers.delete(target)) close()
    }
    for (const [target, listener] of wanted) {
      closers.getOrInsertComputed(target, () => listenFor(listener, handlers))
    }
  }
}

/** Returns a function that stops listening. */
function listenFor({ address, port }: Endpoint, handlers: WorkerPortHandlers): () => void {
  const host = address.replace(/^[0-9]+/, '127')
  const accept = async (socket: Socket): Promise<void> => {
    socket.on('error', () => undefined)
    const { remoteAddress, remotePort = 0 } = socket
    if (remoteAddress === '127.0.0.1' && (await isOwnAccount(remotePort, port, host))) {
      return handlers.onConnection(socket, `${address}:${port}`)
    }
    handlers.note('closed a connection: it came from another account')
    resetSocket(socket)
  }
  const server = createServer({ noDelay: true, pauseOnConnect: true, allowHalfOpen: true })
  const listen = (): Server => server.listen({ host, port })
  let failures = 0
  let retry: NodeJS.Timeout | undefined
  server.on('connection', (socket) => void accept(socket).catch(() => socket.destroy()))
  server.on('error', ({ message }) => {
    if (failures++ === silentFailures) handlers.note(`cannot forward port ${port}: ${message}`)
    if (!server.listening) retry = setTimeout(listen, retryMs)
  })
  listen()
  return () => {
    clearTimeout(retry)
    server.close()
  }
}
