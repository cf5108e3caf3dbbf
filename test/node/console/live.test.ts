// Tests the automatic refresh of pages, which send requests only while they are visible.

import { ageMaxMs, restMs, whileVisible } from '../../../node/console/page/shared/while-visible.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('automatic refresh of console pages')

t('when a job changes, views that show that job are refreshed immediately', () => {
  const now = { own: ['3db7aa'], others: ['41bbcc'] }
  const ages = (jobs: typeof now | undefined, ...paths: readonly string[]): readonly number[] =>
    paths.map((path) => ageMaxMs(path, jobs) / 1_000)
  assert.equal(
    ages(
      now,
      'v1/jobs/3db7',
      'v1/view/jobs/41bbcc/map?fields=240',
      'v1/view/jobs?limit=50',
      'v1/jobs/77c0aa',
      'v1/view/jobs/77c0aa/map',
    ),
    [0, 0, 0, 30, 30],
  )
  assert.equal(
    ages({ ...now, own: [] }, 'v1/view/jobs?limit=50', 'v1/view/jobs?whose=all'),
    [30, 0],
  )
  assert.equal(
    ages(undefined, 'v1/jobs/77c0aa', 'v1/view/jobs'),
    [0, 0],
    'any job may have changed',
  )
  assert.equal(ages(now, 'v1/view/money', 'v1/offers'), [10, 10], 'views that aggregate many jobs')
  assert.equal(
    ageMaxMs('v1/view/trade', now, 300_000),
    300_000,
    'large responses keep their own refresh interval',
  )
})

t('the pause between polls for changes is longer while jobs keep changing', () => {
  assert.equal([restMs(5), restMs(20_000)], [2_000, 1_000])
})

t('a hidden page releases its connection, and polls again when it becomes visible', async () => {
  const page = Object.assign(new EventTarget(), {
    visibilityState: 'hidden' as 'hidden' | 'visible',
  })
  const turn = (state: typeof page.visibilityState): void => {
    page.visibilityState = state
    page.dispatchEvent(new Event('visibilitychange'))
  }
  const asked: AbortSignal[] = []
  const answers: ((word: string) => void)[] = []
  const ask = (signal: AbortSignal): Promise<string> =>
    new Promise((resolve, reject) => {
      asked.push(signal)
      answers.push(resolve)
      signal.addEventListener('abort', () => reject(signal.reason as Error))
    })
  const turns = async (): Promise<void> => {
    await new Promise((resolve) => setImmediate(resolve))
  }
  const answer = whileVisible(page, ask)
  await turns()
  assert.equal(asked.length, 0)
  turn('visible')
  await turns()
  turn('hidden')
  await turns()
  assert.equal(
    asked.map(({ aborted }) => aborted),
    [true],
  )
  turn('visible')
  await turns()
  answers[1]!('news')
  assert.equal(await answer, 'news')

  const stop = new AbortController()
  const left = whileVisible(page, ask, stop.signal).catch(() => 'left')
  await turns()
  stop.abort()
  assert.equal([await left, asked.length], ['left', 3])
})
