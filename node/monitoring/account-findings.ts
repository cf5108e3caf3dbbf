// The health checks of job accounts: unusable accounts, the state of the pool, and stray jobs.

import type { Finding } from '../../protocol/api/health.ts'
import { poolOf } from '../../protocol/machine/host/accounts.ts'
import { isHeld, poolShares, type Pool } from '../../protocol/rules/jobs/users/account-pool.ts'
import { viewOf } from '../loop/tables.ts'
import type { HealthFacts } from './health-facts.ts'

type Found = Pick<Finding, 'text' | 'todo'> & Partial<Pick<Finding, 'count' | 'sinceEpochMs'>>

export function checkJobAccounts({ accountErrors = [] }: HealthFacts): Found | undefined {
  const [text] = accountErrors
  const todo = 'fix the account, or remove it from accounts.map and accounts.pool'
  return text === undefined ? undefined : { text, todo, count: accountErrors.length }
}

export function checkPool(facts: HealthFacts): Found | undefined {
  const { poolFaults = [] } = facts
  if (poolFaults[0]) return { ...poolFaults[0], count: poolFaults.length }
  const text = whyFull(facts)
  return text === undefined ? undefined : { text, todo: 'add accounts to accounts.pool' }
}

/** Returns no counts for a site without a pool. */
export function poolCounts({
  tables,
  self,
  now,
}: Pick<HealthFacts, 'tables' | 'self' | 'now'>): Record<string, number> {
  const rules = self.accounts
  if (!rules?.map.some(({ account }) => account === 'pool')) return {}
  const pool = poolOf({ view: viewOf(tables), self, now }, rules)
  const [used, held] = [pool.uses.size, heldAccounts(pool).length]
  return { used, held, free: new Set(rules.pool).size - used - held }
}

function heldAccounts(pool: Pool): string[] {
  return [...new Set(pool.rules.pool)].filter((name) => !pool.uses.has(name) && isHeld(pool, name))
}

function whyFull({ tables, self, now }: HealthFacts): string | undefined {
  const rules = self.accounts
  if (!rules?.map.some(({ account }) => account === 'pool')) return undefined
  const pool = poolOf({ view: viewOf(tables), self, now }, rules)
  const [uses, shares] = [[...pool.uses.values()], poolShares(pool)]
  const size = new Set(rules.pool).size
  if (uses.length >= size) return `all ${size} pool accounts are in use; further users must wait`
  const held = heldAccounts(pool)
  if (uses.length + held.length >= size) {
    return `all ${size} pool accounts were used within accounts.reassign_after; further users must wait`
  }
  const booked = uses.filter(({ isBooked }) => isBooked).length
  if (booked >= shares.booked) {
    return `bookings occupy ${booked} of ${size} pool accounts; further users cannot book`
  }
  const shared =
    uses.filter(({ isBooked, holder }) => isBooked || holder.home !== self.site).length +
    held.filter((name) => pool.assignments.get(name)!.holder.home !== self.site).length
  return shared > 0 && shared >= shares.shared
    ? `guests and bookings occupy ${shared} of ${size} pool accounts; further guests must wait`
    : undefined
}

export function checkStrayJobs({ strayJobs = [] }: HealthFacts): Found | undefined {
  const last = strayJobs.findLast(({ state }) => state !== 'ended') ?? strayJobs.at(-1)
  if (!last) return undefined
  const { localId, account, user, home, state } = last
  const outcome = { active: 'is active', cancelling: 'is being cancelled', ended: 'has ended' }
  return {
    text:
      `${user === '' ? 'an unknown user' : `${user}@${home}`} submitted scheduler job ${localId} ` +
      `as ${account}, bypassing the daemon; it ${outcome[state]}`,
    todo: 'gridnode admin guests',
    count: strayJobs.length,
    sinceEpochMs: strayJobs[0]!.epochMs,
  }
}

export const inPlaceAdvice: Found = {
  text: "batch jobs of this site's users run in a copy of their directory, even at this site",
  todo: 'set accounts.in_place = true to run them in the original directories, or false to keep this',
}
