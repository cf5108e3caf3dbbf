// Computes the metrics of members, credit and the ledger. The members with the most trade have
// their own series; the others share one.

import type { PeerRow } from '../../protocol/api/jobs.ts'
import type { SiteName } from '../../protocol/base/ids.ts'
import type { Tables } from '../../protocol/base/tables.ts'
import type { Self } from '../../protocol/machine/model/tables.ts'
import { account, ledgerHead } from '../../protocol/rules/ledger/tables.ts'
import { viewOf } from '../loop/tables.ts'
import { openRows } from '../views/site/open-items.ts'
import { peerRows } from '../views/site/site-view.ts'
import { by, counter, gauge, type Family, type Sample } from './exposition.ts'
import { creditUsed } from './health.ts'
import type { Tally } from './tally.ts'

export interface CreditFacts {
  readonly tables: Tables
  readonly self: Self
  readonly now: number
  readonly tally: Tally
  /** Maximum number of members with their own series. */
  readonly peersMax: number
}

export function creditFamilies(facts: CreditFacts): Family[] {
  const { tables, self, now, tally, peersMax } = facts
  const rows = peerRows(tables, self, now)
  const states = { up: 0, idle: 0, down: 0 }
  for (const { state, closed } of rows) if (!closed) states[state]++
  const ranked = rows
    .map((row) => ({ row, trade: tradeWith(tables, self.site, row) }))
    .toSorted((a, b) => (a.trade === b.trade ? 0 : a.trade > b.trade ? -1 : 1))
    .map(({ row }) => row)
  const [named, others] = [ranked.slice(0, peersMax), ranked.slice(peersMax)]
  const each = (
    value: (row: PeerRow) => number,
    of: (values: readonly number[]) => number = sum,
  ): Sample[] => [
    ...named.map((row) => ({ labels: { peer: row.site }, value: value(row) })),
    ...(others.length === 0 ? [] : [{ labels: { peer: 'other' }, value: of(others.map(value)) }]),
  ]
  const used = (direction: 'given' | 'received'): Sample[] =>
    each(
      (row) => Number(creditUsed(facts, row, direction) ?? 0n) / 1000,
      (values) => Math.max(...values),
    ).map((sample) => ({ ...sample, labels: { ...sample.labels, direction } }))
  return [
    counter('earned_credits', 'Credits that other sites have accepted as owed to this site.', {
      value: Number(tally.credits.earned) / 1e6,
    }),
    counter('spent_credits', 'Credits that this site has accepted as owed to other sites.', {
      value: Number(tally.credits.spent) / 1e6,
    }),
    gauge('peers', 'Number of other federation members, by state.', ...by('state', states)),
    gauge(
      'peer_up',
      '1 if the member is reachable. For peer other, the number reachable.',
      ...each(({ state }) => Number(state !== 'down')),
    ),
    gauge(
      'peer_balance_credits',
      'Amount that the member owes this site; negative if this site owes it.',
      ...each(({ balance }) => Number(balance) / 1e6),
    ),
    gauge(
      'peer_undelivered_statements',
      'Number of statements that the member has not acknowledged.',
      ...each(({ undelivered }) => undelivered),
    ),
    gauge(
      'peer_credit_used_ratio',
      'Fraction of the credit limit that is owed or reserved. For peer other, the maximum.',
      ...used('given'),
      ...used('received'),
    ),
    gauge('open_claims', 'Number of claims and payments awaiting a response.', ...claims(facts)),
    gauge(
      'evidence',
      'Number of stored evidence documents, by accused site.',
      ...by('accused', evidence(facts)),
    ),
    gauge('ledger_entries', 'Number of entries in the local ledger.', {
      value: ledgerHead(viewOf(tables))?.frontier.size ?? 0,
    }),
  ]
}

function sum(values: readonly number[]): number {
  return values.reduce((all, value) => all + value, 0)
}

/** Returns the total amount that the two sites have accepted from each other. */
function tradeWith(tables: Tables, own: SiteName, { site: name }: PeerRow): bigint {
  const [view, site] = [viewOf(tables), name as SiteName]
  return account(view, own, site).posted + account(view, site, own).posted
}

function claims({ tables, self, now }: CreditFacts): Sample[] {
  const counts = new Map<string, number>()
  for (const { kind, role, pastDue } of openRows(tables, self.site, now)) {
    if (kind === 'hold') continue
    const waitsFor = role === 'home' || role === 'addressee' ? 'us' : 'them'
    const key = `${waitsFor}/${pastDue ? 'yes' : 'no'}`
    counts.set(key, (counts.get(key) ?? 0) + 1)
  }
  return ['us', 'them'].flatMap((waits_for) =>
    ['yes', 'no'].map((past_due) => ({
      labels: { waits_for, past_due },
      value: counts.get(`${waits_for}/${past_due}`) ?? 0,
    })),
  )
}

function evidence({ tables, self }: CreditFacts): Record<string, number> {
  const counts = { us: 0, other: 0 }
  for (const [, { accused }] of viewOf(tables).entries('evidence')) {
    counts[accused === self.site ? 'us' : 'other']++
  }
  return counts
}
