// Builds the table of `gridnode billing report`, for the terminal and for the printable page.

import { hoursText } from '../../protocol/accounting/report-csv.ts'
import { discardedText, usedText, waitText } from '../../protocol/accounting/report-values.ts'
import type { ReportResponse, ReportSumsResponse } from '../../protocol/api/report.ts'

type Cell = readonly [
  title: string,
  cell: (sums: ReportSumsResponse & { readonly number?: number }) => string,
]

interface ReportTable {
  readonly titles: readonly string[]
  /**
   * Number of leading columns by which the report is grouped. The remaining columns are numeric.
   */
  readonly splits: number
  /** The last row is the total. */
  readonly rows: readonly (readonly string[])[]
}

/** @param credits formats microcredits without the unit */
export function reportTable(
  { by, rows, total, scope }: ReportResponse,
  credits: (amount: string) => string,
): ReportTable {
  const refunds: readonly Cell[] =
    total.refunded === undefined
      ? []
      : [['refunded (cr)', ({ refunded = '0' }) => credits(refunded)]]
  const discarded: readonly Cell[] =
    total.discardedSeconds === undefined ? [] : [['discarded', discardedText]]
  const numbers: readonly Cell[] = rows.some(({ number }) => number !== undefined)
    ? [['job number', ({ number }) => String(number ?? '-')]]
    : []
  const columns: readonly Cell[] = by.includes('job')
    ? [
        ['tasks', ({ tasks }) => String(tasks)],
        ['core-hours', ({ coreSeconds }) => hoursText(coreSeconds, 2)],
        ...discarded,
        ['CPU used', usedText],
        ['cost (cr)', ({ amount }) => credits(amount)],
        ...refunds,
        ...numbers,
      ]
    : [
        ['tasks', ({ tasks }) => String(tasks)],
        ['failed', ({ failed }) => String(failed)],
        ['core-hours', ({ coreSeconds }) => hoursText(coreSeconds, 1)],
        ...discarded,
        ['CPU used', usedText],
        ...(total.gpuSeconds === undefined
          ? []
          : [['gpu-hours', ({ gpuSeconds = 0 }) => hoursText(gpuSeconds, 1)] as const]),
        ['gib-hours', ({ gibSeconds }) => hoursText(gibSeconds, 1)],
        ...(scope === 'own' ? [['wait', waitText] as const] : []),
        [scope === 'own' ? 'cost (cr)' : 'earned (cr)', ({ amount }) => credits(amount)],
        ...refunds,
        ['jobs', ({ jobs }) => String(jobs)],
      ]
  const cellsOf = (of: readonly string[], sums: ReportSumsResponse): string[] => [
    ...of.map((value) => (value === '' ? '(none)' : value)),
    ...columns.map(([, cell]) => cell(sums)),
  ]
  return {
    titles: [...by, ...columns.map(([title]) => title)],
    splits: by.length,
    rows: [
      ...rows.map((row) => cellsOf(row.of, row)),
      cellsOf(
        by.map((_, at) => (at === 0 ? 'total' : ' ')),
        total,
      ),
    ],
  }
}
