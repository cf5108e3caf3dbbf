// Recognizes the proxy nodes of overflow, which forward jobs instead of running them. Pure.
//
// Invariant: no task is submitted to them, because it would return to the federation as a new job.

import { expandHostlist } from '../../../protocol/base/hostlist.ts'

export const proxyFeature = 'gridnode-proxy'
/** Follows the name that users request in the name of the partition in which proxies run. */
export const proxySuffix = '-proxy'
/** The highest `PriorityTier` that Slurm accepts. */
export const proxyTier = 65_533

export interface Proxies {
  readonly nodes: readonly string[]
  /** The partitions that have only proxy nodes. */
  readonly partitions: readonly string[]
  /** The partitions that also have compute nodes, as with `Nodes=ALL`. */
  readonly mixed: readonly string[]
  /** Slurm's default partition, of any kind. */
  readonly byDefault?: string | undefined
}

interface Member {
  readonly node: string
  readonly partition: string
  readonly isDefault: boolean
  readonly features: readonly string[]
}

export const noProxies: Proxies = { nodes: [], partitions: [], mixed: [] }

export function isProxy({ features }: Pick<Member, 'features'>): boolean {
  return features.includes(proxyFeature)
}

export function proxiesOf(rows: readonly Member[]): Proxies {
  const own = rows.filter(isProxy)
  const names = [...new Set(own.map(({ partition }) => partition))]
  const mixed = names.filter((name) => rows.some((row) => row.partition === name && !isProxy(row)))
  return {
    nodes: [...new Set(own.map(({ node }) => node))],
    partitions: names.filter((name) => !mixed.includes(name)),
    mixed,
    byDefault: rows.find(({ isDefault }) => isDefault)?.partition,
  }
}

/** Filters comma-separated partitions. Returns an empty string if none remains. */
export function withoutProxies(list: string, { partitions }: Proxies): string {
  return list
    .split(',')
    .filter((name) => !partitions.includes(name))
    .join(',')
}

/** Returns whether a job runs on proxy nodes, or waits for no others. */
export function isProxyJob(
  { partition, nodeList }: { readonly partition: string; readonly nodeList: string },
  proxies: Proxies,
): boolean {
  if (proxies.nodes.length === 0 || partition === '') return false
  if (nodeList === '' || !proxies.mixed.includes(partition)) {
    return withoutProxies(partition, proxies) === ''
  }
  return expandHostlist(nodeList)?.every((node) => proxies.nodes.includes(node)) ?? false
}

export function proxyPartitionText(name: string): string {
  return (
    `Slurm partition ${name} forwards jobs to other sites, so it is not used for tasks; ` +
    'name only partitions of compute nodes in [scheduler] and the price list'
  )
}
