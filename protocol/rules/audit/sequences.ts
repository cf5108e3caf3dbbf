// Compares the statements in logs that were exported at different times: no number is used twice
// (I2), and no export lacks a statement that its site had already issued (I3).
//
// Invariant: a site is named only on account of its own signatures. A snapshot of another site can
// state any number, hash or key.

import { fromHex } from '../../base/crypto.ts'
import { verifySealed } from '../../base/envelope.ts'
import type { SiteName } from '../../base/ids.ts'
import { timeText } from '../../base/iso-time.ts'
import { minuteMs, plural } from '../../base/units.ts'
import { erasOf, keysAt } from '../ledger/keys.ts'
import { everybody, signerNameOf } from '../ledger/statement.ts'
import {
  conflict,
  endOf,
  isProven,
  type AuditedLog,
  type CrossFinding,
  type Entries,
  type Position,
  type Sequence,
} from './audited-log.ts'
import {
  commonPoint,
  comparePositions,
  endsOf,
  excessOf,
  lastOf,
  lengthOf,
  sharedSequences,
  startOf,
} from './common-point.ts'

export type Place = Sequence & Position

export interface Comparison {
  /** The newest export of each site. */
  readonly newest: ReadonlyMap<SiteName, AuditedLog>
  /** The other exports of each site. */
  readonly earlier: ReadonlyMap<SiteName, readonly AuditedLog[]>
  /** Exports of different sites, whose common points with a log are evaluated in one replay. */
  readonly batch: readonly AuditedLog[]
  readonly entries: Entries
}

/** Statements of one sequence that the export of `site` lacks, and that of `holder` has. */
export interface MissingStatements extends Sequence {
  readonly site: SiteName
  readonly holder: SiteName
  readonly count: number
  /** None of them is dated earlier. */
  readonly sinceEpochMs: number
  /** Whether that is the date of the first one, which is unknown if it was pruned. */
  readonly isDated: boolean
}

interface Agreement {
  readonly findings: readonly CrossFinding[]
  /** `unknown` if a common statement was pruned. */
  readonly result: 'same' | 'different' | 'unknown'
}

/** Compares the sequences between two sites. A statement's hash covers its predecessors. */
export function compareSequences(
  left: AuditedLog,
  right: AuditedLog,
  comparison: Comparison,
): Agreement {
  const forks: CrossFinding[] = []
  const omissions: CrossFinding[] = []
  let isKnown = true
  for (const sequence of sharedSequences(left, right)) {
    const epochs = [...endsOf(left, sequence), ...endsOf(right, sequence)].map(({ e }) => e)
    const commonEpoch = commonPoint(left, right, sequence).e
    for (const e of new Set(epochs)) {
      const n = Math.min(lengthOf(left, sequence, e), lengthOf(right, sequence, e))
      if (n === 0) continue
      const place = { ...sequence, e, n }
      const [here, there] = [left, right].map((log) => sidAt(log, place, comparison))
      if (here && there && here !== there) forks.push(fork(place, [left, right], comparison))
      // The exports that prove a snapshot have the earlier statements, and are compared too.
      const isUnread = (!here && !isProven(left)) || (!there && !isProven(right))
      if (isUnread && e === commonEpoch) isKnown = false
    }
    omissions.push(
      ...checkIssued(sequence, { author: left, holder: right }, comparison),
      ...checkIssued(sequence, { author: right, holder: left }, comparison),
    )
  }
  const result = forks.length > 0 ? 'different' : isKnown ? 'same' : 'unknown'
  return { findings: [...forks, ...omissions], result }
}

function sidAt(log: AuditedLog, place: Place, { entries }: Comparison): string | undefined {
  const known = [...endsOf(log, place), startOf(log, place)]
  return (
    known.find((one) => comparePositions(one, place) === 0) ?? entries.statementAt(log, place)
  )?.sid
}

export function fork(
  place: Place,
  logs: readonly [AuditedLog, AuditedLog],
  comparison: Comparison,
): CrossFinding {
  const sites = logs.map(({ site }) => site)
  const [left, right] = logs
  const where =
    left.site === right.site
      ? `two exports of ${left.site}`
      : `the ledgers of ${sites.join(' and ')}`
  const what = `${placeText(place)} differs between ${where}`
  if (
    isSigned(place, { holder: left, other: right }, comparison) &&
    isSigned(place, { holder: right, other: left }, comparison)
  ) {
    const detail = `its ${what}, and it has signed both${firstDifference(place, logs, comparison)}`
    return { site: place.from, index: undefined, rule: 'I2', detail }
  }
  return conflict('I2', [...sites, place.from], `from ${place.from}, ${what}`)
}

/** A rewritten statement changes the hashes of all later ones, so the first is found by bisection. */
function firstDifference(
  place: Place,
  logs: readonly AuditedLog[],
  { entries }: Comparison,
): string {
  const copiesAt = (n: number) => logs.map((log) => entries.statementAt(log, { ...place, n }))
  let same = place.to === everybody ? place.n - 1 : 0
  let different = place.n
  while (different - same > 1) {
    const middle = Math.floor((same + different) / 2)
    const [left, right] = copiesAt(middle)
    if (left && right && left.sid !== right.sid) different = middle
    else same = middle
  }
  const copies = copiesAt(different)
  if (copies.some((copy) => copy?.index === undefined)) return ''
  const cited = copies.map(
    (copy, at) => `entry ${copy!.index} of ${logs[at]!.site} (${copy!.statement.kind})`,
  )
  return `; compare ${cited.join(' with ')}`
}

function placeText({ to, e, n }: Place): string {
  const name = to === everybody ? `public statement ${n}` : `statement ${n} to ${to}`
  return e === 1 ? name : `${name} in epoch ${e}`
}

/** [AUDIT-5] Returns whether the author has certainly signed what `holder` has at this place. */
function isSigned(
  place: Place,
  { holder, other }: Readonly<Record<'holder' | 'other', AuditedLog>>,
  { newest, entries }: Comparison,
): boolean {
  const { from } = place
  if (holder.site === from) return true
  const read = entries.statementAt(holder, place)
  const own = newest.get(from)?.members.get(from)
  const seen = holder.members.get(from)
  if (!read || !seen || seen.root !== (own ?? other.members.get(from))?.root) return false
  const { statement, sealed } = read
  if (statement.kind === 'federation') return false
  const verifies = (key: string | undefined): boolean => {
    const bytes = key === undefined ? undefined : fromHex(key)
    return !!bytes && verifySealed(sealed, { name: signerNameOf(statement), publicKey: bytes })
  }
  if (statement.kind === 'genesis' || statement.kind === 'key') return verifies(seen.root)
  if (own && verifies(keysAt(own, statement)?.statement)) return true
  // The author's export may lack a newer key. One that it has revoked proves nothing.
  const key = keysAt(seen, statement)?.statement
  const isRevoked = own !== undefined && erasOf(own).some(({ keys }) => keys.statement === key)
  return isProven(holder) && !isRevoked && verifies(key)
}

/** [CLOCK-2] A restart may set a site's time back by this much, but not past a dated export. */
const setBackMsMax = 15 * minuteMs

type Roles = Readonly<Record<'author' | 'holder', AuditedLog>>

/** A restored site may lack statements of earlier epochs, so only the current one is checked. */
function checkIssued(sequence: Sequence, roles: Roles, comparison: Comparison): CrossFinding[] {
  const { author, holder } = roles
  const last = endsOf(holder, sequence).find(({ e }) => e === author.epoch)
  if (author.site !== sequence.from || !last) return []
  const count = last.n - lengthOf(author, sequence, last.e)
  if (count <= 0) return []
  const first = { ...sequence, e: last.e, n: last.n - count + 1 }
  const read = comparison.entries.statementAt(holder, first)
  if (read) return omission({ ...first, at: read.statement.at, count }, roles, comparison)
  const start = startOf(holder, sequence)
  const known = comparePositions(start, first) >= 0 ? start : last
  return omission({ ...sequence, ...known, count }, roles, comparison)
}

/** [AUDIT-3] Judges a statement that `holder` has, and that the export of its author lacks. */
export function omission(
  missing: Place & Readonly<Record<'at' | 'count', number>>,
  { author, holder }: Roles,
  comparison: Comparison,
): CrossFinding[] {
  const { to, at, count } = missing
  const isReadLater = (author.reads?.last ?? -1) > (holder.reads?.first ?? Infinity)
  const needed = [to, holder.site === author.site ? everybody : holder.site]
  const isCurrent = needed.every((one) => author.exported?.confirmed.includes(one) ?? true)
  const isEarlier = at < endOf(author) - (author.exported ? 0 : setBackMsMax)
  if (!isReadLater && !(isCurrent && isEarlier)) return []
  const what =
    `lacks its own ${placeText(missing)}, dated ${timeText(at)}, which ` +
    `${holder.site === author.site ? 'another of its exports' : holder.site} has` +
    (count > 1 ? `, and ${plural(count - 1, 'more statement')}` : '')
  if (!isSigned(missing, { holder, other: author }, comparison)) {
    return [conflict('I3', [author.site, holder.site], `the ledger of ${author.site} ${what}`)]
  }
  const proof = isReadLater
    ? 'it served the ledger after that statement had arrived'
    : author.exported
      ? `it signed that the export is complete until ${timeText(endOf(author))}`
      : `the ledger continues until ${timeText(endOf(author))}`
  const index = comparison.entries.statementAt(holder, missing)?.index
  const cited = index === undefined ? '' : `; see entry ${index} of ${holder.site}`
  const detail = `its ledger ${what}, although ${proof}${cited}`
  return [{ site: author.site, index: undefined, rule: 'I3', detail, log: author }]
}

/** Returns the statements between two sites that `log` lacks and `holder` has. */
export function missingStatements(
  log: AuditedLog,
  holder: AuditedLog,
  { entries, earlier }: Comparison,
): MissingStatements[] {
  return sharedSequences(log, holder).flatMap((sequence) => {
    const excess = excessOf(holder, log, sequence)
    if (!excess) return []
    const place = { ...sequence, ...excess.first }
    const hasReplayed = (one: AuditedLog): boolean =>
      comparePositions(startOf(one, place), place) < 0 && place.n <= lengthOf(one, place, place.e)
    const source = [holder, ...(earlier.get(holder.site) ?? [])].find(hasReplayed) ?? holder
    const first = entries.statementAt(source, place)
    const sinceEpochMs = (first?.statement ?? lastOf(log, sequence)).at
    return {
      ...sequence,
      site: log.site,
      holder: holder.site,
      count: excess.count,
      sinceEpochMs,
      isDated: first !== undefined,
    }
  })
}
