// Tests how often the agent changes the comments of jobs with long transfers.

import type { Round } from '../../../cli/agent/duty.ts'
import { progressDuty } from '../../../cli/agent/overflow/progress-comments.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('progress in comments')

t('[PROGRESS-3] jobs take turns, and each comment is removed once', async () => {
  const changes: string[] = []
  const change = async (id: number, text: string) =>
    void changes.push(`${agent.activeMs / 1_000} ${id} ${text}`)
  const agent = { activeMs: 0, tracked: new Map(), change }
  const row = { phase: 'sending', bytesDone: 1, bytesTotal: 2 } as const
  const duty = progressDuty(agent, () =>
    agent.activeMs < 25_000 ? [1, 2].map((id) => [id, row] as const) : [],
  )
  for (; agent.activeMs < 60_000; agent.activeMs += 1_000) await duty.round({} as Round)
  assert.equal(changes, [
    ...['0 1', '10 2', '20 1'].map((turn) => `${turn} progress uploading files: 1 of 2 B`),
    '25 2 progress ',
    '26 1 progress ',
  ])
})
