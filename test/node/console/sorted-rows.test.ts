// Tests the sorting and CSV export of the console's tables.

import { adminLogPage, adminLogSorts } from '../../../node/api/admin-log.ts'
import { millionths } from '../../../node/console/page/shared/format.ts'
import { rowsCsv, sortedRows, type Valued } from '../../../node/console/page/shared/sorted-rows.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('table sorting and CSV export')

const rows = [
  { site: 'n10', owes: 9_000_000n },
  { site: '=n1' },
  { site: 'n9', owes: 10_000_001n },
  { site: 'N2', owes: 9_000_000n },
]
const columns: readonly Valued<(typeof rows)[number]>[] = [
  { sort: 'site', value: (row) => row.site },
  {},
  { sort: 'owes_credits', isDescending: true, value: (row) => row.owes },
]
const sites = (by: string): string =>
  sortedRows(rows, columns, by)
    .map(({ site }) => site)
    .join()

t('sorts names in natural order, amounts numerically, and unknown values last', () => {
  assert.equal(sites('site'), '=n1,N2,n9,n10')
  assert.equal(sites('-site'), 'n10,n9,N2,=n1')
  assert.equal(sites('owes_credits'), 'n9,n10,N2,=n1')
  assert.equal(sites('-owes_credits'), 'n10,N2,n9,=n1')
  for (const by of ['', '-', 'nothing']) assert.equal(sites(by), 'n10,=n1,n9,N2', by)
})

t('the CSV file has exact amounts, and escapes formulas', () => {
  assert.equal(
    rowsCsv(rows.slice(0, 3), columns),
    'site,owes_credits\r\n"n10",9.00\r\n"\'=n1",\r\n"n9",10.000001\r\n',
  )
})

t('exact amounts have six decimals, so that their decimal points align', () => {
  assert.equal(['0', '7', '244666', '1204500000'].map(millionths), [
    '0.000000',
    '0.000007',
    '0.244666',
    '1,204.500000',
  ])
})

t('the admin log is sorted before it is paginated', () => {
  const acts = ['bob drain', 'ada undrain', 'bob reload', 'ada drain'].map(
    (text, epochMs) =>
      [String(epochMs), { epochMs, who: text.split(' ')[0], what: text.split(' ')[1] }] as const,
  )
  const page = (sort: (typeof adminLogSorts)[number], skip = 0, limit = 9): string =>
    adminLogPage(new Map([['acts', new Map(acts)]]), { sort, skip, limit })
      .rows.map(({ epochMs }) => epochMs)
      .join('')
  assert.equal(
    adminLogSorts.map((sort) => page(sort)),
    ['3210', '0123', '3120', '2031', '3021', '1230'],
  )
  assert.equal(page('who', 1, 2), '12')
})
