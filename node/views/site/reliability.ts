// Reports the reliability of other sites, as recorded in the local ledger.

import type { SiteName } from '../../../protocol/base/ids.ts'
import { dealings, noDealings } from '../../../protocol/machine/home/reputation.ts'
import type { PromisesRow } from '../../http/api/console.ts'

export function reliabilityRows(reader: Parameters<typeof dealings>[0]): PromisesRow[] {
  const known = dealings(reader)
  return [...reader.view.entries('offers')]
    .map(([name]) => name as SiteName)
    .filter((site) => site !== reader.self.site)
    .map((site) => {
      const { standing, tasks, accepted, refused } = known.get(site) ?? noDealings(reader, site)
      return { site, standing, tasks, accepted: String(accepted), refused: String(refused) }
    })
}
