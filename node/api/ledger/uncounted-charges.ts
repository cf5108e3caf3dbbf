// Finds charges that are in the ledger but missing from the monthly usage sums, because a version
// without those sums accepted them. Adding them makes reports equal invoices in every month.
//
// Invariant: the ledger and the sums are updated in the same step, so their difference is constant
// and is computed once per process.

import { openHistory } from '../../../protocol/accounting/history.ts'
import type { MonthOfUsage } from '../../../protocol/accounting/report.ts'
import type { SiteName } from '../../../protocol/base/ids.ts'
import { monthOf } from '../../../protocol/base/months.ts'
import { parseStatement } from '../../../protocol/rules/ledger/statement.ts'
import { openSpill } from '../../ledger/spilled-records.ts'
import { get, sorted } from '../../loop/tables.ts'
import type { Services } from '../services.ts'
import { ledgerNotes } from './ledger-notes.ts'

type Parts = Pick<Services, 'tables' | 'store'> & { readonly self: { readonly site: SiteName } }

const computed = new WeakMap<object, Promise<readonly MonthOfUsage[]>>()

/** The returned records have an amount, but no user and no tasks. */
export function uncountedCharges(parts: Parts): Promise<readonly MonthOfUsage[]> {
  const charges =
    computed.get(parts.store) ??
    compute(parts).catch((error: unknown) => {
      computed.delete(parts.store)
      throw error
    })
  computed.set(parts.store, charges)
  return charges
}

async function compute({ tables, store, self }: Parts): Promise<readonly MonthOfUsage[]> {
  const months = sorted(tables, 'usageMonths')
    .map(([, record]) => record)
    .filter(({ home, site }) => home !== site)
  const counted = months.reduce((sum, { amount, granted }) => (granted ? sum : sum + amount), 0n)
  const posted = sorted(tables, 'ledgerAccounts').reduce((sum, [, one]) => sum + one.posted, 0n)
  // A replay needs the first entries, which a pruned ledger lacks.
  if (counted === posted || (get(tables, 'pruned', 'own')?.below ?? 0) > 0) return []
  const missing = new Map<string, bigint>()
  const add = (group: readonly string[], amount: bigint): void => {
    missing.set(group.join(' '), (missing.get(group.join(' ')) ?? 0n) + amount)
  }
  for (const { month, home, site, amount } of months) add([month, home, site], 0n - amount)
  const size = get(tables, 'ledgerHead', 'head')?.frontier.size ?? 0
  const spill = openSpill()
  const history = openHistory(
    self.site,
    spill.recordsOf('terms', () => true),
  )
  const notes = ledgerNotes(store, { from: 0, size }, new AbortController().signal)
  try {
    for await (const { index, note } of notes) {
      const parsed = parseStatement(note)
      if (!parsed.ok) continue
      for (const event of history.take({ index, ...parsed.value })) {
        if (event.kind !== 'accepted') continue
        add([monthOf(event.billedEpochMs), event.hold.home, event.hold.host], event.moved)
      }
    }
  } finally {
    spill.close()
  }
  return [...missing]
    .filter(([, amount]) => amount > 0n)
    .map(([group, amount]) => {
      const [month = '', home = '', site = ''] = group.split(' ')
      const unknown = { user: '', project: '', queue: '', tasks: 0, failed: 0, core_s: 0, gib_s: 0 }
      return { month, home, site, amount, ...unknown }
    })
}
