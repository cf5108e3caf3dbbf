// Tests that commands which enter a task wait for a start that its host has not reported yet.

import { Readable } from 'node:stream'
import { failure } from '../../../cli/base/failure.ts'
import { awaitStartReport } from '../../../cli/jobs/select-task.ts'
import type { JobDetail } from '../../../protocol/api/jobs.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('waiting for the report of a start')

/** Returns the virtual milliseconds that a command waits for task 7. */
async function waitedMs(
  stateAt: (ms: number) => string,
  output: 'stdout' | 'stderr' | 'none' | 'refused',
): Promise<number> {
  let nowMs = 0
  const detail = () => ({ taskRows: [{ task: 7, state: stateAt(nowMs) }] }) as unknown as JobDetail
  await awaitStartReport(
    { nowEpochMs: () => nowMs, sleep: (ms) => Promise.resolve(void (nowMs += ms)) },
    {
      detail: detail(),
      status: () => Promise.resolve(detail()),
      log({ stream }) {
        if (output === 'refused') throw failure('peer_down', 'the host is unreachable')
        return Readable.from(stream === output ? [Buffer.from('started\n')] : [])
      },
    },
    7,
  )
  return nowMs
}

t('a queued task that has output is awaited until it is running or has finished', async () => {
  assert.equal(await waitedMs((ms) => (ms < 3_000 ? 'queued' : 'running'), 'stdout'), 3_000)
  assert.equal(await waitedMs((ms) => (ms < 1_000 ? 'queued' : 'failed'), 'stderr'), 1_000)
})

t('the wait has a deadline', async () => {
  assert.equal(await waitedMs(() => 'queued', 'stdout'), 60_000)
})

t('no other task is awaited', async () => {
  assert.equal(await waitedMs(() => 'queued', 'none'), 0)
  assert.equal(await waitedMs(() => 'queued', 'refused'), 0)
  for (const state of ['waiting', 'held', 'running', 'done']) {
    assert.equal(await waitedMs(() => state, 'stdout'), 0, state)
  }
})
