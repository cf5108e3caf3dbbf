// Tests work lanes: one work item per name, limited concurrency, and no peer can occupy all lanes.

import { openLanes } from '../../../node/loop/lanes.ts'
import type { Logger } from '../../../node/system/logger.ts'
import { assert, eventually, suite } from '../../harness.ts'

const t = suite('concurrency limit for background work')

const logger = { error: () => undefined } as unknown as Logger

t(
  'ignores a work item with a duplicate name, and queues items while all worker slots are busy',
  async () => {
    const lanes = openLanes(2, logger)
    const ended: (() => void)[] = []
    const begun: string[] = []
    const work = (name: string) => (): Promise<void> => {
      begun.push(name)
      return new Promise((resolve) => ended.push(resolve))
    }
    for (const name of ['a', 'a', 'b', 'c']) lanes.run(name, work(name))
    assert.equal(begun, ['a', 'b'])
    ended[0]!()
    await eventually(() => begun.length === 3)
    assert.equal(begun, ['a', 'b', 'c'])
    for (const end of ended) end()
    await lanes.stop()
  },
)

t("one peer's blocked work items cannot occupy all worker slots", async () => {
  const lanes = openLanes(4, logger)
  const begun: string[] = []
  const work =
    (name: string) =>
    (signal: AbortSignal): Promise<void> => {
      begun.push(name)
      return new Promise((resolve) => signal.addEventListener('abort', () => resolve()))
    }
  for (const name of ['1', '2', '3', '4', '5']) lanes.run(name, work(name), 'slow.example')
  lanes.run('other', work('other'), 'other.example')
  lanes.run('own', work('own'))
  assert.equal(begun, ['1', '2', 'other', 'own'])
  await lanes.stop()
})

t('a cancelled work item is aborted, and its worker slot is freed when it ends', async () => {
  const lanes = openLanes(1, logger)
  const happened: string[] = []
  let over = (): void => undefined
  const work =
    (name: string) =>
    (signal: AbortSignal): Promise<void> => {
      happened.push(`${name} begins`)
      return new Promise((resolve) => {
        signal.addEventListener('abort', () => happened.push(`${name} is signaled`))
        over = resolve
      })
    }
  lanes.run('first', work('first'))
  lanes.run('waits', work('waits'))
  lanes.run('last', work('last'))
  await lanes.end('nobody')
  await lanes.end('waits')
  const ended = lanes.end('first').then(() => happened.push('first is over'))
  await eventually(() => happened.length === 2)
  assert.equal(
    happened,
    ['first begins', 'first is signaled'],
    'the next item does not start before the first has ended',
  )
  over()
  await ended
  assert.equal(happened.toSorted(), [
    'first begins',
    'first is over',
    'first is signaled',
    'last begins',
  ])
  const stopped = lanes.stop()
  over()
  await stopped
  assert.equal(happened.at(-1), 'last is signaled')
})

t('one user leaves lanes for the other users of the same peer', async () => {
  const lanes = openLanes(16, logger)
  const finished = Promise.withResolvers<void>()
  let started = ''
  for (const [index, user] of [...'aaaaaaaabbb'].entries()) {
    const work = (): Promise<void> => {
      started += user
      return finished.promise
    }
    lanes.run(String(index), work, 'a.example', user)
  }
  assert.equal(started, 'aaaaaabb')
  finished.resolve()
  await lanes.stop()
})
