// Tests the migration of the chunk store's records.

import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { spoolRecords } from '../../../node/migrations/spool-records.ts'
import { sha256Hex } from '../../../protocol/base/crypto.ts'
import type { Hash } from '../../../protocol/base/ids.ts'
import { assert, suite } from '../../harness.ts'
import { openSpool } from '../staging/sites.ts'
import { migrated } from './migrated.ts'

const t = suite('migration of spool records')

t('the owners that 0.3.0 listed in files retain their chunks', async (ctx) => {
  const site = ctx.tmp()
  const directory = join(site, 'chunks')
  const write = (text: string): Hash => {
    const hash = sha256Hex(text)
    mkdirSync(join(directory, 'chunks', hash.slice(0, 2)), { recursive: true })
    writeFileSync(join(directory, 'chunks', hash.slice(0, 2), hash), text)
    return hash
  }
  const [a, b, c] = [write('a'), write('b'), write('c'), write('unowned')]
  mkdirSync(join(directory, 'owners'))
  writeFileSync(join(directory, 'owners', 'result-1'), `${a}\n${sha256Hex('not fetched')}\n`)
  writeFileSync(join(directory, 'owners', 'result-1~2'), `${b}\n`)
  writeFileSync(join(directory, 'owners', 'job-2'), `${b}\n${c}\nabc`)
  const database = await migrated(ctx, [], [spoolRecords], site)
  let now = Date.now() + 60_000
  const store = await openSpool(ctx, { directory, database, graceMs: 1_000, now: () => now })
  const collect = () => ((now += 10_000), store.gc())
  assert.equal([await collect(), store.retainedBytes()], [{ chunks: 1, bytes: 7 }, 3])
  assert.equal(String(await store.read(a)), 'a')
  await store.release('result-1')
  assert.equal(await collect(), { chunks: 1, bytes: 1 })
  assert.equal([await store.has(b), await store.has(c)], [true, true])
  await store.release('job-2')
  assert.equal([await collect(), store.usage().bytes], [{ chunks: 2, bytes: 2 }, 0])
})

t('the retained bytes are summed, and the owner of site layers is renamed', async (ctx) => {
  const [kept, cached] = [sha256Hex('kept'), sha256Hex('cached')]
  const chunk = { isFile: false, usedEpochMs: 1 }
  const totals = { bytes: 10, chunks: 2, unowned: 1, revision: 2, isImported: true, nextOwner: '' }
  const owner = { pages: 1, hashes: [], retainedEpochMs: 1 }
  const store = await migrated(
    ctx,
    [
      { table: 'spoolChunks', key: kept, value: { ...chunk, sizeBytes: 4, references: 1 } },
      { table: 'spoolChunks', key: cached, value: { ...chunk, sizeBytes: 6, references: 0 } },
      { table: 'spoolOwners', key: 'stage-site-layers', value: owner },
      { table: 'spoolOwnerPages', key: 'stage-site-layers/0', value: [kept] },
      { table: 'spoolTotals', key: 'totals', value: totals },
    ],
    [spoolRecords],
  )
  const records = (table: string) => Array.fromAsync(store.range(table, '', '~'))
  assert.equal(await records('spoolTotals'), [['totals', { ...totals, retainedBytes: 4 }]])
  assert.equal(await records('spoolOwners'), [['site-layers', owner]])
  assert.equal(await records('spoolOwnerPages'), [['site-layers/0', [kept]]])
})
