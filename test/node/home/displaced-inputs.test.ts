// Tests that the home keeps the inputs that a task has deleted or replaced after the job has ended.

import { text } from 'node:stream/consumers'
import {
  fetchResult,
  inputsOwner,
  releaseInputs,
  resultsOwner,
  type HomeParts,
} from '../../../node/home/home-work.ts'
import { storeGeneratedFile } from '../../../node/staging/generated-file.ts'
import { storeTree } from '../../../node/staging/stored-tree.ts'
import { displacedFile } from '../../../node/views/jobs/displaced-file.ts'
import type { JobId } from '../../../protocol/base/ids.ts'
import type { Tables } from '../../../protocol/base/tables.ts'
import { taskKey } from '../../../protocol/machine/model/tables.ts'
import { assert, suite } from '../../harness.ts'
import { openSpool } from '../staging/sites.ts'

const t = suite('deleted and replaced inputs')
const job = '00000000ffff' as JobId
const sent = { 'dir/f': '1', edited: '2', gone: '3', same: '4', typed: '5' }
const left = { dir: '6', edited: '7', same: '4', 'typed/f': '8' }

t('[ARCHIVE-5] they survive garbage collection until the results are purged', async (ctx) => {
  let now = Date.now()
  const store = await openSpool(ctx, { graceMs: 1_000, now: () => now })
  const manifestOf = async (contents: Record<string, string>) => ({
    files: await Promise.all(
      Object.entries(contents).map(([path, one]) =>
        storeGeneratedFile(store, path, Buffer.from(one)),
      ),
    ),
    directories: [],
  })
  const inputs = await storeTree(store, await manifestOf(sent), inputsOwner(job))
  const changes = { complete: true, deleted: ['gone'] }
  const tree = await storeTree(store, { ...(await manifestOf(left)), changes }, resultsOwner(job))
  const document = {
    key: 'a1',
    inputs,
    environment: [],
    seen_at: '/home/ada/p',
    outputs: ['**'],
    tasks: '0',
  }
  const task = { job, task: 0, tranche: '', state: 'done', report: { tree } }
  const tables: Tables = new Map<string, Map<string, unknown>>([
    ['jobs', new Map([[job, {}]])],
    ['jobNotes', new Map([[job, { document }]])],
    ['homeTasks', new Map([[taskKey(job, 0), task]])],
  ])
  const events: { displacedBytes?: number }[] = []
  const loop = { tables, push: (event: object) => events.push(event) }
  const parts = { site: 'a', store, loop, openProgress() {} } as unknown as HomeParts
  const earlierVersions = async () => {
    now += 10_000
    await store.gc()
    const replies = Object.keys(sent).map(async (path) => {
      const reply = await displacedFile({ tables, chunks: store }, job, { task: 0, path })
      return reply.ok ? text(reply.value.bytes) : '-'
    })
    return (await Promise.all(replies)).join('')
  }

  await fetchResult(parts, { ...task, host: 'a', tree } as never, ctx.signal)
  await releaseInputs(parts, job)
  assert.equal([await earlierVersions(), events[0]?.displacedBytes], ['123-5', 4])
  await store.release(resultsOwner(job))
  assert.equal(await earlierVersions(), '-----')
})
