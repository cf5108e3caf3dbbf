// An entry of the ledger in few words, for lists. A kind without words of its own shows its fields.

import type { LedgerEntryRow } from '../../../http/api/ledger.ts'
import { plural } from '../shared/format.ts'
import { fieldsOf, valueText } from './entry-fields.ts'

const textMax = 120
const longHex = /\b([0-9a-f]{8})[0-9a-f]{24,56}\b/g

/** Words in which `{name}` stands for a field. */
const words: Readonly<Record<string, string>> = {
  accept: '{amount} for hold {hold}',
  'contract offer': 'for job {job}',
  'contract agree': 'agrees to contract {contract}',
  credit: '{to} may owe {from} up to {limit}',
  declined: 'does not agree to hold {hold}: {reason}',
  dispute: 'contests {contested} of hold {hold}: {reason}',
  federation: '{founder} founds {name}',
  genesis: 'the first keys of {from}',
  held: 'agrees to hold {hold}',
  hold: 'up to {amount} for {tasks}, by contract {contract}',
  'policy admit': 'admits {admit}',
  'reconcile offer': 'has sent {issued} and received {received} statements',
  'reconcile agree': 'agrees to comparison {reconcile}',
  'resolve offer': 'would end hold {hold} at {amount}',
  'resolve agree': 'agrees to offer {resolve}',
  'resolve forgive': 'asks for only {amount} of hold {hold}',
  'resolve ruling': 'ends hold {hold} at {amount} by a ruling',
  'resolve clause': 'ends hold {hold} at {amount} by the clause of the contract',
  'settle offer': '{payer} has paid {amount} (reference: {reference})',
  'settle agree': 'agrees to payment {settle}',
  'settle forgive': 'forgives {amount} (reference: {reference})',
  tariff: '{core_hour} a core-hour, {gib_hour} a GiB-hour, {task} a task',
  usage: 'claims {amount} for {tasks} of hold {hold}',
  void: 'ends hold {hold}: {reason}',
}

/** Hashes by their beginning. */
export function says(row: LedgerEntryRow): string {
  const { kind, from, to, body } = row
  const kinds = [kind, `${kind} ${String(body['side'] ?? body['about'])}`]
  const form = kinds
    .map((one) => (Object.hasOwn(words, one) ? words[one] : undefined))
    .find(Boolean)
  const field = (name: string): string => {
    const value = body[name]
    if (name === 'payer') return value === 'author' ? from : to
    if (name === 'tasks') return plural(Number(value), 'task')
    return name === 'from' ? from : name === 'to' ? to : valueText(name, value)
  }
  const text = (
    form?.replace(/\{(\w+)\}/g, (_, name: string) => field(name)) ??
    fieldsOf(row)
      .map(([name, value]) => `${name} ${valueText(name, value)}`)
      .join(' · ')
  ).replace(longHex, '$1')
  return text.length > textMax ? `${text.slice(0, textMax)}…` : text
}
