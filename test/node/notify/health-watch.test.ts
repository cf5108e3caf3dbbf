// Tests that administrators are notified of each new member.

import { openHealthWatch } from '../../../node/notify/health-watch.ts'
import type { Finding } from '../../../protocol/api/health.ts'
import { assert, eventually, suite } from '../../harness.ts'

const t = suite('health notifications')

t('each new member is reported once, without a delay or a resolution', async () => {
  const joined = (text: string, sinceEpochMs: number): Finding[] => [
    { check: 'new_members', severity: 'info', count: 1, todo: '', text, sinceEpochMs },
  ]
  const polls = [joined('b', 1), joined('b', 1), joined('c, b', 2), joined('c', 2), [], []]
  const sent: string[] = []
  const watch = openHealthWatch({
    everyMs: 1,
    afterMs: 3_600_000,
    isWanted: () => polls.length > 0,
    health: async () => ({
      site: 'a',
      state: 'ok',
      peersUp: 0,
      peersKnown: 0,
      holding: [],
      findings: polls.shift()!,
    }),
    tell: async ({ finding }) => void sent.push(finding.text),
  })
  watch.start()
  await eventually(() => polls.length === 0)
  watch.stop()
  assert.equal(sent, ['b', 'c, b'])
})
