// Limits the unpaid work that a host does on the allocations of one authority [GRANT-5].

import type { Sid, SiteName } from '../../base/ids.ts'
import { clampMicrocredits, formatCredits } from '../../base/units.ts'
import { honorsGrant } from '../../rules/ledger/decisions.ts'
import { parseStatement } from '../../rules/ledger/statement.ts'
import { councilOf, type HoldRecord } from '../../rules/ledger/tables.ts'
import { desiredLimit, needsApproval } from '../ledger/credit-limits.ts'
import { isFrozen } from '../ledger/evidence.ts'
import type { SpendingReader } from '../ledger/spending.ts'
import type { Turn } from '../model/turn.ts'

/** Returns the accepted work on the authority's allocations, less its payments. */
export function owedByAuthority(
  { view, self }: Pick<SpendingReader, 'view' | 'self'>,
  authority: SiteName,
): bigint {
  let spent = 0n
  for (const [, grant] of view.entries('ledgerGrants')) {
    // For allocations of other homes, the local log contains only the holds at this site.
    if (grant.authority === authority && grant.grantee !== self.site) spent += grant.spent
  }
  return spent - (view.get('ledgerAllocationsPaid', authority) ?? 0n)
}

/** Returns how much more this host accepts on an allocation and why, or undefined if unlimited. */
export function authorityHeadroom(
  turn: Turn,
  grant: Sid,
): { readonly left: bigint; readonly detail: string } | undefined {
  const { view, self } = turn
  const authority = view.get('ledgerGrants', grant)?.authority
  if (authority !== undefined && !isHonored(turn, authority, grant)) {
    return { left: 0n, detail: `${authority} was no longer an authority when it granted this` }
  }
  const limit = authority === undefined ? undefined : limitOf(turn, authority)
  if (authority === undefined || limit === undefined) return undefined
  if (limit === 0n) {
    return { left: 0n, detail: `${self.site} accepts no allocations of ${authority}` }
  }
  const used = owedByAuthority(turn, authority) + heldFor(turn, authority)
  const [max, open] = [limit, used].map((amount) => formatCredits(clampMicrocredits(amount)))
  const detail =
    `${self.site} accepts allocations of ${authority} up to ${max}, of which ${open} is ` +
    'reserved or unpaid'
  return { left: limit > used ? limit - used : 0n, detail }
}

/** [GOVERN-4] The grant may have been logged before the decision that rejects it arrived. */
function isHonored({ view }: Turn, authority: SiteName, grant: Sid): boolean {
  const motion = councilOf(view)?.motion
  if (!motion || motion.authorities.includes(authority)) return true
  const parsed = parseStatement(view.get('charter', grant)?.note ?? '')
  const statement = parsed.ok ? parsed.value.statement : undefined
  return statement?.kind === 'grant' && honorsGrant(motion, statement)
}

function limitOf(turn: Turn, authority: SiteName): bigint | undefined {
  const { view, self } = turn
  const { allocations } = self.credit
  if (authority === self.site) return allocations?.get(authority)
  const isRefused = view.get('departed', authority) || view.get('blocked', authority)
  if (isRefused || needsApproval(view, authority) || isFrozen(view, authority)) return 0n
  return allocations?.get(authority) ?? allocations?.get('*') ?? desiredLimit(turn, authority).limit
}

/**
 * Credit holds that are only requested do not count, because each is checked when it is answered.
 */
function heldFor({ view, self }: Turn, authority: SiteName): bigint {
  let held = 0n
  for (const hold of view.where('ledgerHolds', isHeldOnAllocation)) {
    if (hold.host !== self.site) continue
    if (view.get('ledgerGrants', hold.grant)?.authority !== authority) continue
    held += hold.amount - hold.accepted
  }
  return held
}

function isHeldOnAllocation({ grant, state }: HoldRecord): boolean {
  return grant !== '' && state === 'held'
}
