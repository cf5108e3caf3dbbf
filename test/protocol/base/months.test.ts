// Compares the month arithmetic with `Temporal`.

import { isoTime, monthAfter, monthOf, monthStart } from '../../../protocol/base/months.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('calendar month arithmetic')

t('months match the calendar at every boundary', () => {
  for (const year of [1, 1970, 2099]) {
    const first = Temporal.PlainDate.from({ year, month: 1, day: 1 })
    for (let months = 0; months < 12 * 40; months++) {
      const date = first.add({ months })
      const name = date.toPlainYearMonth().toString()
      const { epochMilliseconds } = date.toZonedDateTime('UTC')
      assert.equal([monthStart(name), monthOf(epochMilliseconds)], [epochMilliseconds, name])
      assert.equal(monthOf(epochMilliseconds - 1), monthAfter(name, -1))
      assert.equal(monthAfter(first.toPlainYearMonth().toString(), months), name)
    }
  }
})

t('months are capped at the year 9999', () => {
  assert.equal(monthOf(Number.MAX_SAFE_INTEGER), '9999-12')
  assert.equal([monthAfter('9999-12'), monthAfter('0000-01', -1)], ['9999-12', '0000-01'])
  assert.equal(monthAfter('2026-01', -1), '2025-12')
})

t('the millisecond before 1970 is formatted as 1969-12-31T23:59:59.999Z', () => {
  assert.equal(isoTime(-1), '1969-12-31T23:59:59.999Z')
})
