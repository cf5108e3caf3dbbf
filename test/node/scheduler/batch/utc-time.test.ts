// Tests the parser of the times that schedulers print.

import { parseUtcTime } from '../../../../node/scheduler/batch/utc-time.ts'
import { assert, suite } from '../../../harness.ts'

const t = suite("schedulers' times")

t('all formats are read as UTC, and other text as no time', () => {
  const epochMs = Date.UTC(2026, 10, 1, 1, 2, 3)
  for (const text of [
    '2026-11-01T01:02:03',
    ' Sun Nov  1 01:02:03 2026\n',
    'Nov  1 01:02:03 2026',
    '11/01/2026 01:02:03',
  ])
    assert.equal(parseUtcTime(text), epochMs, text)
  assert.equal(parseUtcTime('2026-11-01 01:02:03.123456'), epochMs + 123)
  for (const text of [undefined, '-/-', 'job 1', '2026-13-01T01:02:03', 'Thu Jan  1 00:00:00 1970'])
    assert.equal(parseUtcTime(text), 0, text)
})
