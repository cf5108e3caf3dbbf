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
import { lastOf } from './common-point.ts'
import { agreedIn, amountsIn, compareAccounts, type PairReport, type Parties } from './pairs.ts'
import {
  comparePublics,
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
  /** What the newest export of a site lacks, and an earlier one had received. */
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
  readonly isCompared: boolean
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
  const comparison = { newest, entries }
  const related = relatedSites(logs)
  const compared = new Map<string, Pair>()
  for (const [key, sites] of related) {
    const [left, right] = sites.map((site) => newest.get(site))
    if (left && right) compared.set(key, comparePair(left, right, comparison))
  }
  const publics = comparePublics([...logs, ...earlier], comparison)
  const pairs = [...compared.values()]
  const accounts = [...related].flatMap(([key, [one, two]]) =>
    [
      { creditor: one, debtor: two },
      { creditor: two, debtor: one },
    ].map((parties) => reportAccount(parties, compared.get(key), comparison)),
  )
  const isConfirmed = ({ site }: AuditedLog): boolean =>
    [...related].every(([key, sites]) => {
      if (!sites.includes(site)) return true
      const partner = newest.get(sites[0] === site ? sites[1] : sites[0])
      return partner && isProven(partner) && compared.get(key)?.isCompared
    })
  return {
    findings: [
      ...pairs.flatMap(({ findings }) => findings),
      ...earlier.flatMap((old) =>
        logs.flatMap((log) => compareSequences(old, log, comparison).findings),
      ),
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
    lost: earlier
      .flatMap((old) => missingStatements(newest.get(old.site) ?? old, old, comparison))
      .filter(({ from, site }) => from !== site),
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
  const accounts = result === 'different' ? undefined : compareAccounts(left, right, comparison)
  const missing = [
    ...missingStatements(left, right, comparison),
    ...missingStatements(right, left, comparison),
  ]
  const recoveries = [...recoveryOf(left, right.site), ...recoveryOf(right, left.site)]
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
    isCompared: accounts?.isCompared ?? false,
    underWay: missing.reduce((sum, { count }) => sum + count, 0),
    completeUntilEpochMs:
      result === 'same' && accounts?.balances ? Math.max(0, Math.min(...ends)) : 0,
  }
}

function recoveryOf(log: AuditedLog, peer: SiteName): Recovery[] {
  const { e, at } = lastOf(log, { from: log.site, to: peer })
  return e < log.epoch ? [{ site: log.site, peer, sinceEpochMs: at }] : []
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
