// Formats the fields of a ledger entry.

import type { LedgerEntryRow } from '../../../../protocol/api/ledger.ts'
import { timeText } from '../../../../protocol/base/iso-time.ts'
import { credits, grouped, plain } from '../shared/format.ts'

/** Formats a timestamp in UTC, as the ledger uses. */
export const instant = (at: unknown): string =>
  typeof at === 'number' && at > 0 ? timeText(at) : ''

/** Fields that every statement has. */
const shared = new Set(['e', 'fed', 'from', 'to', 'n', 'at', 'prev'])
const amounts = new Set([
  'amount',
  'limit',
  'accepted',
  'contested',
  'task',
  'core_hour',
  'gib_hour',
])
export const isHash = (value: unknown): value is string =>
  typeof value === 'string' && /^[0-9a-f]{64}$/.test(value)

const keyNames: Readonly<Record<string, string>> = {
  log: 'ledger key',
  statement: 'statement key',
  witness: 'witness key',
  network: 'network key',
}

const isRecord = (value: unknown): value is object =>
  typeof value === 'object' && value !== null && !Array.isArray(value)

/** Returns the non-empty fields specific to the entry's kind. Nested records are flattened. */
export const fieldsOf = ({ body }: LedgerEntryRow): readonly (readonly [string, unknown])[] =>
  Object.entries(body)
    .filter(([name]) => !shared.has(name))
    .flatMap(([name, value]): (readonly [string, unknown])[] =>
      isRecord(value)
        ? Object.entries(value).map(([inner, one]) => [
            name === 'keys' ? (keyNames[inner] ?? inner) : `${name} ${inner}`,
            one,
          ])
        : [[name, value]],
    )
    .filter(([, value]) => value !== '' && !(Array.isArray(value) && value.length === 0))

/** Formats an amount, such as `10,000.00 cr`. */
const amountText = (amount: string): string =>
  `${credits(amount).replace(/^\d+/, (whole) => grouped(Number(whole)))} cr`

export function valueText(name: string, value: unknown): string {
  if (Array.isArray(value)) return value.map((one) => valueText(name, one)).join(', ')
  if (isRecord(value)) {
    return Object.entries(value)
      .map(([inner, one]) => `${inner} ${valueText(inner, one)}`)
      .join(' ')
  }
  if (/until$|^starts$/.test(name) && typeof value === 'number') return instant(value)
  if (name === 'final') return value === 1 ? 'yes, the last for this credit hold' : 'no'
  if (amounts.has(name) && typeof value === 'string') return amountText(value)
  return plain(typeof value === 'string' ? value : JSON.stringify(value))
}
