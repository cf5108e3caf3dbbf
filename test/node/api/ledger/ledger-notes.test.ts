// Tests streaming the log: complete, in order, one page at a time, and never beyond its head.

import { ledgerNotes } from '../../../../node/api/ledger/ledger-notes.ts'
import type { Store } from '../../../../node/store/level.ts'
import { entryKey } from '../../../../protocol/rules/ledger/tables.ts'
import { assert, suite } from '../../../harness.ts'

const t = suite('streaming of ledger entries')

/** Returns a store with `size` entries that records its read requests. */
function storeOf(size: number): Pick<Store, 'range'> & { readonly asked: string[] } {
  const asked: string[] = []
  return {
    asked,
    async *range(table, from, to) {
      asked.push(`${table} ${Number(from)} ${Number(to)}`)
      for (let at = Number(from); at < Math.min(Number(to), size); at++) {
        yield [entryKey(at), `note ${at}`] as const
      }
    },
  }
}

async function indexes(
  store: Pick<Store, 'range'>,
  from: number,
  size: number,
  signal = new AbortController().signal,
): Promise<number[]> {
  const found: number[] = []
  for await (const { index, note } of ledgerNotes(store, { from, size }, signal)) {
    assert.equal(note, `note ${index}`)
    found.push(index)
  }
  return found
}

t('streams all entries in pages, and stops at the requested ledger size', async () => {
  const store = storeOf(1_000)
  assert.equal(
    await indexes(store, 0, 600),
    Array.from({ length: 600 }, (_, at) => at),
  )
  const asked = ['0 256', '256 512', '512 600'].map((range) => `ledgerEntries ${range}`)
  assert.equal(store.asked, asked)
  assert.equal(await indexes(store, 598, 600), [598, 599])
  assert.equal(await indexes(store, 600, 600), [])
  assert.equal(await indexes(storeOf(0), 0, 0), [])
})

t('reads a page only after the previous one is consumed', async () => {
  const store = storeOf(1_000)
  for await (const { index } of ledgerNotes(
    store,
    { from: 0, size: 1_000 },
    new AbortController().signal,
  )) {
    if (index === 255) break
  }
  assert.equal(store.asked.length, 1)
})

t('fails if an entry is missing or the reader has disconnected', async () => {
  await assert.rejects(
    indexes(storeOf(300), 0, 400),
    /a ledger entry between 256 and 400 is missing/,
  )
  const stop = new AbortController()
  stop.abort(new Error('gone'))
  await assert.rejects(indexes(storeOf(300), 0, 300, stop.signal), /gone/)
})
