// Checks the use of allocations against the logs of their hosts (I7).
//
// Invariant: credit holds from different moments are never added, because the same credits may have
// been released and reserved again in between.

import { compareBytes, type SiteName } from '../../base/ids.ts'
import { formatCredits, zeroMicrocredits } from '../../base/units.ts'
import { directionKey, type GrantRecord } from '../ledger/tables.ts'
import { conflict, isProven, type AuditedLog } from './audited-log.ts'
import type { Balances } from './balances.ts'
import { lastOf, sharedSequences, startOf } from './common-point.ts'
import { balancesWith, commonBalances, exportFor } from './pairs.ts'
import type { Finding, LogSummary } from './replay.ts'
import type { Comparison } from './sequences.ts'
import { openSpendingCheck } from './spending.ts'

interface Copy {
  readonly log: AuditedLog
  readonly grant: GrantRecord
}

function copiesOf({ newest }: Comparison): Copy[][] {
  const all = [...newest.values()].flatMap((log) => log.grants.map((grant) => ({ log, grant })))
  return [...Map.groupBy(all, ({ grant }) => grant.sid).values()]
}

function isReliable({ log }: Copy): boolean {
  return isProven(log) && !log.isFaulty
}

/** [AUDIT-7] Checks that no allocation is overdrawn, and that no snapshot hides its use. */
export function checkAllocations(comparison: Comparison): Finding[] {
  const compareSpending = openSpendingCheck(comparison)
  return copiesOf(comparison).flatMap((copies) => {
    const signed = copies.find(isReliable)?.grant
    const misstated = copies.flatMap((copy) => checkRecord(copy, signed))
    if (misstated.length > 0) return misstated
    const grant = signed ?? copies[0]!.grant
    const { grantee } = grant
    const root = comparison.newest.get(grantee)?.members.get(grantee)?.root
    const hosts = copies.filter(
      ({ log }) => log.site !== grantee && (!root || log.members.get(grantee)?.root === root),
    )
    const detail = whyViolated(grant, hosts.filter(isReliable), comparison)
    if (detail) return { site: grantee, index: undefined, rule: 'I7', detail }
    const different = compareSpending(grant)
    if (different.length > 0) return different
    // A snapshot has only its author's word for the terms and the amounts.
    const doubt = whyViolated(grant, hosts, comparison)
    const unproven = hosts.filter((one) => !isReliable(one)).map(({ log }) => log.site)
    return doubt ? conflict('I7', [grantee, ...unproven], `for ${grantee}, ${doubt}`) : []
  })
}

const terms = {
  amount: 'amount',
  grantee: 'grantee',
  authority: 'authority',
  name: 'name',
  startsEpochMs: 'start',
  untilEpochMs: 'end',
} as const

/** Checks a snapshot's record against the signed grant, and against the log's own credit holds. */
function checkRecord({ log, grant }: Copy, signed = grant): Finding[] {
  if (isProven(log)) return []
  const held = log.openHolds
    .filter((hold) => hold.grant === grant.sid)
    .reduce((sum, { amount, accepted }) => sum + amount - accepted, 0n)
  const term = (Object.keys(terms) as (keyof typeof terms)[]).find(
    (key) => grant[key] !== signed[key],
  )
  if (!term && held === grant.held) return []
  const detail = `its snapshot misstates the ${term ? terms[term] : 'reserved part'} of allocation ${signed.name}`
  return [{ site: log.site, index: undefined, rule: 'I7', detail }]
}

function whyViolated(
  { sid, grantee, name, amount }: GrantRecord,
  hosts: readonly Copy[],
  comparison: Comparison,
): string | undefined {
  const spent = hosts.reduce((sum, { grant }) => sum + grant.spent, 0n)
  if (spent > amount) {
    return `allocation ${name} is ${formatCredits(amount)}, but the logs of its hosts show ${formatCredits(spent)} spent`
  }
  const own = comparison.newest.get(grantee)
  if (!own || isProven(own)) return undefined
  let usedMin = 0n
  for (const { log } of hosts) {
    // Both sites may have lost statements of an epoch that ended before the snapshot.
    if (sharedSequences(own, log).some((one) => startOf(own, one).e > lastOf(log, one).e)) continue
    usedMin +=
      commonBalances(exportFor(log, own, comparison), own, comparison)?.grants.find(
        (one) => one.sid === sid,
      )?.spent ?? 0n
  }
  // The grantee has every statement that was counted, so none of that amount can still be held.
  const grants = own.grants.map((one) => ({ ...one, held: zeroMicrocredits }))
  const understated = usedMin > 0n && whyUnderstated({ grants }, { sid, name, amount, usedMin })
  return understated ? `its snapshot ${understated}` : undefined
}

/** Returns each allocation from its grantee's log, or else from the log that shows the most use. */
export function reportAllocations(comparison: Comparison): GrantRecord[] {
  const useOf = ({ grant }: Copy): bigint => grant.held + grant.spent
  return copiesOf(comparison)
    .map((copies) => {
      const most = copies.reduce((a, b) => (useOf(b) > useOf(a) ? b : a))
      const own = copies.find(({ log, grant }) => log.site === grant.grantee)
      if (!own || useOf(most) === 0n) return (own ?? most).grant
      const common = balancesWith(own.log, comparison.newest.values(), comparison.entries)
      return common?.grants.find(({ sid }) => sid === own.grant.sid) ?? own.grant
    })
    .toSorted((a, b) => compareBytes(a.sid, b.sid))
}

/** An allocation, and how much of it is held or spent according to the logs of hosts. */
export interface KnownSpending extends Pick<GrantRecord, 'sid' | 'name' | 'amount'> {
  readonly usedMin: bigint
}

/** [GRANT-7] Compares a grantee's log, replayed from a snapshot, with what its hosts know. */
export function whyUnderstated(
  log: Pick<Balances, 'grants'> | undefined,
  { sid, name, amount, usedMin }: KnownSpending,
): string | undefined {
  const grant = log?.grants.find((one) => one.sid === sid)
  if (grant?.amount !== amount) return `misstates the amount of allocation ${name}`
  const hidden = usedMin - grant.held - grant.spent
  if (hidden > 0n) return `omits ${formatCredits(hidden)} that was spent of allocation ${name}`
  // `held` may include restored holds whose responses are missing.
  return grant.spent > amount || usedMin > amount ? `overdraws allocation ${name}` : undefined
}

/**
 * Returns one of `sites` that has not closed the old sequence of the log's author. Statements that
 * were issued to it before the database was lost may be missing.
 */
export function findUnclosedPeer(
  { site, directions }: LogSummary,
  { epoch, sites }: { readonly epoch: number; readonly sites: readonly SiteName[] },
): SiteName | undefined {
  return sites.find((one) => (directions.get(directionKey(site, one))?.e ?? 1) < epoch)
}
