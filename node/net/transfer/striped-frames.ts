// Encodes and decodes the frames of a striped transfer, which sends one stream as numbered blocks
// over several connections. All numbers have four bytes and are big-endian.

import { failure } from '../failure.ts'
import { frameKind, frameOf } from '../frames.ts'

/** These two limits are part of the protocol. */
export const blockBytes = 128 * 1024
export const stripesMax = 16
export const numberBytes = 4
export const controlFrameBytesMax = 4_096

/** The reader's permission to send, which also acknowledges blocks and measures the round trip. */
export interface Credit {
  /** Returned in the `sent` frame. */
  readonly stamp: number
  /** Blocks with a lower number may be sent. */
  readonly blockLimit: number
  /** The number of blocks received on each connection, in the order of the tickets. */
  readonly received: readonly number[]
}

export interface Sent {
  readonly stamp: number
  readonly blocks: number
}

export function creditFrame({ stamp, blockLimit, received }: Credit): Uint8Array {
  return frameOf(frameKind.credit, bytesOf([stamp, blockLimit, ...received]))
}

/** @throws Failure `malformed` */
export function parseCredit(body: Uint8Array): Credit {
  const [stamp, blockLimit, ...received] = numbersOf(body, { min: 2, max: 2 + stripesMax })
  return { stamp: stamp!, blockLimit: blockLimit!, received }
}

export function sentFrame({ stamp, blocks }: Sent): Uint8Array {
  return frameOf(frameKind.sent, bytesOf([stamp, blocks]))
}

/** @throws Failure `malformed` */
export function parseSent(body: Uint8Array): Sent {
  const [stamp, blocks] = numbersOf(body, { min: 2, max: 2 })
  return { stamp: stamp!, blocks: blocks! }
}

/** @throws Failure `malformed` */
export function parseBlockNumber(body: Uint8Array): number {
  return numbersOf(body, { min: 1, max: 1 })[0]!
}

function bytesOf(numbers: readonly number[]): Uint8Array {
  const view = new DataView(new ArrayBuffer(numbers.length * numberBytes))
  for (const [index, number] of numbers.entries()) view.setUint32(index * numberBytes, number)
  return new Uint8Array(view.buffer)
}

function numbersOf(body: Uint8Array, range: { min: number; max: number }): number[] {
  const length = body.byteLength / numberBytes
  if (!Number.isInteger(length) || length < range.min || length > range.max) {
    throw failure('malformed', `invalid frame of ${body.byteLength} bytes in a striped transfer`)
  }
  const view = new DataView(body.buffer, body.byteOffset)
  return Array.from({ length }, (_, index) => view.getUint32(index * numberBytes))
}
