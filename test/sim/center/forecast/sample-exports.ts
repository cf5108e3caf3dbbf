// Exports of `sacct` for the tests and the fuzzer.

import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'

/** Returns recorded output of Slurm, by file name. */
export function realExports(): Record<string, string> {
  const directory = join(import.meta.dirname, '../../../fixtures/sacct-exports')
  return Object.fromEntries(
    readdirSync(directory).map((name) => [name, readFileSync(join(directory, name), 'utf8')]),
  )
}

export const header = 'JobID|Eligible|Start|End|AllocCPUS|Timelimit'
export const row = '7|2027-01-13T09:00:00|2027-01-13T13:30:00|2027-01-14T00:30:00|1536|1-00:00:00'

const plain = `${header}\n${row}\n`
const withTimes = (...times: string[]): string =>
  `${header}\n7|${times.join('|')}|1536|1-00:00:00\n`
const cells = row.split('|')

/** Each has exactly the run of `row`. */
export const savedForms: Readonly<Record<string, string>> = {
  plain,
  'trailing delimiter': `${header}|\n${row}|\n`,
  'BOM, CRLF and semicolons': `\ufeff${plain.replaceAll('|', ';').replaceAll('\n', '\r\n')};;;;;\r\n`,
  'tabs and CR': plain.replaceAll('|', '\t').replaceAll('\n', '\r'),
  'a long delimiter': plain.replaceAll('|', '~~'),
  'a doubled delimiter': plain.replaceAll('|', '||'),
  'a prompt and a title': `$ sacct -P -o JobID,Start\nJobs by job ID, north\n\n${plain}`,
  'other order and case': `${header.toUpperCase().split('|').reverse().join()}\n${cells.toReversed().join()}`,
  'quoted values': `"Job Name",${header.replaceAll('|', ',')}\n"a, ""b""\nc",${cells.join().replace('1536', '"1,536"')}`,
  'a delimiter in the name': `JobName|${header}\n"a|b|${row}`,
  'other columns':
    'JobIDRaw|Submit|Start|ElapsedRaw|AllocTRES|TimelimitRaw\n' +
    `${cells.slice(0, 3).join('|')}|39600|billing=3,cpu=1536,mem=1G|1440`,
  'converted units': plain.replace('1536', '1.50K'),
  'decimal points': plain.replace('7|', '7.0|').replace('1536', '1536.0'),
  'hours above 24': plain.replace('1-00:00:00', '24:00:00'),
  'epoch seconds': withTimes('1799830800', '1799847000', '1799886600'),
  zones: withTimes(
    '2027-01-13 10:00:00+01:00',
    '2027-01-13T08:30:00-0500',
    '2027-01-14T00:30:00.000Z',
  ),
  'day first': withTimes('13/01/2027 09:00', '13.01.27 13:30', '14-Jan-2027 0:30:00'),
  'month first': withTimes('1/13/2027 9:00 AM', '1/13/27 1:30:00 PM', 'Jan 14, 2027 12:30 AM'),
  'joined exports': `${plain.replace('2027-01-14T00:30:00', 'Unknown')}${plain}`,
  steps: `${plain}${['7.batch', '7.0', '7'].map((id) => `${id}|${cells[2]}|${cells[3]}|Unknown|1|\n`).join('')}`,
}
