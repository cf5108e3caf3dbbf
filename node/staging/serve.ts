// Sends chunks to another site, if the store has them and the scope permits it.

import type { Hash } from '../../protocol/base/ids.ts'
import { BoundedMap } from '../system/bounded-map.ts'
import { recycleSharedBuffer, takeSharedBuffer } from '../system/shared-buffers.ts'
import type { ChunkStore } from './chunk-store.ts'
import { decodeRequest, encodeFrameHead } from './frames.ts'

export interface ServeOptions {
  /** The request as received. */
  readonly header: string
  readonly store: Pick<ChunkStore, 'readSmall' | 'readInto'>
  /** Returns whether the peer may fetch this chunk. A refusal does not reveal whether it exists. */
  allowed(scope: string, hash: Hash): boolean
  readonly signal?: AbortSignal
}

/** Up to this size, the frame header and the chunk are sent as one piece. */
const joinedBytesMax = 64 * 1024
/** Number of small chunks read in one batch. */
const readBatchSize = 32
/** [BULK-5] The large chunks that were requested lately, each with its scope. */
const requested = new BoundedMap<string, true>(20_000)

/**
 * Streams the response to a request, reading one chunk ahead. All large chunks share two buffers,
 * so a piece is valid only until the next one is requested. Throws REQUEST_REFUSED before the first
 * byte. A corrupt chunk is reported as absent, at the latest when it is requested again.
 */
export async function* serve(options: ServeOptions): AsyncGenerator<Uint8Array, void, undefined> {
  const { store, signal } = options
  const { scope, hashes } = decodeRequest(options.header)
  const small = new Map<Hash, Uint8Array>()
  const readSmall = async (from: number): Promise<void> => {
    const batch = hashes
      .slice(from, from + readBatchSize)
      .filter((hash) => options.allowed(scope, hash))
    for (const [position, bytes] of (await store.readSmall(batch)).entries()) {
      if (bytes) small.set(batch[position]!, bytes)
    }
  }
  const buffers: Buffer[] = []
  let turn = 0
  const readLarge = async (hash: Hash): Promise<Uint8Array | 'absent'> => {
    // The buffers alternate, because the other one may contain the chunk being sent.
    const buffer = (buffers[(turn ^= 1)] ??= takeSharedBuffer())
    // Unlike a concatenation, the joined string does not keep the entire request in memory.
    const key = [hash, scope].join()
    const isFirst = !requested.has(key)
    requested.refresh(key, true)
    const length = await store.readInto(hash, buffer, isFirst)
    return length === undefined ? 'absent' : buffer.subarray(0, length)
  }
  const startRead = (hash: Hash | undefined): Promise<Uint8Array | 'absent' | 'refused'> => {
    if (!hash || !options.allowed(scope, hash)) return Promise.resolve('refused')
    const known = small.get(hash)
    if (known) return Promise.resolve(known)
    const reading = readLarge(hash)
    // Avoids an unhandled rejection if the reader disconnects before this chunk is awaited.
    reading.catch(() => undefined)
    return reading
  }
  await readSmall(0)
  let ahead = startRead(hashes[0])
  for (const [index, hash] of hashes.entries()) {
    signal?.throwIfAborted()
    const chunk = await ahead
    small.delete(hash)
    const next = index + 1
    if (next < hashes.length && next % readBatchSize === 0) await readSmall(next)
    if (next < hashes.length) ahead = startRead(hashes[next])
    if (typeof chunk === 'string') {
      yield encodeFrameHead(hash, chunk)
    } else if (chunk.length <= joinedBytesMax) {
      yield Buffer.concat([encodeFrameHead(hash, chunk.length), chunk])
    } else {
      yield encodeFrameHead(hash, chunk.length)
      yield chunk
    }
  }
  buffers.forEach(recycleSharedBuffer)
}
