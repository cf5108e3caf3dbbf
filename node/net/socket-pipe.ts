// The two ends of a channel, in bounded memory: one only sends, the other only receives. Each does
// what pipe.ts does for a stream of libp2p.

import type { Socket } from 'node:net'
import { clock } from '../system/clock.ts'
import { failure } from './failure.ts'
import type { Inbox } from './inbox.ts'
import type { NetBounds } from './limits.ts'
import type { PipeEnd, ReadingPipe, WritingPipe } from './pipe.ts'

const nothing = new Uint8Array(0)
/** A reader is woken for so many bytes, and not for each record of TLS. */
const wakeBytes = 256 * 1024
const copiedBytesMax = 64 * 1024

/** A connection, and what has come over it. */
export interface Channel {
  readonly socket: Socket
  readonly inbox: Inbox
}

interface SocketEnd extends PipeEnd {
  /** Why the connection broke, if it did. */
  broken(): Error | undefined
}

function openEnd(socket: Socket, bounds: NetBounds): SocketEnd {
  const closing = new AbortController()
  let broken: Error | undefined
  socket.on('error', (error) => (broken ??= error))
  const onClose = (): void => closing.abort(failure('broken', 'the connection is closed', broken))
  socket.on('close', onClose)
  if (socket.destroyed) onClose()
  return {
    closed: closing.signal,
    broken: () => broken,
    async finish() {
      if (closing.signal.aborted) return
      const over = Promise.withResolvers<void>()
      closing.signal.addEventListener('abort', () => over.resolve(), { once: true })
      // The other side may still have much to read.
      const stalled = clock.after(bounds.fetchWriteMs, () => over.resolve())
      let linger: { stop(): void } | undefined
      socket.end(() => (linger = clock.after(bounds.streamLingerMs, () => over.resolve())))
      // The socket sees the other side's end only when all before it was read.
      socket.resume()
      await over.promise
      stalled.stop()
      linger?.stop()
      socket.destroy()
    },
    abort: (reason) => void socket.destroy(reason),
  }
}

export function openReadingPipe({ socket, inbox }: Channel, bounds: NetBounds): ReadingPipe {
  const end = openEnd(socket, bounds)
  let moved = 0
  let isOver = false
  let reading: { readonly bytes: number; readonly wake: () => void } | undefined

  const look = (): void => {
    moved += 1
    if (!reading || (inbox.bytes() < reading.bytes && !inbox.isFull() && !isOver)) return
    reading.wake()
    reading = undefined
  }
  const onEnd = (): void => {
    isOver = true
    look()
  }
  inbox.onBytes = look
  socket.on('end', onEnd)
  end.closed.addEventListener('abort', onEnd, { once: true })
  if (end.closed.aborted) onEnd()

  /** Waits for `wanted` bytes, or as many as there can be. False at the end. */
  async function available(wanted: number): Promise<boolean> {
    if (inbox.reuse()) socket.resume()
    while (inbox.bytes() === 0) {
      const broken = end.broken()
      if (broken) throw failure('broken', 'the connection broke', broken)
      if (isOver) return false
      const woken = Promise.withResolvers<void>()
      reading = { bytes: Math.min(wanted, wakeBytes), wake: woken.resolve }
      await woken.promise
    }
    return true
  }
  return {
    ...end,
    async readSome(most) {
      return (await available(most)) ? inbox.take(most) : undefined
    },
    async readExactly(count) {
      if (count === 0) return nothing
      if (!(await available(count))) return undefined
      const first = inbox.take(count)
      if (first.byteLength === count) return first
      const whole = new Uint8Array(count)
      whole.set(first)
      for (let filled = first.byteLength; filled < count;) {
        if (!(await available(count - filled))) {
          throw failure('broken', `the connection ended after ${filled} of ${count} bytes`)
        }
        const part = inbox.take(count - filled)
        whole.set(part, filled)
        filled += part.byteLength
      }
      return whole
    },
    progress: () => moved,
  }
}

export function openWritingPipe(socket: Socket, bounds: NetBounds): WritingPipe {
  const end = openEnd(socket, bounds)
  let writing: PromiseWithResolvers<void> | undefined
  const wake = (): void => {
    writing?.resolve()
    writing = undefined
  }
  end.closed.addEventListener('abort', wake, { once: true })

  /** A destroyed socket takes all bytes at once, and its `close` comes only after a wait. */
  const isBusy = (): boolean => socket.writableNeedDrain || socket.destroyed
  const isSending = (): boolean => socket.writableLength > 0 || socket.destroyed
  async function whileIt(waits: () => boolean): Promise<void> {
    while (waits() && !end.closed.aborted) {
      writing ??= Promise.withResolvers<void>()
      const stalled = clock.after(bounds.fetchWriteMs, () =>
        socket.destroy(failure('timeout', `the peer read nothing for ${bounds.fetchWriteMs} ms`)),
      )
      await writing.promise.finally(() => stalled.stop())
    }
    if (end.closed.aborted) throw end.closed.reason
  }
  const room = (): Promise<void> => whileIt(isBusy)
  async function write(bytes: Uint8Array): Promise<void> {
    if (isBusy() || end.closed.aborted) await room()
    socket.write(bytes, wake)
  }
  return {
    ...end,
    hasRoom: () => !isBusy() && !end.closed.aborted,
    room,
    write,
    async writeLent(bytes) {
      // To copy a small piece is faster than to wait until it has left.
      if (bytes.byteLength <= copiedBytesMax) return write(new Uint8Array(bytes))
      await write(bytes)
      await whileIt(isSending)
    },
  }
}
