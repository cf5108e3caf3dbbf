// [BULK-4] Starts striped sessions in the transfer thread (striped-worker.ts), which does all work per
// block and per TLS record. The main thread keeps the session's stream, the routes and the source.
// Data in shared memory passes between the threads without a copy.

import { once } from 'node:events'
import { Duplex } from 'node:stream'
import { MessageChannel } from 'node:worker_threads'
import type { Stream } from '@libp2p/interface'
import { clock } from '../../system/clock.ts'
import { isShared } from '../../system/shared-buffers.ts'
import { openCalls, openThread } from '../../system/threads.ts'
import { orAborted } from '../../system/waiting.ts'
import { errorFrameOf } from '../exchange.ts'
import { failure, isForPeer } from '../failure.ts'
import { frameKind, frameOf } from '../frames.ts'
import type { BulkParts } from '../interface.ts'
import type { NetBounds } from '../limits.ts'
import { openPipe, type Pipe } from '../pipe.ts'
import type { ServeOptions } from './bulk.ts'
import type { ChannelConnector, ChannelListener } from './channel.ts'
import { blockBytes, stripesMax } from './striped-frames.ts'
import { readTickets } from './striped-receive.ts'
import type { ReaderCalls, RouteCalls, SourceCalls, StripedWorker } from './striped-worker.ts'
import { controlCalls, moveStream } from './thread-streams.ts'

export interface StripedSession {
  /** Fires when the session has ended. */
  readonly closed: AbortSignal
  connections(): number
  /** @throws Failure unless an end frame with the correct count is received */
  read(header: string, signal: AbortSignal): BulkParts
  close(): void
}

interface SessionOptions {
  readonly bounds: NetBounds
  /** The rate of the last large transfer from this peer. */
  readonly bytesPerMs: number | undefined
  /** Returns the site's bandwidth limit in bytes per second. */
  readonly bandwidth: () => number | undefined
  readonly openStream: () => Promise<Stream>
  readonly openChannel: (connect: ChannelConnector, signal: AbortSignal) => Promise<unknown>
  /** Default: as many as the server offers. With a limit, all are used for data, none for credits. */
  readonly channelsMax?: number | undefined
  /** Aborts the opening. */
  readonly signal: AbortSignal
}

interface StripedServeOptions extends Omit<ServeOptions, 'open'> {
  readonly channels: ChannelListener | undefined
  /** `connections` returns the number of open channels. */
  open(header: string, signal: AbortSignal, connections: () => number): AsyncIterable<Uint8Array>
}

const thread = openThread<StripedWorker>(new URL('./striped-worker.ts', import.meta.url))
let lastId = 0

/**
 * Serves one session. Without `options.channels`, it responds with `busy`.
 *
 * @throws if the reader violates the protocol or disconnects
 */
export async function serveStriped(stream: Stream, options: StripedServeOptions): Promise<void> {
  const { bounds, channels } = options
  const control = openPipe(stream, bounds)
  if (!channels) {
    await control.write(errorFrameOf(failure('busy', 'too many striped transfers'), bounds))
    return control.finish()
  }
  const [id, closing, { port1, port2 }] = [++lastId, new AbortController(), new MessageChannel()]
  // A failure of the thread is reported by `send`.
  const accept = (raw: Duplex): void =>
    void thread.call('accept', id, moveStream(raw)).catch(() => undefined)
  const offers = Array.from({ length: 1 + stripesMax }, () => channels.delegate(accept))
  const tickets = offers.map(({ ticket }) => new Uint8Array(ticket))
  openCalls(port1, sourceCalls(control, options, closing.signal))
  try {
    await Promise.all([
      control.write(frameOf(frameKind.channel, Buffer.concat(tickets))),
      thread.call('send', port2, { id, bounds, ...splitTickets(tickets) }),
    ])
    await control.finish()
  } catch (error) {
    control.abort(failure('aborted', 'the striped transfer failed', error))
    throw error
  } finally {
    for (const offer of offers) offer.end()
    closing.abort(failure('broken', 'the striped transfer has ended'))
    port1.close()
  }
}

function sourceCalls(
  control: Pipe,
  options: StripedServeOptions,
  signal: AbortSignal,
): SourceCalls {
  const { counters } = options
  let source: AsyncIterator<Uint8Array, void> | undefined
  let connections = 0
  // Not awaited: the source may be in the middle of a read, and stops through its signal.
  signal.addEventListener('abort', () => void source?.return?.().catch(() => undefined))
  async function* open(header: string): AsyncGenerator<Uint8Array> {
    try {
      yield* options.open(header, signal, () => connections)
    } catch (error) {
      if (!signal.aborted && !isForPeer(error)) options.onInternalError(error)
      throw error
    }
  }
  return {
    ...controlCalls(control),
    count: (counter) => counters.add(counter),
    open: (header) => void (source = open(header)),
    async next(count) {
      connections = count
      const pieces: Uint8Array[] = []
      for (let bytes = 0; bytes < blockBytes;) {
        const { done, value: piece } = await source!.next()
        if (done) break
        bytes += piece.length
        counters.add('fetchBytesServed', piece.length)
        // The source may overwrite a piece once the next one is requested.
        if (isShared(piece)) return [...pieces, piece]
        pieces.push(new Uint8Array(piece))
      }
      return pieces
    },
  }
}

/** Returns once the first channel is open. @throws Failure */
export async function openStripedSession(options: SessionOptions): Promise<StripedSession> {
  const { bounds, bytesPerMs } = options
  const sinceMs = clock.monotonicMs()
  const control = openPipe(await options.openStream(), bounds)
  const [id, closing, { port1, port2 }] = [++lastId, new AbortController(), new MessageChannel()]
  const closed = closing.signal
  closed.addEventListener('abort', () => port1.close())
  function fail(reason: unknown): unknown {
    if (!closed.aborted) control.abort(failure('aborted', 'the striped transfer failed', reason))
    closing.abort(reason)
    return closed.reason
  }
  const call = openCalls<ReaderCalls>(port1, {
    ...controlCalls(control),
    async dial(ticket) {
      // One signal per channel, because a signal warns about more than ten listeners.
      await options.openChannel(connectorOf(id, ticket, ended), AbortSignal.any([closed]))
    },
  } satisfies RouteCalls)
  const [ended, spare] = [once(closed, 'abort'), new Uint8Array(new SharedArrayBuffer(blockBytes))]
  try {
    const offered = await orAborted(readTickets(control), options.signal)
    const tickets = splitTickets(offered, options.channelsMax)
    const path = { roundTripMs: clock.monotonicMs() - sinceMs, bytesPerMs }
    thread.call('receive', port2, { id, bounds, ...tickets }, path, spare).catch(fail)
    await orAborted(call('start'), options.signal)
  } catch (error) {
    throw fail(options.signal.aborted ? failure('timeout', 'no session in time', error) : error)
  }
  let connections = 1
  return {
    closed,
    connections: () => connections,
    close() {
      // The server counts a stream that is aborted as broken.
      void control.finish()
      closing.abort(failure('aborted', 'the session is closed'))
    },
    async *read(header, signal) {
      const stop = (): unknown => fail(failure('aborted', 'the reader aborted', signal.reason))
      signal.addEventListener('abort', stop, { once: true })
      let isComplete = false
      try {
        if (signal.aborted) stop()
        await call('request', header)
        for (let wanted: Uint8Array | undefined; !isComplete;) {
          const into = wanted && isShared(wanted) ? wanted : undefined
          const [bytes, spareBytes, count] = await call('fill', into, options.bandwidth())
          connections = count
          if (bytes > 0) wanted = yield into!.subarray(0, bytes)
          if (spareBytes > 0) wanted = yield spare.subarray(0, spareBytes)
          isComplete = bytes + spareBytes === 0
        }
      } catch (error) {
        throw fail(error)
      } finally {
        signal.removeEventListener('abort', stop)
        if (!isComplete) stop()
      }
    },
  }
}

function splitTickets([first, ...others]: readonly Uint8Array[], max?: number) {
  return { tickets: others.slice(0, max), creditTicket: max === undefined ? first : undefined }
}

function connectorOf(id: number, ticket: Uint8Array, ended: Promise<unknown>): ChannelConnector {
  return async (target, { signal, onContact }) => {
    const { port1: life, port2 } = new MessageChannel()
    const channel = { closed: once(life, 'close'), close: () => life.close() }
    life.on('message', onContact)
    void ended.then(channel.close)
    try {
      const moved = target instanceof Duplex ? moveStream(target) : target
      await orAborted(thread.call('connect', id, ticket, moved, port2), signal)
      return channel
    } catch (error) {
      channel.close()
      throw error
    }
  }
}
