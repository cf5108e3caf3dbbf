// `-M`, `--clusters`: a site counts as a cluster, because a task has its site's name in
// SLURM_CLUSTER_NAME. `all`, `gridnode` and the federation's name mean all sites.

import type { NodeInfo, PeerRow } from '../../../node/http/api/jobs.ts'
import type { SiteName } from '../../../protocol/base/ids.ts'
import type { Context } from '../../base/command.ts'
import { printable } from '../../base/output.ts'
import type { Line } from '../batch/rows.ts'

export const federationCluster = 'gridnode'

export function clusterName({ federationName }: NodeInfo): string {
  return federationName.replace(/\s+/g, '_') || federationCluster
}

/**
 * The sites that `-M` selects; undefined: all. Any other name is ignored with a warning, because
 * scripts from other centres name their own clusters.
 */
export async function sitesOfClusters(
  context: Context,
  command: string,
  list: string | undefined,
): Promise<readonly SiteName[] | undefined> {
  // Workflow managers poll with `all`.
  if (list === undefined || list === 'all') return undefined
  const client = context.client()
  const info = await client.get<NodeInfo>('/v1/info')
  const known = [
    info.site,
    ...(await client.get<readonly PeerRow[]>('/v1/peers')).map(({ site }) => site),
  ]
  const names = [
    ...new Set(
      list
        .toLowerCase()
        .split(',')
        .filter((name) => name !== ''),
    ),
  ]
  const whole = ['all', '-1', federationCluster, clusterName(info).toLowerCase()]
  const others = names.filter((name) => !known.includes(name))
  const unknown = others.filter((name) => !whole.includes(name))
  if (unknown.length > 0) {
    await context.terminal.err.write(
      `${command}: warning: --clusters=${printable(
        unknown.join(','),
      )} is ignored: no site has that name; sinfo lists the sites\n`,
    )
  }
  const sites = names.filter((name) => known.includes(name)) as SiteName[]
  return sites.length === 0 || others.length > unknown.length ? undefined : sites
}

/** The lines at these sites. A task that no site has belongs to the sites that its job names. */
export function atSites(lines: readonly Line[], sites: readonly string[] | undefined): Line[] {
  if (!sites) return [...lines]
  return lines.flatMap((line) => {
    const own = line.site === '' ? (line.row.allowedSites ?? []) : [line.site]
    const cluster = sites.find((site) => own.includes(site))
    return cluster === undefined ? [] : [{ ...line, cluster }]
  })
}
