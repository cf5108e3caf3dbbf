// Tests which downloads let the results of a job expire.

import { confirmDelivery, Delivery, ownDelivery } from '../../../node/api/delivery.ts'
import type { Services } from '../../../node/api/services.ts'
import type { Caller } from '../../../node/http/caller.ts'
import { firstBytes } from '../../../node/http/range.ts'
import { storeTree } from '../../../node/staging/stored-tree.ts'
import { resultNamed } from '../../../node/views/jobs/job-results.ts'
import { resultDownload, resultsTar } from '../../../node/views/jobs/result-downloads.ts'
import { sha256Hex } from '../../../protocol/base/crypto.ts'
import type { Tables } from '../../../protocol/base/tables.ts'
import type { Job } from '../../../protocol/machine/model/home-records.ts'
import { assert, suite, type Context } from '../../harness.ts'
import { openSite } from '../staging/sites.ts'

const t = suite('the delivery of results')

/** An array of two tasks, each with an empty stderr and a stdout of four bytes. */
async function scene(ctx: Context, links: readonly { path: string; target: string }[] = []) {
  const { store } = await openSite(ctx)
  const bytes = Buffer.from('text')
  await store.put(sha256Hex(bytes), bytes)
  const files = [
    { path: 'stderr', executable: 0, sizeBytes: 0, chunks: [] },
    { path: 'stdout', executable: 0, sizeBytes: 4, chunks: [sha256Hex(bytes)] },
  ] as const
  const tree = await storeTree(store, { files, directories: [], links }, 'result-x-0')
  const id = 'ab'.repeat(6)
  const tasks = [0, 1].map(
    (task) => [`${id}/00000000${task}`, { task, state: 'done', report: { tree } }] as const,
  )
  const tables = new Map<string, Map<string, unknown>>([
    ['jobNotes', new Map([[id, { document: { outputs: ['**'], array: 1, tasks: '0-1' } }]])],
    ['homeTasks', new Map(tasks)],
  ]) as Tables
  const job = { id, submittedEpochMs: 0 } as unknown as Job
  const events: unknown[] = []
  const delivery = new Delivery({ tables, chunks: store, loop: events as never }, job)
  const isDeliveredBy = async (pieces: AsyncIterable<unknown>): Promise<boolean> => {
    await Array.fromAsync(pieces)
    return events.length > 0
  }
  const file = async (path: string) => {
    const found = await resultNamed(tables, store, job, path)
    return delivery.counted({ path }, await resultDownload(store, found!)).bytes
  }
  const archive = delivery.counted('archive', await resultsTar(tables, store, job))
  return { delivery, isDeliveredBy, file, archive }
}

t('[ARCHIVE-6] single downloads count once each file is sent to its end', async (ctx) => {
  const { isDeliveredBy, file } = await scene(ctx)
  assert.equal(await isDeliveredBy(await file('1/stdout')), false)
  assert.equal(await isDeliveredBy(await file('1/stdout')), false)
  assert.equal(await isDeliveredBy(firstBytes(await file('0/stdout'), 3)), false)
  assert.equal(await isDeliveredBy(await file('0/stdout')), true)
})

t('[ARCHIVE-6] a log counts as its file', async (ctx) => {
  const { delivery, isDeliveredBy } = await scene(ctx)
  const log = (task: number, signal = new AbortController().signal) =>
    delivery.countedLog({ task, stream: 'stdout' }, (async function* () {})(), signal)
  assert.equal(await isDeliveredBy(log(0)), false)
  assert.equal(await isDeliveredBy(log(1, AbortSignal.abort())), false)
  assert.equal(await isDeliveredBy(log(1)), true)
})

t('[ARCHIVE-6] an archive counts if its ranges leave no gap', async (ctx) => {
  const { isDeliveredBy, archive } = await scene(ctx)
  const range = (start: number) =>
    firstBytes(archive.resumable!.from(start), archive.sizeBytes! - start)
  assert.equal(await isDeliveredBy(range(600)), false)
  assert.equal(await isDeliveredBy(firstBytes(archive.bytes, 600)), false)
  assert.equal(await isDeliveredBy(range(600)), true)
})

t('[ARCHIVE-6] an archive does not count if it lacks a link', async (ctx) => {
  const { isDeliveredBy, archive } = await scene(ctx, [{ path: 'latest', target: 'input.dat' }])
  assert.equal(await isDeliveredBy(archive.bytes), false)
})

t('[ARCHIVE-6] during a copy-back, only a confirmation counts', () => {
  const events: unknown[] = []
  const node = { tables: new Map(), logins: {}, loop: events } as unknown as Services
  const caller = { via: 'socket', isAdmin: true } as Caller
  const ended = { id: 'ab'.repeat(6), delivered: 'awaited', state: { kind: 'ended', epochMs: 1 } }
  const jobWith = (complete: boolean) => ({ ...ended, copyBack: { complete } }) as unknown as Job
  assert.equal(ownDelivery(node, jobWith(false), caller), undefined)
  assert.ok(ownDelivery(node, jobWith(true), caller))
  confirmDelivery(node, jobWith(false), caller)
  assert.equal(events, [{ kind: 'resultsFetched', job: ended.id }])
})
