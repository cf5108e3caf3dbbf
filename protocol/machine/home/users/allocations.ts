// Finds the allocations that this site may spend, and determines when they are suspended. An
// allocation is issued by a third site.

import type { Sid, SiteName } from '../../../base/ids.ts'
import { microcredits } from '../../../base/units.ts'
import { isSameProject } from '../../../rules/jobs/users/project-name.ts'
import { directionKey, freeOf, type GrantRecord } from '../../../rules/ledger/tables.ts'
import { isOfCurrentEpoch } from '../../links/epoch-start.ts'
import { whyNoPublicStatements } from '../../links/readiness.ts'
import type { AllocationUsage } from '../../model/relation-records.ts'
import type { Turn } from '../../model/turn.ts'

type Reader = Pick<Turn['view'], 'get' | 'entries'>

/**
 * Returns the currently valid allocation with this name. Of several, picks the one with the largest
 * balance, and a suspended one only if all are suspended.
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
  const usable = withoutSuspended(view, ours)
  let best: GrantRecord | undefined
  for (const grant of usable.length > 0 ? usable : ours) {
    if (!best || freeOf(grant) > freeOf(best)) best = grant
  }
  return best
}

/** [GRANT-3] Returns the allocations whose credit holds are all known to be in the local log. */
export function withoutSuspended(
  view: Reader,
  grants: readonly GrantRecord[],
): readonly GrantRecord[] {
  return grants.length === 0 || unclosedMember(view) === undefined
    ? grants
    : grants.filter((grant) => isOfCurrentEpoch(view, grant))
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

/** Returns an authority's grants to homes for a project, less the amounts reclaimed [SLICE-6]. */
export function slicesOf(
  view: Reader,
  { authority, project }: { readonly authority: SiteName; readonly project: string },
): readonly GrantRecord[] {
  return [...view.entries('ledgerGrants')]
    .map(([, grant]) => grant)
    .filter((grant) => grant.authority === authority && isSameProject(grant.name, project))
    .map((grant) => ({ ...grant, amount: microcredits(grant.amount - reclaimed(view, grant)) }))
}

/** A home's report frees only slices that predate the authority's own abandonment of that host. */
function reclaimed(view: Reader, { sid, amount, startsEpochMs }: GrantRecord): bigint {
  const sum = (view.get('allocationUsage', sid)?.stranded ?? [])
    .filter(({ host }) => (view.get('departed', host)?.sinceEpochMs ?? 0) > startsEpochMs)
    .reduce((all, one) => all + one.amount, 0n)
  return sum < amount ? sum : amount
}

/** Returns the amounts that this site's credit holds reserve at departed hosts, by allocation. */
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
 * Returns why the allocation cannot be spent now. [GRANT-3] A member's log may contain credit holds
 * that the local log has lost. [DELIVER-8] Cosignatures cannot be requested from witnesses yet.
 */
export function whyAllocationSuspended(
  turn: Turn,
  grant: GrantRecord | undefined,
): string | undefined {
  const site = grant && unclosedMember(turn.view)
  if (grant && site !== undefined && !isOfCurrentEpoch(turn.view, grant)) {
    return (
      `this site started a new epoch that ${site} has not confirmed yet; earlier allocations ` +
      `are suspended until it does, but ${grant.authority} can grant a new one`
    )
  }
  return (
    whyNoPublicStatements(turn) && 'the daemon has just started; allocations will be usable shortly'
  )
}
