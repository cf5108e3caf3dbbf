// A report as an HTML page to print.

import type { ReportResponse } from '../../node/http/api/report.ts'
import { element } from '../../protocol/accounting/markup.ts'
import { instant } from '../base/output.ts'
import { numberCell, printedPage, tableHead } from './printed-page.ts'
import { reportTable } from './report-table.ts'

const headings: Readonly<Record<string, (site: string) => string>> = {
  own: (site) => `What jobs of ${site} have used and cost`,
  others: (site) => `What jobs of other sites have used at ${site}`,
  here: (site) => `What has run at ${site}`,
}

export function reportHtml(
  answer: ReportResponse,
  {
    period,
    only,
    older,
    nowEpochMs,
  }: {
    /** In words. */
    readonly period: string
    /** Which part of it was asked for, by column. */
    readonly only: Readonly<Record<string, string>>
    /** What has no row; '' when all has one. */
    readonly older: string
    readonly nowEpochMs: number
  },
): string {
  const { site, scope, since } = answer
  const { titles, splits, rows } = reportTable(answer)
  const title = headings[scope]?.(site) ?? site
  const asked = [period, ...Object.entries(only).map(([column, value]) => `${column} ${value}`)]
  const last = rows.length - 1
  return printedPage(
    `${title}, ${period}`,
    element('h1', {}, title),
    element('p', {}, `${asked.join(', ')} (months in UTC)`),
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
      `${older}Kept since ${since ?? 'today'}. ` + `Made ${instant(nowEpochMs)}.`,
    ),
  )
}
