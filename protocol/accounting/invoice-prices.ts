// Itemizes an invoice line, so that a reader can recompute it from the host's price list.
//
// Invariant: the quantities times the unit prices and the load factor, rounded down to a
// microcredit, plus the adjustment equal the line's amount.

import { decimalCredits, zeroMicrocredits, type Microcredits } from '../base/units.ts'
import type { Usage } from '../rules/ledger/statement.ts'
import type { HoldHistory } from './history.ts'

export interface LinePrice {
  readonly task: Microcredits
  /** Includes the GPUs if the host has not recorded them. */
  readonly core_hour: Microcredits
  readonly gib_hour: Microcredits
  readonly gpu_hour: Microcredits
  readonly factor_permille: number
}

export interface Itemized {
  /** The GPUs of one task, and their total time. Absent if the host has recorded none. */
  readonly gpus?: number
  readonly gpu_ms?: number
  /** Absent in a day's line that sums several prices. */
  readonly price?: LinePrice
  /** Results from rounding, a partial acceptance, or the limit of the credit hold. */
  readonly adjustment?: bigint
}

export const priceFormula =
  'credits = (tasks x task price + (core-s x core-hour price + GiB-s x GiB-hour price + GPU-s x ' +
  'GPU-hour price) / 3600) x load factor + adjustment. If a charge records no GPUs, ' +
  'its core-hour price includes them.'

/** The columns that every format shows. A value is a decimal number, or '' if it is unknown. */
export const priceColumns: readonly {
  readonly key: string
  readonly title: string
  readonly value: (line: Itemized) => string
}[] = [
  { key: 'gpus', title: 'GPUs', value: ({ gpus }) => String(gpus ?? '') },
  { key: 'gpu_seconds', title: 'GPU-s', value: ({ gpu_ms }) => thousandths(gpu_ms) },
  { key: 'task_price', title: 'cr/task', value: ({ price }) => credits(price?.task) },
  { key: 'core_hour_price', title: 'cr/core-h', value: ({ price }) => credits(price?.core_hour) },
  { key: 'gib_hour_price', title: 'cr/GiB-h', value: ({ price }) => credits(price?.gib_hour) },
  {
    key: 'gpu_hour_price',
    title: 'cr/GPU-h',
    value: ({ gpus, price }) => (gpus ? credits(price?.gpu_hour) : ''),
  },
  {
    key: 'load_factor',
    title: 'Load factor',
    value: ({ price }) => thousandths(price?.factor_permille),
  },
  { key: 'adjustment', title: 'Adjustment', value: ({ adjustment }) => credits(adjustment) },
]

export function itemize({ rates, gpu, terms }: HoldHistory, used: Usage): Itemized {
  if (!rates) return {}
  return {
    ...(gpu && {
      gpus: gpu.gpus,
      gpu_ms: Math.floor((used.core_s * gpu.gpus * 1_000) / gpu.cores),
    }),
    price: {
      task: rates.task,
      core_hour: (gpu ?? rates).core_hour,
      gib_hour: rates.gib_hour,
      gpu_hour: gpu?.gpu_hour ?? zeroMicrocredits,
      factor_permille: terms.factor_permille,
    },
  }
}

export function withAdjustment<
  Line extends Itemized & { readonly used: Usage; readonly amount: bigint },
>(line: Line): Line {
  const { price, used, gpu_ms = 0, amount } = line
  if (!price) return line
  const hourly =
    price.task * BigInt(used.tasks) * 3_600n +
    price.core_hour * BigInt(used.core_s) +
    price.gib_hour * BigInt(used.gib_s)
  const listed =
    ((hourly * 1_000n + price.gpu_hour * BigInt(gpu_ms)) * BigInt(price.factor_permille)) /
    3_600_000_000n
  return { ...line, adjustment: amount - listed }
}

function credits(amount: bigint | undefined): string {
  return amount === undefined
    ? ''
    : decimalCredits(amount)
        .replace(/(\.\d*?)0+$/, '$1')
        .replace(/\.$/, '')
}

function thousandths(value: number | undefined): string {
  return value === undefined ? '' : credits(BigInt(value) * 1_000n)
}
