// Who needs which chunks, for owners of thousands of them.

import { mkdirSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { openChunkOwners } from '../../../node/staging/chunk-owners.ts'
import { sha256Hex } from '../../../protocol/base/crypto.ts'
import type { Hash } from '../../../protocol/base/ids.ts'
import { assert, suite, type Context } from '../../harness.ts'

const t = suite('staging/chunk-owners')

const hashOf = (index: number): Hash => sha256Hex(String(index))
const hashes = (from: number, to: number): Hash[] =>
  Array.from({ length: to - from }, (_, index) => hashOf(from + index))

function placeIn(ctx: Context): { directory: string; partial: string } {
  const root = ctx.tmp()
  const place = { directory: join(root, 'owners'), partial: join(root, 'partial') }
  for (const path of Object.values(place)) mkdirSync(path)
  return place
}

t('what thousands of tasks leave is kept in a few files of bounded size', async (ctx) => {
  const place = placeIn(ctx)
  const owners = openChunkOwners(place)
  for (let at = 0; at < 2_500; at += 50) {
    await Promise.all(hashes(at, at + 50).map((hash) => owners.retain('one', [hash, hashOf(0)])))
  }
  assert.ok(readdirSync(place.directory).length <= 4)
  for (const name of readdirSync(place.directory)) {
    assert.ok(readFileSync(join(place.directory, name)).length < 80_000, name)
  }
  assert.equal(await owners.list(), ['one'])
  const again = openChunkOwners(place)
  assert.equal(await again.readAll(), new Set(hashes(0, 2_500)))
  await again.retain('one', [hashOf(9_999)])
  assert.equal((await again.readAll()).size, 2_501)
  await again.release('one')
  assert.equal(readdirSync(place.directory), [])
})

t('who retains after a release has what it retained', async (ctx) => {
  const owners = openChunkOwners(placeIn(ctx))
  const before = owners.retain('one', hashes(0, 3))
  const release = owners.release('one')
  const after = owners.retain('one', hashes(3, 5))
  await Promise.all([before, release, after])
  assert.equal(await owners.readAll(), new Set(hashes(3, 5)))
})

t('of several files only what is asked for stays', async (ctx) => {
  const place = placeIn(ctx)
  const owners = openChunkOwners(place)
  for (let at = 0; at < 2_200; at += 1_100) await owners.retain('one', hashes(at, at + 1_100))
  assert.equal(readdirSync(place.directory).length, 2)
  const kept = new Set([hashOf(7), hashOf(2_000)])
  await owners.narrow('one', new Set([...kept, hashOf(9_999)]))
  assert.equal([readdirSync(place.directory), await owners.readAll()], [['one'], kept])
  await owners.retain('one', [hashOf(1)])
  assert.equal(await owners.readAll(), new Set([...kept, hashOf(1)]))
  await owners.narrow('one', new Set())
  assert.equal(readdirSync(place.directory), [])
})
