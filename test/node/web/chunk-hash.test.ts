// Tests where chunks are hashed. A simulated clock sets the speed of the processor.

import { openChunkHasher } from '../../../node/web/chunk-hash.ts'
import { sha256Hex } from '../../../protocol/base/crypto.ts'
import { assert, suite } from '../../harness.ts'
import { randomBytes } from '../../seed.ts'

const t = suite('chunk hashing')
const content = randomBytes(2 ** 20 + 8)
const chunks = Array.from({ length: 8 }, (_, at) => content.subarray(at, at + 2 ** 20))

/** Checks the hashes, and returns how many of them the calling thread computed. */
async function countSynchronous(durationsMs: number[], inputs = chunks): Promise<number> {
  const readings = durationsMs.flatMap((ms) => [0, ms])
  const hashes = inputs.map(openChunkHasher(() => readings.shift()!))
  const ready = await Promise.all(hashes.map((hash) => Promise.race([hash, Promise.resolve('')])))
  assert.equal(
    await Promise.all(hashes),
    inputs.map((bytes) => sha256Hex(bytes)),
  )
  return ready.filter(Boolean).length
}

t('a slow processor hashes large chunks in the thread pool after four samples', async () => {
  assert.equal(await countSynchronous([6, 6, 6, 6]), 4)
})

t('a fast processor does not use the thread pool, even if some samples are delayed', async () => {
  assert.equal(await countSynchronous([20, 6, 0.7]), 8)
})

t('small chunks never use the thread pool', async () => {
  const small = chunks.map((bytes) => bytes.subarray(1))
  assert.equal(await countSynchronous([6, 6, 6, 6], small), 8)
})

t('at most twelve chunks wait for the thread pool', async () => {
  assert.equal(await countSynchronous([6, 6, 6, 6], [...chunks, ...chunks, ...chunks]), 12)
})
