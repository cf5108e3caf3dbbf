// Draws a bar whose length is an amount relative to the largest amount in its column.

import type { Rendered } from '../shared/html.ts'

const width = 120

/** The bar is hidden from screen readers because the number is shown beside it. */
export function AmountBar({ amount, of }: { amount: string; of: readonly string[] }): Rendered {
  const max = of.reduce((one, other) => (BigInt(other) > one ? BigInt(other) : one), 0n)
  const part = max === 0n ? 0 : Number((BigInt(amount) * BigInt(width)) / max)
  return (
    <svg class="progress" width={width} height="8" aria-hidden="true">
      <rect class="amount" width={amount !== '0' && part === 0 ? 1 : part} height="8" />
    </svg>
  )
}
