// `gridnode sites reputation`: computes a site's reliability score as seen by another site, using only
// ledgers. The rules are in protocol/accounting/reputation.ts.

import type { History } from '../../../protocol/accounting/history.ts'
import {
  outcomesOf,
  unpaidOutcomes,
  type HoldOutcome,
} from '../../../protocol/accounting/hold-outcomes.ts'
import { openScore, type Reputation } from '../../../protocol/accounting/reputation.ts'
import { roundedCredits } from '../../../protocol/base/amount-text.ts'
import type { SiteName } from '../../../protocol/base/ids.ts'
import { dayMs, formatCredits, plural, zeroMicrocredits } from '../../../protocol/base/units.ts'
import { priorMicrocredits } from '../../../protocol/rules/market/reputation.ts'
import {
  fromDirectories,
  openLedgers,
  requireMember,
  selectLedger,
  walkLedger,
  warnOfExportEnds,
  type LedgerSources,
} from '../../accounting/open-ledgers.ts'
import { parseDay } from '../../accounting/period.ts'
import { siteArgument } from '../../base/argument-values.ts'
import { numberOption } from '../../base/arguments.ts'
import { printResult, wrap, type Command, type Context } from '../../base/command.ts'
import { usageFailure } from '../../base/failure.ts'
import { instant, itemTable } from '../../base/output.ts'

export const reputation: Command = {
  usage: ['[options] SITE', '[options] SITE --from DIR...'],
  about:
    'Computes the reliability score of SITE, from 0 to 1000, as seen by an observing site. The ' +
    "data comes from the local daemon's ledger or from exported ledgers, which are verified " +
    "first. The weight of another site's ledger is limited to the credit that the observer " +
    'grants that site.',
  options: {
    from: { kind: 'list', value: 'DIR', help: 'an exported ledger, or a directory of them' },
    as: {
      kind: 'value',
      value: 'SITE',
      help: 'the observer (default: each site whose ledger is given)',
    },
    at: {
      kind: 'value',
      value: 'DAY',
      help: 'compute ages as of the start of this day (default: now)',
    },
    limit: {
      kind: 'value',
      short: 'n',
      value: 'N',
      help: 'maximum number of entries (default: 20)',
    },
  },
  examples: [
    ['gridnode sites reputation b.example', "show this site's score for b.example"],
    [
      'gridnode sites reputation b.example --from ledgers --as a.example',
      'compute the score as seen by a.example, from exports',
    ],
  ],
  notes:
    'A site without history scores 500. Only signed statements and rulings count against a ' +
    'site; unresponsiveness does not.',
  run: runReputation,
}

async function runReputation(context: Context): Promise<number> {
  const { args } = context
  const subject = siteArgument(args.words[0])
  const directories = fromDirectories(args)
  const asOfEpochMs = asOf(context)
  const shown = numberOption(args, 'limit', { min: 0, max: 9_999 }) ?? 20
  const sources = await openLedgers(context, directories)
  const scores = await scoreAll(context, sources, subject, asOfEpochMs)
  await warnOfExportEnds(context, sources.ledgers, asOfEpochMs)
  return printResult(context, scores, () =>
    scores.map((score) => reputationText(context, score, shown)).join('\n'),
  )
}

function asOf({ args, terminal }: Context): number {
  const day = args.value('at')
  if (day === undefined) return terminal.nowEpochMs()
  const epochMs = parseDay(day)
  if (epochMs === undefined) {
    throw usageFailure(`--at: expected a date such as 2026-03-01, got '${day}'`)
  }
  return epochMs
}

/**
 * Sums the outcomes. The dealings between the subject and another site are read from one ledger:
 * the other site's if available, otherwise the subject's. The ledgers have been verified against
 * each other, so they agree.
 */
async function scoreAll(
  context: Context,
  all: LedgerSources,
  subject: SiteName,
  asOfEpochMs: number,
): Promise<Reputation[]> {
  const as = context.args.value('as')
  const observers =
    as === undefined
      ? all.ledgers.filter(({ site }) => site !== subject)
      : [selectLedger(all, { as, other: undefined })]
  if (observers.length === 0) selectLedger(all, { as, other: subject })
  if (as === subject)
    throw usageFailure(`${subject} cannot be its own observer; specify another site with --as`)
  const given = new Set(all.ledgers.map(({ site }) => site))
  const histories = new Map<SiteName, History>()
  const scores = new Map(
    observers.map(({ site: observer }) => [
      observer,
      openScore({
        observer,
        subject,
        asOfEpochMs,
        // Called only at the end, after the observer's ledger has been read.
        credit: (site) => histories.get(observer)?.limit(observer, site) ?? zeroMicrocredits,
      }),
    ]),
  )
  for (const ledger of all.ledgers) {
    const { history, members } = await walkLedger(context, ledger, (event) => {
      addOutcomes(outcomesOf(ledger.site, event))
      const isOwnProof =
        event.kind === 'accused' && event.accused === subject && event.said.by === ledger.site
      if (isOwnProof) scores.get(ledger.site)?.accuse(event.said)
    })
    addOutcomes(unpaidOutcomes(history))
    histories.set(ledger.site, history)
    requireMember(subject, members, ledger)
  }
  const challenged = all.origin === 'node' && (await isChallenged(context, subject))
  return [...scores.values()].map((score) => score.result({ challenged }))

  function addOutcomes(outcomes: readonly HoldOutcome[]): void {
    for (const outcome of outcomes) {
      if (outcome.log === subject && given.has(outcome.counterparty)) continue
      for (const score of scores.values()) score.add(outcome)
    }
  }
}

/**
 * Checks whether the subject has an unanswered challenge from the daemon, which no ledger records.
 */
async function isChallenged(context: Context, subject: SiteName): Promise<boolean> {
  const peers = await context.client().call('GET /v1/peers')
  return peers.some(({ site, challenged }) => site === subject && challenged === true)
}

function reputationText(context: Context, found: Reputation, shown: number): string {
  const { style } = context
  const { total, counterparties, evidence } = found
  const head =
    `${style.bold(found.subject)} as seen by ${found.observer}, ` +
    `${instant(found.asOfEpochMs)}\n  score   ${style.bold(String(found.scorePermille))} of ` +
    `1000\n  honored ${roundedCredits(total.kept)} cr\n  failed  ${roundedCredits(total.failed)} cr\n  every ` +
    `site starts with ${formatCredits(priorMicrocredits)} of each\n`
  const parts = [head]
  if (found.challenged) {
    parts.push('halved: it has not proven that a head shown to others is consistent with ours\n')
  }
  for (const { index, sid } of evidence) {
    parts.push(style.red(`proven misbehavior: entry ${index} of ${found.observer}, ${sid}`) + '\n')
  }
  if (counterparties.length > 0) {
    parts.push(
      itemTable(context, counterparties, [
        { title: 'COUNTERPARTY', shrinkTo: 8, cell: ({ site }) => site },
        { title: 'HONORED', align: 'right', cell: ({ weighed }) => roundedCredits(weighed.kept) },
        { title: 'FAILED', align: 'right', cell: ({ weighed }) => roundedCredits(weighed.failed) },
        {
          title: 'CREDIT',
          align: 'right',
          cell: ({ credit }) => (credit === undefined ? 'itself' : roundedCredits(credit)),
        },
        {
          title: 'HONORED USED',
          align: 'right',
          cell: ({ counted }) => roundedCredits(counted.kept),
        },
        {
          title: 'FAILED USED',
          align: 'right',
          cell: ({ counted }) => roundedCredits(counted.failed),
        },
      ]),
    )
  }
  if (found.entries.length === 0) {
    parts.push(
      wrap('These ledgers contain no closed credit holds of this site.', 80).join('\n') + '\n',
    )
  } else if (shown > 0) parts.push(entriesText(found, shown, context))
  return parts.join('\n')
}

function entriesText(
  { entries, entriesMore, asOfEpochMs }: Reputation,
  shown: number,
  context: Context,
): string {
  const rows = entries.slice(0, shown)
  const more = entries.length - rows.length + entriesMore
  return (
    itemTable(context, rows, [
      { title: 'LEDGER', shrinkTo: 8, cell: (row) => row.log },
      { title: 'ENTRY', isKey: true, align: 'right', cell: (row) => String(row.index) },
      { title: 'STATEMENT', cell: (row) => row.sid.slice(0, 12) },
      { title: 'HOLD', cell: (row) => row.hold.slice(0, 12) },
      { title: 'ROLE', cell: (row) => row.role },
      { title: 'OUTCOME', cell: (row) => row.how },
      { title: 'VALUE', align: 'right', cell: (row) => roundedCredits(row.value) },
      {
        title: 'DAYS',
        align: 'right',
        cell: (row) => String(Math.max(0, Math.floor((asOfEpochMs - row.endedEpochMs) / dayMs))),
      },
      { title: 'WEIGHT', align: 'right', cell: (row) => roundedCredits(row.weight) },
    ]) + (more > 0 ? `and ${plural(more, 'older entry', 'older entries')}\n` : '')
  )
}
