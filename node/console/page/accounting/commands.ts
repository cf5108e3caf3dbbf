// Builds the command lines that are equivalent to the accounting pages.

import { commandWord } from '../shared/shell-quote.ts'

/** @param month undefined for the entire ledger */
export function invoiceCommand(site: string, month: string | undefined): string {
  return `gridnode billing invoice ${commandWord(site)}${month === undefined ? '' : ` --period ${month}`}`
}

export function reportCommand({
  period,
  by,
  scope,
  only,
}: {
  /** '' for all months. */
  readonly period: string
  readonly by: string
  readonly scope: string
  /** Filter values by column. */
  readonly only: Readonly<Record<string, string>>
}): string {
  return [
    'gridnode billing report',
    ...(period === '' ? [] : [`--period ${commandWord(period)}`]),
    ...(by === 'month' ? [] : [`--by ${commandWord(by)}`]),
    ...(scope === 'own' ? [] : [`--for ${commandWord(scope)}`]),
    ...Object.entries(only).map(([column, value]) => `--${column} ${commandWord(value)}`),
  ].join(' ')
}
