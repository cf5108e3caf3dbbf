// Compares tables with archived records and grouped indexes with a plain map, under random writes.

import { archivedRange, attachRanges } from '../../../node/store/archive-range.ts'
import { attachArchive, releaseArchive } from '../../../protocol/base/archive.ts'
import { applyWrites, draft, type Draft, type Tables } from '../../../protocol/base/tables.ts'
import { assert, suite } from '../../harness.ts'
import { seededRandom } from '../../sim/random.ts'

const t = suite('archiving of table records')
type Rows = { rows: number; parts: number; archivedTables: { records: number } }
const keys = ['a', 'b', 'c', 'd', 'e']
const parityOf = (value: number): string | undefined => (value < 2 ? undefined : String(value % 2))

const byKey = ([a]: readonly [string, unknown], [b]: readonly [string, unknown]): number =>
  a < b ? -1 : 1

function attach(tables: Tables, disk: Map<string, unknown>): void {
  attachArchive(tables, (key) => disk.get(key))
  attachRanges(tables, async ({ after, before }, limit) =>
    [...disk]
      .filter(([key, record]) => record !== undefined && key > after && key < before)
      .sort(byKey)
      .slice(0, limit),
  )
}

t(
  'a lookup by key finds archived records too, but a scan returns only those in memory',
  async () => {
    for (const hasDisk of [true, false]) {
      const random = seededRandom(44, `archive ${hasDisk}`)
      const [tables, disk] = [new Map() as Tables, new Map<string, unknown>()]
      if (hasDisk) attach(tables, disk)
      const [model, archived] = [new Map<string, number>(), new Set<string>()]
      const check = (view: Draft<Rows>): void => {
        for (const key of keys) assert.equal([key, view.get('rows', key)], [key, model.get(key)])
        const resident = [...model].filter(([key]) => !archived.has(key)).sort(byKey)
        assert.equal([...view.entries('rows')].sort(byKey), resident)
        assert.equal(view.get('archivedTables', 'rows')?.records ?? 0, archived.size)
        const odd = resident.filter(([, value]) => parityOf(value) === '1')
        assert.equal(view.having('rows', parityOf, '1').sort(byKey), odd)
        assert.equal(view.countHaving('rows', parityOf, '1'), odd.length)
      }
      for (let step = 0; step < 1_000; step++) {
        const view = draft<Rows>(tables)
        for (let left = random.int(5); left > 0; left--) {
          const [key, action] = [random.pick(keys), random.pick(['put', 'remove', 'archive'])]
          if (action === 'archive') view.archive('rows', key)
          else if (action === 'remove') view.remove('rows', key)
          else view.put('rows', key, step % 8)
          if (action === 'put') model.set(key, step % 8)
          if (action === 'remove') model.delete(key)
          if (action === 'archive' && model.has(key)) archived.add(key)
          else archived.delete(key)
          check(view)
        }
        applyWrites(tables, view.writes(), new Set())
        check(draft(tables))
        const { records } = await archivedRange(tables, 'rows', { after: 'a', before: 'e' }, 2)
        const inRange = [...model].filter(([key]) => archived.has(key) && key > 'a' && key < 'e')
        assert.equal(records, inRange.sort(byKey).slice(0, 2))
        for (const { table, key, value } of view.writes())
          if (table === 'archive') disk.set(key, value)
        releaseArchive(tables)
        check(draft(tables))
        if (hasDisk) assert.equal(tables.get('archive'), undefined)
      }
    }
  },
)

t('looking up a missing record does not read the disk if its parent record is in memory', () => {
  const tables: Tables = new Map()
  const reads: string[] = []
  attachArchive(tables, (key) => void reads.push(key))
  const view = draft<Rows>(tables)
  view.put('rows', 'a', 1)
  view.put('parts', 'b/1', 1)
  view.archive('parts', 'b/1', 'rows')
  applyWrites(tables, view.writes(), new Set())
  releaseArchive(tables)
  for (const key of ['a/1', 'a', 'b/1']) draft<Rows>(tables).get('parts', key)
  assert.equal(reads, ['parts/b/1'])
})
