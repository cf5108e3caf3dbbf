// [BULK-4] The transfer thread. It runs the striped sessions that striped-thread.ts passes to it,
// each with its own port.
//
// Invariant: a session closes all its connections when it ends or its port closes.

import { once } from 'node:events'
import type { Duplex } from 'node:stream'
import { workerData, type MessagePort } from 'node:worker_threads'
import { toHex } from '../../../protocol/base/crypto.ts'
import { copyBytes } from '../../system/shared-buffers.ts'
import { openCalls, serveThread } from '../../system/threads.ts'
import { failure } from '../failure.ts'
import type { NetBounds } from '../limits.ts'
import { openChannel, openChannelListener, type TcpEndpoint } from './channel.ts'
import type { Channel } from './socket-pipe.ts'
import { StripedReader } from './striped-receive.ts'
import { StripedSender } from './striped-send.ts'
import {
  adoptStream,
  remoteControl,
  type ControlCalls,
  type MovedStream,
} from './thread-streams.ts'
import { openTransferWindow, type Path } from './transfer-window.ts'

interface Session {
  readonly id: number
  readonly bounds: NetBounds
  readonly tickets: readonly Uint8Array[]
  readonly creditTicket: Uint8Array | undefined
}

/** What the main thread does for a sender. */
export interface SourceCalls extends ControlCalls {
  open(header: string): void
  /** Returns the next pieces, which are valid until the next call; none at the end. */
  next(connections: number): Promise<readonly Uint8Array[]>
  count(counter: string): void
}

/** What the main thread does for a reader. */
export interface RouteCalls extends ControlCalls {
  /** Calls `connect` for each route until one succeeds. */
  dial(ticket: Uint8Array): Promise<void>
}

export interface ReaderCalls {
  /** Returns once the first channel is open. */
  start(): Promise<void>
  request(header: string): void
  /** Fills `into`, and puts the rest of a block into the spare buffer. The end has no bytes. */
  fill(into: Uint8Array | undefined, bandwidth: number | undefined): Promise<Filled>
}

type Filled = readonly [bytes: number, spareBytes: number, connections: number]

/** Streams arrive at the thread's own port, because a closed port would leak their descriptors. */
const senders = new Map<number, (stream: Duplex) => void>()
const readers = new Map<number, { bounds: NetBounds; channels: Map<string, Channel> }>()

const functions = {
  /** Returns when the reader ends the session. */
  async send(port: MessagePort, { id, bounds, tickets, creditTicket }: Session): Promise<void> {
    const call = openCalls<SourceCalls>(port, {})
    const [listener, streams] = [openChannelListener(bounds), [] as Duplex[]]
    senders.set(id, (stream) => {
      streams.push(stream)
      listener.accept(stream)
    })
    const sender = new StripedSender(remoteControl(call), {
      bounds,
      count: (counter) => void call('count', counter).catch(() => undefined),
      async *open(header, connections) {
        await call('open', header)
        for (let pieces; (pieces = await call('next', connections())).length > 0;) yield* pieces
      },
    })
    if (creditTicket)
      void listener.offer(creditTicket).opened.then((socket) => sender.serveCredits(socket))
    try {
      await sender.run(tickets.map((ticket) => listener.offer(ticket)))
    } finally {
      senders.delete(id)
      sender.close()
      for (const stream of streams) stream.destroy()
    }
  },

  accept(id: number, moved: MovedStream): void {
    const [accept, stream] = [senders.get(id), adoptStream(moved)]
    if (accept) accept(stream)
    else stream.destroy()
  },

  /** @throws the reason for which the session has ended */
  async receive(port: MessagePort, session: Session, path: Path, spare: Uint8Array): Promise<void> {
    const { id, bounds } = session
    const channels = new Map<string, Channel>()
    let blocks: AsyncIterator<Uint8Array, void>
    let bandwidth: number | undefined
    const call = openCalls<RouteCalls>(port, {
      start: (): Promise<void> => reader.start(),
      request: (header): void => void (blocks = reader.read(header)),
      async fill(into, limit): Promise<Filled> {
        bandwidth = limit
        return [...(await fill(blocks, into ?? new Uint8Array(0), spare)), reader.connections()]
      },
    } satisfies ReaderCalls)
    const reader = new StripedReader({
      ...session,
      control: remoteControl(call),
      window: openTransferWindow(path, bounds.stripedBufferBytes),
      bandwidth: () => bandwidth,
      openChannel: (ticket) => call('dial', ticket).then(() => channels.get(toHex(ticket))!),
    })
    readers.set(id, { bounds, channels })
    port.once('close', () => reader.close())
    await once(reader.closed, 'abort')
    readers.delete(id)
    throw reader.closed.reason
  },

  /** @param life reports the first contact. It closes with the channel, and the reverse. */
  async connect(
    id: number,
    ticket: Uint8Array,
    target: TcpEndpoint | MovedStream,
    life: MessagePort,
  ): Promise<void> {
    const [reader, closing] = [readers.get(id), new AbortController()]
    const to = 'host' in target ? target : adoptStream(target)
    life.on('message', () => undefined).once('close', () => closing.abort())
    if (!reader) {
      if (!('host' in to)) to.destroy()
      throw failure('aborted', 'the session has ended')
    }
    const [{ signal }, onContact] = [closing, (): void => life.postMessage('contact')]
    const channel = await openChannel(to, ticket, { bounds: reader.bounds, signal, onContact })
    channel.socket.on('error', () => undefined).once('close', () => life.close())
    life.once('close', () => channel.socket.destroy())
    reader.channels.set(toHex(ticket), channel)
  },
}

export type StripedWorker = typeof functions

async function fill(
  blocks: AsyncIterator<Uint8Array, void>,
  into: Uint8Array,
  spare: Uint8Array,
): Promise<[bytes: number, spareBytes: number]> {
  for (let filled = 0; ;) {
    const { value: block } = await blocks.next()
    if (!block) return [filled, 0]
    const part = block.subarray(0, into.length - filled)
    copyBytes(part, into, filled)
    filled += part.length
    if (filled < into.length) continue
    copyBytes(block.subarray(part.length), spare, 0)
    return [filled, block.length - part.length]
  }
}

await serveThread(workerData, functions)
