// Computes the SHA-256 of file chunks. Large ones are hashed in the thread pool.
//
// A processor without SHA extensions hashes eight chunks in its vector registers in less time than
// two separate ones. A chunk therefore waits briefly for as many as were recently in progress.

import { sha256Hex } from '../../protocol/base/crypto.ts'
import type { Hash } from '../../protocol/base/ids.ts'
import { limits } from '../../protocol/base/limits.ts'
import type { Addon } from '../system/addon.ts'
import { clock, type Timer } from '../system/clock.ts'
import { sha256InPool } from '../system/sha256.ts'

/** `bytes` must not change until the promise settles. */
type HashChunk = (bytes: Uint8Array) => Promise<Hash>
type Hasher = Pick<Addon, 'lanes' | 'sha256'>
type Waiting = PromiseWithResolvers<Hash> & { readonly bytes: Uint8Array }

/** Hashing is cheapest for a caller that has this many chunks in progress. */
export const chunksHashedTogether = 8
const pooledBytesMin = 2 ** 20
const digestBytes = 32
const gapMsMax = 40
/** Leaves half of the pool to commits and file operations. */
const threads = 2
/** Further chunks are hashed in the calling thread, which keeps it from receiving ever more. */
const pendingMax = 4 * chunksHashedTogether

const withoutAddon: Hasher = {
  lanes: 1,
  async sha256(bytes) {
    // Web Crypto rejects shared memory.
    const own = bytes.buffer instanceof ArrayBuffer ? bytes : Buffer.from(bytes)
    return Buffer.from(await sha256InPool(own), 'hex')
  },
}

export function openChunkHasher(hasher = withoutAddon): HashChunk {
  let queue: Waiting[] = []
  let [running, pending, expected] = [0, 0, 1]
  let gap: Timer | undefined
  const isFull = ({ bytes }: Waiting): boolean => bytes.length === limits.chunkBytes
  function advance(): void {
    gap?.stop()
    while (running < threads && queue.length > 0) {
      if (queue.length < expected && queue.every(isFull)) {
        gap = clock.after(gapMsMax, () => {
          expected = queue.length
          advance()
        })
        return
      }
      const { length } = queue[0]!.bytes
      const batch = queue.filter(({ bytes }) => bytes.length === length).slice(0, hasher.lanes)
      queue = queue.filter((one) => !batch.includes(one))
      void run(batch)
    }
  }
  async function run(batch: readonly Waiting[]): Promise<void> {
    running++
    try {
      const digests = await hasher.sha256(...batch.map(({ bytes }) => bytes))
      for (const [at, { resolve }] of batch.entries()) {
        resolve(digests.toString('hex', at * digestBytes, (at + 1) * digestBytes) as Hash)
      }
    } catch (error) {
      for (const { reject } of batch) reject(error)
    }
    running--
    pending -= batch.length
    advance()
  }
  return async (bytes) => {
    if (pending === pendingMax) return sha256Hex(bytes)
    const waiting = { ...Promise.withResolvers<Hash>(), bytes }
    queue.push(waiting)
    expected = Math.min(hasher.lanes, Math.max(expected, ++pending))
    // Chunks that arrive in one turn of the event loop form one batch.
    process.nextTick(advance)
    return waiting.promise
  }
}

let shared: Promise<HashChunk> | undefined

export const hashChunk: HashChunk = async (bytes) => {
  if (bytes.length < pooledBytesMin) return sha256Hex(bytes)
  shared ??= import('../system/addon.ts').then(({ addon }) => openChunkHasher(addon()))
  return (await shared)(bytes)
}
