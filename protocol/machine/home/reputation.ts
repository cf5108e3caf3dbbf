// Computes a site's reputation for use in job expressions, from this home's own ledger. Accepted
// claims raise it; amounts that a ruling deducted from claims lower it. `gridnode reputation`
// considers more factors (protocol/accounting/reputation.ts).

import type { SiteName } from '../../base/ids.ts'
import type { View } from '../../base/tables.ts'
import {
  clampMicrocredits,
  microcredits,
  zeroMicrocredits,
  type Microcredits,
} from '../../base/units.ts'
import { holdWeightMax, scoreOf, weighByAge } from '../../rules/market/reputation.ts'
import { isFrozen } from '../ledger/evidence.ts'
import type { CoreTables } from '../model/tables.ts'
import type { Turn } from '../model/turn.ts'

type Reader = Pick<Turn, 'now'> & {
  readonly view: View<CoreTables>
  readonly self: Pick<Turn['self'], 'site'>
}

/**
 * Returns 0 to 1,000: 500 for an unknown site, 0 for a provably dishonest one, 1,000 for this site.
 */
export function reputationOf(reader: Reader, site: SiteName): number {
  if (site === reader.self.site) return 1_000
  return (dealings(reader, site).get(site) ?? noDealings(reader, site)).standing
}

export interface Dealings {
  readonly standing: number
  /** Number of this home's tasks that the site has run and been paid for. */
  readonly tasks: number
  readonly accepted: Microcredits
  /** Amount claimed in excess of `accepted`. */
  readonly refused: Microcredits
}

export function noDealings({ view }: Pick<Reader, 'view'>, site: SiteName): Dealings {
  const none = zeroMicrocredits
  const standing = isFrozen(view, site) ? 0 : scoreOf({ kept: none, failed: none })
  return { standing, tasks: 0, accepted: none, refused: none }
}

/** Summarizes the work that each host has done for this home, or the work of the host `only`. */
export function dealings(
  { view, self, now }: Reader,
  only?: SiteName,
): ReadonlyMap<SiteName, Dealings> {
  const sums = new Map<
    SiteName,
    {
      kept: bigint
      failed: bigint
      tasks: number
      accepted: bigint
      refused: bigint
    }
  >()
  for (const [, hold] of view.entries('ledgerHolds')) {
    const { home, host, state, claimed, accepted } = hold
    if (home !== self.site || host === home || state !== 'done') continue
    if (only !== undefined && host !== only) continue
    const sum = sums.get(host) ?? { kept: 0n, failed: 0n, tasks: 0, accepted: 0n, refused: 0n }
    sums.set(host, sum)
    const age = Math.max(0, now - hold.claimedEpochMs)
    const refused = claimed > accepted ? claimed - accepted : 0n
    sum.kept += weighByAge(bounded(accepted), age)
    sum.failed += weighByAge(bounded(refused), age)
    sum.tasks += hold.tasks
    sum.accepted += accepted
    sum.refused += refused
  }
  return new Map(
    [...sums].map(([host, { kept, failed, tasks, accepted, refused }]) => [
      host,
      {
        standing: isFrozen(view, host)
          ? 0
          : scoreOf({ kept: microcredits(kept), failed: microcredits(failed) }),
        tasks,
        accepted: clampMicrocredits(accepted),
        refused: clampMicrocredits(refused),
      },
    ]),
  )
}

function bounded(value: bigint): bigint {
  return value < holdWeightMax ? value : holdWeightMax
}
