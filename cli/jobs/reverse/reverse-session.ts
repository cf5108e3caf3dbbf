// Serves the user's end of a reverse forwarding in one task [PORT-4].
//
// Invariant: whatever the host sends, this machine connects only to the one port that the user has
// named, and listens only on the worker ports.

import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import type { Duplex } from 'node:stream'
import {
  channelBounds,
  encodeChannelFrame,
  parseChannelFrame,
  parseListeners,
  type ChannelFrame,
  type PortRange,
} from '../../../node/web/channel-frames.ts'
import { readFrames } from '../../../node/web/session.ts'
import { isOwnListener } from '../../base/bridge.ts'
import { failure, messageOf } from '../../base/failure.ts'
import { openChannels, resetSocket } from './channels.ts'
import { openWorkerPorts } from './worker-ports.ts'

export interface ReversePorts {
  /** The port in the task. */
  readonly port: number
  /** The port of this machine. */
  readonly local: number
  readonly workerPorts: PortRange | undefined
  /** The tasks that have the same secret share the port on a node [PORT-5]. */
  readonly secret: string
}

const { perTask, windowBytes, dataBytes } = channelBounds
/** Only a host that acknowledges data without reading it can exceed this. */
const unsentBytesMax = perTask * (windowBytes + dataBytes)
const noPorts: PortRange = { first: 1, last: 0 }
const fullText = `closed a connection: the task already has ${perTask}`

/** Resolves when the session, whose program has responded to `probe`, has closed. */
export async function serveReverse(
  stream: Duplex,
  { port, local, workerPorts = noPorts, secret }: ReversePorts,
  note: (text: string) => void,
): Promise<void> {
  if (stream.destroyed) return
  const fail = (): void => {
    note("closed all connections: invalid response from the task's host")
    stream.destroy()
  }
  const send = (frame: ChannelFrame): void => {
    if (stream.writableLength > unsentBytesMax) fail()
    else if (stream.writable) stream.write(encodeChannelFrame(frame))
  }
  const channels = openChannels(send)
  let lastChannel = 0
  const setListeners = openWorkerPorts({
    note,
    onConnection(socket, target) {
      if (stream.destroyed) return resetSocket(socket)
      const channel = (lastChannel += 2)
      if (channels.add(channel, async () => socket)) {
        return send({ kind: 'open', channel, body: Buffer.from(target) })
      }
      note(fullText)
      resetSocket(socket)
    },
  })
  let isReady = false
  const onFrame = (frame: ChannelFrame): void => {
    const { kind, channel, body } = frame
    if (kind === 'open') {
      if (channels.add(channel, () => connectLocally(local, note))) return
      note(fullText)
      send({ kind: 'reset', channel, body: Buffer.alloc(0) })
    } else if (kind === 'listeners') {
      setListeners(parseListeners(body.toString('latin1'), workerPorts))
    } else if (kind === 'ready') {
      if (!isReady) note(`port ${port} is forwarded`)
      isReady = true
    } else if (kind === 'taken') {
      isReady = false
      note(`waiting: port ${port} is in use on the task's node; choose another PORT`)
    } else if (kind === 'denied') {
      note('closed a connection: no process of a selected task holds it')
    } else if (kind === 'full') {
      note(fullText)
    } else {
      channels.receive(frame)
    }
  }
  const onBytes = (bytes: Uint8Array): void => {
    if (stream.destroyed) return
    const frame = parseChannelFrame(bytes)
    if (frame) onFrame(frame)
    else fail()
  }
  readFrames(stream, onBytes, fail)
  const settings = `${secret} ${workerPorts.first} ${workerPorts.last}`
  send({ kind: 'start', channel: 0, body: Buffer.from(settings) })
  await new Promise((resolve) => stream.once('close', resolve))
  setListeners([])
  channels.resetAll()
}

export function noListenerText(local: number): string {
  return `no process of your account listens on 127.0.0.1:${local}`
}

/** The listener is checked again after connecting, because the port may have a new one by then. */
async function connectLocally(port: number, note: (text: string) => void): Promise<Socket> {
  let socket: Socket | undefined
  try {
    if (await isOwnListener(port)) {
      socket = connect({ host: '127.0.0.1', port, noDelay: true, allowHalfOpen: true }).pause()
      await once(
        socket.on('error', () => undefined),
        'connect',
      )
      // A server may stop listening after its only connection.
      if ((await isOwnListener(port)) !== false) return socket
    }
    throw failure('no_port', noListenerText(port))
  } catch (error) {
    socket?.destroy()
    note(`closed a connection: ${messageOf(error)}`)
    throw error
  }
}
