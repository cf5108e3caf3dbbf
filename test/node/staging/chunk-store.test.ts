// Tests the chunk store on disk: a chunk is intact or absent, the quota holds, and a chunk is kept
// while an owner retains it.

import { execFileSync } from 'node:child_process'
import {
  chmodSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statfsSync,
  symlinkSync,
  truncateSync,
  writeFileSync,
} from 'node:fs'
import { join } from 'node:path'
import type { ChunkStore, ChunkStoreOptions } from '../../../node/staging/chunk-store.ts'
import { readChunk, writeChunk } from '../../../node/staging/small-chunks.ts'
import { writeError } from '../../../node/staging/staging-error.ts'
import { codeOf } from '../../../node/system/failure.ts'
import { sha256Hex } from '../../../protocol/base/crypto.ts'
import type { Hash } from '../../../protocol/base/ids.ts'
import { limits } from '../../../protocol/base/limits.ts'
import { assert, eventually, suite, type Context } from '../../harness.ts'
import { randomBytes } from '../../seed.ts'
import { MiB, openSpool } from './sites.ts'

const t = suite('chunk store for staged files')

function open(
  ctx: Context,
  directory: string,
  options: Partial<ChunkStoreOptions> = {},
): Promise<ChunkStore> {
  return openSpool(ctx, { directory, bytesMax: 64 * MiB, ...options })
}

/** Returns contents that are too large for the database. */
function large(text: string): string {
  return text.padEnd(5_000)
}

async function put(store: ChunkStore, bytes: Uint8Array | string): Promise<Hash> {
  const content = Buffer.from(bytes)
  await store.put(sha256Hex(content), content)
  return sha256Hex(content)
}

function chunkFile(directory: string, hash: Hash): string {
  return join(directory, 'chunks', hash.slice(0, 2), hash)
}

function filesIn(directory: string): string[] {
  return readdirSync(directory, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map((entry) => entry.name)
}

t('keeps chunks across a restart, and removes the partial files of a crash', async (ctx) => {
  const directory = ctx.tmp()
  const store = await open(ctx, directory)
  const hash = await put(store, 'hello')
  await put(store, 'hello')
  assert.equal(store.usage(), { bytes: 5, bytesMax: 64 * MiB, chunks: 1, corrupt: 0 })
  await store.close()
  writeFileSync(join(directory, 'partial', '7'), 'half a chu')
  const again = await open(ctx, directory)
  assert.equal(again.usage(), { bytes: 5, bytesMax: 64 * MiB, chunks: 1, corrupt: 0 })
  await eventually(() => filesIn(join(directory, 'partial')).length === 0)
  assert.equal((await again.read(hash))?.toString(), 'hello')
  const buffer = Buffer.alloc(limits.chunkBytes)
  assert.equal(await again.readInto(hash, buffer), 5)
  assert.equal(await again.has(sha256Hex('none')), false)
  assert.equal(await again.read(sha256Hex('none')), undefined)
})

t(
  'rejects content that does not match its hash, is empty, or exceeds the chunk size',
  async (ctx) => {
    const store = await open(ctx, ctx.tmp())
    const tooLong = randomBytes(limits.chunkBytes + 1)
    const wrong: [Hash, Uint8Array][] = [
      [sha256Hex('a'), Buffer.from('b')],
      [sha256Hex(''), new Uint8Array(0)],
      [sha256Hex(tooLong), tooLong],
    ]
    for (const [hash, bytes] of wrong) {
      const error = await assert.rejects(store.put(hash, bytes), /expected 1 to/)
      assert.equal(codeOf(error), 'CHUNK_MISMATCH')
    }
    assert.equal(store.usage().chunks, 0)
  },
)

t('detects, removes and replaces corrupt chunks', async (ctx) => {
  const directory = ctx.tmp()
  const store = await open(ctx, directory)
  const flipped = await put(store, large('flipped'))
  const torn = await put(store, large('torn'))
  const sound = await put(store, large('sound'))
  writeFileSync(chunkFile(directory, flipped), large('flopped'))
  truncateSync(chunkFile(directory, torn), 0)
  const lengths = new Map([
    [flipped, 5_000],
    [torn, 5_000],
    [sound, 5_000],
  ])
  assert.equal(
    [...(await store.missing(lengths)).keys()],
    [torn],
    'the length alone reveals a truncated chunk',
  )
  assert.equal(await store.read(flipped), undefined)
  assert.equal([...(await store.missing(lengths)).keys()].toSorted(), [flipped, torn].toSorted())
  await put(store, large('torn'))
  await put(store, large('flipped'))
  assert.equal((await store.read(torn))?.toString(), large('torn'))
  assert.equal((await store.read(flipped))?.toString(), large('flipped'))
  assert.equal((await store.missing(lengths)).size, 0)
  assert.equal(store.usage().corrupt, 2)
})

t('a read detects corruption of a large chunk even if the chunk was just verified', async (ctx) => {
  const directory = ctx.tmp()
  const store = await open(ctx, directory)
  const bytes = randomBytes(MiB)
  for (const isRead of [false, true]) {
    const hash = await put(store, bytes)
    if (isRead) assert.equal(await store.read(hash), bytes)
    const changed = Uint8Array.from(bytes)
    changed[isRead ? 0 : MiB - 1]! ^= 1
    writeFileSync(chunkFile(directory, hash), changed)
    assert.equal(await store.read(hash), undefined)
  }
  assert.equal(store.usage().corrupt, 2)
})

t('a write above the quota fails with advice, and leaves no partial file', async (ctx) => {
  const directory = ctx.tmp()
  const store = await open(ctx, directory, { bytesMax: 10 * MiB })
  const source = join(ctx.tmp(), 'big')
  writeFileSync(source, randomBytes(11 * MiB))
  const error = await assert.rejects(
    store.addFile(source, 'big'),
    /is full: another .* would exceed its limit of 10 MiB \(.* in use\); purge finished jobs/,
  )
  assert.equal(codeOf(error), 'SPOOL_FULL')
  assert.ok(store.usage().bytes <= 10 * MiB)
  assert.equal(filesIn(join(directory, 'partial')), [])
  await store.close()
  assert.equal((await open(ctx, directory)).usage().bytes, store.usage().bytes)
})

t('evicts unreferenced chunks to free space, but not retained ones', async (ctx) => {
  let now = Date.now()
  const store = await open(ctx, ctx.tmp(), { bytesMax: 8 * MiB, graceMs: 60_000, now: () => now })
  const kept = await put(store, randomBytes(3 * MiB))
  const loose = await put(store, randomBytes(3 * MiB))
  await store.retain('job-1', [kept])
  await assert.rejects(put(store, randomBytes(3 * MiB)), /is full/)
  now += 3_600_000
  await put(store, randomBytes(3 * MiB))
  assert.equal(await store.has(loose), false)
  assert.ok(await store.read(kept))
})

t('concurrent writes stay within the quota', async (ctx) => {
  const store = await open(ctx, ctx.tmp(), { bytesMax: 5 * MiB })
  const puts = Array.from({ length: 12 }, () => put(store, randomBytes(MiB)))
  const results = await Promise.allSettled(puts)
  assert.equal(results.filter((result) => result.status === 'fulfilled').length, 5)
  assert.equal(store.usage().bytes, 5 * MiB)
})

t('garbage collection removes chunks that are neither retained nor recently used', async (ctx) => {
  const directory = ctx.tmp()
  let now = Date.now()
  const store = await open(ctx, directory, { graceMs: 60_000, now: () => now })
  const [a, b, c] = [await put(store, 'a'), await put(store, 'b'), await put(store, 'c')]
  await store.retain('one', [a])
  await store.retain('one', [b])
  await store.retain('two', [b])
  assert.equal(await store.gc(), { chunks: 0, bytes: 0 })
  now += 120_000
  await store.has(c)
  assert.equal(await store.gc(), { chunks: 0, bytes: 0 })
  now += 120_000
  assert.equal(await store.gc(), { chunks: 1, bytes: 1 })
  await store.close()
  const again = await open(ctx, directory, { graceMs: 60_000, now: () => now })
  assert.equal(await again.owners(), ['one', 'two'])
  await again.release('one')
  await again.release('one')
  assert.equal(await again.gc(), { chunks: 1, bytes: 1 })
  assert.equal([await again.has(a), await again.has(b)], [false, true])
  await again.release('two')
  now += 120_000
  assert.equal(await again.gc(), { chunks: 1, bytes: 1 })
  assert.equal(again.usage().bytes, 0)
})

t('garbage collection spares chunks that are used while it runs', async (ctx) => {
  let now = Date.now()
  const store = await open(ctx, ctx.tmp(), { graceMs: 1_000, now: () => now })
  const hashes: Hash[] = []
  for (let i = 0; i < 60; i++) hashes.push(await put(store, `chunk ${i}`))
  now += 10_000
  for (let round = 0; round < 20; round++) {
    const used = hashes.filter((_, index) => index % 20 !== round)
    now += 10_000
    const [, ...found] = await Promise.all([store.gc(), ...used.map((hash) => store.has(hash))])
    const present = used.filter((_, index) => found[index])
    now += 1
    for (const hash of present)
      assert.ok(await store.read(hash), 'a chunk was reported as present and then removed')
    for (const index of hashes.keys()) await put(store, `chunk ${index}`)
  }
})

t('garbage collection spares chunks that gain a reference while it runs', async (ctx) => {
  let now = Date.now()
  const store = await open(ctx, ctx.tmp(), { graceMs: 1_000, now: () => now })
  const hashes: Hash[] = []
  for (let i = 0; i < 30; i++) hashes.push(await put(store, `chunk ${i}`))
  now += 10_000
  const collecting = store.gc()
  await store.retain('late', hashes.slice(0, 20))
  const retained = await Promise.all(hashes.slice(0, 20).map((hash) => store.has(hash)))
  await collecting
  now += 10_000
  await store.gc()
  for (const [index, hash] of hashes.entries()) {
    assert.equal(await store.has(hash), retained[index] ?? false)
  }
})

t(
  'a chunk adds to the disk usage once, whether the worker thread or the main thread writes it',
  async (ctx) => {
    const directory = ctx.tmp()
    const store = await open(ctx, directory)
    let [isAvailable, kept] = [true, 0]
    store.useSmallChunkWorker({
      keep: async (request) => ++kept > 0 && isAvailable && writeChunk(request),
      read: async (request) => readChunk(request),
    })
    const [a, tiny] = [await put(store, large('a')), await put(store, 'tiny')]
    await Promise.all([put(store, large('a')), put(store, large('b')), put(store, large('b'))])
    isAvailable = false
    const c = await put(store, large('c'))
    assert.equal([kept, store.usage().chunks, store.usage().bytes], [3, 4, 15_004])
    const read = await store.readSmall([c, tiny, a])
    assert.equal(
      read.map((one) => String(one && Buffer.from(one))),
      [large('c'), 'tiny', large('a')],
    )
    assert.equal(filesIn(join(directory, 'partial')), [])
  },
)

t(
  'splits files of boundary sizes into chunks without loss, and records the executable bit',
  async (ctx) => {
    const directory = ctx.tmp()
    const store = await open(ctx, ctx.tmp())
    for (const size of [
      0,
      1,
      65_536,
      limits.chunkBytes - 1,
      limits.chunkBytes,
      limits.chunkBytes + 1,
    ]) {
      const bytes = randomBytes(size)
      const path = join(directory, String(size))
      writeFileSync(path, bytes)
      chmodSync(path, size % 2 === 0 ? 0o755 : 0o644)
      const file = await store.addFile(path, `in/${size}`)
      assert.equal(
        [file.path, file.sizeBytes, file.executable],
        [`in/${size}`, size, size % 2 === 0 ? 1 : 0],
      )
      const parts: Uint8Array[] = []
      for (const hash of file.chunks) parts.push((await store.read(hash)) ?? new Uint8Array(0))
      assert.ok(Buffer.concat(parts).equals(bytes))
    }
  },
)

t('rejects links, FIFOs and directories', async (ctx) => {
  const directory = ctx.tmp()
  const store = await open(ctx, ctx.tmp())
  symlinkSync('/etc/passwd', join(directory, 'link'))
  execFileSync('mkfifo', [join(directory, 'fifo')])
  mkdirSync(join(directory, 'dir'))
  await assert.rejects(store.addFile(join(directory, 'link'), 'link'), /ELOOP/)
  await assert.rejects(store.addFile(join(directory, 'fifo'), 'fifo'), /not a regular file/)
  await assert.rejects(store.addFile(join(directory, 'dir'), 'dir'), /not a regular file/)
})

t('a full disk is reported as SPOOL_FULL', () => {
  const error = writeError(
    Object.assign(new Error('no space'), { code: 'ENOSPC' }),
    '/spool',
    5 * MiB,
  )
  assert.equal(codeOf(error), 'SPOOL_FULL')
  assert.match(
    error instanceof Error ? error.message : '',
    /\/spool is full: another 5 MiB .* free disk space/,
  )
})

t(
  'concurrent writes preserve the minimum free space on a small disk, and leave no partial file',
  async (ctx) => {
    const directory = mountSmallDisk(ctx)
    const store = await open(ctx, directory, { freeBytesMin: 3 * MiB })
    const source = join(ctx.tmp(), 'big')
    writeFileSync(source, randomBytes(20 * MiB))
    const error = await assert.rejects(store.addFile(source, 'big'), /less a reserve of 3 MiB/)
    await Promise.allSettled(Array.from({ length: 200 }, () => put(store, randomBytes(65_536))))
    const { bavail, bsize } = statfsSync(directory)
    assert.ok(bavail * bsize >= 2.9 * MiB && bavail * bsize < 4 * MiB, `${bavail} blocks are free`)
    assert.equal(codeOf(error), 'SPOOL_FULL')
    assert.equal(filesIn(join(directory, 'partial')), [])
    for (const name of filesIn(join(directory, 'chunks'))) {
      assert.equal(sha256Hex(readFileSync(chunkFile(directory, name as Hash))), name)
    }
  },
)

/** Mounts a tmpfs of 10 MiB, if the machine permits it. */
function mountSmallDisk(ctx: Context): string {
  const directory = ctx.tmp()
  try {
    execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=10m', 'tmpfs', directory], {
      stdio: 'ignore',
    })
  } catch {
    ctx.skip('mounting a small tmpfs needs root')
  }
  ctx.after(() => execFileSync('umount', [directory]))
  return directory
}

t('processes a file of 300 MiB in bounded memory', async (ctx) => {
  const directory = ctx.tmp()
  const store = await open(ctx, directory)
  const source = join(ctx.tmp(), 'sparse')
  writeFileSync(source, randomBytes(MiB))
  truncateSync(source, 300 * MiB)
  const before = process.memoryUsage().rss
  let peak = before
  const watch = setInterval(() => (peak = Math.max(peak, process.memoryUsage().rss)), 5)
  ctx.after(() => clearInterval(watch))
  const file = await store.addFile(source, 'sparse')
  assert.equal([file.sizeBytes, file.chunks.length, new Set(file.chunks).size], [300 * MiB, 75, 2])
  assert.equal(store.usage().chunks, 2)
  assert.ok(peak - before < 64 * MiB, `grew by ${Math.round((peak - before) / MiB)} MiB`)
})

t('a file that differs from its likely chunks gets its own hashes', async (ctx) => {
  const [directory, path] = [ctx.tmp(), join(ctx.tmp(), 'input')]
  const store = await open(ctx, directory)
  const input = Buffer.from(randomBytes(limits.chunkBytes + 2 * MiB + 5))
  writeFileSync(path, input)
  const { chunks: likely } = await store.addFile(path, 'input')
  const check = async (bytes: Uint8Array): Promise<void> => {
    writeFileSync(path, bytes)
    const parts = [bytes.subarray(0, limits.chunkBytes), bytes.subarray(limits.chunkBytes)]
    const { chunks } = await store.addFile(path, 'input', likely)
    assert.equal(
      chunks,
      parts.map((part) => sha256Hex(part)),
    )
    for (const hash of chunks) assert.ok(await store.read(hash))
  }
  const changedAt = (at: number): Uint8Array => input.with(at, input.at(at)! ^ 1)
  await check(input)
  for (const at of [0, MiB, limits.chunkBytes - 1, -1]) await check(changedAt(at))
  await check(input.subarray(0, -5))
  await check(Buffer.concat([input, Buffer.alloc(1)]))
  // Neither a missing chunk, nor one that was modified in the same way, is taken for a match.
  rmSync(chunkFile(directory, likely[1]!))
  writeFileSync(chunkFile(directory, likely[0]!), changedAt(7).subarray(0, limits.chunkBytes))
  await check(changedAt(7))
})
