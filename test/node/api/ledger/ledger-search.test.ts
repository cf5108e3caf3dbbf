// Tests searching entries by kind or site, and tracing the history of a hold, in the log of the
// example statements.

import { holdWalk, searchEntries } from '../../../../node/api/ledger/ledger-search.ts'
import { entryRow } from '../../../../protocol/api/entry-row.ts'
import type { SiteName } from '../../../../protocol/base/ids.ts'
import type { Tables } from '../../../../protocol/base/tables.ts'
import { entryKey } from '../../../../protocol/rules/ledger/tables.ts'
import { assert, suite } from '../../../harness.ts'
import { ledgerStory } from '../../../ledger-examples.ts'

const t = suite('ledger search')

const { tables: all } = ledgerStory().sites[0]!
const notes = [...all.get('ledgerEntries')!]
  .toSorted(([a], [b]) => (a < b ? -1 : 1))
  .map(([, note]) => note as string)
const rows = notes.map((note, index) => entryRow(index, note))

/** If `known` is false, the hold has ended and its records are deleted. */
function logWith(known: boolean, below = 0) {
  const tables: Tables = new Map(all)
  if (!known) for (const name of ['ledgerHolds', 'ledgerContracts']) tables.set(name, new Map())
  tables.set('pruned', new Map([['own', { below }]]))
  return {
    tables,
    store: {
      get: async (_: string, key: string) => notes[Number(key)],
      async *range(_: string, from: string, to: string) {
        const end = Math.min(Number(to), notes.length)
        for (let at = Math.max(below, Number(from)); at < end; at++) {
          yield [entryKey(at), notes[at]] as const
        }
      },
    },
  }
}

t('filters entries by kind and site, newest first, in pages', async () => {
  const log = logWith(true)
  const [last, ...others] = rows.filter(({ kind }) => kind === 'contract').toReversed()
  assert.ok(others.length > 0)
  const first = await searchEntries(log, { kind: 'contract', limit: 1 })
  assert.equal(first, { rows: [last], next: last!.index })
  assert.equal(await searchEntries(log, { kind: 'contract', until: first.next, limit: 100 }), {
    rows: others,
  })
  const site = rows.at(-1)!.from as SiteName
  assert.equal(
    (await searchEntries(log, { site, limit: 1_000 })).rows,
    rows.filter(({ from, to }) => from === site || to === site).toReversed(),
  )
  assert.equal((await searchEntries(logWith(true, 5), { limit: 1_000 })).rows.at(-1)!.index, 5)
})

t('finds the entries of a credit reservation by a prefix of its statement ID', async () => {
  const holds = rows.filter(({ kind }) => kind === 'hold')
  assert.ok(holds.length > 1)
  for (const { sid } of holds) {
    const found = await searchEntries(logWith(false), { hold: sid.slice(0, 8), limit: 100 })
    assert.equal(
      found.rows,
      rows.filter((row) => row.sid === sid || row.body['hold'] === sid).toReversed(),
    )
  }
  const terms = String(holds[0]!.body['contract'])
  assert.equal(
    await searchEntries(logWith(true), { hold: terms, limit: 100 }),
    { rows: [] },
    'a contract is not a hold',
  )
})

t(
  'traces a credit reservation from its contract to its final payment, starting at any entry',
  async () => {
    const paid = rows.find(({ kind, body }) => kind === 'accept' && body['final'] === 1)!
    const sid = paid.body['hold']
    const hold = rows.find((row) => row.sid === sid)!
    const terms = hold.body['contract']
    const way = rows.filter(
      (row) =>
        row.index <= paid.index &&
        (row.sid === sid ||
          row.sid === terms ||
          row.body['hold'] === sid ||
          (row.kind === 'contract' && row.body['contract'] === terms)),
    )
    assert.ok(way.length >= 6)
    for (const known of [true, false]) {
      for (const { index } of way.filter(({ kind }) => kind !== 'contract')) {
        assert.equal(await holdWalk(logWith(known), index), way, `from entry ${index}`)
      }
    }
    assert.equal(await holdWalk(logWith(true), 0), [], 'no hold')
    assert.equal(await holdWalk(logWith(true), notes.length), [], 'no entry')
  },
)
