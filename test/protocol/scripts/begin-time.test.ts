// Tests a job's earliest start time, in the submitter's local time.

import { nextTime, readSlurmBegin } from '../../../protocol/scripts/options/begin-time.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('parsing of begin times')

t('"tomorrow" means the next day, at midnight or at a given time', () => {
  const now = { year: 2026, month: 3, day: 31, hour: 18, minute: 0, second: 0 }
  const at = (text: string): unknown => {
    const { begin } = assert.accepted(readSlurmBegin(text))
    return begin?.kind === 'at' ? Object.values(nextTime(begin, now)) : begin
  }
  assert.equal(at('tomorrow'), [2026, 3, 32, 0, 0, 0])
  assert.equal(at('tomorrow 16:00'), [2026, 3, 32, 16, 0, 0])
  assert.equal(at('19:30 tomorrow'), [2026, 3, 32, 19, 30, 0])
  assert.equal(at('17:00'), [2026, 3, 32, 17, 0, 0])
  assert.equal(at('19:00'), [2026, 3, 31, 19, 0, 0])
})
