// Tests how the spool and the data cache share a small file system, and how long a learned quota holds.

import { appendFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { openDataCache } from '../../../node/data/cache.ts'
import { keepHeadroom } from '../../../node/staging/space/headroom.ts'
import { openLearnedQuota } from '../../../node/staging/space/learned-quota.ts'
import { openCounters } from '../../../node/system/counters.ts'
import { sha256Hex } from '../../../protocol/base/crypto.ts'
import { assert, suite } from '../../harness.ts'
import { smallDisk } from '../../small-disk.ts'
import { openSpool } from './sites.ts'

const t = suite('shared disk space')
const MiB = 2 ** 20
const logger = { warn: (text: string) => assert.fail(text) }

t('[SPACE-1] without data.cache_max, the cache takes a quarter of the disk', async (ctx) => {
  const options = { bytesMax: () => undefined, counters: openCounters(), logger }
  const directory = join(smallDisk(ctx, 200).path, 'cache')
  const cache = await openDataCache({ directory, ...options })
  ctx.after(() => cache.close())
  assert.equal(cache.usage().bytesMax, 50 * MiB)
})

t(
  '[SPACE-1] [SPACE-2] the cache may fill the disk, and its unused entries make way',
  async (ctx) => {
    const { path } = smallDisk(ctx, 64 + 100)
    const spool = await openSpool(ctx, { directory: join(path, 'chunks'), bytesMax: undefined })
    const options = { bytesMax: () => 'auto' as const, counters: openCounters(), logger }
    const cache = await openDataCache({ directory: join(path, 'cache'), ...options })
    ctx.after(() => cache.close())
    const add = (owner: string, mebibytes: number) =>
      cache.acquire({
        name: sha256Hex(owner),
        owner,
        sizeBytes: mebibytes * MiB,
        signal: ctx.signal,
        async fill(file, signal, onBytes) {
          for (let done = 1; done <= mebibytes; done++) {
            signal.throwIfAborted()
            await appendFile(file, Buffer.alloc(MiB))
            onBytes(done * MiB)
          }
        },
      })
    const cached = () => ['a', 'b', 'c', 'd'].filter((one) => cache.pathOf(sha256Hex(one))).join('')
    await add('a', 95)
    await assert.rejects(spool.requireSpace(20 * MiB), /is full/)
    await assert.rejects(add('b', 90), /is available/)
    await cache.release('a')
    await assert.rejects(spool.requireSpace(200 * MiB), /is full/)
    assert.equal(cached(), 'a')
    await add('b', 90)
    await cache.release('b')
    assert.equal(cached(), 'b')
    await spool.requireSpace(20 * MiB)
    assert.equal(cached(), '')

    for (const one of ['c', 'd']) await add(one, 10)
    await cache.release('d')
    const headroom = keepHeadroom(spool.disk, logger)
    ctx.after(() => headroom.stop())
    await headroom.check()
    assert.equal(cached(), 'cd')
    await writeFile(join(path, 'output'), Buffer.alloc(10 * MiB))
    await headroom.check()
    assert.equal(cached(), 'c')
  },
)

t('[SPACE-5] a learned quota expires, later each time, or when a test file fits', async (ctx) => {
  const disk = smallDisk(ctx, 1)
  let minutes = 0
  const quota = openLearnedQuota(
    () => 10 * MiB,
    () => minutes * 60_000,
  )
  for (const lifetime of [15, 30]) {
    quota.noteExceeded()
    minutes += lifetime - 1
    await quota.probe(disk.path)
    assert.equal(quota.bytesMax(), 9 * MiB)
    minutes++
    assert.equal(quota.bytesMax(), undefined)
  }
  quota.noteExceeded()
  disk.resize(64)
  minutes++
  await quota.probe(disk.path)
  assert.equal([quota.bytesMax(), disk.usedMib()], [undefined, 0])
})
