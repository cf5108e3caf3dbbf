// The parsers with which the web console displays what a task has written.

import { styledText } from '../../node/console/page/jobs/log/ansi.ts'
import {
  parseDelimited,
  previewLimits,
} from '../../node/console/page/jobs/results/delimited-text.ts'
import { requireThat, same } from './require-that.ts'
import type { Target } from './target.ts'

const tables = [
  '\ufeffa,b\r\n"1,""2""\n",3\r\n',
  'a;b\n1,5;2,5\n',
  'a\tb\n\t\n',
  `${'a,'.repeat(60)}\n`,
]
const logs = [
  '\u001b[1;31ma\u001b[m\n',
  '1%\r\u001b[38;5;196m2%\r\n',
  '\u001b[48:2::1:2:3;7mb\u001b(B',
]

export function consoleTargets(): Target[] {
  return [
    { name: 'table-preview', cost: 1, seeds: () => tables, check: checkTable },
    { name: 'log-colors', cost: 1, seeds: () => logs, check: checkLog },
  ]
}

function checkTable(input: string): void {
  const { rows, delimiter } = parseDelimited(input, input.length % 2 === 0)
  const { rows: rowsMax, columns, cellCharacters } = previewLimits
  requireThat(rows.length <= rowsMax + 1, 'a preview has a limited number of rows')
  requireThat(
    rows.every(
      (row) => row.length <= columns && row.every((cell) => cell.length <= cellCharacters),
    ),
    'rows and cells have a limited length',
  )
  const written = rows
    .map((row) => row.map((cell) => `"${cell.replaceAll('"', '""')}"`).join(delimiter))
    .join('\r\n')
  const again = parseDelimited(written, true)
  if (again.delimiter === delimiter) same(JSON.stringify(again.rows), JSON.stringify(rows))
}

function checkLog(input: string): void {
  const { text, runs } = styledText(input)
  requireThat(!text.includes('\u001b') && !text.includes('\r'), 'no control character is displayed')
  requireThat(text.split('\n').length === input.split('\n').length, 'every line is kept')
  requireThat(
    runs.every(({ start }, at) => start > (runs[at - 1]?.start ?? -1) && start < text.length),
    'runs are in order and not empty',
  )
  requireThat(
    runs.every(({ classes }) => /^(ansi-[a-z-]+ ?)*$/.test(classes)),
    'only classes for colors are used',
  )
}
