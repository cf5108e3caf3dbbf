// Compares the lookups of the earliest timer, and of the records of one kind, with a full scan.

import { smallest } from '../../../protocol/base/earliest.ts'
import { applyWrites, draft, type Tables } from '../../../protocol/base/tables.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('indexed lookups in tables')
const minus = (value: number): number => -value
const isOdd = (value: number): boolean => value % 2 === 1

t('minimum, range and filter lookups match a full scan after any sequence of writes', () => {
  const tables: Tables = new Map([['timers', new Map<string, unknown>()]])
  const records = tables.get('timers') as Map<string, number>
  let seed = 7
  const random = (most: number): number => (seed = (seed * 48_271) % 2_147_483_647) % most
  for (let round = 0; round < 20_000; round++) {
    const key = `t${random(60)}`
    const value = random(4) === 0 ? undefined : random(1_000)
    applyWrites(tables, [{ table: 'timers', key, value }], new Set())
    const least = records.size === 0 ? undefined : Math.min(...records.values())
    assert.equal(smallest(records), least)
    if (round % 10 > 0) continue
    const view = draft<{ timers: number }>(tables)
    view.put('timers', 't1', random(1_000))
    view.remove('timers', 't2')
    const most = random(1_000)
    const all = [...view.entries('timers')].filter(([, at]) => at <= most)
    assert.equal(new Map(view.upTo('timers', most)), new Map(all))
    const largest = [...view.entries('timers')].filter(([, at]) => at >= most)
    assert.equal(
      new Set(view.upTo('timers', -most, minus).map(([key]) => key)),
      new Set(largest.map(([key]) => key)),
    )
    const odd = [...view.entries('timers')].flatMap(([, at]) => (isOdd(at) ? at : []))
    const inOrder = (a: number, b: number): number => a - b
    assert.equal(view.where('timers', isOdd).sort(inOrder), odd.sort(inOrder))
    assert.equal(view.countWhere('timers', isOdd), odd.length)
    assert.equal(view.count('timers'), [...view.entries('timers')].length)
  }
})
