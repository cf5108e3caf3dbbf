// Fuzzes the configuration of proxy nodes, which root derives from slurm.conf and from offers.

import { conflictsOf } from '../../../node/overflow/setup/conflicts.ts'
import { confLines, planLayout } from '../../../node/overflow/setup/layout.ts'
import { requireThat } from '../require-that.ts'
import type { Target } from '../target.ts'

const settings = {
  partition: 'grid',
  nodes: ['grid1'],
  port: 6830,
  address: 'head',
  proxiesMax: 500,
}

export const proxyNodesTarget: Target = {
  name: 'the configuration of proxy nodes',
  cost: 10,
  seeds: () => [
    'a100,1g.5gb',
    'avx2 sse4_2',
    'NodeName=grid[1-2] Features="gridnode-proxy"\nPartitionName=a Nodes=ALL',
  ],
  check(text) {
    const conf = { lines: ['GresTypes=gpu'], files: [], checksum: 0 }
    conflictsOf(settings, { ...conf, lines: text.split('\n') })
    const cluster = { conf, release: 2411, nodes: [] }
    const attributes = { gpu_models: text, cpu_features: text }
    const layout = planLayout(
      cluster,
      [
        {
          coresTotal: 8,
          coresPerTaskMax: 8,
          memoryMibTotal: 8,
          memoryMibPerTaskMax: 8,
          gpusTotal: 1,
          attributes,
        },
      ],
      {},
    )
    const [line = ''] = confLines(cluster, layout, settings)
    requireThat(
      /^(\S+ ){8}Gres=(gpu:[\w.-]+:1,?){1,16} Features=[\w,-]+$/.test(line),
      `an offer adds only names: ${line}`,
    )
  },
}
