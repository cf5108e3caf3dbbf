// Sends and receives messages on an established stream to one peer, in order and through a bounded
// queue, and detects a dead peer.
//
// Invariants: a closed link stays closed, and `onEnd` is called once. Queued messages are then
// lost, and the sender's state machine resends them. A peer is dead if it has neither sent nor read
// a byte in `heartbeatsMissedMax` consecutive rounds. Rounds are counted instead of seconds, so
// that a busy event loop has had the opportunity to read. The first silent rounds of an unused link
// are not counted [LINK-5].

import type { Connection } from '@libp2p/interface'
import { assert } from '../../protocol/base/assert.ts'
import { limits } from '../../protocol/base/limits.ts'
import { clock } from '../system/clock.ts'
import type { Counters } from '../system/counters.ts'
import { codeOf } from '../system/failure.ts'
import { crash, failure } from './failure.ts'
import { frameHeaderBytes, frameKind, frameOf, readBody, readHeader, textOf } from './frames.ts'
import type { NetBounds } from './limits.ts'
import type { Pipe } from './pipe.ts'

/** The first frame of each side. `opens` counts the streams that it has opened (links.ts). */
export interface Hello {
  readonly incarnation: string
  readonly opens: number
  /** The sender's clock when it sent the hello. */
  readonly clockMs: number
  /** The sender's gridnode version. */
  readonly version: string
}

export interface Link {
  readonly connection: Connection
  /** The peer's hello. */
  readonly remote: Hello
  /** Returns the monotonic time at which a message was last sent or received. */
  usedMs(): number
  send(text: string): 'queued' | 'full'
  /** Sends an attachment in order with the messages, unless a backlog of them is waiting. */
  attach(body: Uint8Array): void
  /** Records that the peer has sent data on another stream. */
  noteAlive(): void
  /**
   * Runs one round of dead-peer detection. The peer may be silent for `quietRounds` without a ping,
   * unless a message was sent to it during the silence.
   */
  heartbeat(quietRounds: number): void
  end(reason: Error): void
}

interface LinkOptions {
  readonly connection: Connection
  readonly pipe: Pipe
  readonly remote: Hello
  readonly bounds: NetBounds
  readonly counters: Counters
  onText(text: string): void
  onAttachment(body: Uint8Array): void
  onEnd(reason: Error): void
}

const batchBytes = 64 * 1024
const attachBacklogBytesMax = 1024 * 1024
const empty = new Uint8Array(0)

export function openLink(options: LinkOptions): Link {
  const { bounds, counters, pipe } = options
  const queue: Uint8Array[] = []
  let queuedBytes = 0
  let pumping = false
  let isClosed = false
  let progressSeen = 0
  let progressAtSend = -1
  let otherProgress = 0
  let quiet = 0
  let missed = 0
  let usedMs = clock.monotonicMs()

  const progressNow = (): number => pipe.progress() + otherProgress

  function end(reason: Error): void {
    if (isClosed) return
    isClosed = true
    queue.length = 0
    queuedBytes = 0
    pipe.abort(reason)
    // The connection was opened only for this stream.
    options.connection.abort(reason)
    options.onEnd(reason)
  }

  function nextBatch(): Uint8Array {
    const first = queue.shift() ?? empty
    let bytes = first.byteLength
    let count = 0
    while (count < queue.length && bytes + queue[count]!.byteLength <= batchBytes) {
      bytes += queue[count]!.byteLength
      count += 1
    }
    queuedBytes -= bytes
    return count === 0 ? first : Buffer.concat([first, ...queue.splice(0, count)], bytes)
  }

  async function pump(): Promise<void> {
    if (pumping || isClosed) return
    pumping = true
    try {
      while (queue.length > 0 && !isClosed) {
        // A frame is dequeued only when it can be sent; until then it counts toward the queue
        // limit.
        await pipe.writable()
        if (queue.length > 0) await pipe.write(nextBatch())
      }
    } catch (error) {
      end(failure('broken', 'cannot send to the peer', error))
    } finally {
      pumping = false
    }
  }

  function enqueue(frame: Uint8Array): void {
    queue.push(frame)
    queuedBytes += frame.byteLength
    if (!pumping && queue.length === 1) queueMicrotask(() => void pump())
  }

  async function read(): Promise<void> {
    for (;;) {
      const header = await readHeader(pipe, limits.messageBytes)
      if (!header) throw failure('broken', 'the peer closed its message stream')
      const body = await readBody(pipe, header.bytes)
      if (header.kind === frameKind.text) {
        counters.add('messagesReceived')
        counters.add('messageBytesReceived', header.bytes)
        const text = textOf(body)
        if (isClosed) return
        usedMs = clock.monotonicMs()
        try {
          options.onText(text)
        } catch (error) {
          crash(error)
        }
      } else if (header.kind === frameKind.attachment) {
        if (!isClosed) options.onAttachment(body)
      } else if (header.kind === frameKind.ping) {
        if (queue.length < bounds.sendQueueFrames) enqueue(frameOf(frameKind.pong, empty))
      } else if (header.kind !== frameKind.pong) {
        throw failure('malformed', `unexpected frame of kind ${header.kind} on a message stream`)
      }
    }
  }

  read().catch((error: Error) => {
    if (codeOf(error) === 'malformed') counters.add('framesMalformed')
    end(error)
  })

  return {
    connection: options.connection,
    remote: options.remote,
    usedMs: () => usedMs,
    send(text) {
      const bytes = Buffer.byteLength(text)
      assert(bytes <= limits.messageBytes, 'a message must not exceed limits.messageBytes')
      const total = queuedBytes + bytes + frameHeaderBytes
      if (queue.length >= bounds.sendQueueFrames || total > bounds.sendQueueBytes) {
        counters.add('messagesRefusedFull')
        return 'full'
      }
      counters.add('messagesSent')
      counters.add('messageBytesSent', bytes)
      usedMs = clock.monotonicMs()
      progressAtSend = progressNow()
      enqueue(frameOf(frameKind.text, text))
      return 'queued'
    },
    attach(body) {
      if (queue.length >= bounds.sendQueueFrames / 2 || queuedBytes > attachBacklogBytesMax) {
        return counters.add('attachmentsDropped')
      }
      counters.add('attachmentsSent')
      counters.add('attachmentBytesSent', body.length)
      enqueue(frameOf(frameKind.attachment, body))
    },
    noteAlive: () => void (otherProgress += 1),
    heartbeat(quietRounds) {
      if (isClosed) return
      const progress = progressNow()
      if (progress !== progressSeen) {
        progressSeen = progress
        quiet = 0
        missed = 0
        return
      }
      if (missed === 0 && quiet < quietRounds && progress !== progressAtSend) {
        quiet += 1
        return
      }
      missed += 1
      if (missed >= bounds.heartbeatsMissedMax) {
        counters.add('peersFoundDead')
        end(failure('timeout', `the peer missed ${missed} heartbeats`))
      } else if (queue.length === 0) {
        counters.add('heartbeatsSent')
        enqueue(frameOf(frameKind.ping, empty))
      }
    },
    end,
  }
}
