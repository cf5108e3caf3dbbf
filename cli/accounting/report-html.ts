// Renders a usage report as a printable HTML page.

import { element } from '../../protocol/accounting/markup.ts'
import type { ReportResponse } from '../../protocol/api/report.ts'
import { credits, instant } from '../base/output.ts'
import { numberCell, printedPage, tableHead } from './printed-page.ts'
import { reportTable } from './report-table.ts'

const headings: Readonly<Record<string, (site: string) => string>> = {
  own: (site) => `Usage and cost of jobs from ${site}`,
  others: (site) => `Usage of guest jobs at ${site}`,
  here: (site) => `Usage of all jobs run at ${site}`,
}

export function reportHtml(
  response: ReportResponse,
  {
    period,
    only,
    older,
    nowEpochMs,
  }: {
    /** The period as display text. */
    readonly period: string
    /** The requested filters, by column. */
    readonly only: Readonly<Record<string, string>>
    /** A note on usage that no row covers, or '' if there is none. */
    readonly older: string
    readonly nowEpochMs: number
  },
): string {
  const { site, scope, since } = response
  const { titles, splits, rows } = reportTable(response, credits)
  const title = headings[scope]?.(site) ?? site
  const filters = [period, ...Object.entries(only).map(([column, value]) => `${column} ${value}`)]
  const last = rows.length - 1
  return printedPage(
    `${title}, ${period}`,
    element('h1', {}, title),
    element('p', {}, `${filters.join(', ')} (months in UTC)`),
    element(
      'table',
      {},
      tableHead(titles.map((one, at) => [one, at >= splits])),
      element(
        'tbody',
        {},
        ...rows.map((cells, row) =>
          element(
            'tr',
            { class: row === last ? 'total' : undefined },
            ...cells.map((cell, at) => (at >= splits ? numberCell(cell) : element('td', {}, cell))),
          ),
        ),
      ),
    ),
    element(
      'p',
      { class: 'small' },
      `${older}Recorded since ${since ?? 'today'}. Generated ${instant(nowEpochMs)}.`,
    ),
  )
}
