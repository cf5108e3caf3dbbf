// Formats a usage report as CSV for spreadsheets, without a row for the total.

import { decimalCredits } from '../base/units.ts'
import { csvText, type Cell, type CsvForm } from './csv.ts'

/** A report as the local API returns it. Amounts are decimal strings of microcredits. */
interface SentReport {
  readonly by: readonly string[]
  readonly rows: readonly {
    readonly of: readonly string[]
    readonly tasks: number
    readonly failed: number
    readonly coreSeconds: number
    readonly gibSeconds: number
    readonly amount: string
    readonly refunded?: string
    readonly jobs: number
    readonly cpuSeconds?: number
    readonly gpuSeconds?: number
    readonly waitedSeconds?: number
    readonly discardedSeconds?: number
  }[]
}

export function reportCsv({ by, rows }: SentReport, form?: CsvForm): string {
  return csvText(
    [
      ...by,
      'tasks',
      'failed',
      'core_hours',
      'gib_hours',
      'credits',
      'jobs',
      'cpu_hours',
      'gpu_hours',
      'waited_hours',
      'refunded_credits',
      'discarded_core_hours',
    ],
    rows.map((row): Cell[] => [
      ...row.of,
      row.tasks,
      row.failed,
      { decimal: hoursText(row.coreSeconds, 4) },
      { decimal: hoursText(row.gibSeconds, 4) },
      { decimal: decimalCredits(BigInt(row.amount)) },
      row.jobs,
      ...[row.cpuSeconds, row.gpuSeconds, row.waitedSeconds].map((seconds = 0) => ({
        decimal: hoursText(seconds, 4),
      })),
      { decimal: decimalCredits(BigInt(row.refunded ?? 0)) },
      { decimal: hoursText(row.discardedSeconds ?? 0, 4) },
    ]),
    form,
  )
}

export function hoursText(seconds: number, places: number): string {
  return (seconds / 3_600).toFixed(places)
}
