// Sends chunks to another site, as far as the store has them and the scope allows them.

import type { Hash } from '../../protocol/base/ids.ts'
import { limits } from '../../protocol/base/limits.ts'
import type { ChunkStore } from './chunk-store.ts'
import { decodeRequest, encodeFrameHead } from './frames.ts'

export interface ServeOptions {
  /** The request as it came. */
  readonly header: string
  readonly store: ChunkStore
  /**
   * Whether this peer may have this chunk in this scope; a "no" does not tell whether it is here.
   */
  allowed(scope: string, hash: Hash): boolean
  readonly signal?: AbortSignal
}

/** Up to this size head and chunk leave as one piece. */
const joinedBytesMax = 64 * 1024
/** Of small chunks. */
const readAtOnce = 32

/**
 * The answer to a request, one chunk read ahead of what is being sent. Two buffers serve for all
 * large chunks, so a piece is valid until the next one is asked for. Throws REQUEST_REFUSED before
 * the first byte; a chunk that is corrupt here is absent.
 */
export async function* serve(options: ServeOptions): AsyncGenerator<Uint8Array, void, undefined> {
  const { store, signal } = options
  const { scope, hashes } = decodeRequest(options.header)
  const small = new Map<Hash, Uint8Array>()
  const readSmall = async (from: number): Promise<void> => {
    const some = hashes
      .slice(from, from + readAtOnce)
      .filter((hash) => options.allowed(scope, hash))
    for (const [place, bytes] of (await store.readSmall(some)).entries()) {
      if (bytes) small.set(some[place]!, bytes)
    }
  }
  const buffers: Buffer[] = []
  let turn = 0
  const readLarge = async (hash: Hash): Promise<Uint8Array | 'absent'> => {
    // The other one may hold the chunk that is being sent.
    const buffer = (buffers[(turn ^= 1)] ??= Buffer.allocUnsafeSlow(limits.chunkBytes))
    const length = await store.readInto(hash, buffer)
    return length === undefined ? 'absent' : buffer.subarray(0, length)
  }
  const begin = (hash: Hash | undefined): Promise<Uint8Array | 'absent' | 'refused'> => {
    if (!hash || !options.allowed(scope, hash)) return Promise.resolve('refused')
    const known = small.get(hash)
    if (known) return Promise.resolve(known)
    const reading = readLarge(hash)
    // The reader may leave before this one's turn; then nobody asks how it went.
    reading.catch(() => undefined)
    return reading
  }
  await readSmall(0)
  let ahead = begin(hashes[0])
  for (const [index, hash] of hashes.entries()) {
    signal?.throwIfAborted()
    const chunk = await ahead
    small.delete(hash)
    const next = index + 1
    if (next < hashes.length && next % readAtOnce === 0) await readSmall(next)
    if (next < hashes.length) ahead = begin(hashes[next])
    if (typeof chunk === 'string') {
      yield encodeFrameHead(hash, chunk)
    } else if (chunk.length <= joinedBytesMax) {
      yield Buffer.concat([encodeFrameHead(hash, chunk.length), chunk])
    } else {
      yield encodeFrameHead(hash, chunk.length)
      yield chunk
    }
  }
}
