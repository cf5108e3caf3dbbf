// How the web console parses tables, and colors and numbers the lines of a log.

import { styledText } from '../../../../node/console/page/jobs/log/ansi.ts'
import {
  noText,
  withNewer,
  withOlder,
  type LogText,
} from '../../../../node/console/page/jobs/log/log-text.ts'
import { parseDelimited } from '../../../../node/console/page/jobs/results/delimited-text.ts'
import { assert, suite } from '../../../harness.ts'

const t = suite('previews and logs in the web console')

const cellsOf = (text: string, isComplete = true): string[] =>
  parseDelimited(text, isComplete).rows.map((row) => row.join('|'))

t('a table may have any of three delimiters, a BOM, CRLF and quotes', () => {
  assert.equal(cellsOf('\ufeff"a",b\r\n"1,""x""\n2",\r\n\r\n'), ['a|b', '1,"x"\n2|'])
  assert.equal(cellsOf('1,5;2,5\n3,5;4,5'), ['1,5|2,5', '3,5|4,5'])
  assert.equal(cellsOf('a, b\tc\n\t5" disk\n'), ['a, b|c', '|5" disk'])
  assert.equal(cellsOf('a;x,b\n1,2\n3,"open'), ['a;x|b', '1|2', '3|open'])
  assert.equal(cellsOf('# Title\ra;b\r\n1;2\n'), ['# Title', 'a|b', '1|2'])
  assert.equal(cellsOf('a,b\n1,2\n3,4', false), ['a|b', '1|2'], 'a truncated row is omitted')
})

t('a stray quote hides no rows', () => {
  assert.equal(cellsOf('a,b\n1,"x" y\n2,z\n'), ['a,b', '1,"x" y', '2,z'])
  assert.equal(cellsOf('a\tb\n"x" y\t1\nz\t2\n'), [], 'the file is shown as text')
})

t('a table preview is truncated to a maximum of rows, columns and cell length', () => {
  const { rows, columns, hasMoreRows } = parseDelimited(
    `${'x'.repeat(600)}${',a'.repeat(59)}\n`.repeat(202),
    true,
  )
  assert.equal(
    [rows.length, rows[0]!.length, rows[0]![0]!.length, columns, hasMoreRows],
    [201, 50, 500, 60, true],
  )
  assert.ok(!parseDelimited('a,b\r\n'.repeat(201), true).hasMoreRows)
})

t('ANSI color sequences become CSS classes, also after a carriage return', () => {
  const styled = (output: string): string[] => {
    const { text, runs } = styledText(output.replaceAll('^', '\u001b'))
    return runs.map(
      ({ start, classes }, at) => `${text.slice(start, runs[at + 1]?.start)}=${classes}`,
    )
  }
  assert.equal(styled('a^[1;31mb^[39mc^(B^[md'), ['b=ansi-red ansi-bold', 'c=ansi-bold', 'd='])
  assert.equal(styled('^[38;5;21;4ma^[0;48:2::0:200:0mb'), [
    'a=ansi-blue ansi-under',
    'b=ansi-on-green',
  ])
  assert.equal(styled('^[31m1%^[32m\r^[K2%\r\n'), ['2%\n=ansi-green'])
})

t('an ANSI color continues across the 1,000-line blocks of a log', () => {
  const { blocks } = withNewer(noText, 0, Buffer.from(`\u001b[31m${'a\n'.repeat(1_500)}`))
  assert.equal(
    blocks.map(({ lines, runs }) => [lines, runs[0]?.classes]),
    [
      [1_000, 'ansi-red'],
      [500, 'ansi-red'],
    ],
  )
})

t('line numbers stay correct when buffered output is evicted or earlier output is loaded', () => {
  const lines = (count: number): Buffer => Buffer.from(`${'x'.repeat(99)}\n`.repeat(count))
  const expected = ({ blocks }: LogText): number => blocks[0]!.from / 100 + 1
  const evicted = withNewer(withNewer(noText, 0, lines(30_000)), 3_000_000, lines(30_000))
  assert.ok(expected(evicted) > 10_000)
  assert.equal(evicted.firstLine, expected(evicted))
  const earlier = withOlder(evicted, evicted.blocks[0]!.from - 1_000, lines(10))
  assert.equal(earlier.firstLine, expected(earlier))
  const tail = withNewer(noText, 1_000, lines(5))
  assert.equal([tail.firstLine, withOlder(tail, 0, lines(11)).firstLine], [undefined, 1])
})
