// Reads striped transfers [BULK-1]: opens the channels of a session, grants credit, and returns the
// blocks in order. A session serves one request at a time, and can be reused after a complete one.
//
// Invariants: a block without credit is an error, so the buffered blocks never exceed
// `stripedBufferBytes`. Any error closes the session.

import { clock, type Timer } from '../../system/clock.ts'
import { readError } from '../exchange.ts'
import { failure } from '../failure.ts'
import { frameKind, frameOf, readBody, readHeader, type FrameSource } from '../frames.ts'
import type { NetBounds } from '../limits.ts'
import type { ReadingPipe, WritingPipe } from '../pipe.ts'
import { readCount } from './bulk.ts'
import { ticketBytes } from './channel.ts'
import { openReadingPipe, openWritingPipe, type Channel } from './socket-pipe.ts'
import {
  blockBytes,
  controlFrameBytesMax,
  creditFrame,
  numberBytes,
  parseBlockNumber,
  parseSent,
  stripesMax,
} from './striped-frames.ts'
import type { Control } from './thread-streams.ts'
import { queueMsMax, type TransferWindow } from './transfer-window.ts'

interface ReaderParts {
  readonly bounds: NetBounds
  readonly control: Control
  readonly tickets: readonly Uint8Array[]
  readonly creditTicket: Uint8Array | undefined
  readonly window: TransferWindow
  /** Returns the site's bandwidth limit in bytes per second. */
  readonly bandwidth: () => number | undefined
  readonly openChannel: (ticket: Uint8Array) => Promise<Channel>
}

/** Credits double as probes of the round trip, so they are also sent when no data arrives. */
const creditGapMs = 20
/** The stream also gets a credit this often, because the server takes its silence for a failure. */
const streamGapMs = 1_000

/** @param extra the number of tickets that are not for data */
export async function readTickets(control: Control): Promise<Uint8Array[]> {
  const frame = await readHeader(control, controlFrameBytesMax)
  if (!frame) throw failure('broken', 'the stream ended before the first frame')
  if (frame.kind === frameKind.error) await readError(control, frame.bytes)
  const length = frame.bytes / ticketBytes
  const isCount = Number.isInteger(length) && length > 1 && length <= 1 + stripesMax
  if (frame.kind !== frameKind.channel || !isCount) {
    throw failure('malformed', `expected tickets, got ${frame.bytes} bytes of kind ${frame.kind}`)
  }
  const all = new Uint8Array(await readBody(control, frame.bytes))
  return Array.from({ length }, (_, at) => all.subarray(at * ticketBytes, (at + 1) * ticketBytes))
}

export class StripedReader {
  readonly #parts: ReaderParts
  readonly #closing = new AbortController()
  readonly closed = this.#closing.signal
  readonly #pipes: ReadingPipe[] = []
  /** The number of blocks received with each ticket that was used. */
  readonly #received: number[] = []
  readonly #blocks = new Map<number, Uint8Array>()
  readonly #free: ArrayBufferLike[] = []
  /** The number of the next block to return. */
  #next = 0
  #receivedTotal = 0
  #blockLimit = 0
  /** The number of blocks that the server has sent, and the number of its responses to credits. */
  #sent = 0
  #responses = 0
  /** The byte count of the current response, once its end frame has arrived. */
  #count: number | undefined
  #isReading = false
  #credits: WritingPipe | undefined
  #streamUsedMs = -Infinity
  #timers: readonly Timer[] = []
  #wake = (): void => undefined

  constructor(parts: ReaderParts) {
    this.#parts = parts
  }

  async start(): Promise<void> {
    this.#readControl(this.#parts.control).catch((error: unknown) => this.#fail(error))
    this.#useCreditChannel().catch((error: unknown) => this.#fail(error))
    await Promise.any(this.#openChannels()).catch((error: AggregateError) => {
      throw error.errors[0]
    })
  }

  connections(): number {
    return this.#pipes.length
  }

  close(): void {
    this.#fail(failure('aborted', 'the session is closed'))
  }

  /** Each block is valid until the next one is requested. */
  async *read(header: string): AsyncGenerator<Uint8Array, void, undefined> {
    const { control, window } = this.#parts
    this.#timers = [clock.every(creditGapMs, () => this.#grant()), this.#watch()]
    let total = 0
    this.#count = undefined
    this.#isReading = true
    try {
      window.resume(clock.monotonicMs())
      this.#grant()
      await control.write(frameOf(frameKind.text, header))
      while (total !== this.#count) {
        this.closed.throwIfAborted()
        if (total > (this.#count ?? Infinity)) {
          throw failure(
            'broken',
            `the server sent ${this.#count} bytes, but ${total} were received`,
          )
        }
        const block = this.#blocks.get(this.#next)
        if (!block) {
          await new Promise<void>((resolve) => (this.#wake = resolve))
          continue
        }
        total += block.byteLength
        yield block
        this.#blocks.delete(this.#next++)
        this.#free.push(block.buffer)
        this.#grantIfDue()
      }
    } catch (error) {
      this.#fail(error)
      throw this.closed.reason
    } finally {
      this.#isReading = false
      for (const timer of this.#timers) timer.stop()
    }
  }

  #fail(reason: unknown): void {
    if (this.closed.aborted) return
    for (const timer of this.#timers) timer.stop()
    this.#closing.abort(reason)
    for (const pipe of [...this.#pipes, this.#credits])
      pipe?.abort(failure('aborted', 'the session has ended'))
    this.#wake()
  }

  /** Fails if the server is silent, or if a block that it has sent does not arrive. */
  #watch(): { stop(): void } {
    const periodMs = this.#parts.bounds.fetchReadMs / 2
    let seen = { responses: this.#responses, missing: -1 }
    return clock.every(periodMs, () => {
      const isDue = this.#sent > this.#next || this.#count !== undefined
      const missing = isDue && !this.#blocks.has(this.#next) ? this.#next : -1
      if (seen.responses === this.#responses || (missing >= 0 && missing === seen.missing)) {
        this.#fail(failure('timeout', `no data received for at least ${periodMs} ms`))
      }
      seen = { responses: this.#responses, missing }
    })
  }

  /** Opens the channels that the window calls for. A ticket that fails is not replaced. */
  #openChannels(): Promise<void>[] {
    const { bounds, openChannel, tickets, window } = this.#parts
    return tickets.slice(this.#received.length, window.connections()).map(async (ticket) => {
      const index = this.#received.push(0) - 1
      const pipe = openReadingPipe(await openChannel(ticket), bounds)
      if (this.closed.aborted) return pipe.abort(failure('aborted', 'the session has ended'))
      this.#pipes.push(pipe)
      this.#readBlocks(pipe, index).catch((error: unknown) => this.#fail(error))
    })
  }

  /** [BULK-6] Without this channel, credits use the stream. */
  async #useCreditChannel(): Promise<void> {
    const { bounds, creditTicket, openChannel } = this.#parts
    const channel = creditTicket && (await openChannel(creditTicket).catch(() => undefined))
    if (!channel) return
    if (this.closed.aborted) return void channel.socket.destroy()
    this.#credits = openWritingPipe(channel.socket.setNoDelay(), bounds)
    await this.#readControl(openReadingPipe(channel, bounds))
  }

  #allowedBlocks(): number {
    const { bandwidth, bounds, window } = this.#parts
    // Blocks that wait for a lost packet are buffered, and do not count as in flight. With a
    // bandwidth limit the reader is slow, and a large buffer would be filled in one burst.
    const limited = ((bandwidth() ?? Infinity) / 1_000) * (window.roundTripMs() + 4 * queueMsMax)
    const bufferBytes = Math.min(bounds.stripedBufferBytes, 4 * window.bytes(), limited)
    return Math.min(
      this.#receivedTotal + Math.ceil(window.bytes() / blockBytes),
      this.#next + Math.ceil(bufferBytes / blockBytes),
    )
  }

  #grantIfDue(): void {
    const grantedBytes = (this.#allowedBlocks() - this.#blockLimit) * blockBytes
    if (this.#isReading && grantedBytes >= this.#parts.window.bytes() / 4) this.#grant()
  }

  #grant(): void {
    const [{ control }, nowMs] = [this.#parts, clock.monotonicMs()]
    const pipe = this.#credits ?? control
    if (!pipe.isWritable()) return
    this.#blockLimit = Math.max(this.#blockLimit, this.#allowedBlocks())
    const stamp = nowMs >>> 0
    const frame = creditFrame({ stamp, blockLimit: this.#blockLimit, received: this.#received })
    pipe.write(frame).catch((error: unknown) => this.#fail(error))
    if (pipe === control || nowMs - this.#streamUsedMs < streamGapMs || !control.isWritable())
      return
    this.#streamUsedMs = nowMs
    control.write(frame).catch((error: unknown) => this.#fail(error))
  }

  async #readControl(control: FrameSource): Promise<void> {
    const { window } = this.#parts
    for (;;) {
      const frame = await readHeader(control, controlFrameBytesMax)
      if (!frame) throw failure('broken', 'the server closed the striped transfer')
      if (frame.kind === frameKind.error) await readError(control, frame.bytes)
      if (frame.kind === frameKind.end && this.#isReading) {
        this.#count = await readCount(control, frame.bytes)
        this.#wake()
        continue
      }
      if (frame.kind !== frameKind.sent) {
        throw failure('malformed', `unexpected frame of kind ${frame.kind} in a striped transfer`)
      }
      const { stamp, blocks } = parseSent(await readBody(control, frame.bytes))
      // Responses on the stream must not hide a credit channel that has stalled.
      if (this.#credits && control === this.#parts.control) continue
      this.#sent = blocks
      this.#responses += 1
      if (!this.#isReading) continue
      const nowMs = clock.monotonicMs()
      window.onRoundTrip({ ms: (nowMs - stamp) >>> 0, nowMs })
      void Promise.allSettled(this.#openChannels())
    }
  }

  async #readBlocks(pipe: ReadingPipe, index: number): Promise<void> {
    for (;;) {
      const frame = await readHeader(pipe, numberBytes + blockBytes)
      if (!frame) throw failure('broken', 'the server closed a channel')
      if (frame.kind !== frameKind.block || frame.bytes <= numberBytes) {
        throw failure(
          'malformed',
          `expected a block, got ${frame.bytes} bytes of kind ${frame.kind}`,
        )
      }
      const number = parseBlockNumber(await readBody(pipe, numberBytes))
      const buffer = this.#free.pop() ?? Buffer.allocUnsafeSlow(blockBytes).buffer
      const block = new Uint8Array(buffer, 0, frame.bytes - numberBytes)
      for (let filled = 0; filled < block.byteLength;) {
        const part = await pipe.readSome(block.byteLength - filled)
        if (!part) throw failure('broken', 'a channel ended inside a block')
        block.set(part, filled)
        filled += part.byteLength
      }
      if (number < this.#next || number >= this.#blockLimit || this.#blocks.has(number)) {
        throw failure('malformed', `block ${number} is a duplicate or has no credit`)
      }
      this.#blocks.set(number, block)
      this.#received[index]! += 1
      this.#receivedTotal += 1
      this.#parts.window.onReceived(block.byteLength)
      this.#grantIfDue()
      if (number === this.#next) this.#wake()
    }
  }
}
