// Tests the hashing of chunks, with and without the native addon.

import { loadAddon, type Addon } from '../../../node/system/addon.ts'
import { takeSharedBuffer } from '../../../node/system/shared-buffers.ts'
import { openChunkHasher } from '../../../node/web/chunk-hash.ts'
import { sha256Hex } from '../../../protocol/base/crypto.ts'
import { limits } from '../../../protocol/base/limits.ts'
import { assert, suite } from '../../harness.ts'
import { randomBytes } from '../../seed.ts'

const t = suite('chunk hashing')
const content = Buffer.alloc(limits.chunkBytes + 64, randomBytes(4_099))
const chunksOf = (length: number, bytes: number): Buffer[] =>
  Array.from({ length }, (_, at) => content.subarray(at, at + bytes))
const hashesOf = (chunks: readonly Uint8Array[]) => chunks.map((bytes) => sha256Hex(bytes))

function native(): Addon {
  const loaded = loadAddon()
  if (!loaded.ok) throw new Error(loaded.refusal.detail)
  return loaded.value.exports
}

t('the addon agrees with OpenSSL for any number, length and alignment of buffers', async () => {
  for (let count = 1; count <= 8; count++) {
    for (const bytes of [0, 1, 55, 64, 65, 128, 4_096, 65_600]) {
      const chunks = chunksOf(count, bytes)
      assert.equal((await native().sha256(...chunks)).toString('hex'), hashesOf(chunks).join(''))
    }
  }
  assert.throws(() => native().sha256(...chunksOf(9, 64)), /at most 8/)
  assert.throws(() => native().sha256(content, content.subarray(1)), /same length/)
})

t('concurrent chunks are hashed together, and a single one does not wait forever', async () => {
  const batches: number[] = []
  const hash = openChunkHasher({
    lanes: 8,
    sha256(...chunks) {
      batches.push(chunks.length)
      return native().sha256(...chunks)
    },
  })
  const chunks = [...chunksOf(9, limits.chunkBytes), ...chunksOf(1, 100)]
  assert.equal(await Promise.all(chunks.map(hash)), hashesOf(chunks))
  assert.equal(await hash(chunks[0]!), sha256Hex(chunks[0]!))
  assert.equal(batches, [8, 1, 1, 1])
})

t(
  'without the addon, at most 32 chunks wait for the thread pool, also in shared memory',
  async () => {
    const chunks = [takeSharedBuffer().subarray(1, 100), ...chunksOf(39, 100)]
    const hashes = chunks.map(openChunkHasher())
    const ready = await Promise.all(hashes.map((hash) => Promise.race([hash, Promise.resolve('')])))
    assert.equal(ready.filter(Boolean).length, 8)
    assert.equal(await Promise.all(hashes), hashesOf(chunks))
  },
)
