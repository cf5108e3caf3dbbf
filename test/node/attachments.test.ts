// Tests attachments between two chunk stores: which trees need no fetch, the sender's window, and
// how a receiver handles unrequested data.

import { join } from 'node:path'
import { attachmentBytesMax, encodeAttachment } from '../../node/attachments/format.ts'
import { openInbox } from '../../node/attachments/inbox.ts'
import { openOutbox } from '../../node/attachments/outbox.ts'
import { storeTree } from '../../node/staging/stored-tree.ts'
import { fetchTree } from '../../node/staging/transfer.ts'
import { openCounters } from '../../node/system/counters.ts'
import { sha256Hex } from '../../protocol/base/crypto.ts'
import type { ContractId, Hash, SiteName } from '../../protocol/base/ids.ts'
import type { Tables } from '../../protocol/base/tables.ts'
import { unstartedTask } from '../../protocol/rules/jobs/run.ts'
import { assert, eventually, suite, type Context } from '../harness.ts'
import { randomBytes } from '../seed.ts'
import { openSite, plant, tranche, wireTo } from './staging/sites.ts'

const t = suite('files attached to site messages')
const [sender, receiver] = ['a.example' as SiteName, 'b.example' as SiteName]
const owner = 'result-job'

async function openPair(ctx: Context, { accepts = true, spoolBytes = 2 ** 30 } = {}) {
  const [from, to] = [await openSite(ctx), await openSite(ctx, { bytesMax: spoolBytes })]
  const counters = openCounters()
  const inbox = openInbox(to.store, counters)
  const hostTranche = { phase: 'running', ackedRevision: 0 }
  const document = { inputs: '' }
  const tables = new Map<string, Map<string, unknown>>([
    ['hostTranches', new Map([[tranche, hostTranche]])],
    ['homeTranches', new Map([[tranche, { job: 'job', state: { kind: 'awarded' } }]])],
    ['jobNotes', new Map([['job', { document }]])],
  ]) as Tables
  /** The kinds of frames on the link, in order. */
  const frames: string[] = []
  const outbox = openOutbox({
    tables,
    store: from.store,
    counters,
    network: {
      acceptsAttachments: () => accepts,
      send: () => (frames.push('message'), 'queued'),
      attach: (_, body) => (frames.push('attachment'), inbox.receive(sender, body)),
    },
  })
  const treeOf = async (content: Uint8Array | string): Promise<Hash> => {
    const folder = ctx.tmp()
    plant(folder, { file: content })
    const files = [await from.store.addFile(join(folder, 'file'), 'file')]
    return storeTree(from.store, { files, directories: [] }, 'out')
  }
  const report = async (revision: number, trees: readonly Hash[]): Promise<void> => {
    for (const tree of trees) await outbox.prepare(receiver, tree)
    const ended = { ...unstartedTask, state: 'ended' } as const
    const tasks = trees.map((tree, task) => ({ ...ended, task, tree }))
    const reports = [{ tranche, revision, phase: 'running' as const, tasks, drops: 1 as const }]
    outbox.send(receiver, { kind: 'reports', reports })
  }
  /** Receives a tree as a site does, and returns the number of chunks that it had to fetch. */
  const take = async (treeHash: Hash): Promise<number> => {
    if (await inbox.store(sender, { treeHash, owner })) return 0
    const source = wireTo(from.store)
    await fetchTree({ source, scope: 'out', treeHash, store: to.store, owner, signal: ctx.signal })
    return source.asked.length
  }
  return { to, inbox, outbox, counters, frames, hostTranche, document, treeOf, report, take }
}

t(
  '[ATTACH-2] the results of several tasks are sent once, in one attachment ahead of the task report',
  async (ctx) => {
    const { to, frames, treeOf, report, take } = await openPair(ctx)
    const trees = await Promise.all(['a', 'b', 'a', 'c'].map(treeOf))
    await report(1, trees)
    await report(2, trees)
    assert.equal(frames, ['attachment', 'message', 'message'])
    assert.equal(await Promise.all(trees.map(take)), [0, 0, 0, 0])
    assert.equal(String(await to.store.read(sha256Hex('b'))), 'b')
    assert.equal([to.store.usage().chunks, await to.store.owners()], [9, [owner]])
  },
)

t(
  '[ATTACH-2] an award of a job with large inputs attaches only their manifest, not the files',
  async (ctx) => {
    const { outbox, frames, document, treeOf, take } = await openPair(ctx)
    const tree = (document.inputs = await treeOf(randomBytes(64 * 1024)))
    outbox.send(receiver, {
      kind: 'documents',
      contract: '0123456789abcdef' as ContractId,
      tranche,
      job: 'note',
      restarts: 0,
      document: { salt: '0'.repeat(32), tasks: '0' },
    })
    await eventually(() => frames.length === 2)
    assert.equal(frames, ['message', 'attachment'])
    assert.equal(await take(tree), 1)
  },
)

t(
  '[ATTACH-2] results are not attached while too many attached bytes are unacknowledged',
  async (ctx) => {
    const { counters, hostTranche, treeOf, report, take } = await openPair(ctx)
    const trees = await Promise.all([1, 2, 3, 4].map(() => treeOf(randomBytes(50_000))))
    await report(1, trees.slice(0, 2))
    await report(2, trees.slice(2, 3))
    hostTranche.ackedRevision = 2
    await report(3, trees.slice(3))
    assert.equal(await Promise.all(trees.map(take)), [0, 0, 3, 0])
    assert.equal(counters.all()['attachmentsDeferred'], 1)
  },
)

t('[ATTACH-1] a site that does not accept attachments gets none', async (ctx) => {
  const { frames, treeOf, report } = await openPair(ctx, { accepts: false })
  await report(1, [await treeOf('a')])
  assert.equal(frames, ['message'])
})

t(
  '[ATTACH-3] attached files are stored only if requested from that peer and within the size limits',
  async (ctx) => {
    const { to, inbox, counters, treeOf, report } = await openPair(ctx, { spoolBytes: 1_000 })
    const [small, large] = [await treeOf('abc'), await treeOf(randomBytes(2_000))]
    await report(1, [small, large])
    const oversize = encodeAttachment([new Uint8Array(attachmentBytesMax)])
    const malformed = [[0], [0, 0, 0, 0], [0, 0, 0, 2, 1], oversize]
    for (const body of malformed) inbox.receive(sender, Uint8Array.from(body))
    assert.equal(counters.all()['attachmentsMalformed'], malformed.length)
    assert.equal(await inbox.store('c.example', { treeHash: small, owner }), false)
    assert.equal(await inbox.store(sender, { treeHash: small, owner, bytesMax: 2 }), false)
    assert.equal(await inbox.store(sender, { treeHash: sha256Hex('abc'), owner }), false)
    assert.equal(to.store.usage().chunks, 0)
    assert.equal(await inbox.store(sender, { treeHash: small, owner }), true)
    assert.equal(to.store.usage().chunks, 3)
    await assert.rejects(inbox.store(sender, { treeHash: large, owner }), /spool/)
  },
)

t('[ATTACH-3] the buffer of received attachments is bounded per peer and in total', async (ctx) => {
  const inbox = openInbox((await openSite(ctx)).store, openCounters())
  const fill = (peer: string): Hash[] =>
    Array.from({ length: 12 }, (_, index) => {
      const chunk = new Uint8Array(100_000).fill(index)
      inbox.receive(peer, encodeAttachment([chunk]))
      return sha256Hex(chunk)
    })
  const hashes = fill('first')
  assert.equal(
    hashes.filter((hash) => inbox.has('first', hash)),
    hashes.slice(2),
  )
  for (let peer = 0; peer < 16; peer++) fill(`peer${peer}`)
  assert.equal([inbox.has('first', hashes[11]!), inbox.has('peer0', hashes[11]!)], [false, true])
})
