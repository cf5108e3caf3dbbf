// Tests how the rows of users' own jobs are read from the output of squeue.

import { parseQueue } from '../../../../node/scheduler/native/slurm.ts'
import { assert, suite } from '../../../harness.ts'

const t = suite("users' own jobs in Slurm")
const minute = 1_795_197_600

function expected({ index = 'N/A', state = 'PENDING', start = `${minute}`, reason = 'Priority' }) {
  return parseQueue(`7|${index}|ann|${state}|${start}|N/A|0|9||N/A|7|${reason}|\n`)[0]!.row
    .expected_ms
}

t('[NATIVE-2] the expected start of a ready job is rounded up to a minute', () => {
  assert.equal(
    [0, 1, 60].map((seconds) => expected({ start: `${minute + seconds}` })),
    [0, 60, 60].map((seconds) => (minute + seconds) * 1_000),
  )
})

t('[NATIVE-2] no other row has an expected start', () => {
  const reasons = ['None', 'BeginTime', 'JobHeldUser'].map((reason) => ({ reason }))
  for (const fields of [{ start: 'N/A' }, { index: '0' }, { state: 'RUNNING' }, ...reasons]) {
    assert.equal(expected(fields), undefined, JSON.stringify(fields))
  }
})
