// Computes the balances between two sites at the common point of their logs [AUDIT-4], and checks
// that both logs yield them (I4).

import type { SiteName } from '../../base/ids.ts'
import { formatCredits, zeroMicrocredits } from '../../base/units.ts'
import { netOf } from '../ledger/accounts.ts'
import { directionKey, type Account, type HoldRecord } from '../ledger/tables.ts'
import {
  conflict,
  isProven,
  type AuditedLog,
  type CrossFinding,
  type Entries,
  type Position,
} from './audited-log.ts'
import type { Balances } from './balances.ts'
import {
  commonPoint,
  comparePositions,
  excessOf,
  sharedSequences,
  startOf,
} from './common-point.ts'
import { compareSequences, type Comparison } from './sequences.ts'

/** The balance between two sites at the common point of their logs, or in the only available log. */
export interface PairReport {
  readonly creditor: SiteName
  readonly debtor: SiteName
  /** Amount that the debtor accepted, less settlements and the creditor's debt to it. */
  readonly agreed: bigint
  /** Claimed by the creditor and not accepted (yet), disputes included. */
  readonly claimed: bigint
  /** The part of `claimed` that the debtor disputes. */
  readonly disputed: bigint
  /** The part of `claimed` that is deemed accepted under the contract's clause. */
  readonly byClause: bigint
  /** Total paid externally or written off. */
  readonly settled: bigint
  readonly held: bigint
  readonly asked: bigint
  readonly limit: bigint
  /** Which logs were available. */
  readonly seen: 'both' | 'creditor' | 'debtor'
  /** Number of statements, in both directions, that are in only one of the two logs. */
  readonly underWay: number
  /** The agreed amount at the end of each available log, including the statements that only it has. */
  readonly agreedAtEnd: Readonly<Partial<Record<'creditor' | 'debtor', bigint>>>
  /** All statements dated before this time are in both logs; 0 if they were not compared. */
  readonly completeUntilEpochMs: number
}

function isAhead(log: AuditedLog, other: AuditedLog): boolean {
  return sharedSequences(log, other).some((sequence) => excessOf(log, other, sequence))
}

/** A replay cannot undo the statements that precede its snapshot. */
export function reachesCommonPoint(log: AuditedLog, other: AuditedLog): boolean {
  return sharedSequences(log, other).every(
    (sequence) => comparePositions(startOf(log, sequence), commonPoint(log, other, sequence)) <= 0,
  )
}

/** Returns the balances of `log`, in which those with `other` are as of their common point. */
export function commonBalances(
  log: AuditedLog,
  other: AuditedLog,
  comparison: Comparison,
): Balances | undefined {
  if (!reachesCommonPoint(log, other)) return undefined
  if (!isAhead(log, other)) return log
  const { newest, batch, entries } = comparison
  const others = [[...newest.values()], batch].find((all) => all.includes(other)) ?? [other]
  return balancesWith(log, others, entries)
}

/** Returns the balances of `log` at those common points with `others` that its replay can reach. */
export function balancesWith(
  log: AuditedLog,
  others: Iterable<AuditedLog>,
  entries: Entries,
): Balances | undefined {
  const points = new Map<string, Position>()
  for (const other of others) {
    if (other.site === log.site || !isAhead(log, other) || !reachesCommonPoint(log, other)) continue
    for (const sequence of sharedSequences(log, other)) {
      points.set(directionKey(sequence.from, sequence.to), commonPoint(log, other, sequence))
    }
  }
  if (points.size === 0) return log
  return log.isFaulty ? undefined : entries.balancesAt(log, points)
}

/** Returns `log`, or an earlier export of its site if only that reaches their common point. */
export function exportFor(log: AuditedLog, other: AuditedLog, comparison: Comparison): AuditedLog {
  if (reachesCommonPoint(log, other)) return log
  const hasSamePoint = (old: AuditedLog): boolean =>
    sharedSequences(log, other).every(
      (one) => comparePositions(commonPoint(old, other, one), commonPoint(log, other, one)) === 0,
    )
  const found = (comparison.earlier.get(log.site) ?? [])
    .filter((old) => isProven(old) && !old.isFaulty)
    .find((old) => reachesCommonPoint(old, other) && hasSamePoint(old))
  return found && compareSequences(found, other, comparison).result === 'same' ? found : log
}

interface CommonAccounts {
  /** Undefined if neither replay reaches the common point. */
  readonly balances: Balances | undefined
  /** The export whose snapshot the other one confirms. */
  readonly confirmed?: AuditedLog
  readonly findings: readonly CrossFinding[]
}

/** The logs must have the same statements up to their common point. */
export function compareAccounts(
  left: AuditedLog,
  right: AuditedLog,
  comparison: Comparison,
): CommonAccounts {
  // The same statements yield the same accounts, so a second replay is needed only for a snapshot.
  if (isProven(left) && isProven(right) && isAhead(left, right) !== isAhead(right, left)) {
    return { balances: isAhead(left, right) ? right : left, findings: [] }
  }
  const here = commonBalances(left, right, comparison)
  const there = commonBalances(right, left, comparison)
  if (!here || !there) return { balances: here ?? there, findings: [] }
  const sites = [left.site, right.site] as const
  const [ours, theirs] = [itemsOf(here, sites), itemsOf(there, sites)]
  const item = [...ours.keys(), ...theirs.keys()].find((key) => ours.get(key) !== theirs.get(key))
  const balances = isProven(left) ? here : there
  const [reference, pruned] = isProven(left) ? [left, right] : [right, left]
  if (item === undefined)
    return { balances, ...(isProven(reference) && { confirmed: pruned }), findings: [] }
  const what =
    `after the same statements, ${item} is ${ours.get(item) ?? 'absent'} in the ledger of ` +
    `${left.site}, but ${theirs.get(item) ?? 'absent'} in that of ${right.site}`
  if (isProven(pruned) || !isProven(reference) || reference.isFaulty) {
    return { balances, findings: [conflict('I4', sites, what)] }
  }
  const detail = `its snapshot at entry ${pruned.from} is false: ${what}`
  return {
    balances,
    findings: [{ site: pruned.site, index: undefined, rule: 'I4', detail, log: pruned }],
  }
}

/** Describes each part of the state of a pair. */
function itemsOf(
  balances: Balances,
  [one, two]: readonly [SiteName, SiteName],
): Map<string, string> {
  const items = new Map<string, string>()
  for (const parties of [
    { creditor: one, debtor: two },
    { creditor: two, debtor: one },
  ]) {
    const { creditor, debtor } = parties
    const account = accountIn(balances, parties)
    for (const field of ['posted', 'settled', 'claimed', 'held', 'asked'] as const) {
      items.set(`the ${field} total of ${debtor} at ${creditor}`, formatCredits(account[field]))
    }
    const limit = balances.limits.get(directionKey(creditor, debtor)) ?? 0n
    items.set(`the credit limit of ${debtor} at ${creditor}`, formatCredits(limit))
    for (const hold of balances.openHolds) {
      if (hold.host !== creditor || hold.home !== debtor) continue
      items.set(`credit hold ${hold.sid}`, hold.state)
      items.set(`the allocation of credit hold ${hold.sid}`, hold.grant || 'none')
      for (const field of ['amount', 'claimed', 'accepted', 'asks', 'clause'] as const) {
        items.set(`the field ${field} of credit hold ${hold.sid}`, formatCredits(hold[field]))
      }
    }
  }
  return items
}

export type Parties = Pick<Account, 'creditor' | 'debtor'>
type Sums = Omit<Account, keyof Parties>

const none = zeroMicrocredits
const nothingOwed: Sums = { posted: none, settled: none, claimed: none, held: none, asked: none }

function accountIn({ accounts }: Balances, { creditor, debtor }: Parties): Sums {
  return accounts.find((one) => one.creditor === creditor && one.debtor === debtor) ?? nothingOwed
}

/** Returns the accepted debt, less settlements and the debt in the other direction. */
export function agreedIn(balances: Balances, parties: Parties): bigint {
  const back = { creditor: parties.debtor, debtor: parties.creditor }
  const net = netOf(accountIn(balances, parties), accountIn(balances, back))
  return net > 0n ? net : 0n
}

export function amountsIn(
  balances: Balances,
  parties: Parties,
): Omit<PairReport, 'seen' | 'underWay' | 'agreedAtEnd' | 'completeUntilEpochMs'> {
  const { creditor, debtor } = parties
  const { claimed, held, asked, settled } = accountIn(balances, parties)
  const holds = balances.openHolds.filter(
    (hold) => hold.host === creditor && hold.home === debtor && hold.grant === '',
  )
  const sumOf = (part: (hold: HoldRecord) => bigint): bigint =>
    holds.reduce((sum, hold) => sum + part(hold), 0n)
  return {
    creditor,
    debtor,
    agreed: agreedIn(balances, parties),
    claimed,
    disputed: sumOf((hold) => (hold.disputed === '' ? 0n : hold.claimed - hold.accepted)),
    byClause: sumOf(({ clause, accepted }) => (clause > accepted ? clause - accepted : 0n)),
    settled,
    held,
    asked,
    limit: balances.limits.get(directionKey(creditor, debtor)) ?? 0n,
  }
}
