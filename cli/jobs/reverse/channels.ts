// Copies local TCP connections to and from the channels of one session [PORT-4].
//
// Invariants: each channel has its own window, so a slow connection delays no other. Each direction
// ends separately, and a connection that is cut short is reset.

import type { Socket } from 'node:net'
import { channelBounds, type ChannelFrame } from '../../../node/web/channel-frames.ts'

export interface Channels {
  /**
   * Adds a channel, whose input is buffered until `connect` resolves. It is reset if that fails.
   * Returns false, without calling `connect`, if the number is in use or there are too many.
   */
  add(channel: number, connect: () => Promise<Socket>): boolean
  /** Ignores the frames of a channel that has closed. */
  receive(frame: ChannelFrame): void
  resetAll(): void
}

interface Channel {
  receive(frame: ChannelFrame): void
  reset(): void
}

type Send = (kind: ChannelFrame['kind'], body?: Buffer) => void

const { perTask, dataBytes, windowBytes } = channelBounds

export function openChannels(sendFrame: (frame: ChannelFrame) => void): Channels {
  const open = new Map<number, Channel>()
  return {
    add(channel, connect) {
      if (open.has(channel) || open.size >= perTask) return false
      const send: Send = (kind, body = Buffer.alloc(0)) => sendFrame({ kind, channel, body })
      open.set(
        channel,
        openChannel(connect(), send, () => open.delete(channel)),
      )
      return true
    },
    receive: (frame) => open.get(frame.channel)?.receive(frame),
    resetAll() {
      for (const channel of open.values()) channel.reset()
    },
  }
}

/** Node cannot reset a socket whose own direction is being shut down. */
export function resetSocket(socket: Socket): void {
  if (socket.writableEnded) socket.unref().destroySoon()
  else if (!socket.destroyed) socket.resetAndDestroy()
}

function openChannel(connecting: Promise<Socket>, send: Send, onClose: () => void): Channel {
  let [unacknowledged, buffered, consumed] = [0, 0, 0]
  let isReset = false
  const close = (isComplete: boolean): void => {
    if (!isComplete) send('reset')
    onClose()
  }
  // Callbacks of a promise run in order, so the frames keep theirs.
  const withSocket = (use: (socket: Socket) => void): void => void connecting.then(use, () => {})
  const reset = (): void => {
    isReset = true
    withSocket(resetSocket)
  }
  const onWritten = (bytes: number): void => {
    buffered -= bytes
    consumed += bytes
    if (consumed < windowBytes / 4) return
    send('ack', Buffer.from(`${consumed}`))
    consumed = 0
  }
  const read = (socket: Socket): void => {
    if (socket.destroyed) return close(false)
    socket.once('end', () => send('end'))
    socket.once('close', () => close(socket.readableEnded && socket.writableFinished))
    socket.resume().on('data', (bytes: Buffer) => {
      for (let at = 0; at < bytes.length; at += dataBytes) {
        send('data', bytes.subarray(at, at + dataBytes))
      }
      unacknowledged += bytes.length
      if (unacknowledged >= windowBytes) socket.pause()
    })
  }
  connecting.then(read, () => close(false))
  return {
    reset,
    receive({ kind, body }) {
      if (isReset) return
      if (kind === 'data' && body.length > 0 && buffered < windowBytes) {
        buffered += body.length
        withSocket((socket) => socket.write(body, () => onWritten(body.length)))
      } else if (kind === 'ack') {
        unacknowledged = Math.max(0, unacknowledged - (Number(body.toString()) || 0))
        if (unacknowledged < windowBytes) withSocket((socket) => socket.resume())
      } else if (kind === 'end') {
        withSocket((socket) => socket.end())
      } else {
        reset()
      }
    },
  }
}
