// Tests the health check that compares the proxy nodes with the offers of other sites.

import { uncoveredOffers } from '../../../cli/commands/overflow/health.ts'
import { confLines, planLayout, type Offer } from '../../../node/overflow/setup/layout.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('health of overflow')
const small = { coresTotal: 8, coresPerTaskMax: 8, attributes: {} }
const attributes = { gpu_models: 'a100', cpu_features: 'avx2' }
const large = { coresTotal: 2_048, coresPerTaskMax: 512, gpusTotal: 4, attributes }

function findings({ atSetup, now }: Record<'atSetup' | 'now', Offer[]>) {
  const conf = { lines: ['GresTypes=gpu'], files: [], checksum: 0 }
  const cluster = { conf, nodes: [], release: 2_411 }
  const layout = planLayout(cluster, atSetup, {})
  conf.lines.push(
    ...confLines(cluster, layout, { partition: 'grid', port: 6_830, address: 'head' }),
  )
  const nodes = Array.from({ length: layout.nodeCount }, (_, at) => `grid${at + 1}`)
  return uncoveredOffers({ ...layout, nodes }, conf, now)
}

t('a larger offer is reported with the command that covers it', () => {
  const [found] = findings({ atSetup: [small], now: [small, large] })
  assert.match(found!.text, /4 nodes, more than \d+ cores .*, GPU model a100, feature avx2$/)
  assert.match(found!.todo, 'gridnode overflow setup --nodes 4')
})

t('equal or fewer offers are not reported', () => {
  for (const now of [[small, large], [small], []]) {
    assert.equal(findings({ atSetup: [small, large], now }), [])
  }
})
