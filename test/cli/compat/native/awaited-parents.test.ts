// Tests how the dependencies of a job are applied for a scheduler that has none.

import { review, type Surroundings } from '../../../../cli/batch/native/awaited-parents.ts'
import type { AwaitedParents } from '../../../../cli/batch/native/native-records.ts'
import { assert, suite } from '../../../harness.ts'

const t = suite('awaited parents')
const hourMs = 3_600_000
const done = new Map([['parent', { state: 'done' as const, endedEpochMs: 1 }]])

function dependent(beginEpochMs = 0) {
  const log: string[] = []
  let record: AwaitedParents | undefined = {
    id: 7,
    parents: [{ job: 'parent', kind: 'afterok' }],
    beginEpochMs,
  }
  /** Returns what the review has done. */
  const at = async (nowEpochMs: number, rows: Surroundings['rows'], error?: string) => {
    const call = (name: string) => async () => (log.push(name), error)
    record = await review(record!, {
      nowEpochMs,
      rows,
      isCopyingBack: () => false,
      start: call('start'),
      cancel: call('cancel'),
      notify: (outcome) => log.push(outcome.split(/[,;]/)[0]!),
    })
    return [...log.splice(0), ...(record ? [] : ['closed'])]
  }
  return at
}

t(
  '[NATIVE-11] a job whose parent is lost is reported at once, and cancelled after a day',
  async () => {
    const at = dependent()
    assert.equal(await at(0, new Map()), ['depends on a job that the site no longer has'])
    assert.equal(await at(23 * hourMs, new Map()), [])
    assert.equal(await at(24 * hourMs, new Map()), ['cancel', 'was cancelled', 'closed'])
  },
)

t('[NATIVE-11] a job starts if its lost parent is restored', async () => {
  const at = dependent()
  await at(0, new Map())
  assert.equal(
    [await at(25 * hourMs, done), await at(25 * hourMs, done)],
    [[], ['start', 'closed']],
  )
})

t('[NATIVE-11] a refused release is reported once, and retried every minute', async () => {
  const at = dependent()
  assert.equal(await at(0, done, 'busy'), ['start', 'cannot be released yet'])
  assert.equal(await at(59_000, done, 'busy'), [])
  assert.equal(await at(60_000, done, 'busy'), ['start'])
  assert.equal(await at(120_000, done), ['start', 'closed'])
})

t('[NATIVE-11] a parent that has satisfied the dependency may be purged', async () => {
  const at = dependent(hourMs)
  assert.equal([await at(0, done), await at(hourMs, new Map())], [[], ['start', 'closed']])
})
