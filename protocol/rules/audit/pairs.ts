// Cross-checks the logs of a federation and computes the balances between sites. A statement that
// one site received must have been issued by the other, and two logs with the same statements must
// have the same accounts. Invariant: a statement that is still in transit is not a finding.

import { compareBytes, type Sid, type SiteName } from '../../base/ids.ts'
import { formatCredits, zeroMicrocredits } from '../../base/units.ts'
import { netOf } from '../ledger/accounts.ts'
import {
  directionKey,
  type Account,
  type Direction,
  type GrantRecord,
  type HoldRecord,
} from '../ledger/tables.ts'
import type { Finding, LogSummary } from './replay.ts'

/** A statement of one sequence, to be looked up in the log of `site`. */
export interface Lookup {
  readonly site: SiteName
  readonly direction: string
  readonly e: number
  readonly n: number
}

/** The balance between two sites, according to the available logs. */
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
  /** Number of statements in transit, in both directions: issued but not yet in the other log. */
  readonly underWay: number
  /**
   * All statements dated up to this time (epoch ms) are in both logs; 0 if only one log is
   * available. See `completeUntil`.
   */
  readonly completeUntilEpochMs: number
}

/** Lists the statements that `crossCheck` needs where one log of a pair is ahead of the other. */
export function lookupsFor(logs: readonly LogSummary[]): Lookup[] {
  const lookups: Lookup[] = []
  for (const { direction, author, receiver } of mirrored(logs)) {
    const [issued, received] = [lastOf(author, direction), lastOf(receiver, direction)]
    const order = comparePositions(issued, received)
    const { e, n } = order < 0 ? issued : received
    if (order === 0 || n === 0) continue
    lookups.push({ site: order > 0 ? author.site : receiver.site, direction, e, n })
  }
  return lookups
}

/**
 * Checks that the logs of a federation agree: each pair's statements are in both logs (I3), no site
 * issued two statements with the same number (I2), accounts match (I4), and allocations are not
 * spent twice (I7). `sidAt` resolves the results of `lookupsFor`.
 */
export function crossCheck(
  logs: readonly LogSummary[],
  sidAt: (lookup: Lookup) => Sid | undefined,
): Finding[] {
  const findings = logs.flatMap((log) => checkFederation(log, logs[0]!) ?? [])
  for (const pair of mirrored(logs)) findings.push(...checkSequence(pair, sidAt))
  for (const log of logs) findings.push(...checkPublics(log, logs))
  findings.push(...checkAccounts(logs), ...checkGrants(logs))
  return findings
}

export function checkFederation(log: LogSummary, other: LogSummary): Finding | undefined {
  if (log.federation === other.federation) return undefined
  const detail =
    `it belongs to federation ${log.federation.slice(0, 16)}, but ${other.site} ` +
    `belongs to ${other.federation.slice(0, 16)}`
  return { site: log.site, index: undefined, rule: 'I9', detail }
}

interface Mirrored {
  readonly direction: string
  readonly author: LogSummary
  readonly receiver: LogSummary
}

/** Returns all sequences between two sites whose logs are both available. */
function mirrored(logs: readonly LogSummary[]): Mirrored[] {
  return logs.flatMap((author) =>
    logs
      .filter((other) => other !== author)
      .map((receiver) => ({
        direction: directionKey(author.site, receiver.site),
        author,
        receiver,
      })),
  )
}

const emptyDirection: Direction = { e: 1, n: 0, sid: '', at: 0 }

function lastOf(log: LogSummary, direction: string): Direction {
  return log.directions.get(direction) ?? emptyDirection
}

/** Returns a negative number if `left` is earlier in the sequence. */
function comparePositions(
  left: Pick<Direction, 'e' | 'n'>,
  right: Pick<Direction, 'e' | 'n'>,
): number {
  return left.e - right.e || left.n - right.n
}

function checkSequence(
  { direction, author, receiver }: Mirrored,
  sidAt: (lookup: Lookup) => Sid | undefined,
): Finding[] {
  const findings: Finding[] = []
  const [issued, received] = [lastOf(author, direction), lastOf(receiver, direction)]
  const order = comparePositions(issued, received)
  const earlier = order < 0 ? issued : received
  const at = (log: LogSummary, last: Direction) =>
    last === earlier || order === 0
      ? last.sid
      : sidAt({ site: log.site, direction, e: earlier.e, n: earlier.n })
  const [issuedSid, receivedSid] = [at(author, issued), at(receiver, received)]
  // A replay that starts at a snapshot has not read the earlier entries.
  const isUnread =
    (issuedSid === undefined && author.from > 0) || (receivedSid === undefined && receiver.from > 0)
  if (earlier.n > 0 && !isUnread && issuedSid !== receivedSid) {
    const detail = `statement ${earlier.n} to ${receiver.site} differs from the one in the receiver's log`
    findings.push({ site: author.site, index: undefined, rule: 'I2', detail })
  }
  // The receiver has closed this sequence, but its author is not yet aware of that.
  if (order < 0 && received.n > 0) {
    const epoch = received.e === issued.e ? '' : ` in epoch ${received.e}`
    const detail =
      `${receiver.site} has ${received.n} of its statements${epoch}, but its own log has only ` +
      `${received.e === issued.e ? issued.n : 0}; export the log again, and if they are still ` +
      'missing, the site is hiding them'
    findings.push({ site: author.site, index: undefined, rule: 'I3', detail })
  }
  return findings
}

/** Checks that public statements of other sites in `log` are also in those sites' logs. */
function checkPublics(log: LogSummary, logs: readonly LogSummary[]): Finding[] {
  const findings: Finding[] = []
  for (const author of logs) {
    if (author === log) continue
    const own = new Map(
      author.publics
        .filter(({ site }) => site === author.site)
        .map(({ e, n, sid }) => [`${e}/${n}`, sid]),
    )
    for (const { site, e, n, sid } of log.publics) {
      if (site !== author.site || own.get(`${e}/${n}`) === sid) continue
      const hidden = !own.has(`${e}/${n}`)
      const detail = hidden
        ? `${log.site} has its public statement ${n}, which is missing from its own log; ` +
          'export the log again'
        : `its public statement ${n} differs from the one in the log of ${log.site}`
      findings.push({ site: author.site, index: undefined, rule: hidden ? 'I3' : 'I2', detail })
    }
  }
  return findings
}

/** Checks that two logs with the same statements between a pair have the same accounts. */
function checkAccounts(logs: readonly LogSummary[]): Finding[] {
  const findings: Finding[] = []
  for (const { author: debtor, receiver: creditor } of mirrored(logs)) {
    if (countInTransit(debtor, creditor) !== 0) continue
    const here = accountIn(debtor, creditor, debtor)
    const there = accountIn(creditor, creditor, debtor)
    for (const field of ['posted', 'settled', 'claimed', 'held', 'asked'] as const) {
      if (here[field] === there[field]) continue
      const detail =
        `${field} at ${creditor.site} is ${here[field]} microcredits, but ${there[field]} in ` +
        `the log of ${creditor.site}`
      findings.push({ site: debtor.site, index: undefined, rule: 'I4', detail })
    }
  }
  return findings
}

type Sums = Pick<Account, 'posted' | 'settled' | 'claimed' | 'held' | 'asked'>

const none = zeroMicrocredits
const nothingOwed: Sums = { posted: none, settled: none, claimed: none, held: none, asked: none }

function accountIn(
  log: LogSummary,
  creditor: { readonly site: SiteName },
  debtor: { readonly site: SiteName },
): Sums {
  return (
    log.accounts.find((one) => one.creditor === creditor.site && one.debtor === debtor.site) ??
    nothingOwed
  )
}

/**
 * Checks that a site's credit holds, as logged by the hosts, do not exceed their allocation, and
 * that its snapshot hides none of them.
 */
function checkGrants(logs: readonly LogSummary[]): Finding[] {
  const findings: Finding[] = []
  const bySid = new Map<Sid, GrantRecord>()
  for (const { site, from, grants } of logs) {
    // A snapshot has only its author's word for the terms.
    for (const grant of grants) {
      const known = bySid.get(grant.sid)
      if (!known || from === 0 || (site !== known.grantee && site !== grant.grantee)) {
        bySid.set(grant.sid, grant)
      }
    }
  }
  for (const { sid, grantee, name, amount } of bySid.values()) {
    const pruned = logs.find(({ site, from }) => site === grantee && from > 0)
    let [used, usedMin] = [0n, 0n]
    for (const log of logs) {
      const seen = log.site === grantee ? undefined : log.grants.find((grant) => grant.sid === sid)
      if (!seen) continue
      used += seen.held + seen.spent
      if (pruned && !isBehind(pruned, log)) usedMin += seen.spent
    }
    const understated = usedMin > 0n && whyUnderstated(pruned, { sid, name, amount, usedMin })
    if (used <= amount && !understated) continue
    const detail =
      used > amount
        ? `allocation ${name} is ${formatCredits(amount)}, but the logs of its hosts show ` +
          `${formatCredits(used)} in use`
        : `its snapshot ${understated}`
    findings.push({ site: grantee, index: undefined, rule: 'I7', detail })
  }
  return findings
}

/** Returns whether `other` has a statement between the two sites that `log` lacks. */
function isBehind(log: LogSummary, other: LogSummary): boolean {
  return [directionKey(log.site, other.site), directionKey(other.site, log.site)].some(
    (direction) => comparePositions(lastOf(log, direction), lastOf(other, direction)) < 0,
  )
}

/** An allocation, and how much of it is held or spent according to the logs of hosts. */
export interface KnownSpending extends Pick<GrantRecord, 'sid' | 'name' | 'amount'> {
  readonly usedMin: bigint
}

/** [GRANT-7] Compares a grantee's log, replayed from a snapshot, with what its hosts know. */
export function whyUnderstated(
  log: LogSummary | undefined,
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

/** Counts the statements, in both directions, that are in only one of the two logs. */
function countInTransit(left: LogSummary, right: LogSummary): number {
  let missing = 0
  for (const [from, to] of [
    [left, right],
    [right, left],
  ] as const) {
    const direction = directionKey(from.site, to.site)
    const [issued, received] = [lastOf(from, direction), lastOf(to, direction)]
    // One of the two sites may not know about a new epoch yet.
    missing +=
      issued.e === received.e
        ? Math.abs(issued.n - received.n)
        : Math.max(1, (issued.e > received.e ? issued : received).n)
  }
  return missing
}

/**
 * Returns the time, by the authors' clocks, up to which both logs are complete. In each direction,
 * both logs have all statements up to the last one received. They are complete up to that
 * statement's time or, if the author has issued nothing since, up to the latest time in the
 * author's log. The result is the earlier of the two directions.
 */
function completeUntil(left: LogSummary, right: LogSummary): number {
  const ends = (
    [
      [left, right],
      [right, left],
    ] as const
  ).map(([from, to]) => {
    const direction = directionKey(from.site, to.site)
    const [issued, received] = [lastOf(from, direction), lastOf(to, direction)]
    return comparePositions(issued, received) > 0 ? received.at : from.saidUntilEpochMs
  })
  return Math.min(...ends)
}

/** Reports all accounts and credit limits in any log, sorted by site names. Agreed sums are net. */
export function reportPairs(logs: readonly LogSummary[]): PairReport[] {
  const bySite = new Map(logs.map((log) => [log.site, log]))
  const known = new Map<string, { readonly creditor: SiteName; readonly debtor: SiteName }>()
  for (const { accounts, limits } of logs) {
    for (const { creditor, debtor } of accounts) {
      if (creditor !== debtor) known.set(directionKey(creditor, debtor), { creditor, debtor })
    }
    for (const [key, limit] of limits) {
      const [creditor, debtor] = key.split('>') as [SiteName, SiteName]
      if (limit > 0n && creditor !== debtor) known.set(key, { creditor, debtor })
    }
  }
  const reports = [...known].map(([key, { creditor, debtor }]): PairReport => {
    const [lender, borrower] = [bySite.get(creditor), bySite.get(debtor)]
    // The debtor's log determines accepted amounts; the creditor's, claims and the limit.
    const accepted = (borrower ?? lender) as LogSummary
    const claiming = (lender ?? borrower) as LogSummary
    const [to, from] = [{ site: creditor }, { site: debtor }]
    const net = netOf(accountIn(accepted, to, from), accountIn(accepted, from, to))
    const { claimed, held, asked, settled } = accountIn(claiming, to, from)
    const holds = claiming.openHolds.filter(
      (hold) => hold.host === creditor && hold.home === debtor && hold.grant === '',
    )
    return {
      creditor,
      debtor,
      agreed: net > 0n ? net : 0n,
      claimed,
      disputed: sumOf(holds, ({ disputed, claimed: all, accepted: paid }) =>
        disputed === '' ? 0n : all - paid,
      ),
      byClause: sumOf(holds, ({ clause, accepted: paid }) => (clause > paid ? clause - paid : 0n)),
      settled,
      held,
      asked,
      limit: claiming.limits.get(key) ?? 0n,
      seen: lender && borrower ? 'both' : lender ? 'creditor' : 'debtor',
      underWay: lender && borrower ? countInTransit(lender, borrower) : 0,
      completeUntilEpochMs: lender && borrower ? completeUntil(lender, borrower) : 0,
    }
  })
  return reports.toSorted(
    (a, b) => compareBytes(a.creditor, b.creditor) || compareBytes(a.debtor, b.debtor),
  )
}

function sumOf(holds: readonly HoldRecord[], part: (hold: HoldRecord) => bigint): bigint {
  return holds.reduce((sum, hold) => sum + part(hold), 0n)
}
