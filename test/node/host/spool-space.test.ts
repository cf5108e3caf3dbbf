// Tests that the spool frees its space: unreferenced chunks are removed, and chunks that a record
// refers to are kept.

import {
  chunkGraceMs,
  maintainSpool,
  openSpoolSpace,
  releaseOrphans,
} from '../../../node/host/capacity/spool-space.ts'
import type { ChunkStore } from '../../../node/staging/chunk-store.ts'
import { openJobsSpace } from '../../../node/staging/jobs-space.ts'
import { sha256Hex } from '../../../protocol/base/crypto.ts'
import type { Hash } from '../../../protocol/base/ids.ts'
import type { Tables } from '../../../protocol/base/tables.ts'
import { spaceFor } from '../../../protocol/rules/market/site-data.ts'
import { assert, suite } from '../../harness.ts'
import { openSpool } from '../staging/sites.ts'

const t = suite('spool space')
const bytesMax = 64 * 1024

async function put(store: ChunkStore, fill: number, sizeBytes: number): Promise<Hash> {
  const bytes = Buffer.alloc(sizeBytes, fill)
  const hash = sha256Hex(bytes)
  await store.put(hash, bytes)
  return hash
}

function spaceOf(chunks: ChunkStore): { bytesFree(): Promise<number> } {
  const cache = { usage: () => ({ bytes: 0, bytesInUse: 0, bytesMax: 0 }) }
  const jobsSpace = { refusedBytes: () => Infinity }
  const space = openSpoolSpace({
    spoolBytesMax: bytesMax,
    chunks,
    cache: { ...cache, disk: chunks.disk },
    jobsSpace,
  })
  return { bytesFree: async () => (await space.capacity(Infinity)).spoolBytesFree }
}

t('unreferenced chunks are removed once the spool is half full', async (ctx) => {
  const directory = ctx.tmp()
  let now = Date.now()
  const chunks = await openSpool(ctx, { directory, bytesMax, graceMs: 1_000, now: () => now })
  const kept = await put(chunks, 1, 16 * 1024)
  await chunks.retain('job-0123456789ab', [kept])
  await put(chunks, 2, 30 * 1024)
  const busy = spaceOf(chunks)
  assert.equal(
    await busy.bytesFree(),
    bytesMax - 46 * 1024,
    'nothing is removed within the grace period',
  )
  now += 10_000
  assert.equal(
    await busy.bytesFree(),
    bytesMax - 46 * 1024,
    'the spool is not scanned on every query',
  )
  const later = spaceOf(chunks)
  assert.equal(await later.bytesFree(), bytesMax - 16 * 1024)
  assert.ok(await chunks.has(kept))
})

t(
  '[SPACE-4] large inputs count against the cache, until such inputs have not fitted',
  async (ctx) => {
    const GiB = 2 ** 30
    const jobsSpace = openJobsSpace(ctx.tmp())
    const cache = { usage: () => ({ bytes: 50 * GiB, bytesInUse: 50 * GiB, bytesMax: 60 * GiB }) }
    const chunks = await openSpool(ctx)
    const fitting = async (spoolBytesMax: number | undefined) => {
      const parts = { chunks, cache: { ...cache, disk: chunks.disk }, jobsSpace }
      const capacity = await openSpoolSpace({ ...parts, spoolBytesMax }).capacity(GiB)
      return [20, 50, 52].filter((size) => size * GiB < spaceFor(capacity, size * GiB))
    }
    assert.equal(await fitting(undefined), [20, 50])
    assert.equal(await fitting(30 * GiB), [20], 'a fixed spool_max limits the inputs of a job')
    assert.equal(await fitting(bytesMax), [])
    await jobsSpace.noteFull(undefined, 50 * GiB)
    assert.equal(await fitting(undefined), [20])
  },
)

t('a daemon shutdown does not wait until the discarded chunks are removed', async (ctx) => {
  let now = Date.now()
  const chunks = await openSpool(ctx, { graceMs: 1_000, now: () => now })
  await chunks.retain('result-1', [await put(chunks, 1, 10)])
  await chunks.release('result-1', { discard: true })
  now += 10_000
  await maintainSpool(new Map(), chunks, { warn: (text) => assert.fail(text) }).stop()
  assert.equal(chunks.usage().chunks, 1)
  await chunks.trim(Infinity)
  assert.equal(chunks.usage().chunks, 0)
})

t('chunks of unknown jobs and tranches are released only after a grace period', async (ctx) => {
  const chunks = await openSpool(ctx, { bytesMax })
  const hash = await put(chunks, 1, 10)
  const [open, over, gone] = ['aaaaaaaaaaaa', 'bbbbbbbbbbbb', 'cccccccccccc']
  const [tranche, past] = ['1111111111111111', '2222222222222222']
  const tables: Tables = new Map([
    [
      'jobs',
      new Map<string, unknown>([
        [open!, { state: { kind: 'open' } }],
        [over!, { state: { kind: 'ended' } }],
      ]),
    ],
    ['hostTranches', new Map<string, unknown>([[tranche!, {}]])],
  ])
  const stay = [
    `job-${open}`,
    `job-${over}`,
    `result-${open}-0`,
    `result-${over}-7`,
    `stage-${tranche}`,
    `out-${tranche}-3`,
    'somebody.else',
  ]
  const go = [`job-${gone}`, `result-${gone}-0`, `stage-${past}`, `out-${past}-3`]
  for (const owner of [...stay, ...go]) await chunks.retain(owner, [hash])
  await releaseOrphans(tables, chunks)
  assert.equal(new Set(await chunks.owners()), new Set([...stay, ...go]))
  await releaseOrphans(tables, chunks, Date.now() + chunkGraceMs + 60_000)
  assert.equal(new Set(await chunks.owners()), new Set(stay))
})
