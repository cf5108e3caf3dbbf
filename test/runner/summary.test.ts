// Tests the summary of failures at the end of a run.

import { assert, suite, type FileResult } from '../harness.ts'
import { summaryOf } from './summary.ts'

const t = suite('the summary of failures')

const report = (result: Partial<FileResult>, output = ''): Parameters<typeof summaryOf>[0][0] => ({
  name: 'test/a.test.ts',
  output,
  result: {
    passed: 0,
    failures: [],
    causes: {},
    skipped: [],
    warnings: [],
    complete: true,
    files: [],
    ...result,
  },
})

t('lists the name and the cause of each failure', () => {
  assert.equal(summaryOf([report({ passed: 3 })], []), [])
  const failed = report({ failures: ['s › one'], causes: { 's › one': 'Error: no\n\n    at x' } })
  const ended = report({ failures: ['no result'], complete: false }, 'begun\nout of memory\n')
  assert.equal(summaryOf([failed, ended], ['the run was stopped']), [
    'FAILED test/a.test.ts: s › one',
    '  Error: no',
    '      at x',
    'FAILED test/a.test.ts: no result',
    '  begun',
    '  out of memory',
    'FAILED the run was stopped',
  ])
})

t('stays short regardless of the number and size of the failures', () => {
  const failures = Array.from({ length: 100 }, (_, at) => `s › ${at}`)
  const long = 'x'.repeat(999)
  const causes = Object.fromEntries(failures.map((name) => [name, `${long}\n`.repeat(50)]))
  const lines = summaryOf([report({ failures, causes })], [])
  assert.equal([lines.length, lines.at(-1)], [61, 'and 80 more, above'])
  assert.ok(lines.every((line) => line.length <= 200))
  const one = summaryOf([report({ failures: failures.slice(0, 1), causes })], [])
  assert.equal(one.length, 12)
})
