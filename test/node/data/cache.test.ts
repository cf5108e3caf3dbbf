// Tests the data cache: names, shared fills, owners, eviction and directories [DATA-10] [DATA-12].

import { execFileSync } from 'node:child_process'
import * as fs from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { Readable } from 'node:stream'
import { adoptFile } from '../../../node/data/adopt.ts'
import { syncImages } from '../../../node/data/cache-directory.ts'
import { openDataCache } from '../../../node/data/cache.ts'
import { DataError, shortLivedName, type CacheRequest } from '../../../node/data/interface.ts'
import { openCounters } from '../../../node/system/counters.ts'
import { setGeneration } from '../../../node/system/generation.ts'
import { sha256Hex } from '../../../protocol/base/crypto.ts'
import { sourceCacheName } from '../../../protocol/rules/jobs/data/cache-name.ts'
import { withVariant } from '../../../protocol/rules/jobs/data/source-variant.ts'
import { assert, eventually, suite, type Context } from '../../harness.ts'

const t = suite('data cache')

async function open(ctx: Context, directory = join(ctx.tmp(), 'cache'), limit = { bytes: 300 }) {
  const logger = { warn: (_: string, fields: unknown) => assert.fail(JSON.stringify(fields)) }
  const counters = openCounters()
  const cache = await openDataCache({
    directory,
    bytesMax: () => limit.bytes,
    userOf: (owner) => owner.split(' ')[0],
    counters,
    logger,
  })
  ctx.after(() => cache.close())
  const get = (label: string, more: Partial<CacheRequest> = {}) =>
    cache.acquire({
      name: sha256Hex(label),
      sizeBytes: 100,
      signal: ctx.signal,
      fill: async (path) => fs.writeFileSync(path, label.padEnd(100)),
      ...more,
    })
  const list = (part: string) => fs.readdirSync(join(directory, part))
  const has = (labels: string) =>
    labels
      .split('')
      .filter((label) => list('files').includes(sha256Hex(label)))
      .join('')
  return { cache, directory, limit, counters, get, list, has }
}

t(
  'a cache key is the checksum alone only for files fetched from public servers without credentials',
  () => {
    const file = { url: 'https://a.test/x', size_bytes: 1, sha256: sha256Hex('x') }
    const name = (more: object, ownerKey = 'ann') =>
      sourceCacheName(
        { ...file, ...more },
        { ownerKey, nonce: '1', from: ['public', 'https://inner.test'] },
      )
    assert.equal(name({ url: 'https://mirror.test/y' }, 'bob'), name({}))
    const names = [
      name({}),
      name({ secret: 's' }),
      name({ secret: 's' }, 'bob'),
      name({ url: 'https://inner.test/x' }),
      name({ url: 'http://a.test/x' }),
      ...[{}, { etag: '"2"' }, { offset: 0 }, { url: 'https://a.test/y' }].map((more) =>
        name({ sha256: undefined, etag: '"1"', ...more }),
      ),
    ]
    assert.equal(new Set(names).size, names.length)
  },
)

t(
  '[STAGE-12] a directory is unpacked again if a cleaner has removed some of its files',
  async (ctx) => {
    const { get, directory, list } = await open(ctx, undefined, { bytes: 1e6 })
    const fill = async (path: string) => {
      fs.mkdirSync(path)
      execFileSync('touch', ['-d', '90 days ago', join(path, 'old')])
    }
    const afterCleaning = (days: number) => {
      execFileSync('find', [directory, '-type', 'f', '-mtime', `+${days}`, '-delete'])
      return get('layer', { fill, sizeBytes: 1e5 })
    }
    await get('layer', { fill, sizeBytes: 1e5 })
    assert.equal((await afterCleaning(100)).isHit, true)
    const { isHit, path } = await afterCleaning(30)
    assert.equal([isHit, fs.existsSync(join(path, 'old')), list('images').length], [false, true, 1])
  },
)

t('[DATA-14] a file whose content may depend on a secret is cached only for its own job', () => {
  const url = 'https://a.test/get'
  const name = (more: object, nonce: string) =>
    sourceCacheName(
      { url, size_bytes: 1, etag: '"1"', secret: 'secret-0', ...more },
      { ownerKey: 'ann', nonce, from: [] },
    )
  const [a, b] = ['a', 'b'].map((digit) => ({ url: withVariant(url, digit.repeat(32)) }))
  const others = [{}, { secret: 'secret-1' }, a!, b!].map((more) => name(more, '1'))
  assert.equal(new Set([name({}, '2'), ...others]).size, 5)
  assert.equal(name({ ...a, secret: 'secret-7' }, '2'), name(a!, '1'))
  assert.equal(name({ secret: 's3-secret-1' }, '2'), name({ secret: 's3-secret-0' }, '1'))
})

t(
  'an entry is downloaded once and stored read-only, and is downloaded again if the cache is deleted',
  async (ctx) => {
    const { get, counters, directory, list } = await open(ctx)
    assert.equal(fs.existsSync(directory), false)
    const { path, isHit } = await get('a')
    assert.equal([isHit, (await get('a')).isHit], [false, true])
    const modes = [path, dirname(path), directory].map((one) => fs.statSync(one).mode & 0o777)
    assert.equal(modes, [0o444, 0o700, 0o711])
    assert.equal(counters.all(), { cache_misses: 1, cache_hits: 1, cache_hit_bytes: 100 })
    assert.equal(list('partial'), [])
    fs.rmSync(directory, { recursive: true })
    assert.equal((await get('a', { owner: 'one' })).isHit, false)
  },
)

t('the least recently used entry that is not in use is evicted', async (ctx) => {
  const { cache, get, has, limit } = await open(ctx)
  await get('a', { owner: 'one' })
  await get('b')
  const usedEpochMs = Date.now()
  for (const label of 'cbd') await get(label)
  assert.equal(has('abcd'), 'abd')
  assert.ok(cache.keptSinceEpochMs() >= usedEpochMs)
  const error = await assert.rejects(get('e', { sizeBytes: 201 }), /only 200 ?B/)
  assert.equal([(error as DataError).code, has('abd')], ['cache_full', 'abd'])
  limit.bytes = 50
  await cache.trim()
  assert.equal(cache.usage(), { bytes: 100, bytesInUse: 100, bytesMax: 50 })
  await cache.release('one')
  assert.equal(has('abcd'), '')
})

t(
  "entries' in-use references, the LRU order and the eviction timestamp survive a daemon restart",
  async (ctx) => {
    const first = await open(ctx)
    await first.get('a', { owner: 'one' })
    for (const label of 'xbc') await first.get(label)
    await first.cache.close()
    fs.utimesSync(join(first.directory, 'files', sha256Hex('c')), 1, 1)
    const { cache, get, has } = await open(ctx, first.directory)
    assert.equal(
      [cache.owners(), cache.keptSinceEpochMs()],
      [['one'], first.cache.keptSinceEpochMs()],
    )
    await get('d')
    assert.equal(has('abcd'), 'abd')
    await get('e', { sizeBytes: 200 })
    assert.equal(has('abde'), 'ae')
  },
)

t(
  'concurrent callers share one download, which continues if the first caller cancels',
  async (ctx) => {
    const { get, counters } = await open(ctx)
    const [leader, proceed] = [new AbortController(), Promise.withResolvers<void>()]
    const fill: CacheRequest['fill'] = async (path, signal, onBytes) => {
      await proceed.promise
      signal.throwIfAborted()
      onBytes(7)
      fs.writeFileSync(path, 'shared')
    }
    const progress: number[] = []
    const first = get('a', { fill, signal: leader.signal })
    const second = get('a', { onBytes: (bytes) => progress.push(bytes) })
    leader.abort(new Error('cancelled'))
    await assert.rejects(first, /cancelled/)
    proceed.resolve()
    assert.equal(fs.readFileSync((await second).path, 'utf8'), 'shared')
    assert.equal([progress, counters.all()], [[7], { cache_misses: 1 }])
  },
)

t('a failed download fails only the callers that use the same source', async (ctx) => {
  const { get } = await open(ctx)
  const fill = () => Promise.reject(new DataError('gone', '404'))
  const requests = [{ fill, fillKey: 'bad' }, { fillKey: 'bad' }, { fillKey: 'good' }]
  const results = await Promise.allSettled(requests.map((more) => get('a', more)))
  assert.equal(
    results.map(({ status }) => status),
    ['rejected', 'rejected', 'fulfilled'],
  )
})

t('a partial download is kept for a day, or until its space is needed', async (ctx) => {
  const first = await open(ctx)
  const fill: CacheRequest['fill'] = async (path) => {
    fs.writeFileSync(path, 'half')
    throw new DataError('unavailable', 'cut')
  }
  for (const label of 'abc') await assert.rejects(first.get(label, { fill }), /cut/)
  await first.cache.close()
  fs.utimesSync(join(first.directory, 'partial', sha256Hex('c')), 1, 1)
  const { cache, get, list, limit } = await open(ctx, first.directory, { bytes: 2 ** 20 })
  await cache.trim()
  const { path } = await get('a', { fill: async (one) => fs.appendFileSync(one, ' and half') })
  assert.equal(fs.readFileSync(path, 'utf8'), 'half and half')
  assert.equal(list('partial'), [sha256Hex('b')])
  limit.bytes = 300
  await get('d')
  assert.equal([list('partial').length, list('files').length], [0, 2])
})

t(
  '[FAILOVER-11] after a failover, complete entries are kept and partial downloads are discarded',
  async (ctx) => {
    ctx.after(() => setGeneration(undefined))
    setGeneration(1)
    const first = await open(ctx)
    await first.get('a')
    let oldPath = ''
    const fill: CacheRequest['fill'] = async (path) => {
      fs.writeFileSync((oldPath = path), 'half')
      throw new DataError('unavailable', 'cut')
    }
    await assert.rejects(first.get('b', { fill }), /cut/)
    await first.cache.close()
    setGeneration(2)
    const { get, list } = await open(ctx, first.directory)
    assert.equal(list('partial'), [])
    await get('a', { fill: () => assert.fail('the entry is cached') })
    const { path } = await get('b', {
      async fill(one) {
        assert.ok(one !== oldPath)
        fs.appendFileSync(one, 'whole')
      },
    })
    assert.equal(fs.readFileSync(path, 'utf8'), 'whole')
  },
)

const fillImage: CacheRequest['fill'] = async (path) => {
  fs.mkdirSync(join(path, 'usr'), { recursive: true })
  fs.writeFileSync(join(path, 'usr/program'), Buffer.alloc(50_000))
  fs.writeFileSync(`${path}.scratch`, 'x')
  fs.symlinkSync('../../../kept-since', join(path, 'link'))
  fs.chmodSync(join(path, 'usr'), 0o555)
}

t(
  'a cached directory has an unguessable name, is accounted at its actual size, and can be evicted',
  async (ctx) => {
    const first = await open(ctx, undefined, { bytes: 2 ** 20 })
    await assert.rejects(first.get('i', { fill: fillImage }), /exceeds/)
    const { path } = await first.get('i', { fill: fillImage, sizeBytes: 2 ** 20 })
    assert.match(basename(path), /\.[0-9a-f]{32}$/)
    assert.equal(fs.statSync(dirname(path)).mode & 0o777, 0o711)
    await syncImages(first.directory, ctx.signal)
    const { cache, get, list, limit } = await open(ctx, first.directory, first.limit)
    assert.equal(await get('i'), { path, isHit: true })
    assert.ok(cache.usage().bytes > 50_000 && cache.usage().bytes < 70_000)
    limit.bytes = 1
    await cache.trim()
    assert.equal(['images', 'trash', 'partial', 'unsynced'].flatMap(list), [])
    assert.ok(list('').includes('kept-since'))
  },
)

t('a directory that was not synced before a reboot is discarded', async (ctx) => {
  const first = await open(ctx, undefined, { bytes: 2 ** 20 })
  const { path } = await first.get('i', { fill: fillImage, sizeBytes: 2 ** 20 })
  fs.writeFileSync(join(first.directory, 'unsynced', basename(path)), 'earlier-boot')
  const { cache, list } = await open(ctx, first.directory)
  assert.equal(cache.usage().bytes, 0)
  await eventually(() => [...list('images'), ...list('trash')].length === 0)
})

t('a directory tree that exceeds the maximum path length is rejected and removed', async (ctx) => {
  const { get, list } = await open(ctx)
  const fill = async (path: string) =>
    void execFileSync('mkdir', ['-p', `${path}${`/${'d'.repeat(200)}`.repeat(50)}`])
  await assert.rejects(get('i', { fill }), /too long/)
  assert.equal(list('partial'), [])
})

t('a file copied into the cache is rejected if its size or SHA-256 is wrong', async (ctx) => {
  const { cache } = await open(ctx)
  const adopt = (content: string) =>
    adoptFile(cache, {
      name: sha256Hex('a'),
      sizeBytes: 4,
      sha256: sha256Hex('good'),
      open: () => Readable.from([Buffer.from(content)]),
      signal: ctx.signal,
    })
  await assert.rejects(adopt('evil'), /has the SHA-256/)
  await assert.rejects(adopt('longer'), /grew/)
  assert.equal(fs.readFileSync((await adopt('good')).path, 'utf8'), 'good')
})

t('a download is aborted when free disk space falls to the reserved minimum', async (ctx) => {
  const disk = ctx.tmp()
  try {
    execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=68m', 'tmpfs', disk], { stdio: 'ignore' })
  } catch {
    ctx.skip('needs root to mount a file system')
  }
  ctx.after(() => execFileSync('umount', ['--lazy', disk]))
  const { get, list } = await open(ctx, join(disk, 'cache'), { bytes: 2 ** 30 })
  const fill: CacheRequest['fill'] = async (path, signal) => {
    fs.writeFileSync(path, Buffer.alloc(5 * 2 ** 20))
    await eventually(() => signal.aborted)
    signal.throwIfAborted()
  }
  await assert.rejects(get('a', { sizeBytes: 2 ** 29, fill }), /disk of the data cache is full/)
  await get('b')
  assert.equal(list('files'), [sha256Hex('b')])
})

t("[SPACE-6] one user's tranches leave a part of the cache to others", async (ctx) => {
  const first = await open(ctx)
  await first.get('a', { owner: 'ada 1' })
  await first.get('b', { owner: 'ada 2' })
  await first.cache.close()
  const { get, cache, has } = await open(ctx, first.directory)
  await assert.rejects(get('c', { owner: 'ada 3' }), /fill their share/)
  await get('a', { owner: 'ada 3' })
  await get('d', { owner: 'bob 1' })
  for (const owner of ['ada 2', 'bob 1']) await cache.release(owner, { discard: true })
  await get('c', { owner: 'ada 3' })
  assert.equal(has('abcd'), 'ac')
})

t('[STAGE-13] a short-lived file is deleted an hour after its last use', async (ctx) => {
  const first = await open(ctx)
  const [idle, used] = ['a', 'b'].map((label) => shortLivedName(sha256Hex(label))) as [
    string,
    string,
  ]
  const entries = [
    await first.get('a', { name: idle }),
    await first.get('b', { name: used, owner: 'tranche' }),
    await first.get('c'),
  ]
  await first.cache.trim()
  assert.equal(first.list('files').length, 3)
  await first.cache.close()
  const earlier = new Date(Date.now() - 3_660_000)
  for (const { path } of entries) fs.utimesSync(path, earlier, earlier)
  const { cache, list } = await open(ctx, first.directory)
  await cache.trim()
  assert.equal(list('files').toSorted(), [used, sha256Hex('c')].toSorted())
})
