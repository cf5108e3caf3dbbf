// Summarizes a ledger entry in one line, for lists. A kind without a template shows its fields.

import type { LedgerEntryRow } from '../../../../protocol/api/ledger.ts'
import { plural } from '../shared/format.ts'
import { fieldsOf, valueText } from './entry-fields.ts'

const textMax = 120
const longHex = /\b([0-9a-f]{8})[0-9a-f]{24,56}\b/g

/** Summary templates, in which `{name}` is replaced by a field. */
const templates: Readonly<Record<string, string>> = {
  accept: '{amount} for hold {hold}',
  'contract offer': 'for job {job}',
  'contract agree': 'agrees to contract {contract}',
  credit: '{to} may owe {from} up to {limit}',
  declined: 'declines hold {hold}: {reason}',
  dispute: 'contests {contested} of hold {hold}: {reason}',
  federation: '{founder} founds {name}',
  genesis: 'initial keys of {from}',
  held: 'agrees to hold {hold}',
  hold: 'up to {amount} for {tasks}, under contract {contract}',
  'policy admit': 'admits {admit}',
  'reconcile offer': 'has sent {issued} and received {received} statements',
  'reconcile agree': 'agrees to reconciliation {reconcile}',
  'resolve offer': 'offers to resolve hold {hold} at {amount}',
  'resolve agree': 'agrees to offer {resolve}',
  'resolve forgive': 'reduces the claim on hold {hold} to {amount}',
  'resolve ruling': 'resolves hold {hold} at {amount} by ruling',
  'resolve clause': 'resolves hold {hold} at {amount} under the contract clause',
  'settle offer': '{payer} has paid {amount} (reference: {reference})',
  'settle agree': 'agrees to payment {settle}',
  'settle forgive': 'forgives {amount} (reference: {reference})',
  tariff: '{core_hour} per core-hour, {gib_hour} per GiB-hour, {task} per task',
  usage: 'claims {amount} for {tasks} of hold {hold}',
  void: 'voids hold {hold}: {reason}',
}

/** Returns the summary of an entry, with hashes abbreviated. */
export function entrySummary(row: LedgerEntryRow): string {
  const { kind, from, to, body } = row
  const kinds = [kind, `${kind} ${String(body['side'] ?? body['about'])}`]
  const form = kinds
    .map((one) => (Object.hasOwn(templates, one) ? templates[one] : undefined))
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
