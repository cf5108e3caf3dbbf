// Formats the costs, budgets and balances that the command line and the console display. Invoices,
// ledger entries, price rates, CSV and JSON are exact instead; see `formatCredits`.

/** Formats microcredits for a sentence, such as `0.08 cr` for 84,444. */
export function amountText(amount: string | bigint): string {
  return `${roundedCredits(amount)} cr`
}

/**
 * Formats microcredits without the unit, for a column: `1,204.24`. Halves round away from zero.
 * Only zero is shown as `0.00`; a smaller amount than half a hundredth is `<0.01` or `>-0.01`.
 */
export function roundedCredits(amount: string | bigint): string {
  const value = BigInt(amount)
  const hundredths = ((value < 0n ? -value : value) + 5_000n) / 10_000n
  if (hundredths === 0n && value !== 0n) return value < 0n ? '>-0.01' : '<0.01'
  const fraction = String(hundredths % 100n).padStart(2, '0')
  return `${value < 0n ? '-' : ''}${grouped(hundredths / 100n)}.${fraction}`
}

/** Formats an integer with thousands separators, such as `61,204`. */
export function grouped(count: number | bigint): string {
  return String(count).replace(/\B(?=(\d{3})+$)/g, ',')
}
