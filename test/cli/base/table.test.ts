// Tables fit the terminal without breaking words or losing values.

import { styleFor, table, type Column } from '../../../cli/base/output.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('tables')
const columns: readonly Column[] = [
  { title: 'USER' },
  { title: 'PROJECT', isKey: true },
  { title: 'CORE-HOURS', align: 'right' },
  { title: 'COST', align: 'right' },
  { title: 'REASON' },
]
const row = ['ada', 'physics', '12.5', '1234.50 cr', 'the allocation is exhausted']
const lines = (width: number): string[] =>
  table(columns, [row], { width, style: styleFor(false) })
    .trimEnd()
    .split('\n')

t('a wide table folds its headings and wraps its last column between words', () => {
  assert.equal(lines(52), [
    '               CORE-',
    'USER  PROJECT  HOURS        COST  REASON',
    'ada   physics   12.5  1234.50 cr  the allocation is',
    '                                  exhausted',
  ])
})

t('columns that still do not fit continue in a block that repeats the keys', () => {
  assert.equal(lines(44), [
    'USER  PROJECT  CORE-HOURS        COST',
    'ada   physics        12.5  1234.50 cr',
    '',
    'USER  PROJECT  REASON',
    'ada   physics  the allocation is exhausted',
  ])
})

t('every word is shown and no line is too long, at any width', () => {
  for (let width = 31; width <= 80; width++) {
    const shown = lines(width)
    const words = shown.join(' ').split(' ')
    assert.equal(
      shown.filter((line) => line.length > width),
      [],
    )
    assert.equal(
      row
        .join(' ')
        .split(' ')
        .filter((word) => !words.includes(word)),
      [],
    )
  }
})

t('piped output has one line per row', () => {
  assert.equal(lines(Infinity).length, 2)
})
