// How the uploader groups chunks into requests.

import { Failure } from '../../../node/system/failure.ts'
import { uploadChunks } from '../../../node/web/chunk-upload.ts'
import {
  bundleBytesMax,
  bundleChunksMax,
  bundledBytesMax,
  decodeBundle,
  encodeBundle,
} from '../../../protocol/api/chunk-bundle.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('bundled upload of file chunks')

/** Returns the number of chunks in each request, in ascending order. */
async function requestsFor(sizes: readonly number[], refusal?: string): Promise<number[]> {
  const requests: number[] = []
  const sizeOf = (hash: string): number => sizes[Number(hash)]!
  const sentBytes = await uploadChunks<string, Uint8Array>(Object.keys(sizes), {
    target: {
      findMissing: async (missing) => ({ missing }),
      put: async () => void requests.push(1),
      async putBundle(contents) {
        const body = encodeBundle(contents)
        assert.ok(body.length <= bundleBytesMax)
        requests.push(decodeBundle(body)!.length)
        if (refusal !== undefined) throw new Failure(refusal, 'refused')
      },
    },
    sizeOf,
    read: (hashes, send) => send(hashes.map((hash) => new Uint8Array(sizeOf(hash)))),
    concurrency: 1,
  })
  assert.equal(
    sentBytes,
    sizes.reduce((sum, size) => sum + size, 0),
  )
  return requests.toSorted((a, b) => a - b)
}

const repeated = (count: number, value: number): number[] => Array<number>(count).fill(value)

t('fills bundles up to the limits that a daemon accepts', async () => {
  assert.equal(await requestsFor(repeated(bundleChunksMax + 2, 1)), [2, bundleChunksMax])
  assert.equal(await requestsFor(repeated(34, bundledBytesMax - 4)), [2, 32])
  assert.equal(await requestsFor(repeated(34, bundledBytesMax)), [3, 31])
  assert.equal(await requestsFor([1, bundledBytesMax + 1, 1]), [1, 2])
})

t(
  'stops bundling chunks if the daemon lacks the bundle route, and reports other errors',
  async () => {
    const sizes = repeated(34, bundledBytesMax)
    assert.equal(await requestsFor(sizes, 'not_found'), [...repeated(34, 1), 3])
    await assert.rejects(requestsFor(sizes, 'spool_full'), /refused/)
  },
)
