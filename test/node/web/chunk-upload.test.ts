// Tests how the uploader groups chunks into requests, and how it adapts to a busy site.

import { setImmediate } from 'node:timers/promises'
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

t('reports the refusal of a bundle', async () => {
  await assert.rejects(requestsFor(repeated(34, bundledBytesMax), 'spool_full'), /refused/)
})

/** Runs parallel uploads of 40 chunks each to a site that accepts `capacity` requests at a time. */
function uploadInParallel(uploads: number, capacity: number, code = 'busy') {
  const seen = { stored: [] as string[], requests: 0, active: 0, activeMax: 0, pausedMs: 0 }
  const put = async (hash: string): Promise<void> => {
    seen.requests++
    if (seen.active === capacity) throw new Failure(code, 'too many uploads')
    seen.activeMax = Math.max(seen.activeMax, ++seen.active)
    await setImmediate()
    seen.active--
    seen.stored.push(hash)
  }
  const results = Array.from({ length: uploads }, (_, upload) =>
    uploadChunks(
      Array.from({ length: 40 }, (_, chunk) => `${upload}/${chunk}`),
      {
        target: { findMissing: async (missing) => ({ missing }), put, putBundle: async () => {} },
        sizeOf: () => bundledBytesMax + 1,
        read: (hashes, send) => send([...hashes]),
        concurrency: 8,
        pause: (milliseconds) => setImmediate((seen.pausedMs += milliseconds)),
      },
    ),
  )
  return { seen, done: Promise.all(results) }
}

t('a single upload reaches its full concurrency without a pause', async () => {
  const { seen, done } = uploadInParallel(1, 16)
  await done
  assert.equal([seen.activeMax, seen.pausedMs], [8, 0])
})

t("[GATE-6] parallel uploads that exceed the user's share store each chunk once", async () => {
  const { seen, done } = uploadInParallel(20, 16)
  await done
  assert.equal([seen.stored.length, new Set(seen.stored).size], [800, 800])
  assert.ok(seen.pausedMs > 0)
})

t('[GATE-6] an upload fails if the site stays busy for five minutes', async () => {
  const { seen, done } = uploadInParallel(1, 0)
  await assert.rejects(done, /too many uploads/)
  assert.equal(Math.round(seen.pausedMs / 60_000), 5)
})

t('no further request is sent after a permanent error', async () => {
  const { seen, done } = uploadInParallel(1, 1, 'spool_full')
  await assert.rejects(done, /too many uploads/)
  assert.equal([seen.requests, seen.pausedMs], [3, 0])
})
