// Opens a report in a real LibreOffice: no cell is a formula, numbers are numeric, and text is
// preserved.

import { spawnSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { csvText } from '../../protocol/accounting/csv.ts'
import { reportCsv } from '../../protocol/accounting/report-csv.ts'
import { assert, suite, type Context } from '../harness.ts'

const t = suite('reports in LibreOffice')

const formulas = [
  '=1+1',
  '+1+1',
  '-1+1',
  '@SUM(1)',
  ' =1+1',
  '\u200b=1+1',
  '＝1+1',
  '\t=1+1',
  "'=1+1",
  '=HYPERLINK("x","y")',
]
const names = [...formulas, 'Größe, "Maß"; 3', 'a",=1+1,"b', 'two\n=1+1']

interface Cell {
  readonly type: string
  readonly isFormula: boolean
  readonly value: number
  readonly text: string
}

const entities = { lt: '<', gt: '>', quot: '"', apos: "'", amp: '&' }

/**
 * Opens the CSV with formula evaluation enabled. `language` is 1033 for English or 1031 for German.
 */
function opened(ctx: Context, csv: string, between = ',', language = 1_033): Cell[][] {
  const folder = ctx.tmp()
  writeFileSync(join(folder, 'report.csv'), csv)
  const form = `${between.charCodeAt(0)},34,76,1,,${language},false,false,false,false,false,0,true`
  const ran = spawnSync(
    'soffice',
    [
      '--headless',
      `-env:UserInstallation=file://${folder}/profile`,
      '--convert-to',
      'fods',
      `--infilter=CSV:${form}`,
      'report.csv',
    ],
    { cwd: folder, encoding: 'utf8', env: { ...process.env, HOME: folder } },
  )
  if (ran.error) ctx.skip('needs soffice (Debian: libreoffice-calc-nogui)')
  const sheet = readFileSync(join(folder, 'report.fods'), 'utf8')
  return [...sheet.matchAll(/<table:table-row\b.*?<\/table:table-row>/gs)].slice(1).map(([row]) =>
    [...row.matchAll(/<table:table-cell\b([^>]*[^/])>(.*?)<\/table:table-cell>/gs)].flatMap(
      ([, about, inside]) => {
        const said = (name: string): string => new RegExp(`${name}="(.*?)"`).exec(about!)?.[1] ?? ''
        const text = [...inside!.matchAll(/<text:p>(.*?)<\/text:p>/gs)]
          .map(([, line]) => line)
          .join('\n')
          .replace(/&(\w+);/g, (_, name: keyof typeof entities) => entities[name])
        return Array.from({ length: Number(said('number-columns-repeated')) || 1 }, () => ({
          type: said('office:value-type'),
          isFormula: said('table:formula') !== '',
          text,
          value: Number(said('office:value')),
        }))
      },
    ),
  )
}

t('an unescaped formula is evaluated, which shows that the check can fail', (ctx) => {
  assert.equal(opened(ctx, 'a\r\n"=1+1"\r\n')[0]![0]!.isFormula, true)
})

for (const hasCommas of [false, true]) {
  t(
    `a CSV report with decimal ${hasCommas ? 'commas, in German' : 'points'} loads as numbers`,
    (ctx) => {
      const rows = names.map((name, at) => ({
        of: [name],
        tasks: at,
        failed: 0,
        coreSeconds: 5_400,
        gibSeconds: 0,
        jobs: 1,
        amount: String(1_500_001 * (at + 1)),
      }))
      const csv = reportCsv({ by: ['project'], rows }, { hasMark: true, hasCommas })
      const cells = hasCommas ? opened(ctx, csv, ';', 1_031) : opened(ctx, csv)
      assert.equal(
        cells.flat().filter(({ isFormula }) => isFormula),
        [],
      )
      assert.equal(
        cells.map(([name]) => name!.text.replace(/^'/, '')),
        names.map((name) => name.replace('\t', '')),
      )
      assert.equal(
        new Set(cells.flatMap((row) => row.slice(1)).map(({ type }) => type)),
        new Set(['float']),
      )
      assert.equal(
        cells.reduce((sum, row) => sum + Math.round(row[5]!.value * 1e6), 0),
        rows.reduce((sum, { amount }) => sum + Number(amount), 0),
      )
    },
  )
}

t('a debt is read as a negative number', (ctx) => {
  const [[cell]] = opened(ctx, csvText(['owed'], [[{ decimal: '-88.60' }]])) as [[Cell]]
  assert.equal([cell.type, cell.value], ['float', -88.6])
})
