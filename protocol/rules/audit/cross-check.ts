// Compares the logs of a federation, which may have been exported at any times:
//
// 1. `commonPoint` finds the last statement of each sequence that two logs share.
// 2. `compareSequences` and `comparePublics` check the statements up to there, and judge the rest.
// 3. `compareAccounts` computes the balances at that point, which exposes a false snapshot.
// 4. `checkAllocations` adds up what was spent at different hosts.
//
// Invariant: a statement that is newer than an export, or still in transit, is not a finding.

import { compareBytes, type SiteName } from '../../base/ids.ts'
import {
  directionKey,
  pairKey,
  type GrantRecord,
  type HoldRecord,
  type Proposal,
} from '../ledger/tables.ts'
import { checkAllocations, reportAllocations } from './allocations.ts'
import { endOf, isProven, type AuditedLog, type CrossFinding, type Entries } from './audited-log.ts'
import type { Balances } from './balances.ts'
import { lastOf, startOf } from './common-point.ts'
import {
  agreedIn,
  amountsIn,
  compareAccounts,
  exportFor,
  type PairReport,
  type Parties,
} from './pairs.ts'
import { comparePublics } from './publics.ts'
import {
  compareSequences,
  missingStatements,
  type Comparison,
  type MissingStatements,
} from './sequences.ts'

/** A restored site that may have lost statements to `peer`, which has not closed the sequence. */
interface Recovery {
  readonly site: SiteName
  readonly peer: SiteName
  readonly sinceEpochMs: number
}

export interface CrossCheck {
  readonly findings: readonly CrossFinding[]
  /** Sorted by site names. */
  readonly pairs: readonly PairReport[]
  /** `seenBy` is the host if its log is available, and otherwise the home. */
  readonly openHolds: readonly (HoldRecord & { readonly seenBy: SiteName })[]
  readonly proposals: readonly Proposal[]
  readonly grants: readonly GrantRecord[]
  /** What the newest export of a site lacks, and that of another site has. */
  readonly missing: readonly MissingStatements[]
  /** What the newest export of a site lacks, and an earlier one has. */
  readonly lost: readonly MissingStatements[]
  readonly recoveries: readonly Recovery[]
  /** [AUDIT-6] The sites whose snapshots are neither proven nor confirmed by all their partners. */
  readonly unconfirmed: readonly SiteName[]
}

interface Pair extends Pick<PairReport, 'underWay' | 'completeUntilEpochMs'> {
  readonly findings: readonly CrossFinding[]
  readonly missing: readonly MissingStatements[]
  readonly recoveries: readonly Recovery[]
  readonly balances: Balances | undefined
  readonly confirmed: AuditedLog | undefined
}

/**
 * @param logs the newest export of each site
 * @param earlier the other exports of these sites
 */
export function crossCheck(
  logs: readonly AuditedLog[],
  entries: Entries,
  earlier: readonly AuditedLog[] = [],
): CrossCheck {
  const newest = new Map(logs.map((log) => [log.site, log]))
  const bySite = Map.groupBy(earlier, ({ site }) => site)
  const comparison = { newest, earlier: bySite, batch: [], entries }
  const related = relatedSites(logs)
  const compared = new Map<string, Pair>()
  for (const [key, sites] of related) {
    const [left, right] = sites.map((site) => newest.get(site))
    if (left && right) compared.set(key, comparePair(left, right, comparison))
  }
  const publics = comparePublics(comparison)
  const pairs = [...compared.values()]
  const accounts = [...related].flatMap(([key, [one, two]]) =>
    [
      { creditor: one, debtor: two },
      { creditor: two, debtor: one },
    ].map((parties) => reportAccount(parties, compared.get(key), comparison)),
  )
  const isConfirmed = (log: AuditedLog): boolean =>
    [...related].every(
      ([key, sites]) => !sites.includes(log.site) || compared.get(key)?.confirmed === log,
    )
  return {
    findings: [
      ...pairs.flatMap(({ findings }) => findings),
      ...checkEarlier(earlier, comparison),
      ...publics.findings,
      ...checkAllocations(comparison),
    ],
    pairs: accounts
      .flatMap((one) => one.pairs)
      .sort((a, b) => compareBytes(a.creditor, b.creditor) || compareBytes(a.debtor, b.debtor)),
    openHolds: [
      ...accounts.flatMap(({ openHolds }) => openHolds),
      ...logs.flatMap(({ site, openHolds }) =>
        openHolds
          .filter(({ home, host }) => home === host)
          .map((hold) => ({ ...hold, seenBy: site })),
      ),
    ],
    proposals: accounts.flatMap(({ proposals }) => proposals),
    grants: reportAllocations(comparison),
    missing: [...pairs.flatMap(({ missing }) => missing), ...publics.missing],
    lost: earlier.flatMap((old) => lostSince(old, comparison)),
    recoveries: pairs.flatMap(({ recoveries }) => recoveries),
    unconfirmed: logs.filter((log) => !isProven(log) && !isConfirmed(log)).map(({ site }) => site),
  }
}

/** Returns the pairs of which either log has any record, by `pairKey`. */
function relatedSites(logs: readonly AuditedLog[]): Map<string, readonly [SiteName, SiteName]> {
  const related = new Map<string, readonly [SiteName, SiteName]>()
  for (const { site, directions, limits, accounts, openHolds } of logs) {
    const names = [
      ...[...directions.keys(), ...limits.keys()].flatMap((key) => key.split('>') as SiteName[]),
      ...accounts.flatMap(({ creditor, debtor }) => [creditor, debtor]),
      ...openHolds.flatMap(({ home, host }) => [home, host]),
    ]
    for (const peer of new Set(names)) {
      if (peer === site || peer === '*') continue
      related.set(pairKey(site, peer), compareBytes(site, peer) < 0 ? [site, peer] : [peer, site])
    }
  }
  return related
}

function comparePair(left: AuditedLog, right: AuditedLog, comparison: Comparison): Pair {
  const { findings, result } = compareSequences(left, right, comparison)
  const accounts =
    result === 'different' ? undefined : compareCommonAccounts(left, right, comparison)
  const missing = [
    ...missingStatements(left, right, comparison),
    ...missingStatements(right, left, comparison),
  ]
  const recoveries = [...recoveryOf(left, right), ...recoveryOf(right, left)]
  const ends = [
    endOf(left),
    endOf(right),
    ...recoveries.map(({ sinceEpochMs }) => sinceEpochMs),
    ...missing.map(({ sinceEpochMs }) => sinceEpochMs - 1),
  ]
  return {
    findings: [...findings, ...(accounts?.findings ?? [])],
    missing,
    recoveries,
    balances: accounts?.balances,
    confirmed: accounts?.confirmed,
    underWay: missing.reduce((sum, { count }) => sum + count, 0),
    completeUntilEpochMs:
      result === 'same' && accounts?.balances ? Math.max(0, Math.min(...ends)) : 0,
  }
}

function compareCommonAccounts(
  left: AuditedLog,
  right: AuditedLog,
  comparison: Comparison,
): ReturnType<typeof compareAccounts> {
  return compareAccounts(
    exportFor(left, right, comparison),
    exportFor(right, left, comparison),
    comparison,
  )
}

/** Compares earlier exports with the newest ones, and the accounts once for each unproven snapshot. */
function checkEarlier(earlier: readonly AuditedLog[], comparison: Comparison): CrossFinding[] {
  const logs = [...comparison.newest.values()]
  const snapshotOf = ({ site, epoch, from }: AuditedLog): string => `${site} ${epoch} ${from}`
  const checked = new Set(logs.map(snapshotOf))
  // Each batch has at most one export of a site, and costs one replay of each partner's log.
  const batches: AuditedLog[][] = []
  for (const old of earlier) {
    if (isProven(old) || checked.has(snapshotOf(old))) continue
    checked.add(snapshotOf(old))
    const free = batches.find((batch) => batch.every(({ site }) => site !== old.site))
    if (free) free.push(old)
    else batches.push([old])
  }
  return earlier.flatMap((old) => {
    const batch = batches.find((one) => one.includes(old))
    return logs.flatMap((log) => {
      const { findings, result } = compareSequences(old, log, comparison)
      if (!batch || log.site === old.site || result !== 'same') return findings
      return [...findings, ...compareCommonAccounts(old, log, { ...comparison, batch }).findings]
    })
  })
}

/** A site's own statement is not lost if its addressee has closed the sequence without it. */
function lostSince(old: AuditedLog, comparison: Comparison): MissingStatements[] {
  const { newest } = comparison
  return missingStatements(newest.get(old.site) ?? old, old, comparison).filter((one) => {
    if (one.from === one.to) return false
    const addressee = one.from === old.site && newest.get(one.to as SiteName)
    return !addressee || lastOf(addressee, one).e <= lastOf(old, one).e
  })
}

/** A peer that has closed the sequence has all that the site can recover, unless it has pruned it. */
function recoveryOf(log: AuditedLog, peer: AuditedLog): Recovery[] {
  const sequence = { from: log.site, to: peer.site }
  const { e, at } = lastOf(log, sequence)
  const isClosed = lastOf(peer, sequence).e >= log.epoch && startOf(peer, sequence).e <= e
  return e < log.epoch && !isClosed ? [{ site: log.site, peer: peer.site, sinceEpochMs: at }] : []
}

/** Without a common point, the creditor's log is preferred. */
function reportAccount(
  parties: Parties,
  pair: Pair | undefined,
  { newest }: Comparison,
): Pick<CrossCheck, 'pairs' | 'openHolds' | 'proposals'> {
  const { creditor, debtor } = parties
  const lender = newest.get(creditor)
  const borrower = newest.get(debtor)
  const balances = pair?.balances ?? lender ?? borrower!
  const isKnown = [lender, borrower, balances].some(
    (one) =>
      one?.limits.get(directionKey(creditor, debtor)) ||
      one?.accounts.some((account) => account.creditor === creditor && account.debtor === debtor),
  )
  const report: PairReport = {
    ...amountsIn(balances, parties),
    seen: pair ? 'both' : lender ? 'creditor' : 'debtor',
    underWay: pair?.underWay ?? 0,
    agreedAtEnd: {
      ...(lender && { creditor: agreedIn(lender, parties) }),
      ...(borrower && { debtor: agreedIn(borrower, parties) }),
    },
    completeUntilEpochMs: pair?.completeUntilEpochMs ?? 0,
  }
  return {
    pairs: isKnown ? [report] : [],
    openHolds: balances.openHolds
      .filter(({ host, home }) => host === creditor && home === debtor)
      .map((hold) => ({ ...hold, seenBy: lender ? creditor : debtor })),
    proposals: balances.proposals.filter(({ from, to }) => from === creditor && to === debtor),
  }
}
