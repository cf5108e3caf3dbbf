// Tests the records of the chunk store: owners, durability, and cost.

import { cpSync, mkdirSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { ChunkStore, ChunkStoreOptions } from '../../../node/staging/chunk-store.ts'
import { writeChunk } from '../../../node/staging/small-chunks.ts'
import type { SpoolDatabase } from '../../../node/staging/spool/record-buffer.ts'
import { openStore, type Store } from '../../../node/store/level.ts'
import { sha256Hex } from '../../../protocol/base/crypto.ts'
import type { Hash } from '../../../protocol/base/ids.ts'
import { assert, eventually, suite, type Context } from '../../harness.ts'
import { randomBytes } from '../../seed.ts'
import { openSpool } from './sites.ts'

const t = suite('database records of the chunk store')

async function openDatabase(ctx: Context, directory = join(ctx.tmp(), 'db')): Promise<Store> {
  const database = await openStore(directory)
  ctx.after(() => database.close())
  return database
}

/** Returns what a crash or a backup leaves of a database. */
async function copyOf(ctx: Context, database: Store): Promise<Store> {
  const directory = join(ctx.tmp(), 'db')
  await database.copyTo(directory)
  return openDatabase(ctx, directory)
}

/** `later` ends the grace period of every chunk. */
async function open(ctx: Context, options: Partial<ChunkStoreOptions> = {}) {
  let now = Date.now() + 60_000
  const store = await openSpool(ctx, { ...options, graceMs: 1_000, now: () => now })
  const later = (): ChunkStore => ((now += 10_000), store)
  const put = async (text: string, sizeBytes = 0): Promise<Hash> => {
    const bytes = Buffer.from(text.padEnd(sizeBytes))
    await store.put(sha256Hex(bytes), bytes)
    return sha256Hex(bytes)
  }
  return { store, put, later }
}

function filesIn(directory: string): string[] {
  return readdirSync(directory, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map(({ name }) => name)
}

t(
  'a small result is stored in the database instead of a file, and is durable with the next commit',
  async (ctx) => {
    const [directory, database] = [ctx.tmp(), await openDatabase(ctx)]
    const { store, put } = await open(ctx, { directory, database })
    await store.retain('result-1', [sha256Hex('hello')])
    const hash = await put('hello')
    await store.commit([{ table: 'timers', key: 'step', value: 1 }])
    assert.equal(filesIn(directory), [])
    const again = await open(ctx, { database: await copyOf(ctx, database) })
    assert.equal(await again.later().gc(), { chunks: 0, bytes: 0 })
    assert.equal(String(await again.store.read(hash)), 'hello')
  },
)

t('concurrent retain and release calls keep the same chunks as a reference model', async (ctx) => {
  const database = await openDatabase(ctx)
  const { store, put, later } = await open(ctx, { database })
  const hashes = await Promise.all(Array.from({ length: 1_500 }, (_, i) => put(`chunk ${i}`)))
  const model = new Map<string, Set<Hash>>()
  const changes = Array.from({ length: 60 }, () => {
    const [who = 0, what = 0, from = 0, count = 0] = randomBytes(4)
    const [owner, some] = [`owner-${who % 4}`, hashes.slice(from * 5, from * 5 + count * 5)]
    const before = model.get(owner) ?? new Set()
    const kept = new Set(what < 240 ? some : [])
    model.set(
      owner,
      what < 170
        ? new Set([...before, ...kept])
        : new Set([...before].filter((one) => kept.has(one))),
    )
    return what < 170 ? store.retain(owner, some) : store.narrow(owner, kept)
  })
  await Promise.all(changes)
  await later().gc()
  const retained = new Set([...model.values()].flatMap((one) => [...one]))
  const missing = await Promise.all(hashes.map(async (hash) => !(await store.has(hash))))
  assert.equal(new Set(hashes.filter((_, i) => !missing[i])), retained)
  assert.equal(store.usage().chunks, retained.size)
  for (const owner of model.keys()) await store.release(owner)
  await later().gc()
  await store.close()
  for (const table of ['Chunks', 'Contents', 'Files', 'Unowned', 'Owners', 'OwnerPages']) {
    for await (const [key] of database.range(`spool${table}`, '', '~'))
      assert.fail(`${table} has ${key}`)
  }
})

t(
  'trimming the cache deletes chunks marked for deletion, and then the oldest unreferenced ones',
  async (ctx) => {
    const directory = ctx.tmp()
    const { store, put, later } = await open(ctx, { directory })
    const oldest = await put('oldest')
    later()
    const [cached, purged, shared] = [await put('a'), await put('b', 5_000), await put('c')]
    await store.retain('result-1', [purged, shared])
    await store.retain('result-2', [shared])
    await store.release('result-1', { discard: true })
    await store.trim(10)
    assert.equal(store.usage().chunks, 4, 'the grace period applies')
    await later().trim(10)
    assert.equal([store.usage().chunks, filesIn(join(directory, 'chunks'))], [3, []])
    await store.trim(1)
    const found = await Promise.all([oldest, cached, shared].map((hash) => store.has(hash)))
    assert.equal(found, [false, true, true])
  },
)

t('a chunk marked for deletion stays cached if a later lookup finds it', async (ctx) => {
  const { store, put, later } = await open(ctx)
  const hash = await put('purged')
  await store.retain('result-1', [hash])
  await store.release('result-1', { discard: true })
  assert.ok(await store.has(hash))
  await later().trim(10)
  assert.ok(await store.has(hash))
})

t(
  'the database reads of startup and garbage collection do not grow with the number of retained jobs',
  async (ctx) => {
    const readsWith = async (jobs: number): Promise<number> => {
      const [directory, database] = [ctx.tmp(), await openDatabase(ctx)]
      const first = await open(ctx, { directory, database })
      const addJob = async (_: unknown, job: number): Promise<unknown> =>
        first.store.retain(`result-${job}`, [await first.put(`${job}`, job % 2 === 0 ? 5_000 : 0)])
      await Promise.all(Array.from({ length: jobs }, addJob))
      await first.store.close()
      let reads = 0
      const counted: SpoolDatabase = {
        commit: database.commit,
        get: (table, key) => (reads++, database.get(table, key)),
        async *range(table, from, to) {
          for await (const record of database.range(table, from, to)) yield (reads++, record)
        },
      }
      const { store, later } = await open(ctx, { directory, database: counted })
      await store.release('result-0')
      assert.equal(await later().gc(), { chunks: 1, bytes: 5_000 })
      assert.equal(await store.owners(3).then(({ length }) => length), 3)
      await store.close()
      return reads
    }
    assert.equal(await readsWith(100), await readsWith(10))
  },
)

t(
  'repeated calls list the jobs with stored data two at a time, and then begin again',
  async (ctx) => {
    const { store, put } = await open(ctx)
    for (const owner of 'abc') await store.retain(owner, [await put('x')])
    const next = () => store.owners(2)
    assert.equal([await next(), await next(), await next()], [['a', 'b'], ['c'], ['a', 'b']])
  },
)

t(
  'after a database restore, the disk usage is recomputed from the existing chunk files',
  async (ctx) => {
    const [directory, database] = [ctx.tmp(), await openDatabase(ctx)]
    const { store, put } = await open(ctx, { directory, database })
    const [lost, kept] = [await put('lost', 5_000), await put('kept', 6_000)]
    await store.retain('result-1', [lost, kept])
    await store.commit([])
    const backup = await copyOf(ctx, database)
    await put('newer', 8_000)
    await store.close()
    rmSync(join(directory, 'chunks', lost.slice(0, 2)), { recursive: true })
    const restored = await open(ctx, { directory, database: backup })
    await eventually(() => restored.store.usage().bytes === 14_000)
    assert.equal(await restored.later().gc(), { chunks: 1, bytes: 8_000 })
    assert.equal(filesIn(join(directory, 'chunks')), [kept])
  },
)

t('missing chunk files are found again after they are copied back into the store', async (ctx) => {
  const [directory, saved] = [ctx.tmp(), ctx.tmp()]
  const { store, put } = await open(ctx, { directory })
  const [a, b] = [await put('a', 5_000), await put('b', 6_000)]
  await store.retain('result-1', [a, b])
  cpSync(join(directory, 'chunks'), saved, { recursive: true })
  rmSync(join(directory, 'chunks'), { recursive: true })
  assert.equal([await store.has(a), await store.has(b), store.usage().bytes], [false, false, 0])
  cpSync(saved, join(directory, 'chunks'), { recursive: true })
  assert.equal([await store.has(a), (await store.read(b))?.length], [true, 6_000])
  assert.equal(store.usage().bytes, 11_000)
})

t(
  'a concurrent lookup does not delete the new file that replaces a truncated chunk',
  async (ctx) => {
    const directory = ctx.tmp()
    const hash = sha256Hex('a'.padEnd(5_000))
    mkdirSync(join(directory, 'chunks', hash.slice(0, 2)), { recursive: true })
    writeFileSync(join(directory, 'chunks', hash.slice(0, 2), hash), 'a')
    const { store, put } = await open(ctx, { directory })
    store.useSmallChunkWorker({
      keep: async (request) => writeChunk(request) && (await store.has(hash), true),
      read: () => Promise.resolve(undefined),
    })
    await put('a', 5_000)
    assert.equal([(await store.read(hash))?.length, store.usage().bytes], [5_000, 5_000])
  },
)
