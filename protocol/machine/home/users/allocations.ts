// Finds the allocations that this site may spend, and says when none may be spent. An allocation is
// issued by a third site.

import type { Sid, SiteName } from '../../../base/ids.ts'
import { microcredits } from '../../../base/units.ts'
import { isSameProject } from '../../../rules/jobs/users/project-name.ts'
import { directionKey, freeOf, type GrantRecord } from '../../../rules/ledger/tables.ts'
import { isOfPresentEpoch } from '../../links/epoch-start.ts'
import { whyNoPublicStatements } from '../../links/readiness.ts'
import type { AllocationUsage } from '../../model/relation-records.ts'
import type { Turn } from '../../model/turn.ts'

type Reader = Pick<Turn['view'], 'get' | 'entries'>

/**
 * The allocation of that name that this site may spend now. Of several, the one with most left; one
 * that rests only if all do.
 */
export function grantNamed({ view, self, now }: Turn, name: string): GrantRecord | undefined {
  const ours = [...view.entries('ledgerGrants')]
    .map(([, grant]) => grant)
    .filter(
      (grant) =>
        grant.grantee === self.site &&
        grant.name === name &&
        grant.startsEpochMs <= now &&
        now <= grant.untilEpochMs,
    )
  const usable = withoutResting(view, ours)
  let best: GrantRecord | undefined
  for (const grant of usable.length > 0 ? usable : ours) {
    if (!best || freeOf(grant) > freeOf(best)) best = grant
  }
  return best
}

/** [GRANT-3] Those of this site's allocations whose holds are all in its log. */
export function withoutResting(
  view: Reader,
  grants: readonly GrantRecord[],
): readonly GrantRecord[] {
  return grants.length === 0 || unclosedMember(view) === undefined
    ? grants
    : grants.filter((grant) => isOfPresentEpoch(view, grant))
}

function unclosedMember(view: Reader): SiteName | undefined {
  const head = view.get('ledgerHead', 'head')
  if (!head || head.epoch === 1) return undefined
  for (const [site] of view.entries('ledgerMembers')) {
    const { e = 1 } = view.get('ledgerDirections', directionKey(head.site, site)) ?? {}
    if (site !== head.site && e < head.epoch) return site as SiteName
  }
  return undefined
}

/** What an authority has given to homes for a project, less what it has taken back [SLICE-6]. */
export function slicesOf(
  view: Reader,
  { authority, project }: { readonly authority: SiteName; readonly project: string },
): readonly GrantRecord[] {
  return [...view.entries('ledgerGrants')]
    .map(([, grant]) => grant)
    .filter((grant) => grant.authority === authority && isSameProject(grant.name, project))
    .map((grant) => ({ ...grant, amount: microcredits(grant.amount - takenBack(view, grant)) }))
}

/** A home's report frees only slices from before the authority itself gave that host up. */
function takenBack(view: Reader, { sid, amount, startsEpochMs }: GrantRecord): bigint {
  const sum = (view.get('allocationUsage', sid)?.stranded ?? [])
    .filter(({ host }) => (view.get('departed', host)?.sinceEpochMs ?? 0) > startsEpochMs)
    .reduce((all, one) => all + one.amount, 0n)
  return sum < amount ? sum : amount
}

/** What this site's holds reserve at hosts that have left, by allocation. */
export function strandedHolds(
  view: Reader,
  home: SiteName,
): ReadonlyMap<Sid, AllocationUsage['stranded']> {
  const found = new Map<Sid, AllocationUsage['stranded']>()
  const [anyDeparted] = view.entries('departed')
  if (!anyDeparted) return found
  for (const [, hold] of view.entries('ledgerHolds')) {
    const { grant, host } = hold
    if (grant === '' || hold.home !== home || hold.endedIndex > 0) continue
    if (!view.get('departed', host)) continue
    const known = found.get(grant) ?? []
    const before = known.find((one) => one.host === host)?.amount ?? 0n
    const amount = microcredits(before + hold.amount - hold.accepted)
    found.set(grant, [...known.filter((one) => one.host !== host), { host, amount }])
  }
  return found
}

/**
 * Why the allocation may not be spent now. [GRANT-3] A member's log may still have holds of ours
 * that this log has lost. [DELIVER-8] The witnesses cannot be asked for cosignatures yet.
 */
export function restOfAllocations(turn: Turn, grant: GrantRecord | undefined): string | undefined {
  const site = grant && unclosedMember(turn.view)
  if (grant && site !== undefined && !isOfPresentEpoch(turn.view, grant)) {
    return (
      `our ledger begins anew, and ${site} has not agreed yet: allocations from before rest ` +
      `until then; ${grant.authority} can grant a new one`
    )
  }
  return (
    whyNoPublicStatements(turn) && 'this node has just started: allocations are spent in a moment'
  )
}
