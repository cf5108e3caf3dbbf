// Compares the report of an audit with what the simulator knows: which sites are honest, what the
// exports contain, and which statements the sites had at the end of the run.

import { findingText } from '../../../protocol/accounting/verify/report.ts'
import type { VerifyReport } from '../../../protocol/accounting/verify/verify.ts'
import { requireThat } from '../checks/oracle.ts'
import { balanceOf } from './balances.ts'
import { entriesOf, entriesWith, replayedEntries, type Entry, type Export } from './exports.ts'

export interface Audit {
  readonly report: VerifyReport
  readonly exports: readonly Export[]
  /** The export that represents each site. */
  readonly newest: readonly Export[]
  /** The ledgers at the end of the run. */
  readonly final: readonly Export[]
  readonly dishonest: readonly string[]
  readonly count: (what: string) => void
}

export function expect({ report }: Audit, condition: boolean, rule: string, what: string): void {
  requireThat(condition, rule, () =>
    [what, ...report.logs.map(({ path }) => path), ...report.findings.map(findingText)].join(
      '\n  ',
    ),
  )
}

/**
 * Returns whether an export reaches `epochMs`, after which its site restarted with an earlier time
 * and no record of the export's end: it was undated, or the record was lost in a restore.
 */
function isSetBack(exported: Export, epochMs: number): boolean {
  const { site, machine, moment, takenEpochMs } = exported
  const starts = machine.starts.filter(({ siteEpochMs }) => siteEpochMs < epochMs)
  if (moment) {
    return (
      moment.at >= epochMs &&
      starts.some((start) => start.epochMs >= takenEpochMs && start.exportedEpochMs < epochMs)
    )
  }
  const reading = entriesOf(exported).findIndex(
    ({ kind, from, at }) => from === site && kind !== 'genesis' && at >= epochMs,
  )
  return (
    reading >= 0 && starts.some((start) => start.epochMs >= takenEpochMs || start.entries > reading)
  )
}

export function checkAccusations(audit: Audit): void {
  const { report, dishonest } = audit
  expect(audit, report.unusable.length === 0, 'AUDIT-1', JSON.stringify(report.unusable))
  for (const finding of report.findings) {
    const isDeserved = (finding.between ?? [finding.site]).some((site) => dishonest.includes(site))
    expect(audit, isDeserved, 'AUDIT-5', `an honest site is accused: ${findingText(finding)}`)
  }
}

const placeOf = ({ from, to, e, n }: Entry): string => `${from}>${to} ${e}/${n}`

/** A site is named if the exports have two of its statements with the same number. */
export function checkLiars(audit: Audit): void {
  const { report, newest, count } = audit
  for (const { site, machine } of newest.filter((one) => one.machine.lie)) {
    const { liar } = machine.world.profile
    const signed = newest.flatMap(replayedEntries).filter(({ from }) => from === site)
    const sids = new Map(signed.map((one) => [placeOf(one), one.sid]))
    if (signed.every((one) => sids.get(placeOf(one)) === one.sid)) continue
    const isNamed = report.findings.some((one) => one.site === site && one.rule === 'I2')
    expect(audit, isNamed, 'AUDIT-1', `${site} ${liar}, but is not named`)
    count(`audits that name a site that ${liar}`)
  }
}

export function checkPairs(audit: Audit): void {
  for (const creditor of audit.newest) {
    for (const debtor of audit.newest) if (creditor !== debtor) checkPair(audit, creditor, debtor)
  }
}

function checkPair(audit: Audit, creditor: Export, debtor: Export): void {
  const { report, dishonest, count } = audit
  const liar = [creditor, debtor].find(({ site }) => dishonest.includes(site))
  if (liar && report.verdict === 'broken') return
  const name = `${debtor.site} at ${creditor.site}`
  const [ours, theirs] = [entriesWith(creditor, debtor.site), entriesWith(debtor, creditor.site)]
  const shared = new Set(
    theirs.filter(({ note }) => creditor.notes.includes(note)).map(({ sid }) => sid),
  )
  const pair = report.pairs.find(
    (one) => one.creditor === creditor.site && one.debtor === debtor.site,
  )
  if (pair?.completeUntilEpochMs === 0 && creditor.prunedBelow + debtor.prunedBelow > 0)
    return count('balances whose common point was pruned')
  const balance = balanceOf(
    ours.filter(({ sid }) => shared.has(sid)),
    creditor.site,
  )
  for (const [field, amount] of Object.entries(balance)) {
    const reported = pair?.[field as keyof typeof balance] ?? 0n
    expect(
      audit,
      reported === amount,
      'AUDIT-4',
      `${name}: ${field} is ${reported}, but the common statements yield ${amount}`,
    )
  }
  if (!pair) return
  count('balances')
  if (Object.values(pair.agreedAtEnd).some((amount) => amount !== pair.agreed))
    count('balances that differ from an export')
  // What a dishonest site has signed outside the exports is unknown to any auditor.
  const final = audit.final.find(({ site }) => site === creditor.site)!
  const known = [...ours, ...(liar ? [] : entriesWith(final, debtor.site))]
  const isPassed = report.verdict === 'holds' && !creditor.machine.isGone && !debtor.machine.isGone
  const until = Math.max(pair.completeUntilEpochMs, isPassed ? report.period!.untilEpochMs : 0)
  for (const one of known.filter(({ sid, at }) => !shared.has(sid) && at < until)) {
    const author = one.from === creditor.site ? creditor : debtor
    expect(
      audit,
      !ours.includes(one) && isSetBack(author, one.at + 1),
      'AUDIT-4',
      `${name} is complete up to ${until}, but lacks ${one.kind} ${placeOf(one)} of ${one.at}`,
    )
    count(
      `statements dated before the end of ${author.moment ? 'a forgotten' : 'an undated'} export`,
    )
  }
}
