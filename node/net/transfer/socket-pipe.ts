// Implements the two ends of a channel in bounded memory: one only sends, the other only receives.
// They are the socket counterparts of the libp2p stream pipes in pipe.ts.

import type { Socket } from 'node:net'
import { clock } from '../../system/clock.ts'
import { failure } from '../failure.ts'
import type { NetBounds } from '../limits.ts'
import { exactReader, type PipeEnd, type ReadingPipe, type WritingPipe } from '../pipe.ts'
import type { Inbox } from './receive-buffer.ts'

/** A reader is woken once this many bytes are available, rather than for each TLS record. */
const wakeBytes = 256 * 1024
const copiedBytesMax = 64 * 1024

/** A connection and its receive buffer. */
export interface Channel {
  readonly socket: Socket
  readonly inbox: Inbox
}

interface SocketEnd extends PipeEnd {
  /** Returns the error that broke the connection, if any. */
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
      // The peer may still have a lot of data to read.
      const stalled = clock.after(bounds.fetchWriteMs, () => over.resolve())
      let linger: { stop(): void } | undefined
      socket.end(() => (linger = clock.after(bounds.streamLingerMs, () => over.resolve())))
      // The socket detects the peer's close only after all preceding data has been read.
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
  let hasEnded = false
  let reading: { readonly bytes: number; readonly wake: () => void } | undefined

  const onProgress = (): void => {
    moved += 1
    if (!reading || (inbox.bytes() < reading.bytes && !inbox.isFull() && !hasEnded)) return
    reading.wake()
    reading = undefined
  }
  const onEnd = (): void => {
    hasEnded = true
    onProgress()
  }
  inbox.onBytes = onProgress
  socket.on('end', onEnd)
  end.closed.addEventListener('abort', onEnd, { once: true })
  if (end.closed.aborted) onEnd()

  /** Waits for `requested` bytes, or as many as can arrive. Returns false at the end. */
  async function available(requested: number): Promise<boolean> {
    if (inbox.reuse()) socket.resume()
    while (inbox.bytes() === 0) {
      const broken = end.broken()
      if (broken) throw failure('broken', 'the connection was lost', broken)
      if (hasEnded) return false
      const woken = Promise.withResolvers<void>()
      reading = { bytes: Math.min(requested, wakeBytes), wake: woken.resolve }
      await woken.promise
    }
    return true
  }
  return {
    ...end,
    async readSome(max) {
      return (await available(max)) ? inbox.take(max) : undefined
    },
    readExactly: exactReader('connection', available, (max) => inbox.take(max)),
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

  /** A destroyed socket accepts all writes immediately, and emits `close` only later. */
  const isBusy = (): boolean => socket.writableNeedDrain || socket.destroyed
  const isSending = (): boolean => socket.writableLength > 0 || socket.destroyed
  async function waitWhile(condition: () => boolean): Promise<void> {
    while (condition() && !end.closed.aborted) {
      writing ??= Promise.withResolvers<void>()
      const stalled = clock.after(bounds.fetchWriteMs, () =>
        socket.destroy(failure('timeout', `the peer read nothing for ${bounds.fetchWriteMs} ms`)),
      )
      await writing.promise.finally(() => stalled.stop())
    }
    if (end.closed.aborted) throw end.closed.reason
  }
  const writable = (): Promise<void> => waitWhile(isBusy)
  async function write(bytes: Uint8Array): Promise<void> {
    if (isBusy() || end.closed.aborted) await writable()
    socket.write(bytes, wake)
  }
  return {
    ...end,
    isWritable: () => !isBusy() && !end.closed.aborted,
    writable,
    write,
    async writeBorrowed(bytes) {
      // Copying a small piece is faster than waiting until it has been sent.
      if (bytes.byteLength <= copiedBytesMax) return write(new Uint8Array(bytes))
      await write(bytes)
      await waitWhile(isSending)
    },
  }
}
