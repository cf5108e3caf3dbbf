// Tests reading the tail of a long output without reading what precedes it.

import { storeTree } from '../../../../node/staging/stored-tree.ts'
import { logPart } from '../../../../node/views/jobs/console-views.ts'
import { findTailOffset } from '../../../../node/views/jobs/log-tail.ts'
import { sha256Hex } from '../../../../protocol/base/crypto.ts'
import type { JobId } from '../../../../protocol/base/ids.ts'
import type { Tables } from '../../../../protocol/base/tables.ts'
import { assert, suite } from '../../../harness.ts'
import { openSite } from '../../staging/sites.ts'

const t = suite('log tails')
const mib = 1024 * 1024

t(
  "the offset of a running task's log tail is found in at most 50 requests, for logs up to 4 TiB",
  async () => {
    for (const size of [0, 1, mib, mib + 1, 3 * mib + 7, 1_000 * mib, 2 ** 42 + 5]) {
      let asked = 0
      const begin = await findTailOffset(async (offset) => {
        asked++
        return offset < size
      }, mib)
      const left = size - begin
      assert.ok(left <= mib && (begin === 0 || left > mib * 0.7), `${size}: from ${begin} on`)
      assert.ok(asked <= 50, `${asked} requests`)
    }
  },
)

t("the tail of a finished task's log is read from its results", async (ctx) => {
  const { store } = await openSite(ctx)
  const bytes = Buffer.from('first line\nsecond line\n')
  const hash = sha256Hex(bytes)
  await store.put(hash, bytes)
  const file = { path: 'stdout', executable: 0, sizeBytes: bytes.length, chunks: [hash] }
  const tree = await storeTree(store, { files: [file] as never, directories: [] }, 'result-x-0')
  const job = 'ab'.repeat(6) as string as JobId
  const task = { job, task: 0, state: 'done', tranche: 'run', report: { tree } }
  const tables = new Map<string, Map<string, unknown>>([
    ['jobs', new Map([[job, { state: { kind: 'ended' } }]])],
    ['homeTasks', new Map([[`${job}/000000000`, task]])],
  ]) as Tables
  const none = async (): Promise<string> => ''
  const parts = { tables, site: 'a', store, peekLocal: none, peekRemote: none }
  const read = async (offset: number): Promise<unknown> => {
    const asked = { job, task: 0, stream: 'stdout', offset, waitSeconds: 0 } as const
    const { from, bytes: part } = await logPart(parts, asked, ctx.signal)
    return [from, Buffer.from(part, 'base64').toString()]
  }
  assert.equal(await read(-12), [11, 'second line\n'])
  assert.equal(await read(-1_000), [0, String(bytes)])
  assert.equal(await read(23), [23, ''])
})
