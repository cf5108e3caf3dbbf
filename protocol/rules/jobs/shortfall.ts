// Measures by how much a task exceeds a site's resources, and describes that with a suggested fix.
// needs.ts decides whether a site is too small.

import { formatBytes, formatDuration } from '../../base/units.ts'
import type { ResourceRequest, SiteResources } from './needs.ts'
import type { Obstacle } from './wait-reason.ts'

export type SizeReason = 'cores' | 'memory' | 'gpus' | 'nodes' | 'walltime'

export interface Shortfall {
  readonly reason: SizeReason
  /** Cores, MiB, GPUs, nodes or seconds. */
  readonly needs: number
  readonly most: number
  /** Whether the limit is per node and the site has more in total. */
  readonly isPerNode: boolean
}

type Task = ResourceRequest & { readonly walltime_seconds: number }

export function shortfallOf(
  reason: SizeReason,
  task: Task,
  site: SiteResources & { readonly walltimeSecondsMax: number },
): Shortfall {
  const pieces = task.chunks ?? [{ ...task, nodes: 1 }]
  const cores = Math.max(...pieces.map((piece) => piece.cores))
  const memory = Math.max(...pieces.map((piece) => piece.memory_mib))
  const nodes = (site.largest ?? []).filter((node) => node.cores >= cores)
  const of = (needs: number, most: number, isPerNode = false): Shortfall => ({
    reason,
    needs,
    most,
    isPerNode,
  })
  switch (reason) {
    case 'cores':
      return cores > site.coresPerTaskMax
        ? of(cores, site.coresPerTaskMax, site.coresPerTaskMax < site.coresTotal)
        : of(task.cores, site.coresTotal)
    case 'memory':
      return of(
        memory,
        largestOf(
          nodes.map((node) => node.memory_mib),
          site.memoryMibPerTaskMax,
        ),
        site.nodesTotal > 1,
      )
    case 'gpus':
      return of(task.gpus ?? 0, site.gpusTotal)
    case 'nodes':
      return of(
        pieces.reduce((sum, piece) => sum + piece.nodes, 0),
        site.nodesTotal,
      )
    case 'walltime': {
      const limits = nodes
        .filter((node) => node.memory_mib >= memory)
        .map((node) => node.walltime_seconds)
      return of(task.walltime_seconds, largestOf(limits, site.walltimeSecondsMax))
    }
  }
}

function largestOf(values: readonly number[], limit: number): number {
  return values.length === 0 ? limit : Math.min(limit, Math.max(...values))
}

/** @param site `site`, or a qualified form such as `allowed site` */
export function sizeObstacle(
  { reason, needs, most, isPerNode }: Shortfall,
  task: Task,
  site: string,
): Obstacle {
  const [requested, has] = [needs, most].map((amount) => amountText(reason, amount))
  const maxText = reason === 'memory' ? formatBytes(most * 2 ** 20) : most
  const detail =
    reason === 'walltime'
      ? `needs ${requested}; the longest limit of any ${site} is ${formatDuration(most)}`
      : most === 0
        ? `needs ${requested}; no ${site} has any`
        : isPerNode
          ? `needs ${requested} on one node; the largest node of any ${site} has ${maxText}`
          : `needs ${requested}; the largest ${site} has ${maxText}`
  const advice =
    most === 0 ? 'remove that request' : `request at most ${has}${isPerNode ? ' per node' : ''}`
  const isSingleNode = (task.chunks ?? []).reduce((sum, { nodes }) => sum + nodes, 0) <= 1
  return { reason, detail, advice, ...(most > 0 && isSingleNode && { most }) }
}

export function amountText(reason: SizeReason, amount: number): string {
  const counted = (unit: string): string => `${amount} ${unit}${amount === 1 ? '' : 's'}`
  switch (reason) {
    case 'cores':
      return counted('core')
    case 'memory':
      return `${formatBytes(amount * 2 ** 20)} of memory`
    case 'gpus':
      return counted('GPU')
    case 'nodes':
      return counted('node')
    case 'walltime':
      return `${formatDuration(amount)} of walltime`
  }
}
