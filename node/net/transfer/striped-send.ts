// Serves striped transfers [BULK-1]. The stream carries requests and credits, and the data goes in
// numbered blocks over the channels that the reader opens.
//
// Invariants: the sender buffers one block per channel, and one more. It serves one request of a
// session at a time. The channels close with the stream, and the stream closes with any channel.

import type { Stream } from '@libp2p/interface'
import { clock } from '../../system/clock.ts'
import { orAborted } from '../../system/waiting.ts'
import { errorFrameOf } from '../exchange.ts'
import { failure, isForPeer } from '../failure.ts'
import {
  frameHeaderBytes,
  frameKind,
  frameOf,
  headerOf,
  readBody,
  readHeader,
  textOf,
} from '../frames.ts'
import { openPipe, type Pipe, type WritingPipe } from '../pipe.ts'
import { endFrame, type ServeOptions } from './bulk.ts'
import type { ChannelOffer } from './channel.ts'
import { openWritingPipe } from './socket-pipe.ts'
import {
  blockBytes,
  numberBytes,
  parseCredit,
  sentFrame,
  stripesMax,
  type Credit,
} from './striped-frames.ts'

interface StripedServeOptions extends Omit<ServeOptions, 'open'> {
  /** `connections` returns the number of open channels. */
  open(header: string, signal: AbortSignal, connections: () => number): AsyncIterable<Uint8Array>
}

interface Stripe {
  readonly index: number
  readonly pipe: WritingPipe
  sent: number
  isBusy: boolean
}

const dataOffset = frameHeaderBytes + numberBytes
/** A channel may have this many unacknowledged blocks, plus one for each acknowledged block. */
const firstBlocks = 2

/**
 * Serves one session. Without `options.channels`, it responds with `busy`.
 *
 * @throws if the reader violates the protocol or disconnects
 */
export async function serveStriped(stream: Stream, options: StripedServeOptions): Promise<void> {
  const { bounds, channels } = options
  const control = openPipe(stream, bounds)
  const offers = Array.from({ length: stripesMax }, () => channels?.offer() ?? []).flat()
  if (offers.length === 0) {
    await control.write(errorFrameOf(failure('busy', 'too many striped transfers'), bounds))
    return control.finish()
  }
  const sender = new StripedSender(control, options)
  try {
    await sender.run(offers)
    await control.finish()
  } catch (error) {
    control.abort(failure('aborted', 'the striped transfer failed', error))
    throw error
  } finally {
    for (const offer of offers) offer.end()
    sender.close()
  }
}

class StripedSender {
  readonly #control: Pipe
  readonly #options: StripedServeOptions
  readonly #closing = new AbortController()
  readonly #stripes: Stripe[] = []
  readonly #free: Buffer[] = []
  #credit: Credit = { stamp: 0, blockLimit: 0, received: [] }
  #sent = 0
  #isResponding = false
  #wake = (): void => undefined

  constructor(control: Pipe, options: StripedServeOptions) {
    this.#control = control
    this.#options = options
  }

  /** Returns when the reader ends the session. */
  async run(offers: readonly ChannelOffer[]): Promise<void> {
    const [control, { bounds }] = [this.#control, this.#options]
    for (const [index, { opened }] of offers.entries()) {
      void opened.then((socket) => this.#add(index, openWritingPipe(socket, bounds)))
    }
    const tickets = Buffer.concat(offers.map(({ ticket }) => ticket))
    await control.write(frameOf(frameKind.channel, tickets))
    for (;;) {
      const silence = clock.after(bounds.fetchReadMs, () =>
        control.abort(failure('timeout', 'the reader of a striped transfer is silent')),
      )
      try {
        const frame = await readHeader(control, bounds.fetchHeaderBytes)
        if (!frame) return
        await this.#handle(frame.kind, await readBody(control, frame.bytes))
      } finally {
        silence.stop()
      }
    }
  }

  close(): void {
    this.#closing.abort(failure('broken', 'the striped transfer has ended'))
    for (const { pipe } of this.#stripes) pipe.abort(failure('aborted', 'the session has ended'))
    this.#wake()
  }

  #fail(cause: unknown): void {
    this.#control.abort(failure('broken', 'the striped transfer failed', cause))
  }

  #add(index: number, pipe: WritingPipe): void {
    if (this.#closing.signal.aborted) return pipe.abort(failure('aborted', 'the session has ended'))
    const stripe = { index, pipe, sent: 0, isBusy: false }
    // An unused channel has lost nothing.
    pipe.closed.addEventListener('abort', () => {
      if (stripe.sent > 0 && this.#isResponding) this.#fail(pipe.closed.reason)
    })
    this.#options.counters.add('stripesServed')
    this.#stripes.push(stripe)
    this.#wake()
  }

  async #handle(kind: number, body: Uint8Array): Promise<void> {
    if (kind === frameKind.credit) {
      this.#credit = parseCredit(body)
      this.#wake()
      return this.#control.write(sentFrame({ stamp: this.#credit.stamp, blocks: this.#sent }))
    }
    if (kind !== frameKind.text || this.#isResponding) {
      throw failure('malformed', `unexpected frame of kind ${kind} in a striped transfer`)
    }
    this.#respond(textOf(body)).catch((error: unknown) => this.#fail(error))
  }

  async #respond(header: string): Promise<void> {
    const { bounds, counters, open, onInternalError } = this.#options
    const { signal } = this.#closing
    counters.add('fetchesReceived')
    this.#isResponding = true
    try {
      const total = await this.#sendAll(open(header, signal, () => this.#stripes.length))
      this.#isResponding = false
      counters.add('fetchesServed')
      await this.#control.write(endFrame(total))
    } catch (error) {
      if (signal.aborted || this.#control.closed.aborted) return
      counters.add('fetchesFailed')
      if (!isForPeer(error)) onInternalError(error)
      await this.#control.write(errorFrameOf(error, bounds))
    }
  }

  async #sendAll(source: AsyncIterable<Uint8Array>): Promise<number> {
    const iterator = source[Symbol.asyncIterator]()
    let block: Buffer | undefined
    let [filled, total] = [0, 0]
    try {
      for (;;) {
        const next = await orAborted(iterator.next(), this.#closing.signal)
        if (next.done) break
        for (let rest = next.value; rest.byteLength > 0;) {
          block ??= this.#free.pop() ?? Buffer.allocUnsafeSlow(dataOffset + blockBytes)
          const part = rest.subarray(0, blockBytes - filled)
          block.set(part, dataOffset + filled)
          filled += part.byteLength
          rest = rest.subarray(part.byteLength)
          if (filled < blockBytes) break
          await this.#send(block, filled)
          ;[block, filled] = [undefined, 0]
        }
        total += next.value.byteLength
        this.#options.counters.add('fetchBytesServed', next.value.byteLength)
      }
      if (block) await this.#send(block, filled)
      return total
    } finally {
      // Not awaited: the source may be in the middle of a read, and stops through its signal.
      iterator.return?.().catch(() => undefined)
    }
  }

  async #send(block: Buffer, bytes: number): Promise<void> {
    const stripe = this.#nextStripe() ?? (await this.#awaitStripe())
    block.set(headerOf(frameKind.block, numberBytes + bytes))
    block.writeUInt32BE(this.#sent++, frameHeaderBytes)
    stripe.sent += 1
    stripe.isBusy = true
    stripe.pipe.writeBorrowed(block.subarray(0, dataOffset + bytes)).then(
      () => {
        stripe.isBusy = false
        this.#free.push(block)
        this.#wake()
      },
      (error: unknown) => this.#fail(error),
    )
  }

  async #awaitStripe(): Promise<Stripe> {
    const { fetchWriteMs } = this.#options.bounds
    const stalled = clock.after(fetchWriteMs, () =>
      this.#fail(failure('timeout', `the peer read nothing for ${fetchWriteMs} ms`)),
    )
    try {
      for (;;) {
        this.#closing.signal.throwIfAborted()
        const stripe = this.#nextStripe()
        if (stripe) return stripe
        await new Promise<void>((resolve) => (this.#wake = resolve))
      }
    } finally {
      stalled.stop()
    }
  }

  /**
   * Returns the channel with the fewest unacknowledged blocks. A new one gets few, because it is in
   * slow start and all later blocks wait for it.
   */
  #nextStripe(): Stripe | undefined {
    if (this.#sent >= this.#credit.blockLimit) return undefined
    let best: Stripe | undefined
    let fewest = Infinity
    for (const stripe of this.#stripes) {
      const received = this.#credit.received[stripe.index] ?? 0
      const pending = stripe.sent - received
      if (stripe.isBusy || stripe.pipe.closed.aborted) continue
      if (pending < Math.min(fewest, firstBlocks + received)) [best, fewest] = [stripe, pending]
    }
    return best
  }
}
