// Computes the SHA-256 of file chunks, in the calling thread or in the thread pool.
//
// The pool has to copy a chunk first. With the processor's SHA extensions, the copy costs about as
// much as the hash. Without them, a chunk takes 10 to 25 ms, which would delay every request and
// limit a transfer to one core. The first chunks are therefore timed.

import { sha256Hex } from '../../protocol/base/crypto.ts'
import type { Hash } from '../../protocol/base/ids.ts'
import { clock } from '../system/clock.ts'
import { sha256InPool } from '../system/sha256.ts'

/** `bytes` must not change until the promise settles. */
type HashChunk = (bytes: Uint8Array) => Promise<Hash>

const pooledBytesMin = 2 ** 20
const fastBytesPerMs = 800_000
/** A busy machine may delay some of the samples, so one fast sample decides. */
const samplesMax = 4
/** Leaves half of the pool to commits and file operations. */
const threads = 2
/** Further chunks are hashed in the calling thread, which keeps it from receiving ever more. */
const queuedMax = 12

export function openChunkHasher(now = (): number => clock.monotonicMs()): HashChunk {
  const lanes: Promise<unknown>[] = Array.from({ length: threads }, () => Promise.resolve())
  let [samples, queued, isFast] = [0, 0, false]
  return async (bytes) => {
    if (isFast || bytes.length < pooledBytesMin || queued === queuedMax) return sha256Hex(bytes)
    if (samples++ < samplesMax) {
      const startMs = now()
      const hash = sha256Hex(bytes)
      isFast = now() - startMs < bytes.length / fastBytesPerMs
      return hash
    }
    const hash = lanes.shift()!.then(() => sha256InPool(bytes))
    queued++
    lanes.push(hash.catch(() => undefined).then(() => queued--))
    return hash
  }
}

export const hashChunk = openChunkHasher()
