// Formats a verification report: ledgers, pairs, errors with their root causes, open credit holds,
// and the verdict.

import { dirname, relative } from 'node:path'
import type { Gap } from '../../protocol/accounting/verify/gaps.ts'
import { decisionText } from '../../protocol/accounting/verify/governance.ts'
import { countsText, type JobReport } from '../../protocol/accounting/verify/job-documents.ts'
import { findingText, firstCauses, gapText } from '../../protocol/accounting/verify/report.ts'
import type { VerifyReport } from '../../protocol/accounting/verify/verify.ts'
import { formatCredits, formatDuration, plural } from '../../protocol/base/units.ts'
import type { PairReport } from '../../protocol/rules/audit/pairs.ts'
import { wrap, type Context } from '../base/command.ts'
import { credits, instant, itemTable, printable, type ItemColumn } from '../base/output.ts'

const shownMax = 50

/**
 * With `all`, lists every error and credit hold; otherwise only root causes and the first holds.
 */
export function reportText(context: Context, report: VerifyReport, all: boolean): string {
  const width = Math.min(context.terminal.out.columns(), 100)
  const parts: string[] = []
  if (report.logs.length > 0) parts.push(logsText(context, report))
  // Ledgers that contradict each other yield amounts that no site ever had.
  const hasAmounts = all || report.verdict !== 'broken'
  if (hasAmounts && report.pairs.length > 0) parts.push(pairsText(context, report))
  const findings = findingLines(report, all)
  const lines = [
    ...(report.federationId === '' ? [] : [`federation ID ${report.federationId}`]),
    ...report.logs
      .filter(
        ({ role, endEpochMs }) =>
          role === 'newest' && endEpochMs < (report.period?.untilEpochMs ?? 0),
      )
      .map(({ site, endEpochMs }) => `the newest export of ${site} ends at ${instant(endEpochMs)}`),
    ...report.logs
      .filter(({ role }) => role === 'prefix')
      .map(
        ({ site, entries, path }) =>
          `confirmed: the newest export of ${site} begins with the ${entries} entries of ${path}`,
      ),
    ...report.unusable.map(({ path, detail }) => `${path} is not a ledger: ${detail}`),
    ...findings,
    ...(hasAmounts ? amountLines(report, all) : ['balances are omitted because of the errors']),
    ...report.decisions.slice(all ? 0 : -shownMax).map(decisionText),
    ...(report.documents.given === 0
      ? []
      : [
          `${plural(report.documents.given, 'document')} supplied, ` +
            `${plural(report.documents.opened, 'commitment')} opened`,
        ]),
    ...report.jobs.map(jobText),
    ...report.notes.map((note) => `note: ${note}`),
  ]
  if (lines.length > 0) {
    parts.push(lines.map((text) => hanging(printable(text), width)).join(''))
  }
  parts.push(verdictText(context, report, findings.length))
  return parts.join('\n')
}

function amountLines(report: VerifyReport, all: boolean): string[] {
  return [
    ...report.unconfirmedPayments.map(
      ({ amount, debtor, creditor, to, reference }) =>
        `payment not confirmed by ${to}, and not deducted: ${formatCredits(amount)} from ` +
        `${debtor} to ${creditor} (${reference})`,
    ),
    ...holdLines(report, all),
    ...report.grants.map((grant) => {
      const free = grant.amount - grant.spent - grant.held
      const rest = report.asOfEpochMs > grant.untilEpochMs ? 'expired' : 'free'
      return (
        `allocation ${grant.name} of ${grant.grantee} by ${grant.authority}: ` +
        `${formatCredits(grant.amount)}, spent ${formatCredits(grant.spent)}, reserved ` +
        `${formatCredits(grant.held)}, ${rest} ${formatCredits(free)}`
      )
    }),
  ]
}

function jobText({ job, holds, matched, missing, charged, credited }: JobReport): string {
  if (holds === 0) return `job ${job}: it has no credit hold, or its contract was pruned`
  return (
    `job ${job}: matched ${countsText(matched) || 'none'}; missing ${countsText(missing) || 'none'}; ` +
    `charged ${formatCredits(charged)}${credited > 0n ? `, credited ${formatCredits(credited)}` : ''}`
  )
}

function logsText(context: Context, report: VerifyReport): string {
  let top = report.logs[0]!.path
  while (top !== dirname(top) && !report.logs.every(({ path }) => path.startsWith(`${top}/`)))
    top = dirname(top)
  return itemTable(context, report.logs, [
    { title: 'LEDGER OF', shrinkTo: 10, cell: (log) => log.site },
    { title: 'ENTRIES', align: 'right', cell: (log) => String(log.entries) },
    { title: 'ERRORS', align: 'right', cell: (log) => String(log.findings) },
    { title: 'NEWEST ENTRY', cell: ({ newestEpochMs: at }) => (at === 0 ? '' : instant(at)) },
    { title: 'ROOT HASH', shrinkTo: 12, cell: (log) => log.root },
    report.logs.some(({ role }) => role !== 'newest') && {
      title: 'EXPORT',
      shrinkTo: 8,
      cell: (log) => relative(top, log.path),
    },
  ])
}

/** Lists the root causes with the number of errors that each one caused, or all errors. */
function findingLines({ findings, findingsMore }: VerifyReport, all: boolean): string[] {
  const shown = all
    ? findings.map((finding) => ({ finding, following: 0 }))
    : firstCauses({ findings })
  const lines = shown.slice(0, all ? shown.length : shownMax).map(({ finding, following }) => {
    const text = findingText(finding)
    if (all) return finding.cause === undefined ? text : `${text}; caused by ${finding.cause}`
    if (following === 0) return text
    return `${text}; causes ${plural(following, 'more error')}`
  })
  const left = shown.length - lines.length + findingsMore
  if (left > 0) lines.push(`and ${plural(left, 'more error')}; use --all to list them`)
  return lines
}

function holdLines({ openHolds, asOfEpochMs, missing }: VerifyReport, all: boolean): string[] {
  const max = all ? openHolds.length : shownMax
  const lines = openHolds.slice(0, max).map((hold) => {
    const what = hold.state === 'asked' ? 'was asked to reserve' : 'reserves'
    const due = hold.pastDue ? 'past due since' : 'until'
    const claimed =
      hold.claimed > hold.accepted ? `, ${formatCredits(hold.claimed - hold.accepted)} claimed` : ''
    const disputed = hold.disputed === '' ? '' : ' and disputed'
    return (
      `open for ${formatDuration(hold.ageSeconds)}: ${hold.host} ${what} ` +
      `${formatCredits(hold.amount)} for ${hold.home} ${due} ${instant(hold.validUntilEpochMs)}` +
      `${claimed}${disputed}`
    )
  })
  const left = openHolds.length - lines.length
  if (left > 0) lines.push(`and ${plural(left, 'more open credit hold')}; use --all to list them`)
  const earlier = missing.length > 0 ? ', or as of the common point of two exports' : ''
  if (openHolds.length > 0)
    lines.push(`ages are as of ${instant(asOfEpochMs)}, the newest entry${earlier}`)
  return lines
}

function hanging(text: string, width: number): string {
  return `${wrap(text, width - 2).join('\n  ')}\n`
}

/** If the table is too wide, omits the year and seconds from times rather than truncating them. */
function pairsText(context: Context, report: VerifyReport): string {
  const text = pairsTable(context, report, instant)
  return (
    (text.includes('…')
      ? pairsTable(context, report, (ms) => `${instant(ms).slice(5, 16)}Z`)
      : text) +
    'agreed: accepted and not settled, less the debt in the other direction\n' +
    (report.pairs.some(({ underWay }) => underWay > 0)
      ? 'amounts include only the statements that both ledgers contain\n'
      : '') +
    (report.pairs.some(({ settled }) => settled > 0n)
      ? 'settled: confirmed payments, credit notes and forgiven debt\n'
      : '')
  )
}

function pairsTable(
  context: Context,
  report: VerifyReport,
  timeText: (epochMs: number) => string,
): string {
  const { pairs } = report
  // Columns that contain only zeros are omitted.
  const sum = (title: string, of: (pair: PairReport) => bigint): ItemColumn<PairReport> | false =>
    pairs.some((pair) => of(pair) !== 0n) && {
      title,
      align: 'right',
      cell: (pair) => credits(of(pair)),
    }
  return itemTable(context, pairs, [
    { title: 'DEBTOR', shrinkTo: 8, cell: (pair) => pair.debtor },
    { title: 'OWES', shrinkTo: 8, cell: (pair) => pair.creditor },
    { title: 'AGREED', align: 'right', cell: (pair) => credits(pair.agreed) },
    { title: 'CLAIMED', align: 'right', cell: (pair) => credits(pair.claimed) },
    sum('DISPUTED', (pair) => pair.disputed),
    sum('BY CLAUSE', (pair) => pair.byClause),
    sum('SETTLED', (pair) => pair.settled),
    { title: 'RESERVED', align: 'right', cell: (pair) => credits(pair.held) },
    { title: 'LIMIT', align: 'right', cell: (pair) => credits(pair.limit) },
    { title: 'SEEN BY', shrinkTo: 4, cell: (pair) => pair.seen },
    {
      title: 'COMPLETE UP TO',
      shrinkTo: 11,
      cell: ({ completeUntilEpochMs: at }) => (at === 0 ? '' : timeText(at)),
    },
  ])
}

function verdictText(context: Context, report: VerifyReport, shown: number): string {
  const { style } = context
  const errors = report.findings.length + report.findingsMore
  const logs = report.logs.filter(({ role }) => role === 'newest')
  const gapLines = (label: string, all: readonly Gap[] = []): string[] =>
    all.map((gap) => hanging(printable(`${label}: ${gapText(gap)}`), 80))
  const gaps = gapLines('incomplete', report.incomplete)
  const { period } = report
  const until = instant(period?.untilEpochMs ?? 0)
  const except = period?.departed.length ? `, except that of ${period.departed.join(', ')}` : ''
  const entries = logs.reduce((sum, log) => sum + log.entries, 0)
  const checked =
    `${plural(logs.length, 'ledger')}, ` +
    `${plural(entries, 'entry', 'entries')}, federation ${report.federation}`
  switch (report.verdict) {
    case 'holds':
      return (
        (gaps.length === 0
          ? `${style.green('Verified')}: ${checked}\n`
          : `${style.yellow('Verified')}: ${checked} (incomplete)\n${gaps.join('')}`) +
        `${
          report.completeUntilEpochMs === 0
            ? ''
            : `${gaps.length === 0 ? 'complete' : 'these ledgers agree'} up to ${instant(report.completeUntilEpochMs)} by the sites' own clocks\n`
        }` +
        (period ? `all evidence up to ${until} is present${except}\n` : '')
      )
    case 'incomplete':
      return (
        `${style.red('not verified')} up to ${until}: no rule is violated, but evidence is missing\n` +
        gapLines('missing', period?.incomplete).join('')
      )
    case 'broken':
      return (
        `${style.red('verification failed')}: ${plural(errors, 'error')}, ` +
        `${shown < errors ? 'root causes listed above; use --all to list all' : 'listed above'}\n`
      )
    case 'unusable':
      return `${style.red('cannot verify')}: an input is not a ledger\n`
  }
}
