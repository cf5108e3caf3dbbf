// Tests that a key can use only the chunks that it uploaded, and the limit on unused chunks.

import { openUploads, type Uploader } from '../../../node/api/uploads.ts'
import { graceMsDefault } from '../../../node/staging/chunk-store.ts'
import { holdersMax } from '../../../node/staging/spool/chunk-holders.ts'
import { sha256Hex } from '../../../protocol/base/crypto.ts'
import type { Hash } from '../../../protocol/base/ids.ts'
import { applyWrites, type Tables } from '../../../protocol/base/tables.ts'
import { manifestOf, packTree } from '../../../protocol/rules/jobs/manifest.ts'
import { assert, suite, type Context } from '../../harness.ts'
import { openSpool } from '../staging/sites.ts'

const t = suite('input uploads to the spool')
const ada = { user: 'ada', key: 'a1' }
const adaLaptop = { user: 'ada', key: 'a2' }
const eve = { user: 'eve', key: 'e1' }
const spoolBytes = 100_000

async function open(ctx: Context, bytesMax = spoolBytes) {
  const chunks = await openSpool(ctx, { bytesMax })
  const time = { ms: 0 }
  const keys = new Map([ada, adaLaptop, eve].map(({ user, key }) => [key, { user, state: 'good' }]))
  const tables = new Map<string, unknown>([['keys', keys]]) as Tables
  const addJob = (document: object): void =>
    applyWrites(tables, [{ table: 'jobNotes', key: 'job', value: { document } }], new Set())
  const uploads = openUploads({ tables, chunks, now: () => time.ms })
  const put = async (viewer: Uploader, bytes: Uint8Array): Promise<Hash> => {
    await uploads.put(viewer, sha256Hex(bytes), bytes)
    return sha256Hex(bytes)
  }
  /** Uploads a tree with one file, but not the file. */
  const putTree = async (viewer: Uploader, file: Uint8Array, path = 'f'): Promise<Hash> => {
    const entry = { path, sizeBytes: file.length, chunks: [sha256Hex(file)] }
    const manifest = manifestOf({ files: [{ ...entry, executable: 0 }], directories: [] })
    const packed = assert.accepted(packTree(assert.accepted(manifest)))
    for (const { bytes } of packed.chunks) await put(viewer, bytes)
    return packed.treeHash
  }
  return { uploads, time, addJob, put, putTree }
}

t('[GATE-3] knowing a hash gives no access to data that another key uploaded', async (ctx) => {
  const { uploads, put, putTree } = await open(ctx)
  const file = Buffer.from('private')
  const [hash, tree] = [await put(ada, file), await putTree(ada, file)]
  assert.equal(await uploads.missing(ada, [hash, tree]), [])
  assert.equal(await uploads.missing(undefined, [hash, tree]), [])
  assert.equal(await uploads.missing(eve, [hash, tree]), [hash, tree])
  assert.equal(await uploads.checkInputs(ada, tree), undefined)

  const absent = await uploads.checkInputs(eve, sha256Hex('absent'))
  assert.equal(absent?.refusal.reason, 'conflict')
  assert.equal(await uploads.checkInputs(eve, tree), absent)
  assert.equal(await uploads.checkInputs(eve, hash), absent, 'the chunk is not parsed')
  await assert.rejects(uploads.put(eve, hash, Buffer.from('a guess')), /do not match/)
  assert.equal(await uploads.checkInputs(eve, await putTree(eve, file)), absent)

  assert.equal(await uploads.checkInputs(adaLaptop, tree), undefined)

  await put(eve, file)
  assert.equal(await uploads.checkInputs(eve, tree), undefined)
})

t(
  "[GATE-3] a user's uploads that no job uses may fill at most a share of the spool",
  async (ctx) => {
    const { uploads, time, put, putTree } = await open(ctx, 11_111)
    const chunk = (fill: number) => Buffer.alloc(4_000, fill)
    const parallel = await Promise.allSettled([1, 2, 3].map((fill) => put(ada, chunk(fill))))
    assert.equal(
      parallel.map(({ status }) => status),
      ['fulfilled', 'fulfilled', 'rejected'],
    )
    await put(ada, chunk(1))
    assert.equal(uploads.bytesFree(adaLaptop), 2_000)
    await assert.rejects(put(adaLaptop, chunk(3)), /a share of the free spool/)
    assert.equal(await uploads.missing(undefined, [sha256Hex(chunk(3))]), [sha256Hex(chunk(3))])
    assert.equal(uploads.bytesFree(eve), 2_800)

    await uploads.noteUsed(ada, await putTree(ada, chunk(1)))
    assert.equal(uploads.bytesFree(ada), 6_000)

    // A lookup keeps a chunk in the store, so it must also keep it in the count.
    time.ms += graceMsDefault / 2
    await uploads.missing(ada, [sha256Hex(chunk(2))])
    time.ms += graceMsDefault / 2
    assert.equal([uploads.bytesFree(ada), uploads.bytesFree(eve)], [6_000, 6_400])
    time.ms += graceMsDefault / 2
    assert.equal(uploads.bytesFree(ada), 10_000)
  },
)

t(
  'the free upload space reported to a caller excludes the spool space that jobs use',
  async (ctx) => {
    const chunks = await openSpool(ctx, { bytesMax: spoolBytes })
    const uploads = openUploads({ tables: new Map() as Tables, chunks })
    const bytes = Buffer.alloc(95_000)
    await uploads.put(undefined, sha256Hex(bytes), bytes)
    assert.equal([uploads.bytesFree(undefined), uploads.bytesFree(ada)], [spoolBytes, 90_000])
    await chunks.retain('job', [sha256Hex(bytes)])
    assert.equal([uploads.bytesFree(undefined), uploads.bytesFree(ada)], [5_000, 4_500])
  },
)

t("[EXPORT-6] a login can use the site's archive without uploading it", async (ctx) => {
  const { uploads, putTree } = await open(ctx)
  const archive = Buffer.alloc(spoolBytes / 2)
  await uploads.put(undefined, sha256Hex(archive), archive)
  const tree = await putTree(ada, archive)
  const free = uploads.bytesFree(ada)
  await uploads.grant(ada, [sha256Hex(archive)])
  assert.equal([await uploads.checkInputs(ada, tree), uploads.bytesFree(ada)], [undefined, free])
  assert.equal((await uploads.missing(eve, [sha256Hex(archive)])).length, 1)
})

t(
  '[GATE-3] unsigned uploads belong to all callers of the socket, and to no others',
  async (ctx) => {
    const { uploads, put, putTree } = await open(ctx)
    const [unsigned, file] = [{ key: '' }, Buffer.from('of an unsigned request')]
    const [hash, tree] = [await put(unsigned, file), await putTree(unsigned, file)]
    assert.equal(await uploads.checkInputs({ key: ada.key }, tree), undefined)
    assert.equal(await uploads.missing(eve, [hash]), [hash])
  },
)

t("[GATE-3] the inputs of a user's job stay usable if no holder is recorded", async (ctx) => {
  const { uploads, addJob, put, putTree } = await open(ctx)
  const file = Buffer.from('popular')
  const [hash, tree] = [await put(ada, file), await putTree(ada, file)]
  for (let n = 0; n < holdersMax; n++) await put({ key: `k${n}` }, file)
  assert.equal(await uploads.missing(ada, [hash]), [hash])
  addJob({ key: ada.key, inputs: tree })
  const [own, foreign] = [await putTree(ada, file, 'new'), await putTree(eve, file, 'new')]
  assert.equal((await uploads.checkInputs(eve, foreign, 'job'))?.refusal.reason, 'conflict')
  assert.equal(await uploads.checkInputs(ada, own, 'job'), undefined)
})
