// Tests how a task's record and its job's statements combine as evidence of an append.

import { parseLookups } from '../../../../protocol/rules/jobs/data/lookups.ts'
import { withRecordedAppends } from '../../../../protocol/rules/jobs/redirections.ts'
import { assert, suite } from '../../../harness.ts'

const t = suite('output redirections in job scripts')

t('[INHERIT-7] the rows after a stated header are joined, unless the task read the file', () => {
  // The record shows an append to the task's own new file as a write.
  for (const [stated, uses, expected] of [
    ['header', ['missing', 'written'], 'header'],
    ['header', ['appended'], 'header'],
    ['header', ['written', 'opened'], undefined],
    ['append', ['missing', 'written'], undefined],
  ] as const) {
    const record = parseLookups(`full /\n${uses.map((use) => `${use} /job/t.csv\n`).join('')}`)
    const found = withRecordedAppends(() => stated, record, '/job')('t.csv')
    assert.equal(found, expected, `${stated}: ${uses.join()}`)
  }
})
