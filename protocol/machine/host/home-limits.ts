// Limits the contracts and the signed jobs that a host stores for each home. The limits apply to
// bids, so that a home learns the reason before it awards a contract. Local jobs are exempt.

import type { SiteName } from '../../base/ids.ts'
import { limits } from '../../base/limits.ts'
import { formatBytes } from '../../base/units.ts'
import type { HostContract } from '../model/host-records.ts'
import type { CoreTables } from '../model/tables.ts'
import type { Turn } from '../model/turn.ts'

const homeOf = ({ home }: { readonly home: SiteName }): string => home

/** [BID-14] Returns why the host stores no further contract of this home, if it is at a limit. */
export function whyHomeIsFull(turn: Turn, home: SiteName): string | undefined {
  const { view, self } = turn
  if (home === self.site) return undefined
  const tables = ['hostContracts', 'openBids'] as const
  const own = tables.reduce((sum, table) => sum + view.countHaving(table, homeOf, home), 0)
  const used = tables.reduce((sum, table) => sum + view.count(table), 0)
  if (own >= limits.contractsOpenPerHost - used) {
    return (
      `${home} has reached its share of the site's contracts: it has ${own} of the ${used} ` +
      `that are open, and the limit is ${limits.contractsOpenPerHost}`
    )
  }
  return jobCharactersOf(turn, home) < limits.hostJobCharactersPerHome
    ? undefined
    : `the unfinished jobs of ${home} have reached the site's limit of ` +
        `${formatBytes(limits.hostJobCharactersPerHome)} of scripts and variables`
}

/**
 * [CONTRACT-2] Stores the job of a contract, unless the home exceeds its limit by far. A call does
 * not state the size of its job, so the jobs of earlier bids need a margin.
 */
export function storeJob(
  turn: Turn,
  { id, home }: HostContract,
  job: CoreTables['hostJobs'],
): boolean {
  const { view, self } = turn
  if (view.get('hostJobs', id)) return true
  if (home !== self.site) {
    const characters = jobCharactersOf(turn, home) + job.note.length
    if (characters > 2 * limits.hostJobCharactersPerHome) return false
    view.put('hostJobCharacters', home, characters)
  }
  view.put('hostJobs', id, job)
  return true
}

/** Must be called while the contract still exists. */
export function removeJob({ view }: Turn, id: HostContract['id']): void {
  const [job, home] = [view.get('hostJobs', id), view.get('hostContracts', id)?.home]
  view.remove('hostJobs', id)
  const characters = home && view.get('hostJobCharacters', home)
  if (!job || !home || !characters) return
  if (characters > job.note.length)
    view.put('hostJobCharacters', home, characters - job.note.length)
  else view.remove('hostJobCharacters', home)
}

/** The total is volatile, so it is summed again after a restart. */
function jobCharactersOf({ view }: Turn, home: SiteName): number {
  return (
    view.get('hostJobCharacters', home) ??
    view
      .having('hostContracts', homeOf, home)
      .reduce((sum, [id]) => sum + (view.get('hostJobs', id)?.note.length ?? 0), 0)
  )
}
