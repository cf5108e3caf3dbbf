// Transfers bulk data in bounded memory, on a separate connection so that messages are not delayed.
//
// The reader sends a header. The server sends data frames, then an end frame with the byte count.
// The reader treats any other ending as an error: an error frame, a broken connection or a wrong
// count. The server sends idle frames while its source is slow, so silence means that it is dead.
//
// Small transfers use this single stream, and so do large ones that cannot be striped
// (striped-send.ts).

import type { Connection, Stream } from '@libp2p/interface'
import { limits } from '../../../protocol/base/limits.ts'
import { clock, type Timer } from '../../system/clock.ts'
import type { Counters } from '../../system/counters.ts'
import { orAborted } from '../../system/waiting.ts'
import { errorFrameOf, readError } from '../exchange.ts'
import { failure, isForPeer } from '../failure.ts'
import {
  frameKind,
  frameOf,
  headerOf,
  readBody,
  readHeader,
  readText,
  type FrameSource,
} from '../frames.ts'
import type { NetBounds } from '../limits.ts'
import type { Known } from '../members.ts'
import { openPipe, type ReadingPipe, type WritingPipe } from '../pipe.ts'

const countBytes = 8
const idleFrame = frameOf(frameKind.idle, new Uint8Array(0))

export function endFrame(total: number): Uint8Array {
  const body = new Uint8Array(countBytes)
  new DataView(body.buffer).setBigUint64(0, BigInt(total))
  return frameOf(frameKind.end, body)
}

/**
 * Reads a bulk stream. Each part is valid until the next one is requested.
 *
 * @throws Failure unless an end frame with the correct count is received
 */
export async function* readBulk(
  stream: Stream,
  header: string,
  { bounds, signal }: { readonly bounds: NetBounds; readonly signal: AbortSignal },
): AsyncGenerator<Uint8Array, void, undefined> {
  const pipe = openPipe(stream, bounds)
  let complete = false
  const stop = (): void => pipe.abort(failure('aborted', 'the reader aborted', signal.reason))
  signal.addEventListener('abort', stop, { once: true })
  const watch = watchReads(pipe, bounds)
  try {
    signal.throwIfAborted()
    await pipe.write(frameOf(frameKind.text, header))
    let total = 0
    for (;;) {
      const frame = await watch.reading(readHeader(pipe, limits.messageBytes))
      if (!frame)
        throw failure('broken', `the stream ended without an end frame after ${total} bytes`)
      if (frame.kind === frameKind.error) await readError(pipe, frame.bytes)
      if (frame.kind === frameKind.end) {
        await checkCount(pipe, frame.bytes, total)
        complete = true
        return
      }
      if (frame.kind !== frameKind.data && frame.kind !== frameKind.idle) {
        throw failure('malformed', `unexpected frame of kind ${frame.kind} in a bulk stream`)
      }
      for (let left = frame.bytes; left > 0;) {
        const part = await watch.reading(pipe.readSome(left))
        if (!part) throw failure('broken', `the stream ended inside a frame after ${total} bytes`)
        left -= part.byteLength
        if (frame.kind === frameKind.idle) continue
        total += part.byteLength
        yield part
      }
    }
  } catch (error) {
    if (signal.aborted) throw failure('aborted', 'the bulk stream was aborted', signal.reason)
    throw error
  } finally {
    watch.stop()
    signal.removeEventListener('abort', stop)
    if (complete) void pipe.finish()
    else pipe.abort(failure('aborted', 'the reader stopped before the end'))
  }
}

/** Reads the body of an end frame. */
export async function readCount(pipe: FrameSource, bytes: number): Promise<number> {
  if (bytes !== countBytes) throw failure('malformed', `invalid end frame of ${bytes} bytes`)
  const body = await readBody(pipe, bytes)
  return Number(new DataView(body.buffer, body.byteOffset).getBigUint64(0))
}

async function checkCount(pipe: ReadingPipe, bytes: number, total: number): Promise<void> {
  const count = await readCount(pipe, bytes)
  if (count !== total) {
    throw failure('broken', `the server sent ${count} bytes, but ${total} were received`)
  }
}

/** Aborts the pipe if a pending read makes no progress. Time between reads is not counted. */
function watchReads(
  pipe: ReadingPipe,
  bounds: NetBounds,
): { reading<T>(read: Promise<T>): Promise<T>; stop(): void } {
  let waiting = false
  let seen = -1
  const timer = clock.every(bounds.fetchReadMs / 2, () => {
    const progress = waiting ? pipe.progress() : -1
    if (progress >= 0 && progress === seen) {
      pipe.abort(failure('timeout', `no data received for at least ${bounds.fetchReadMs / 2} ms`))
    }
    seen = progress
  })
  return {
    async reading(read) {
      waiting = true
      try {
        return await read
      } finally {
        waiting = false
      }
    },
    stop: () => timer.stop(),
  }
}

export interface ServeOptions {
  readonly bounds: NetBounds
  readonly counters: Counters
  /** Opens the source. A piece may be overwritten once the next one is requested. */
  open(header: string, signal: AbortSignal): AsyncIterable<Uint8Array>
  /** Called for source errors that have no code, which indicate a bug. */
  onInternalError(error: unknown): void
}

/** Serves one bulk stream. @throws if the reader violates the protocol or disconnects */
export async function serveBulk(stream: Stream, options: ServeOptions): Promise<void> {
  const { bounds, counters } = options
  const pipe = openPipe(stream, bounds)
  const timeout = clock.after(bounds.requestReadMs, () =>
    pipe.abort(failure('timeout', 'timed out waiting for the header')),
  )
  try {
    const header = await readText(pipe, frameKind.text, bounds.fetchHeaderBytes)
    timeout.stop()
    try {
      const total = await sendData(options.open(header, pipe.closed), pipe, options)
      await pipe.write(endFrame(total))
      counters.add('fetchesServed')
    } catch (error) {
      if (pipe.closed.aborted) throw error
      counters.add('fetchesFailed')
      if (!isForPeer(error)) options.onInternalError(error)
      await pipe.write(errorFrameOf(error, bounds))
    }
    await pipe.finish()
  } catch (error) {
    pipe.abort(failure('aborted', 'the bulk stream failed', error))
    throw error
  } finally {
    timeout.stop()
  }
}

async function sendData(
  source: AsyncIterable<Uint8Array>,
  pipe: WritingPipe,
  options: ServeOptions,
): Promise<number> {
  const { bounds, counters } = options
  const frameBytes = bounds.fetchFrameBytes
  const iterator = source[Symbol.asyncIterator]()
  let waiting = false
  let exhausted = false
  let total = 0
  const keepAlive = clock.every(bounds.fetchKeepAliveMs, () => {
    // If the send buffer is full, the reader still has data to read and needs no keepalive. A
    // failed write fires `closed`, which ends the wait for the source.
    if (!waiting || !pipe.isWritable()) return
    counters.add('fetchKeepAlives')
    pipe.write(idleFrame).catch(() => undefined)
  })
  try {
    for (;;) {
      waiting = true
      const next = await orAborted(iterator.next(), pipe.closed)
      waiting = false
      if (next.done) {
        exhausted = true
        return total
      }
      const chunk = next.value
      for (let at = 0; at < chunk.byteLength; at += frameBytes) {
        const part = chunk.subarray(at, at + frameBytes)
        await pipe.write(headerOf(frameKind.data, part.byteLength))
        await pipe.writeBorrowed(part)
      }
      total += chunk.byteLength
      counters.add('fetchBytesServed', chunk.byteLength)
    }
  } finally {
    keepAlive.stop()
    // Not awaited: the source may be in the middle of a read, and stops through its signal.
    if (!exhausted) iterator.return?.().catch(() => undefined)
  }
}

export interface BulkPool {
  /**
   * Returns a connection for transfers from `peer`. It stays open for a while after its release.
   */
  acquire(peer: Known, signal: AbortSignal): Promise<{ connection: Connection; release(): void }>
  /** Forgets that the peer could not be dialed. */
  retry(peer: Known): void
  stop(): void
}

interface Pooled {
  readonly dialed: Promise<Connection>
  users: number
  idle: Timer | undefined
}

/**
 * Creates the pool of transfer connections. It falls back to `messageConnection` if the peer cannot
 * be dialed, because connections may work in only one direction.
 */
export function openBulkPool(options: {
  readonly bounds: NetBounds
  readonly counters: Counters
  dial(peer: Known, signal: AbortSignal): Promise<Connection>
  hasRoute(peer: Known): boolean
  messageConnection(peer: Known): Connection | undefined
}): BulkPool {
  const { bounds, counters } = options
  const pool = new Map<string, Pooled>()
  /** Peers that could not be dialed, with the monotonic time of the next attempt. */
  const unreachable = new Map<string, number>()
  const stopping = new AbortController()

  function connectTo(peer: Known): Pooled {
    const existing = pool.get(peer.id)
    if (existing) return existing
    const dialed = options.dial(peer, stopping.signal)
    const pooled: Pooled = { dialed, users: 0, idle: undefined }
    const drop = (): void => {
      pooled.idle?.stop()
      if (pool.get(peer.id) === pooled) pool.delete(peer.id)
    }
    pool.set(peer.id, pooled)
    pooled.dialed.then((connection) => {
      unreachable.delete(peer.id)
      connection.addEventListener('close', drop)
      if (connection.status !== 'open') drop()
    }, drop)
    return pooled
  }

  return {
    async acquire(peer, signal) {
      const shared = options.messageConnection(peer)
      const untilMs = unreachable.get(peer.id) ?? 0
      if (shared && (!options.hasRoute(peer) || untilMs > clock.monotonicMs())) {
        counters.add('fetchesOnMessageConnection')
        return { connection: shared, release: () => undefined }
      }
      const pooled = connectTo(peer)
      pooled.users += 1
      pooled.idle?.stop()
      let held = true
      const release = (): void => {
        if (!held) return
        held = false
        pooled.users -= 1
        if (pooled.users > 0 || pool.get(peer.id) !== pooled) return
        pooled.idle?.stop()
        pooled.idle = clock.after(bounds.bulkIdleMs, () => {
          if (pool.get(peer.id) === pooled) pool.delete(peer.id)
          pooled.dialed.then((connection) => void connection.close()).catch(() => undefined)
        })
      }
      try {
        return { connection: await orAborted(pooled.dialed, signal), release }
      } catch (error) {
        release()
        if (signal.aborted) throw failure('aborted', 'the bulk stream was aborted', signal.reason)
        unreachable.set(peer.id, clock.monotonicMs() + bounds.bulkRedialMs)
        const fallback = options.messageConnection(peer)
        if (!fallback) throw failure('down', `no connection to ${peer.site}`, error)
        counters.add('fetchesOnMessageConnection')
        return { connection: fallback, release: () => undefined }
      }
    },
    retry: (peer) => void unreachable.delete(peer.id),
    stop() {
      stopping.abort(failure('aborted', 'the network is shutting down'))
      for (const pooled of pool.values()) pooled.idle?.stop()
      pool.clear()
    },
  }
}
