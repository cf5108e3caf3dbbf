// Selects an owner's account from the pool [ACCOUNT-3], within the shares of guests and bookings
// [ACCOUNT-4].

import type { SiteName } from '../../../base/ids.ts'
import { ok, refuse, type Outcome } from '../../../base/outcome.ts'
import { divUp, formatDuration } from '../../../base/units.ts'
import type { AccountRules, NoAccount, Owner } from './account-map.ts'

/** A user of a home. All projects of the user share one pool account. */
export type Holder = Pick<Owner, 'home' | 'user'>

/** The last assignment of a pool account. */
export interface Assignment {
  readonly holder: Holder
  /** 0 if the time is unknown. */
  readonly assignedEpochMs: number
  readonly usedEpochMs: number
  /** [ACCOUNT-5] False until the leftovers of earlier holders are removed. */
  readonly isClean: boolean
  /** The last holder whose tasks could run under the account before this assignment. */
  readonly previous?: Holder
}

/** The bids and contracts under a pool account. */
export interface PoolUse {
  readonly holder: Holder
  /** One of them is for a rental that starts after `bookingLeadMs`. */
  readonly isBooked: boolean
}

/** The maps are keyed by account. */
export interface Pool {
  readonly rules: AccountRules
  readonly site: SiteName
  readonly nowEpochMs: number
  readonly uses: ReadonlyMap<string, PoolUse>
  readonly assignments: ReadonlyMap<string, Assignment>
}

/** A rental that starts within this time counts as an ordinary job. */
export const bookingLeadMs = 3_600_000

export function isSameHolder(one: Holder, other: Holder | undefined): boolean {
  return one.home === other?.home && one.user === other.user
}

/** Returns how many accounts guests and bookings may occupy together, and bookings alone. */
export function poolShares({ rules, site }: Pick<Pool, 'rules' | 'site'>): {
  readonly shared: number
  readonly booked: number
} {
  const size = new Set(rules.pool).size
  const hasLocalUsers = rules.map.some(
    ({ home, account }) => account === 'pool' && (home === '*' || home === site),
  )
  const reserved = rules.reserved ?? (hasLocalUsers && size > 1 ? divUp(size, 4) : 0)
  return { shared: Math.max(0, size - reserved), booked: Math.max(1, Math.floor(size / 2)) }
}

/** Returns the account for a new bid of the holder. */
export function poolAccountFor(pool: Pool, wanted: PoolUse): Outcome<string, NoAccount> {
  const { rules, site, uses, assignments } = pool
  const { holder } = wanted
  const current = rules.pool.find((name) => isSameHolder(holder, uses.get(name)?.holder))
  const why = whyOverShare(pool, wanted, current)
  if (why !== undefined) return refuse({ reason: 'account', detail: why })
  if (current !== undefined) return ok(current)
  const usedAt = (name: string): number => assignments.get(name)?.usedEpochMs ?? 0
  const idle = rules.pool.filter((name) => !uses.has(name)).sort((a, b) => usedAt(a) - usedAt(b))
  // An account whose cleanup has failed is not preferred, so that its holder can get another one.
  const own = idle.findLast((name) => {
    const assignment = assignments.get(name)
    return assignment?.isClean === true && isSameHolder(holder, assignment.holder)
  })
  if (own !== undefined) return ok(own)
  if (idle.length === 0)
    return refuse({ reason: 'account', detail: 'all pool accounts are in use' })
  const ofGuests = new Set(
    rules.pool.filter((name) => {
      const last = uses.get(name) ?? assignments.get(name)
      return last !== undefined && last.holder.home !== site
    }),
  )
  // Otherwise a succession of guests would take the idle accounts of all local users.
  const isConfined = holder.home !== site && ofGuests.size >= poolShares(pool).shared
  const { reassignAfterSeconds = 0 } = rules
  const next = idle.find((name) => !isHeld(pool, name) && (!isConfined || ofGuests.has(name)))
  if (next !== undefined) return ok(next)
  const detail = `all pool accounts were in use within the last ${formatDuration(reassignAfterSeconds)}`
  return refuse({ reason: 'account', detail })
}

/** Returns whether `accounts.reassign_after` still keeps an idle account for its last holder. */
export function isHeld({ rules, assignments, nowEpochMs }: Pool, name: string): boolean {
  const [last, heldMs] = [assignments.get(name), (rules.reassignAfterSeconds ?? 0) * 1_000]
  return heldMs > 0 && last?.isClean === true && nowEpochMs < last.usedEpochMs + heldMs
}

function whyOverShare(
  pool: Pool,
  wanted: PoolUse,
  current: string | undefined,
): string | undefined {
  const shares = poolShares(pool)
  const had = current === undefined ? undefined : pool.uses.get(current)
  const uses = [...pool.uses.values()]
  const exceeds = (counts: (use: PoolUse) => boolean, max: number): boolean =>
    counts(wanted) && !(had && counts(had)) && uses.filter(counts).length >= max
  if (exceeds(({ isBooked }) => isBooked, shares.booked)) {
    return `all pool accounts for bookings are in use (${shares.booked})`
  }
  return exceeds(({ holder, isBooked }) => isBooked || holder.home !== pool.site, shares.shared)
    ? `all pool accounts for guests and bookings are in use (${shares.shared})`
    : undefined
}
