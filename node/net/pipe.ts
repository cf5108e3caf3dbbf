// Reads and writes a libp2p stream in bounded memory, with backpressure: the sender is paused while
// the data is not read, and a writer waits for buffer space.
//
// Invariants: the read buffer contains at most `readBufferBytes` plus one window. Bytes that
// arrived before an error are delivered before it.

import type { Stream } from '@libp2p/interface'
import { clock } from '../system/clock.ts'
import { failure } from './failure.ts'
import type { NetBounds } from './limits.ts'

export interface PipeEnd {
  /** Fires when the stream has ended, on either side. */
  readonly closed: AbortSignal
  /** Closes this side, and waits a bounded time for the other side to close. */
  finish(): Promise<void>
  abort(reason: Error): void
}

export interface ReadingPipe extends PipeEnd {
  /**
   * Reads exactly `count` bytes, or returns undefined if the stream ended cleanly before the first
   * one. The result of either read method is valid until the next read.
   */
  readExactly(count: number): Promise<Uint8Array | undefined>
  /** Reads between 1 and `max` bytes without copying; returns undefined at the end. */
  readSome(max: number): Promise<Uint8Array | undefined>
  /** Returns a counter that increases when data arrives and when the peer frees buffer space. */
  progress(): number
}

export interface WritingPipe extends PipeEnd {
  /** Returns whether `write` would accept data without waiting. */
  isWritable(): boolean
  /** Resolves when buffer space is available. */
  writable(): Promise<void>
  /**
   * Waits for buffer space, then passes the bytes to the stream, which references them until sent.
   */
  write(bytes: Uint8Array): Promise<void>
  /** Like `write`, but the caller may reuse the bytes once it resolves. */
  writeBorrowed(bytes: Uint8Array): Promise<void>
}

export type Pipe = ReadingPipe & WritingPipe

interface Inbox {
  readonly chunks: Uint8Array[]
  head: number
  bytes: number
}

function take(inbox: Inbox, max: number): Uint8Array {
  const chunk = inbox.chunks[inbox.head]!
  const part = chunk.byteLength <= max ? chunk : chunk.subarray(0, max)
  if (part === chunk) {
    inbox.head += 1
    if (inbox.head > 64 && inbox.head * 2 > inbox.chunks.length) {
      inbox.chunks.splice(0, inbox.head)
      inbox.head = 0
    }
  } else {
    inbox.chunks[inbox.head] = chunk.subarray(max)
  }
  inbox.bytes -= part.byteLength
  return part
}

export function openPipe(stream: Stream, bounds: NetBounds): Pipe {
  const closing = new AbortController()
  const reader = openReader(stream, bounds)
  let drains = 0

  stream.addEventListener('drain', () => (drains += 1))
  const onClose = (error: Error | undefined): void => {
    reader.end(error)
    closing.abort(failure('broken', 'the stream is closed', error))
  }
  stream.addEventListener('close', (event) => onClose(event.error))
  if (stream.status !== 'open' && stream.status !== 'closing') onClose(undefined)

  async function writable(): Promise<void> {
    while (stream.writableNeedsDrain && !closing.signal.aborted) {
      const stalled = clock.after(bounds.fetchWriteMs, () =>
        stream.abort(failure('timeout', `the peer read nothing for ${bounds.fetchWriteMs} ms`)),
      )
      try {
        await stream.onDrain()
      } catch (error) {
        throw failure('broken', 'the peer closed the stream', error)
      } finally {
        stalled.stop()
      }
    }
    if (closing.signal.aborted) throw closing.signal.reason
  }

  async function write(bytes: Uint8Array): Promise<void> {
    if (stream.writableNeedsDrain || closing.signal.aborted) await writable()
    try {
      stream.send(bytes)
    } catch (error) {
      throw failure('broken', 'the stream is no longer writable', error)
    }
  }

  return {
    closed: closing.signal,
    readExactly: reader.readExactly,
    readSome: reader.readSome,
    isWritable: () => !stream.writableNeedsDrain && !closing.signal.aborted,
    writable,
    write,
    // Copies the bytes, because the stream does not report when they have been sent.
    writeBorrowed: (bytes) => write(new Uint8Array(bytes)),
    progress: () => drains + reader.received(),
    async finish() {
      try {
        await stream.close({ signal: clock.deadline(bounds.streamLingerMs) })
        if (closing.signal.aborted) return
        const over = Promise.withResolvers<void>()
        closing.signal.addEventListener('abort', () => over.resolve(), { once: true })
        const linger = clock.after(bounds.streamLingerMs, () => over.resolve())
        await over.promise
        linger.stop()
      } catch {
        // The peer has closed first or disconnected. The abort below handles both cases.
      }
      stream.abort(failure('broken', 'timed out waiting for the peer to close the stream'))
    },
    abort: (reason) => stream.abort(reason),
  }
}

interface Reader {
  readExactly(count: number): Promise<Uint8Array | undefined>
  readSome(max: number): Promise<Uint8Array | undefined>
  received(): number
  end(error: Error | undefined): void
}

function openReader(stream: Stream, bounds: NetBounds): Reader {
  const inbox: Inbox = { chunks: [], head: 0, bytes: 0 }
  let received = 0
  let ended: { readonly error: Error | undefined } | undefined
  let waiting: PromiseWithResolvers<void> | undefined

  const wake = (): void => {
    waiting?.resolve()
    waiting = undefined
  }
  const resume = (): void => {
    try {
      if (stream.readStatus === 'paused') stream.resume()
    } catch {
      // The stream has closed in the meantime, after delivering its data.
    }
  }
  stream.addEventListener('message', (event) => {
    const data = event.data
    const parts = data instanceof Uint8Array ? [data] : data
    for (const part of parts) {
      if (part.byteLength === 0) continue
      inbox.chunks.push(part)
      inbox.bytes += part.byteLength
      received += part.byteLength
    }
    wake()
    if (inbox.bytes >= bounds.readBufferBytes && stream.readStatus === 'readable') stream.pause()
  })
  const end = (error: Error | undefined): void => {
    if (ended) return
    resume()
    ended = { error }
    wake()
  }
  // `end` may fire just before `close`, which carries the reason.
  stream.addEventListener('end', () => queueMicrotask(() => end(undefined)))
  if (stream.readableEnded) queueMicrotask(() => end(undefined))

  /** Waits for data. Returns false at a clean end of the stream. */
  async function available(): Promise<boolean> {
    while (inbox.bytes === 0) {
      if (ended?.error) throw failure('broken', 'the connection was lost', ended.error)
      if (ended) return false
      waiting ??= Promise.withResolvers<void>()
      await waiting.promise
    }
    return true
  }
  function taken(part: Uint8Array): Uint8Array {
    if (inbox.bytes * 2 <= bounds.readBufferBytes) resume()
    return part
  }
  return {
    end,
    received: () => received,
    async readSome(max) {
      return (await available()) ? taken(take(inbox, max)) : undefined
    },
    readExactly: exactReader('stream', available, (max) => taken(take(inbox, max))),
  }
}

/** Builds `readExactly`. `available` waits for data, and `next` returns up to `max` bytes of it. */
export function exactReader(
  what: 'stream' | 'connection',
  available: (requested: number) => Promise<boolean>,
  next: (max: number) => Uint8Array,
): ReadingPipe['readExactly'] {
  return async (count) => {
    if (count === 0) return new Uint8Array(0)
    if (!(await available(count))) return undefined
    const first = next(count)
    if (first.byteLength === count) return first
    const result = new Uint8Array(count)
    result.set(first)
    for (let filled = first.byteLength; filled < count;) {
      if (!(await available(count - filled))) {
        throw failure('broken', `the ${what} ended after ${filled} of ${count} bytes`)
      }
      const part = next(count - filled)
      result.set(part, filled)
      filled += part.byteLength
    }
    return result
  }
}
