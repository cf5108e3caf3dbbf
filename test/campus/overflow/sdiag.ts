// Reads the statistics of a Slurm controller since the last `sdiag --reset`.

import type { CampusSite } from '../campus.ts'

export interface ControllerStatistics {
  /** Without the calls of `sdiag` itself. */
  readonly rpcsByType: ReadonlyMap<string, number>
  readonly rpcsByUser: ReadonlyMap<string, number>
  readonly backfill: {
    readonly cycles: number
    readonly meanDepth: number
    /** The cycles that ended because a reservation, a partition or the configuration had changed. */
    readonly aborted: number
  }
}

/** A number that Slurm does not print is NaN. */
export async function controllerStatistics(site: CampusSite): Promise<ControllerStatistics> {
  const text = await site.user('root').run('sdiag')
  const [schedulers = '', types = '', users = ''] = text.split(/^Remote Procedure Call statistics/m)
  const [rpcsByType, rpcsByUser] = [countsIn(types), countsIn(users)]
  rpcsByUser.set(
    'root',
    (rpcsByUser.get('root') ?? 0) - (rpcsByType.get('REQUEST_STATS_INFO') ?? 0),
  )
  rpcsByType.delete('REQUEST_STATS_INFO')
  const number = (name: string): number =>
    Number(new RegExp(`^Backfilling stats[^]*?\\t${name}: *(\\d+)`, 'm').exec(schedulers)?.[1])
  const backfill = {
    cycles: number('Total cycles'),
    meanDepth: number('Depth Mean'),
    aborted: number('System state changed'),
  }
  return { rpcsByType, rpcsByUser, backfill }
}

function countsIn(section: string): Map<string, number> {
  const rows = section.matchAll(/^\t(\S+?) *\( *\d+\) count:([1-9]\d*) +ave_time/gm)
  return new Map([...rows].map(([, name, count]) => [name!, Number(count)]))
}
