// [FACT-4] Groups the compute nodes of all partitions by what Slurm knows of them. Pure.

import { compareBytes } from '../../../protocol/base/ids.ts'
import type { NodeGroup } from '../capacity.ts'
import type { NodeRow } from './capacity.ts'
import { isProxy } from './proxies.ts'

/** Includes the nodes that are down, because a job would wait for them. */
export function nodeGroupsOf(rows: readonly NodeRow[]): NodeGroup[] {
  const nodes = [...Map.groupBy(rows, ({ node }) => node).values()]
    .filter(([first]) => !isProxy(first!))
    .map((own) => ({
      ...own[0]!.hardware,
      node: own[0]!.node,
      features: own[0]!.features.filter((name) => /^\w/.test(name)).sort(compareBytes),
      queues: own.map(({ partition }) => partition).sort(compareBytes),
      isDefault: own.some(({ isDefault }) => isDefault),
    }))
  // Equal nodes may report slightly different memory.
  const groups = Map.groupBy(nodes, ({ queues, features, cores, memoryMib, gpuTypes }) =>
    [queues, features, cores, Math.round(4 * Math.log2(memoryMib)), gpuTypes].join('|'),
  )
  return [...groups.values()].map((all) => {
    const { node: _, ...first } = all[0]!
    const memoryMib = all.reduce((least, one) => Math.min(least, one.memoryMib), Infinity)
    return { ...first, memoryMib, nodes: all.map(({ node }) => node) }
  })
}
