// Computes the age, due date and value of the debts that `gridnode billing balance` lists.

import { ageOfDebt, type DebtAge } from '../../protocol/accounting/debt-age.ts'
import type { HistoryEvent } from '../../protocol/accounting/history.ts'
import { dayText, inCurrency } from '../../protocol/accounting/invoice-document.ts'
import type { SiteName } from '../../protocol/base/ids.ts'
import { dayMs, plural } from '../../protocol/base/units.ts'
import type { InvoiceTerms } from '../../protocol/rules/jobs/users/billing-rules.ts'
import type { Context } from '../base/command.ts'
import { credits, itemTable } from '../base/output.ts'

interface AgedDebt extends DebtAge {
  readonly debtor: SiteName
  readonly creditor: SiteName
  readonly ageDays: number
  /** The total debt, as a decimal string. */
  readonly money?: { readonly currency: string; readonly amount: string }
}

interface DebtAges {
  take(event: HistoryEvent): void
  /** Returns undefined if nothing is owed. `net` is positive if `site` is the debtor. */
  of(
    balance: { readonly site: SiteName; readonly net: bigint },
    terms: InvoiceTerms,
    nowEpochMs: number,
  ): AgedDebt | undefined
}

export function openDebtAges(us: SiteName): DebtAges {
  /** Keyed by `creditor>debtor`, then by the start of the day. */
  const charges = new Map<string, Map<number, bigint>>()
  /**
   * An overpayment creates a debt without a matching charge, which dates from the last settlement.
   */
  const settledEpochMs = new Map<SiteName, number>()
  return {
    take(event) {
      if (event.kind === 'settled' && event.amount > 0n) {
        settledEpochMs.set(
          event.creditor === us ? event.debtor : event.creditor,
          event.billedEpochMs,
        )
      }
      if (event.kind !== 'accepted' || event.hold.grant !== '') return
      const pair = `${event.hold.host}>${event.hold.home}`
      const days = charges.get(pair) ?? new Map<number, bigint>()
      const day = event.billedEpochMs - (event.billedEpochMs % dayMs)
      charges.set(pair, days.set(day, (days.get(day) ?? 0n) + event.moved))
    },
    of({ site, net }, { paymentTermSeconds: termSeconds, creditValue: value }, nowEpochMs) {
      if (net === 0n) return undefined
      const [creditor, debtor, debt] = net > 0n ? [us, site, net] : [site, us, -net]
      const days = [...(charges.get(`${creditor}>${debtor}`) ?? [])]
      const age = ageOfDebt(
        debt,
        days.map(([epochMs, amount]) => ({ epochMs, amount })),
        { termSeconds, nowEpochMs, otherwiseEpochMs: settledEpochMs.get(site) ?? nowEpochMs },
      )
      return {
        debtor,
        creditor,
        ...age,
        ageDays: Math.max(0, Math.floor((nowEpochMs - age.sinceEpochMs) / dayMs)),
        ...(value && { money: { currency: value.currency, amount: inCurrency(debt, value) } }),
      }
    },
  }
}

export function debtAgeText(
  context: Context,
  rows: readonly { readonly debt: AgedDebt | undefined }[],
): string {
  const debts = rows.flatMap(({ debt }) => debt ?? [])
  if (debts.length === 0) return ''
  const currency = debts[0]?.money?.currency
  return `\n${itemTable(context, debts, [
    { title: 'DEBTOR', shrinkTo: 8, cell: (debt) => debt.debtor },
    { title: 'CREDITOR', shrinkTo: 8, cell: (debt) => debt.creditor },
    { title: 'AGE', align: 'right', cell: (debt) => plural(debt.ageDays, 'day') },
    { title: 'DUE', cell: (debt) => dayText(debt.dueEpochMs) },
    { title: 'OVERDUE', align: 'right', cell: (debt) => credits(debt.overdue) },
    currency !== undefined && {
      title: `DEBT IN ${currency}`,
      align: 'right',
      cell: (debt) => debt.money?.amount ?? '',
    },
  ])}`
}
