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
  const overduePart = (
    site: SiteName,
    direction: OverdueDebt['direction'],
    debt: bigint,
    charged: readonly Charge[],
  ): OverdueDebt[] => {
    const terms = { termSeconds, nowEpochMs: now, otherwiseEpochMs }
    const { overdue, dueEpochMs } = ageOfDebt(debt, charged, terms)
    return overdue > 0n ? [{ site, direction, microcredits: overdue, dueEpochMs }] : []
  }
  const balances = sorted(tables, 'members').flatMap(([, { site }]): OverdueDebt[] => {
    const balance = site === self.site ? 0n : balanceOf(view, self.site, site)
    if (balance === 0n) return []
    return balance > 0n
      ? overduePart(site, 'owed_to_us', balance, charges.get(`${self.site}>${site}`) ?? [])
      : overduePart(site, 'owed_by_us', 0n - balance, charges.get(`${site}>${self.site}`) ?? [])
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
      return overduePart(site, 'owed_to_us', debt, work)
    }),
  ]
}
