// Compares the month arithmetic with the runtime's calendar.

import { isoTime, monthAfter, monthOf } from '../../../protocol/base/months.ts'
import { assert, suite } from '../../harness.ts'
import { always, fc } from '../../property.ts'

const t = suite('calendar month arithmetic')

t('months match the calendar at every boundary', async () => {
  for (let month = 0; month < 12 * 500; month++) {
    const first = Date.UTC(1970, month, 1)
    const name = new Date(first).toISOString().slice(0, 7)
    assert.equal(monthOf(first), name)
    assert.equal(monthOf(Date.UTC(1970, month + 1, 1) - 1), name)
    assert.equal(monthAfter('1970-01', month), name)
    const [start, last] = [first, Date.UTC(1970, month + 1, 1) - 1]
    for (const at of [start, last]) assert.equal(isoTime(at), new Date(at).toISOString())
  }
  await always(
    fc.property(fc.integer({ min: 0, max: Date.UTC(9999, 11, 31) }), (epochMs) => {
      assert.equal(monthOf(epochMs), new Date(epochMs).toISOString().slice(0, 7))
      assert.equal(isoTime(epochMs), new Date(epochMs).toISOString())
    }),
  )
})

t('months are capped at the year 9999', () => {
  assert.equal(monthOf(Number.MAX_SAFE_INTEGER), '9999-12')
  assert.equal(monthAfter('2026-01', -1), '2025-12')
})

t('the millisecond before 1970 is formatted as 1969-12-31T23:59:59.999Z', () => {
  assert.equal(isoTime(-1), '1969-12-31T23:59:59.999Z')
})
