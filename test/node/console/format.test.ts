// Tests how the console formats the daemon's messages.

import { clockText, message, noteText, sentence } from '../../../node/console/page/shared/format.ts'
import { counts } from '../../cli/fixtures.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('message formatting in the console')

t('task counts get thousands separators, and times are shown in local time', () => {
  const tasks = counts({ total: 100_000, done: 61_204, waiting: 38_757, running: 36, failed: 3 })
  assert.equal(
    noteText({ note: '36 running, 38757 waiting for a slot', tasks }),
    '36 running, 38,757 waiting for a slot',
  )
  assert.equal(
    noteText({ note: '61204 of 100000 tasks done, 3 failed: code 1024 at b', tasks }),
    '61,204 of 100,000 tasks done, 3 failed: code 1024 at b',
  )
  assert.equal(
    sentence('waits for train (7781) to be done, not before 2026-12-24 18:00:00Z'),
    `waits for train (7781) to be done, not before ${clockText(Date.UTC(2026, 11, 24, 18))}`,
  )
})

t(
  'a command hint in a message is replaced by its console page; a leading site name is not capitalized',
  () => {
    assert.equal(
      [
        "there is proof that it misbehaved; run 'gridnode audit evidence'",
        "b.example is retired; run 'gridnode admin probe'",
      ].map(message),
      [
        'There is proof that it misbehaved; see Audit > Evidence',
        "b.example is retired; run 'gridnode admin probe'",
      ],
    )
  },
)
