// Tests the pool of workers: its limit, and which error it reports.

import { setImmediate as nextTurn } from 'node:timers/promises'
import { inParallel } from '../../../node/system/parallel.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('worker pool')

t('runs every item, with at most the given number in progress', async () => {
  const done: number[] = []
  let [running, peak] = [0, 0]
  await inParallel([1, 2, 3, 4, 5], 2, async (item) => {
    peak = Math.max(peak, ++running)
    await nextTurn()
    running--
    done.push(item)
  })
  assert.equal([done, peak], [[1, 2, 3, 4, 5], 2])
})

t(
  'if several items fail, throws the error of the first in input order, and starts no further item',
  async () => {
    const started: string[] = []
    const work = inParallel(['slow', 'fast', 'last'], 2, async (item) => {
      started.push(item)
      if (item === 'slow') await nextTurn()
      throw new Error(item)
    })
    await assert.rejects(work, /slow/)
    assert.equal(started, ['slow', 'fast'])
  },
)
