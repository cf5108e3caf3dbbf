// Lists the overdue debts between this site and others. It reads only the balances and the monthly
// usage sums, which are in memory, so a health check can call it often.

import { ageOfDebt, type Charge } from '../../protocol/accounting/debt-age.ts'
import type { SiteName } from '../../protocol/base/ids.ts'
import { monthStart } from '../../protocol/base/months.ts'
import type { Tables } from '../../protocol/base/tables.ts'
import { owedByAuthority } from '../../protocol/machine/host/allocation-limits.ts'
import type { Self } from '../../protocol/machine/model/tables.ts'
import { defaultTerms } from '../../protocol/rules/jobs/users/billing-rules.ts'
import { balanceOf } from '../../protocol/rules/ledger/ledger.ts'
import { sorted, viewOf } from '../loop/tables.ts'

interface OverdueDebt {
  readonly site: SiteName
  readonly direction: 'owed_to_us' | 'owed_by_us'
  /** The overdue part of the balance. */
  readonly microcredits: bigint
  /** The due date of its oldest charge. */
  readonly dueEpochMs: number
}

export function overdueDebts(
  tables: Tables,
  self: Pick<Self, 'site' | 'billing'>,
  now: number,
): OverdueDebt[] {
  const view = viewOf(tables)
  const charges = new Map<string, Charge[]>()
  // Charges that predate the monthly sums are dated to the first month that has sums.
  let otherwiseEpochMs = now
  for (const [, { month, home, site, amount, granted }] of view.entries('usageMonths')) {
    const epochMs = monthStart(month)
    otherwiseEpochMs = Math.min(otherwiseEpochMs, epochMs)
    if (granted || home === site) continue
    const ofPair = charges.get(`${site}>${home}`) ?? []
    ofPair.push({ epochMs, amount })
    charges.set(`${site}>${home}`, ofPair)
  }
  const termSeconds = (self.billing ?? defaultTerms).paymentTermSeconds
  const balances = sorted(tables, 'members').flatMap(([, { site }]): OverdueDebt[] => {
    const balance = site === self.site ? 0n : balanceOf(view, self.site, site)
    if (balance === 0n) return []
    const [debt, pair, direction] =
      balance > 0n
        ? [balance, `${self.site}>${site}`, 'owed_to_us' as const]
        : [0n - balance, `${site}>${self.site}`, 'owed_by_us' as const]
    const { overdue, dueEpochMs } = ageOfDebt(debt, charges.get(pair) ?? [], {
      termSeconds,
      nowEpochMs: now,
      otherwiseEpochMs,
    })
    return overdue > 0n ? [{ site, direction, microcredits: overdue, dueEpochMs }] : []
  })
  // The monthly sums do not name the authority, so its charges date from each allocation's end.
  const byAuthority = Map.groupBy(
    sorted(tables, 'ledgerGrants')
      .map(([, grant]) => grant)
      .filter(
        ({ authority, grantee, spent }) =>
          spent > 0n && authority !== self.site && grantee !== self.site,
      ),
    (grant) => grant.authority,
  )
  return [
    ...balances,
    ...[...byAuthority].flatMap(([site, grants]): OverdueDebt[] => {
      const debt = owedByAuthority({ view, self }, site)
      if (debt <= 0n) return []
      const work = grants.map(({ untilEpochMs, spent }) => ({
        epochMs: Math.min(untilEpochMs - 1, now),
        amount: spent,
      }))
      const { overdue, dueEpochMs } = ageOfDebt(debt, work, {
        termSeconds,
        nowEpochMs: now,
        otherwiseEpochMs,
      })
      return overdue > 0n
        ? [{ site, direction: 'owed_to_us', microcredits: overdue, dueEpochMs }]
        : []
    }),
  ]
}
