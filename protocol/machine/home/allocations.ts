// Finds the allocations that this site may spend, and says when none may be spent. An allocation is
// issued by a third site.

import type { SiteName } from '../../base/ids.ts'
import type { Slice } from '../../rules/jobs/slices.ts'
import type { GrantRecord } from '../../rules/ledger/tables.ts'
import { freeOf } from '../../rules/ledger/tables.ts'
import { isSameProject } from '../../rules/jobs/project-name.ts'
import { isRecovering, whyNoPublicStatements } from '../links/readiness.ts'
import type { Turn } from '../model/turn.ts'

/** The allocation of that name that this site may spend now. Of several, the one with most left. */
export function grantNamed(
  { view, self, now }: Turn, name: string,
): GrantRecord | undefined {
  let best: GrantRecord | undefined
  for (const [, grant] of view.entries('ledgerGrants')) {
    const isOurs = grant.grantee === self.site && grant.name === name
      && grant.startsEpochMs <= now && now <= grant.untilEpochMs
    if (isOurs && (!best || freeOf(grant) > freeOf(best))) best = grant
  }
  return best
}

/** What an authority has given to homes for a project. */
export function slicesOf(
  view: Pick<Turn['view'], 'entries'>,
  { authority, project }: { readonly authority: SiteName, readonly project: string },
): readonly Slice[] {
  return [...view.entries('ledgerGrants')].map(([, grant]) => grant)
    .filter((grant) => grant.authority === authority && isSameProject(grant.name, project))
}

/**
 * Why no allocation may be spent now. [GRANT-3] A member's log may still have holds of ours that
 * this log has lost. [DELIVER-8] The witnesses cannot be asked for cosignatures yet.
 */
export function restOfAllocations(turn: Turn): string | undefined {
  const { view, self } = turn
  for (const [site] of view.entries('ledgerMembers')) {
    if (site === self.site || !isRecovering(view, site as SiteName)) continue
    return `our ledger begins anew, and ${site} has not agreed yet: allocations rest until then`
  }
  return whyNoPublicStatements(turn)
    && 'this node has just started: allocations are spent in a moment'
}
