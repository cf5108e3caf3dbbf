// Implements `-M`, `--clusters`. Each site is treated as a cluster, because SLURM_CLUSTER_NAME in a
// task is its site's name. `all`, `gridnode` and the federation's name select all sites.

import type { DaemonInfo } from '../../../protocol/api/jobs.ts'
import type { SiteName } from '../../../protocol/base/ids.ts'
import type { Context } from '../../base/command.ts'
import { printable } from '../../base/output.ts'
import type { Line } from '../../batch/rows.ts'
import { siteNames } from '../../batch/site-names.ts'

export const federationCluster = 'gridnode'

export function clusterName({ federationName }: DaemonInfo): string {
  return federationName.replace(/\s+/g, '_') || federationCluster
}

/**
 * Returns the sites that `-M` selects, or undefined for all. Unknown names are ignored with a
 * warning, because scripts from other centers name their own clusters.
 */
export async function sitesOfClusters(
  context: Context,
  command: string,
  list: string | undefined,
): Promise<readonly SiteName[] | undefined> {
  // Workflow managers poll with `all`.
  if (list === undefined || list === 'all') return undefined
  const { info, known } = await siteNames(context)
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
      `${command}: warning: --clusters=${printable(unknown.join(','))} is ignored: no such ` +
        'site; sinfo lists the sites\n',
    )
  }
  const sites = names.filter((name) => known.includes(name)) as SiteName[]
  return sites.length === 0 || others.length > unknown.length ? undefined : sites
}

/**
 * Filters lines by site. A task that is not placed yet belongs to the sites that its job allows.
 */
export function atSites(lines: readonly Line[], sites: readonly string[] | undefined): Line[] {
  if (!sites) return [...lines]
  return lines.flatMap((line) => {
    const own = line.site === '' ? (line.row.allowedSites ?? []) : [line.site]
    const cluster = sites.find((site) => own.includes(site))
    return cluster === undefined ? [] : [{ ...line, cluster }]
  })
}
