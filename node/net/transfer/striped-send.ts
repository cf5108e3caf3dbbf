// Serves striped transfers [BULK-1]. The stream carries requests and credits, and the data goes in
// numbered blocks over the channels that the reader opens.
//
// Invariants: the sender buffers one block per channel, and one more. It serves one request of a
// session at a time. The channels close with the stream, and the stream closes with any channel.

import type { Socket } from 'node:net'
import { clock } from '../../system/clock.ts'
import { copyBytes } from '../../system/shared-buffers.ts'
import { errorFrameOf } from '../exchange.ts'
import { failure } from '../failure.ts'
import { frameHeaderBytes, frameKind, headerOf, readBody, readHeader, textOf } from '../frames.ts'
import type { NetBounds } from '../limits.ts'
import type { WritingPipe } from '../pipe.ts'
import { endFrame } from './bulk.ts'
import type { ChannelOffer } from './channel.ts'
import { openInbox } from './receive-buffer.ts'
import { openReadingPipe, openWritingPipe } from './socket-pipe.ts'
import {
  blockBytes,
  controlFrameBytesMax,
  numberBytes,
  parseCredit,
  sentFrame,
  type Credit,
} from './striped-frames.ts'
import type { Control } from './thread-streams.ts'

interface SenderOptions {
  readonly bounds: NetBounds
  readonly count: (counter: string) => void
  /** `connections` returns the number of open channels. The source fails when the session ends. */
  readonly open: (header: string, connections: () => number) => AsyncIterable<Uint8Array>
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

export class StripedSender {
  readonly #control: Control
  readonly #options: SenderOptions
  readonly #closing = new AbortController()
  readonly #stripes: Stripe[] = []
  readonly #free: Buffer[] = []
  #credit: Credit = { stamp: 0, blockLimit: 0, received: [] }
  #sent = 0
  #isResponding = false
  #wake = (): void => undefined

  constructor(control: Control, options: SenderOptions) {
    this.#control = control
    this.#options = options
  }

  /** Returns when the reader ends the session. */
  async run(offers: readonly ChannelOffer[]): Promise<void> {
    const [control, { bounds }] = [this.#control, this.#options]
    for (const [index, { opened }] of offers.entries()) {
      void opened.then((socket) => this.#add(index, openWritingPipe(socket, bounds)))
    }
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

  /** [BULK-6] Reads the credit channel. The reader ends the session if it closes. */
  async serveCredits(socket: Socket): Promise<void> {
    const [{ bounds, count }, inbox] = [this.#options, openInbox()]
    socket.setNoDelay().on('data', (bytes: Buffer) => {
      if (!inbox.push(bytes)) socket.pause()
    })
    const [from, to] = [openReadingPipe({ socket, inbox }, bounds), openWritingPipe(socket, bounds)]
    count('creditChannelsServed')
    try {
      for (;;) {
        const frame = await readHeader(from, controlFrameBytesMax)
        if (frame?.kind !== frameKind.credit) return void socket.destroy()
        await to.write(this.#acceptCredit(await readBody(from, frame.bytes)))
      }
    } catch (error) {
      socket.destroy(error as Error)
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
    this.#options.count('stripesServed')
    this.#stripes.push(stripe)
    this.#wake()
  }

  /** Returns the response. A credit on the stream may arrive after a newer one on the channel. */
  #acceptCredit(body: Uint8Array): Uint8Array {
    const credit = parseCredit(body)
    if (credit.blockLimit >= this.#credit.blockLimit) this.#credit = credit
    this.#wake()
    return sentFrame({ stamp: credit.stamp, blocks: this.#sent })
  }

  async #handle(kind: number, body: Uint8Array): Promise<void> {
    if (kind === frameKind.credit) return this.#control.write(this.#acceptCredit(body))
    if (kind !== frameKind.text || this.#isResponding) {
      throw failure('malformed', `unexpected frame of kind ${kind} in a striped transfer`)
    }
    this.#respond(textOf(body)).catch((error: unknown) => this.#fail(error))
  }

  async #respond(header: string): Promise<void> {
    const { bounds, count, open } = this.#options
    const { signal } = this.#closing
    count('fetchesReceived')
    this.#isResponding = true
    try {
      const total = await this.#sendAll(open(header, () => this.#stripes.length))
      this.#isResponding = false
      count('fetchesServed')
      count('channelsServed')
      await this.#control.write(endFrame(total))
    } catch (error) {
      if (signal.aborted || this.#control.closed.aborted) return
      count('fetchesFailed')
      await this.#control.write(errorFrameOf(error, bounds))
    }
  }

  async #sendAll(source: AsyncIterable<Uint8Array>): Promise<number> {
    let block: Buffer | undefined
    let [filled, total] = [0, 0]
    for await (const piece of source) {
      for (let rest = piece; rest.byteLength > 0;) {
        block ??= this.#free.pop() ?? Buffer.allocUnsafeSlow(dataOffset + blockBytes)
        const part = rest.subarray(0, blockBytes - filled)
        copyBytes(part, block, dataOffset + filled)
        filled += part.byteLength
        rest = rest.subarray(part.byteLength)
        if (filled < blockBytes) break
        await this.#send(block, filled)
        ;[block, filled] = [undefined, 0]
      }
      total += piece.byteLength
    }
    if (block) await this.#send(block, filled)
    return total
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
