// A bar beside an amount: as long as it is large among those of its column.

import type { Shown } from '../shared/html.ts'

const width = 160

/** The number stands beside it, so it is not read out. */
export function AmountBar({ amount, of }: { amount: string; of: readonly string[] }): Shown {
  const most = of.reduce((one, other) => (BigInt(other) > one ? BigInt(other) : one), 0n)
  const part = most === 0n ? 0 : Number((BigInt(amount) * BigInt(width)) / most)
  return (
    <svg class="progress" width={width} height="8" aria-hidden="true">
      <rect class="amount" width={amount !== '0' && part === 0 ? 1 : part} height="8" />
    </svg>
  )
}
