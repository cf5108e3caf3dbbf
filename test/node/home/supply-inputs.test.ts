// Tests which hosts get offered files, and the home's record of them, with the state machines of
// three sites and the chunk store of the home.

import { readSmallTree } from '../../../node/attachments/small-tree.ts'
import { inputsOwner, releaseInputs, type HomeParts } from '../../../node/home/home-work.ts'
import type { LoopEvent } from '../../../node/loop/loop.ts'
import { openWatchers } from '../../../node/loop/watchers.ts'
import { openServing, type ServingParts } from '../../../node/serving.ts'
import { chunksPerRequest, encodeRequest } from '../../../node/staging/frames.ts'
import { receivedFiles } from '../../../node/views/jobs/received-files.ts'
import { sha256Hex } from '../../../protocol/base/crypto.ts'
import { limits } from '../../../protocol/base/limits.ts'
import type { ObservedTask } from '../../../protocol/machine/model/events.ts'
import type { JobDocument } from '../../../protocol/rules/jobs/job.ts'
import { packTree } from '../../../protocol/rules/jobs/manifest.ts'
import { assert, suite, type Context } from '../../harness.ts'
import * as pair from '../../protocol/machine/pair.ts'
import { jobWith } from '../../sim/actors/users.ts'
import { openSpool } from '../staging/sites.ts'
import { checked, offered, storeEntries, withheld, type Entries } from './classed-trees.ts'

const t = suite('offered files at the home')
const entries: Entries = {
  'job.sh': ['<script>'],
  'a.txt': offered('<alpha>'),
  'b.txt': offered('<beta>'),
  'copy.sh': offered('<script>'),
  key: withheld('<key>'),
}
const contents = ['<script>', '<alpha>', '<beta>']

/** Queues a job at its full home, with siblings at the full hosts `b` and `c`. */
async function race(ctx: Context, files = entries, change: Partial<JobDocument> = checked) {
  let now = Date.now()
  const store = await openSpool(ctx, { graceMs: 1_000, now: () => now })
  const [world, ...sites] = pair.federation(3, [
    { finishedJobsResident: 0, keepResultsSeconds: 60 },
  ])
  const [home, b, c] = sites as [pair.Site, pair.Site, pair.Site]
  for (const site of sites) {
    const data = {
      cacheBytesMax: 0,
      images: 'none',
      recordsLookups: true,
      missingDatasets: [],
    } as const
    const capacity = pair.capacity({ coresFree: 0, gates: 'all', data })
    pair.dispatch(world, site, { kind: 'capacityObserved', capacity })
    pair.pass(world, 2_000)
    const notes = [pair.view(site).get('offers', site.name)!.note]
    for (const other of sites) pair.tell(world, site, other, { kind: 'offers', notes })
    pair.carry(world)
  }
  const inputs = await storeEntries(store, files)
  const times = { walltime_seconds: 600, start_within_seconds: 86_400 }
  const job = jobWith({ inputs, inputs_bytes: 100, policy: 'balanced', ...times, ...change })
  await storeEntries(store, files, inputsOwner(job.id))
  await store.release('test')
  pair.submitJob(world, home, job)
  const trancheAt = (site: pair.Site) => pair.hostTranches(site)[0]!
  for (const site of sites) {
    const tranche = trancheAt(site).id
    pair.dispatch(world, site, { kind: 'trancheStaged', tranche })
    pair.dispatch(world, site, { kind: 'trancheSubmitted', tranche, localId: '1' })
  }
  pair.carry(world)
  const contracts = new Map(sites.map((site) => [site, trancheAt(site).contract]))
  const watchers = openWatchers()
  const push = (event: LoopEvent): void => {
    for (const effect of pair.dispatch(world, home, event))
      if (effect.kind === 'answer') watchers.respond(effect.request, effect.answer)
  }
  const parts = { loop: { tables: home.tables, push }, store, watchers }
  const log = { handles: () => false }
  const serving = openServing({ ...parts, log, onServed() {} } as unknown as ServingParts)
  const see = (site: pair.Site, status: ObservedTask['status']): void => {
    const tasks = [{ tranche: trancheAt(site).id, task: 0, status }]
    pair.dispatch(world, site, { kind: 'tasksObserved', tasks })
    pair.carry(world)
  }
  const open = (site: pair.Site, wanted: readonly string[], tranche = '') => {
    const scope = `in/${contracts.get(site)}${tranche && `/${tranche}`}`
    const header = encodeRequest({ scope, hashes: wanted.map((one) => sha256Hex(one)) })
    return serving.fetch(site.name, header, ctx.signal)
  }
  return {
    world,
    home,
    b,
    c,
    store,
    job,
    open,
    see,
    trancheAt,
    contractOf: (site: pair.Site) => contracts.get(site)!,
    /** Returns the contents that the site gets. */
    async fetch(site: pair.Site, wanted = contents, tranche = '') {
      const text = Buffer.concat(await Array.fromAsync(open(site, wanted, tranche))).toString()
      return wanted.filter((one) => text.includes(one))
    },
    grantToB() {
      see(b, { kind: 'queued', isAtGate: true })
      const tranche = trancheAt(home).id
      const { n } = pair.view(home).get('hostOrders', tranche)!.open[0]!
      pair.dispatch(world, home, { kind: 'commandDone', tranche, n, words: '' })
      see(home, { kind: 'queued', held: true })
    },
    async received(isComplete = false) {
      const source = { tables: home.tables, chunks: store }
      return (await receivedFiles(source, job.id, isComplete)).received ?? []
    },
    async releaseInputs() {
      await releaseInputs(parts as unknown as HomeParts, job.id)
      now += 10_000
      await store.gc()
    },
  }
}

t(
  '[SUPPLY-6] only a sibling that was chosen gets offered files, until its task ends',
  async (ctx) => {
    const { world, b, c, see, fetch, grantToB } = await race(ctx)
    see(c, { kind: 'queued' })
    assert.equal([await fetch(b), await fetch(c)], [['<script>'], ['<script>']])
    see(b, { kind: 'queued', isAtGate: true })
    assert.equal(await fetch(b), ['<script>'], 'at its gate')
    grantToB()
    assert.equal([await fetch(b), await fetch(c)], [contents, ['<script>']], 'no start is reported')
    pair.runOpen(world, b)
    assert.equal(await fetch(b), ['<script>'])
  },
)

t(
  '[SUPPLY-6] the hosts of a job that is not checked get offered files as named ones',
  async (ctx) => {
    const { b, fetch, received } = await race(ctx, entries, {})
    assert.equal(await fetch(b), contents)
    const named = { files: 4, bytes: 29 }
    assert.equal((await received())[0], { site: b.name, named, offered: 0, offeredPaths: [] })
  },
)

t('[SUPPLY-6] no offered file is attached, even if its attributes do not fit', async (ctx) => {
  const store = await openSpool(ctx)
  const attached = async (files: Entries) => {
    const { chunks } = (await readSmallTree(store, await storeEntries(store, files)))!
    return contents.filter((one) => chunks.has(sha256Hex(one)))
  }
  assert.equal(await attached(entries), ['<script>'])
  const attributes = { modifiedEpochUs: 2 ** 52, changedEpochUs: 2 ** 52, withheldBytes: 2 ** 52 }
  const many = Array.from({ length: 700 }, (_, at) => [`f${at}`, ['', attributes]])
  assert.equal(await attached({ ...entries, ...Object.fromEntries(many) }), [])
})

t('[SUPPLY-6] a tree that lacks an entry for the classes of its files is refused', () => {
  const file = { executable: 0, sizeBytes: 0, chunks: [], withheldBytes: 1 } as const
  const directories = Array.from({ length: limits.filesPerManifest - 1 }, (_, at) => `d${at}`)
  const packed = packTree({ files: [{ ...file, path: 'key' }], directories })
  assert.equal(packed.ok || packed.refusal.reason, 'too_many')
})

t('[SUPPLY-7] the record precedes the bytes, and lasts as long as the job', async (ctx) => {
  const { world, home, b, c, job, open, fetch, grantToB, received, ...rest } = await race(ctx)
  const named = { files: 1, bytes: 8 }
  const expected = [
    { site: b.name, named, offered: 1, offeredPaths: ['b.txt'] },
    { site: c.name, named, offered: 0, offeredPaths: [] },
  ]
  await fetch(c)
  grantToB()
  await open(b, ['<script>', '<beta>'])[Symbol.asyncIterator]().next()
  assert.equal(await received(), expected)
  pair.runOpen(world, b)
  pair.takeAll(world, home)
  for (const site of [home, c]) {
    const ended = { how: 'cancelled', exitCode: -1, startedEpochMs: 1, endedEpochMs: 1 } as const
    if (rest.trancheAt(site)) rest.see(site, { kind: 'ended', ...ended })
  }
  await rest.releaseInputs()
  assert.equal(await rest.store.has(sha256Hex('<beta>')), false)
  pair.pass(world, 20_000)
  assert.ok(pair.view(home).get('archivedJobs', job.id), 'the job is archived')
  const complete = expected.map((row) => ({ ...row, named: { ...named, paths: ['job.sh'] } }))
  assert.equal([home.tables.get('suppliedFiles')?.size, await received(true)], [0, complete])
  pair.pass(world, 60_000)
  const left =
    pair.view(home).get('jobs', job.id) ?? pair.view(home).get('suppliedFiles', rest.contractOf(b))
  assert.equal(left, undefined)
})

t('[SUPPLY-7] a checkpoint that calls an offered file named does not hide it', async (ctx) => {
  const { home, c, store, fetch, received, trancheAt } = await race(ctx)
  const tree = await storeEntries(store, { renamed: ['<alpha>'], 'b.txt': offered('<beta>') })
  const tranche = pair.view(home).get('homeTranches', trancheAt(c).id)!
  const value = { ...tranche, restarts: 1, inputs: { tree, bytes: 100 } }
  pair.commit(home, [{ table: 'homeTranches', key: tranche.id, value }])
  assert.equal(await fetch(c, contents, tranche.id), ['<alpha>'])
  assert.equal((await received())[1]!.offeredPaths, ['a.txt'])
})

t('[SUPPLY-7] 10,000 files take one small record, and only the first are listed', async (ctx) => {
  const paths = Array.from({ length: 10_000 }, (_, at) => `in/${String(at).padStart(5, '0')}`)
  const files = Object.fromEntries(paths.map((path) => [path, offered(`<${path}>`)]))
  const { home, b, open, grantToB, received } = await race(ctx, files)
  grantToB()
  const fetched = paths.filter((_, at) => at % 100 !== 3)
  for (let at = 0; at < fetched.length; at += chunksPerRequest) {
    const batch = fetched.slice(at, at + chunksPerRequest).map((path) => `<${path}>`)
    await Array.fromAsync(open(b, batch))
  }
  assert.ok(JSON.stringify([...home.tables.get('suppliedFiles')!]).length < 2_000)
  const [brief] = await received()
  assert.equal([brief!.offered, brief!.offeredPaths], [9_900, fetched.slice(0, 10)])
  assert.equal((await received(true))[0]!.offeredPaths, fetched)
})
