// Checks the spent amounts of allocations in snapshots [AUDIT-7]. At their common points, the
// grantee's log shows as spent what its partners' logs show in total.

import type { SiteName } from '../../base/ids.ts'
import { formatCredits } from '../../base/units.ts'
import { directionKey, type GrantRecord } from '../ledger/tables.ts'
import { conflict, isProven, type AuditedLog } from './audited-log.ts'
import type { Balances } from './balances.ts'
import { balancesWith, commonBalances, exportFor, reachesCommonPoint } from './pairs.ts'
import type { Finding } from './replay.ts'
import { compareSequences, type Comparison } from './sequences.ts'

/** A log as of the common points. */
interface Spending {
  readonly log: AuditedLog
  /** By allocation. */
  readonly spent: ReadonlyMap<string, bigint>
}

interface Totals {
  readonly own: Spending
  readonly hosts: readonly Spending[]
  /** Otherwise the grantee's amounts may include statements that none of `hosts` has. */
  readonly isComplete: boolean
}

export function openSpendingCheck(comparison: Comparison): (grant: GrantRecord) => Finding[] {
  // The same statements yield the same amounts, so only a snapshot can cause a difference.
  if ([...comparison.newest.values()].every(isProven)) return () => []
  const byGrantee = new Map<SiteName, Totals | undefined>()
  return (grant) => {
    const { grantee } = grant
    if (!byGrantee.has(grantee)) byGrantee.set(grantee, totalsOf(grantee, comparison))
    const totals = byGrantee.get(grantee)
    return totals ? compareTotals(grant, totals) : []
  }
}

function totalsOf(grantee: SiteName, comparison: Comparison): Totals | undefined {
  const { newest, entries } = comparison
  const own = newest.get(grantee)
  const common = own && !own.isFaulty && balancesWith(own, newest.values(), entries)
  if (!common) return undefined
  const hosts = [...newest.values()].flatMap((latest) => {
    if (latest === own) return []
    const log = exportFor(latest, own, comparison)
    if (log.isFaulty || !reachesCommonPoint(own, log)) return []
    if (compareSequences(log, own, comparison).result !== 'same') return []
    const balances = commonBalances(log, own, comparison)
    return balances ? spendingOf(log, balances) : []
  })
  const isCompared = (site: SiteName): boolean => hosts.some(({ log }) => log.site === site)
  const isComplete = [...own.members.keys()].every(
    (site) => site === grantee || !hasAddressed(own, site) || isCompared(site),
  )
  return { own: spendingOf(own, common), hosts, isComplete }
}

function spendingOf(log: AuditedLog, { grants }: Balances): Spending {
  return { log, spent: new Map(grants.map(({ sid, spent }) => [sid, spent])) }
}

function hasAddressed({ site, directions }: AuditedLog, peer: SiteName): boolean {
  return directions.has(directionKey(site, peer))
}

function compareTotals({ sid, grantee, name }: GrantRecord, totals: Totals): Finding[] {
  const { own, hosts, isComplete } = totals
  const amountIn = ({ spent }: Spending): bigint => spent.get(sid) ?? 0n
  const total = hosts.reduce((sum, one) => sum + amountIn(one), 0n)
  const excess = amountIn(own) - total
  if (excess === 0n || (excess > 0n && !isComplete)) return []
  const candidates = hosts.filter((one) =>
    excess > 0n ? hasAddressed(own.log, one.log.site) : amountIn(one) > 0n,
  )
  const unproven = [own, ...candidates].filter(({ log }) => !isProven(log))
  if (unproven.length === 0) return []
  const what =
    `after the same statements, ${formatCredits(amountIn(own))} of allocation ${name} is spent ` +
    `in the ledger of ${grantee}, but ${formatCredits(total)} in those of its hosts`
  // A grantee can also raise its amount with credit holds at itself, which no daemon issues.
  const suspects = [...new Set(excess > 0n ? [own, ...unproven] : unproven)].map(({ log }) => log)
  const sites = suspects.map(({ site }) => site)
  if (sites.length > 1) return [conflict('I7', sites, what)]
  const { site, from } = suspects[0]!
  const detail = `its snapshot at entry ${from} is false: ${what}`
  return [{ site, index: undefined, rule: 'I7', detail }]
}
