// Reports the reliability of other sites, as recorded in the local ledger and job records.

import type { PromisesRow } from '../../../protocol/api/console.ts'
import type { SiteName } from '../../../protocol/base/ids.ts'
import { hostTotalsOf } from '../../../protocol/machine/home/archive/task-totals.ts'
import { dealings, noDealings } from '../../../protocol/machine/home/reputation.ts'

export function reliabilityRows(reader: Parameters<typeof dealings>[0]): PromisesRow[] {
  const known = dealings(reader)
  // Reconciliation deletes credit holds, often within minutes, so tasks are counted by tranche.
  const tranches = Array.from(reader.view.entries('homeTranches'), ([, tranche]) => tranche)
  const counts = new Map(hostTotalsOf(tranches).map((one) => [one.host, one]))
  return [...reader.view.entries('offers')]
    .map(([name]) => name as SiteName)
    .filter((site) => site !== reader.self.site)
    .map((site) => {
      const { standing, tasks, accepted, refused } = known.get(site) ?? noDealings(reader, site)
      const { finished = 0, lost = 0 } = counts.get(site) ?? {}
      const archived = reader.view.get('archivedHosts', site)
      return {
        site,
        standing,
        tasks,
        finished: finished + (archived?.finished ?? 0),
        lost: lost + (archived?.lost ?? 0),

        accepted: String(accepted),
        refused: String(refused),
      }
    })
}
