// Tests the health check that compares the proxy nodes with the offers of other sites.

import { sharingFindings, uncoveredOffers } from '../../../cli/commands/overflow/health.ts'
import { confLines, planLayout, type Offer } from '../../../node/overflow/setup/layout.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('health of overflow')
const settings = { partition: 'grid', port: 6_830, address: 'head', proxiesMax: 500 }
const memory = { memoryMibTotal: 800, memoryMibPerTaskMax: 800 }
const small = { coresTotal: 8, coresPerTaskMax: 8, ...memory, attributes: {} }
const attributes = { gpu_models: 'a100', cpu_features: 'avx2' }
const large = { coresTotal: 2_048, coresPerTaskMax: 512, ...memory, gpusTotal: 4, attributes }

function findings({ atSetup, now }: Record<'atSetup' | 'now', Offer[]>) {
  const conf = { lines: ['GresTypes=gpu'], files: [], checksum: 0 }
  const cluster = { conf, nodes: [], release: 2_411 }
  const layout = planLayout(cluster, atSetup, {})
  conf.lines.push(...confLines(cluster, layout, settings))
  const nodes = Array.from({ length: layout.nodeCount }, (_, at) => `grid${at + 1}`)
  return uncoveredOffers({ ...settings, nodes }, conf, now)
}

t('a larger offer is reported with the command that covers it', () => {
  const [found] = findings({ atSetup: [small], now: [small, large] })
  assert.match(found!.text, /4 nodes, more than \d+ cores .*, GPU model a100, feature avx2$/)
  assert.match(found!.todo, 'gridnode overflow setup --nodes 4')
})

t('more memory is reported', () => {
  const [found] = findings({ atSetup: [small], now: [{ ...small, memoryMibPerTaskMax: 900 }] })
  assert.match(found!.text, /lack: more than 800 MiB per proxy node$/)
})

t('nodes that could be shared are reported, and shared nodes under gang scheduling', () => {
  const shown = (...lines: string[]) => {
    const node = 'NodeName=grid1 CPUs=256 Features=gridnode-proxy'
    const conf = { lines: [node, ...lines], files: [], checksum: 0 }
    const found = sharingFindings({ ...settings, nodes: ['grid1'] }, conf)
    return found.map(({ severity, text, todo }) => `${severity} ${text} ${todo}`).join()
  }
  const [shared, gang] = ['PartitionName=grid-proxy OverSubscribe=FORCE:500', 'PreemptMode=GANG']
  assert.match(shown(), /^info .* add 256 CPUs .* --resize/)
  assert.match(shown(shared, gang), /^warning .* suspends/)
  assert.equal([shown(shared), shown(gang)], ['', ''])
})

t('equal or fewer offers are not reported', () => {
  for (const now of [[small, large], [small], []]) {
    assert.equal(findings({ atSetup: [small, large], now }), [])
  }
})
