// Reads exports of `sacct`: recorded ones, the forms in which users save them, and broken ones.

import { gzipSync } from 'node:zlib'
import { assert, suite } from '../../../harness.ts'
import { InputError } from './input-error.ts'
import { parseExport } from './sacct-export.ts'
import { decodeExport } from './sacct-table.ts'
import { header, realExports, row, savedForms } from './sample-exports.ts'

const t = suite('exports of sacct')
const plain = savedForms['plain']!
const run = {
  eligibleEpochMs: Date.UTC(2027, 0, 13, 9),
  startEpochMs: Date.UTC(2027, 0, 13, 13, 30),
  endEpochMs: Date.UTC(2027, 0, 14, 0, 30),
  cores: 1_536,
  limitSeconds: 86_400,
}

for (const [name, text] of Object.entries(savedForms)) {
  t(`reads the same run from: ${name}`, () => assert.equal(parseExport(text).runs, [run]))
}

for (const [name, text] of Object.entries(realExports())) {
  t(`reads the output of Slurm: ${name}`, () => {
    const { runs, omitted } = parseExport(text)
    // A job with a step, a dependent one, three tasks, and a cancelled, a requeued and a running job.
    const [day, year] = [86_400, 365 * 86_400]
    assert.equal(
      runs.map(({ limitSeconds }) => limitSeconds).sort((a, b) => a - b),
      [300, 300, 300, 600, day, year, year, year],
    )
    assert.equal([runs[0]!.cores, runs[0]!.endEpochMs], [4, Date.UTC(2027, 0, 4, 15, 41, 45)])
    assert.equal([omitted.get('never started'), omitted.get('no run time')], [2, 1])
    assert.equal(omitted.get('job steps'), text.includes('.batch') ? 10 : undefined)
  })
}

t('reads UTF-16 and gzip, and names a spreadsheet or a broken archive', () => {
  const little = (): Buffer => Buffer.from(`\ufeff${plain}`, 'utf16le')
  for (const bytes of [little(), little().swap16(), little().subarray(2), gzipSync(plain)]) {
    assert.equal(parseExport(decodeExport(bytes)).runs, [run])
  }
  assert.throws(() => decodeExport(Buffer.from('PK\x03\x04')), /save it as CSV/)
  assert.throws(() => decodeExport(gzipSync(plain).subarray(0, 30)), /cannot decompress/)
})

t('a date that allows both orders needs another date or the option', () => {
  const text = `${header}\n1|02/01/2027 10:00|02/01/2027 10:00|02/01/2027 11:00|1|01:00:00\n`
  const start = (...args: Parameters<typeof parseExport>): number =>
    parseExport(...args).runs[0]!.startEpochMs
  assert.throws(() => start(text), /line 2: Start: got "02\/01\/2027 10:00".*--dates/)
  assert.equal(start(text, 'month-first'), Date.UTC(2027, 1, 1, 10))
  assert.equal(start(`${text}2|None|None|13/01/2027 10:00|1|01:00:00`), Date.UTC(2027, 0, 2, 10))
})

t('a running job ends with the export, and a job without a limit gets the longest', () => {
  const running = '8|Unknown|2027-01-14T00:00:00|Unknown|2|UNLIMITED'
  const [eligibleEpochMs, startEpochMs] = [Date.UTC(2027, 0, 14), Date.UTC(2027, 0, 14)]
  assert.equal(parseExport(`${header}\n${running}\n${row}`).runs, [
    run,
    { ...run, eligibleEpochMs, startEpochMs, cores: 2 },
  ])
})

for (const [text, cause] of [
  ['\n', /it is empty/],
  [row, /expected a header.*--noheader/],
  [header, /no job that ran; check --allusers/],
  [plain.replace('|End', '|State'), /lacks End; export with --format=JobID,Eligible,Start,End,/],
  [plain.slice(0, -30), /line 2: expected 6 values, got 4.*cut off/],
  [plain.replace('1536', '15|36'), /line 2: expected 6 values, got 7.*delimiter/],
  [plain.replaceAll('|', ',').replace('1536', '"1536'), /line 2: a quotation mark is not closed/],
  [`JobName|${header}|SubmitLine\na|${row}|b | c`, /line 2: .*export fewer columns/],
  [`${plain}Total||||1536|`, /line 3: JobID: got "Total"/],
  [plain.replace('1536', '1.000'), /line 2: AllocCPUS: got "1.000"/],
  [plain.replace('2027-01-14T00:30:00', ''), /line 2: End: got ""/],
  [plain.replace('2027-01-14T00:30:00', 'Ystday 00:30'), /End: .*SLURM_TIME_FORMAT=standard/],
  [plain.replace('01-14', '02-30'), /End: got "2027-02-30T00:30:00"/],
  [plain.replace('01-14', '01-12'), /End: .*expected a time after Start/],
  [plain.replace('1-00:00:00', '1 day'), /Timelimit: got "1 day"/],
  [`Cluster|${header}\nnorth|${row}\nsouth|${row}`, /line 3: .*"north" and "south"/],
] as const) {
  t(`names the cause: ${cause.source}`, () => {
    assert.ok(assert.throws(() => parseExport(text), cause) instanceof InputError)
  })
}
