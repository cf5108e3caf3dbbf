// Tests the task counts that the console shows as a site's reliability.

import { viewOf } from '../../../../node/loop/tables.ts'
import { reliabilityRows } from '../../../../node/views/site/reliability.ts'
import type { SiteName } from '../../../../protocol/base/ids.ts'
import { assert, suite } from '../../../harness.ts'

const t = suite('reliability statistics of hosts')

t('finished and lost tasks are counted even after their credit holds are purged', () => {
  const tranches = [
    { host: 'b', reported: { ended: [[0, 9]] } },
    { host: 'b', reported: { ended: [[10, 11]] }, lost: 3 },
    { host: 'a', reported: { ended: [[12, 20]] } },
  ]
  const tables = new Map<string, Map<string, unknown>>([
    ['offers', new Map(['a', 'b', 'c'].map((site) => [site, {}]))],
    ['homeTranches', new Map(tranches.map((one, at) => [String(at), one]))],
  ])
  const rows = reliabilityRows({ view: viewOf(tables), self: { site: 'a' as SiteName }, now: 0 })
  assert.equal(
    rows.map(({ site, tasks, finished, lost }) => [site, tasks, finished, lost]),
    [
      ['b', 0, 12, 3],
      ['c', 0, 0, 0],
    ],
  )
})
