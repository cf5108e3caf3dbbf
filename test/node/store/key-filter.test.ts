// Tests the filter that short-circuits reads of absent keys, alone and in the store.

import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { Level } from 'level'
import { keyFilter } from '../../../node/store/key-filter.ts'
import { namespaceOf, storedKey } from '../../../node/store/keyspace.ts'
import { pointReads } from '../../../node/store/point-reads.ts'
import { sealRecord } from '../../../node/store/sealed-record.ts'
import { assert, eventually, suite } from '../../harness.ts'

const t = suite('in-memory filter for absent database keys')

function keysFrom(first: number, count: number) {
  return Array.from({ length: count }, (_, at) => `jobs/${String(first + at).padStart(8, '0')}`)
}

function filterOver(stored: Set<string>, capacity: number) {
  const counts = { pages: 0 }
  const filter = keyFilter(async (after, limit) => {
    counts.pages++
    return [...stored]
      .filter((key) => key > after)
      .sort()
      .slice(0, limit)
  }, capacity)
  const commit = (put: string[], deleted: string[] = []) => {
    filter.beforeCommit(put, deleted.length)
    for (const key of put) stored.add(key)
    for (const key of deleted) stored.delete(key)
  }
  const falsePositives = () => keysFrom(9_000_000, 10_000).filter(filter.mayHave).length
  return { filter, commit, counts, falsePositives }
}

t(
  'each database miss loads one page of keys, and the filter rules out no key until all are loaded',
  async () => {
    const stored = new Set(keysFrom(10, 5_000))
    const { filter, commit, counts, falsePositives } = filterOver(stored, 5_010)
    assert.equal(counts.pages, 0)
    await filter.missed()
    assert.equal([counts.pages, falsePositives()], [1, 10_000])
    // The scan has already passed these keys.
    commit(keysFrom(0, 10))
    await filter.missed()
    await filter.missed()
    assert.ok([...stored].every(filter.mayHave))
    assert.ok(falsePositives() < 60, `${falsePositives()} false positives`)
  },
)

t('a burst of misses loads a bounded number of pages', async () => {
  let pages = 0
  const filter = keyFilter(async (_, limit) => keysFrom(pages++ * limit, limit))
  await Promise.all(Array.from({ length: 1_000 }, filter.missed))
  assert.equal(pages, 32)
  await filter.missed()
  assert.equal(pages, 33)
})

t(
  'a filter that reaches its capacity is rebuilt without deleted keys, and never omits a stored key',
  async () => {
    const stored = new Set<string>()
    const { filter, commit, falsePositives } = filterOver(stored, 500)
    for (let round = 0; round < 200; round++) {
      const scan = filter.missed()
      commit(keysFrom(round * 100, 100), round < 10 ? [] : keysFrom((round - 10) * 100, 100))
      assert.ok([...stored].every(filter.mayHave), `round ${round}, during the scan`)
      await scan
      assert.ok([...stored].every(filter.mayHave), `round ${round}`)
    }
    await filter.missed()
    assert.ok(falsePositives() < 100, `${falsePositives()} false positives`)
  },
)

t(
  'if loading the keys fails, all reads use the database, and the next miss resumes the loading',
  async () => {
    let isBroken = true
    const filter = keyFilter(async () => {
      if (isBroken) throw new Error('I/O error')
      return []
    })
    await assert.rejects(filter.missed(), /I\/O error/)
    assert.ok(filter.mayHave('a'))
    isBroken = false
    await filter.missed()
    assert.ok(!filter.mayHave('a'))
  },
)

t('reads of absent keys stop reaching LevelDB, and all stored records are found', async (ctx) => {
  const database = new Level(join(ctx.tmp(), 'db'))
  ctx.after(() => database.close())
  const tables = ['archive', 'spoolChunks', 'spoolTotals', 'ledgerEntries']
  const keys = tables.flatMap((table) =>
    ['', 'a', 'straße', '😀', '\uffff'].map((key) => storedKey(namespaceOf(table), key)),
  )
  await database.batch(keys.map((key) => ({ type: 'put', key, value: sealRecord(key, key) })))
  let misses = 0
  const reads = pointReads({
    isOpen: () => true,
    keys: (range) => database.keys(range).all(),
    get: (key) => database.get(key),
    getSync(key) {
      misses++
      return database.getSync(key)
    },
  })
  const absent = storedKey(namespaceOf('archive'), 'jobs/new')
  await eventually(() => {
    const before = misses
    assert.equal(reads.getSync(absent), undefined)
    return misses === before
  })
  assert.equal(keys.map(reads.getSync), keys)
  assert.equal(await Promise.all(keys.map(reads.get)), keys)
  const batch = [{ type: 'put' as const, key: absent, value: sealRecord(absent, 1) }]
  reads.beforeBatch(batch)
  await database.batch(batch)
  assert.equal(reads.getSync(absent), 1)
})

t('the filter does not report the keys of a damaged block as absent', async (ctx) => {
  const directory = join(ctx.tmp(), 'db')
  const keys = keysFrom(0, 9_000).map((key) => storedKey(namespaceOf('archive'), key))
  const first = new Level(directory)
  await first.batch(keys.map((key) => ({ type: 'put', key, value: sealRecord(key, key) })))
  // Reopening turns the write-ahead log into a table.
  for (const step of ['close', 'open', 'close'] as const) await first[step]()
  const table = join(
    directory,
    readdirSync(directory).find((name) => name.endsWith('.ldb'))!,
  )
  const bytes = readFileSync(table)
  writeFileSync(table, bytes.fill(0xff, bytes.length >> 3, (bytes.length >> 3) + 4_096))
  const database = new Level(directory)
  ctx.after(() => database.close())
  await database.open()
  const failing = (read: (key: string) => unknown): string[] =>
    keys.filter((key) => {
      try {
        read(key)
        return false
      } catch (error) {
        return (error as { code?: string }).code === 'LEVEL_CORRUPTION'
      }
    })
  const damaged = failing((key) => database.getSync(key))
  assert.ok(damaged.length > 0)
  let scanning = 0
  const reported: unknown[] = []
  const reads = pointReads(
    {
      isOpen: () => true,
      get: (key) => database.get(key),
      getSync: (key) => database.getSync(key),
      keys: (range) => (
        scanning++,
        database
          .keys(range)
          .all()
          .finally(() => scanning--)
      ),
    },
    (error) => reported.push((error as { code?: string }).code),
  )
  for (let miss = 0; miss < 10; miss++) {
    reads.getSync(storedKey(namespaceOf('archive'), 'zzz'))
    await eventually(() => scanning === 0)
  }
  assert.equal(failing(reads.getSync), damaged)
  assert.equal(reported, ['LEVEL_CORRUPTION'])
})
