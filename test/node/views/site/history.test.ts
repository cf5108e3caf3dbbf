// Tests the history of load and prices: its retention periods, and its single file of bounded size.

import { statSync, truncateSync } from 'node:fs'
import { join } from 'node:path'
import { pathOf } from '../../../../node/console/page/sites/line-path.ts'
import {
  openHistory,
  type HistorySample,
  type OwnSample,
} from '../../../../node/views/site/history.ts'
import { assert, suite, type Context } from '../../../harness.ts'

const t = suite('load and price history file')
const [minuteMs, hourMs] = [60_000, 3_600_000]
const startMs = 1_750_000_000_000 - (1_750_000_000_000 % hourMs)

const sampleOf = (site: string, coresFree = 8): HistorySample => ({
  site,
  loadPermille: 250,
  coresFree,
  coreHour: 3_600_000n,
})

const none: OwnSample = {
  tasksWaiting: 0,
  callsWon: 0,
  callsLost: 0,
  tasksOwn: 0,
  tasksOfOthers: 0,
  tasksLost: 0,
}

function opened(ctx: Context, path = join(ctx.tmp(), 'history'), own?: () => OwnSample) {
  const state = { nowMs: startMs, samples: [sampleOf('a.example')], warned: 0 }
  const history = openHistory({
    path,
    now: () => state.nowMs,
    sample: () => state.samples,
    logger: {
      warn: () => {
        state.warned++
      },
    },
    ...(own && { own }),
  })
  ctx.after(() => history.stop())
  return { state, history, path }
}

t('keeps five-minute samples for two days, and hourly means for 90 days', async (ctx) => {
  const { state, history, path } = opened(ctx)
  for (let hour = 0; hour < 50; hour++) {
    for (const [at, free] of [
      [0, 4],
      [5, 8],
      [55, 12],
    ] as const) {
      state.nowMs = startMs + hour * hourMs + at * minuteMs
      state.samples = [sampleOf('a.example', free)]
      await history.take()
    }
  }
  const fine = await history.read('a.example', state.nowMs - 48 * hourMs, state.nowMs)
  assert.equal([fine?.stepSeconds, fine?.points.length], [300, 48 * 3])
  assert.equal(fine?.points.at(-1), {
    epochMs: startMs + 49 * hourMs + 55 * minuteMs,
    loadPermille: 250,
    coresFree: 12,
    coreHour: '3600000',
  })
  const coarse = await history.read('a.example', startMs, startMs + 9 * hourMs)
  assert.equal(coarse?.stepSeconds, 3_600)
  const free = coarse?.points.map(({ coresFree }) => coresFree)
  assert.equal(
    free,
    Array.from({ length: 10 }, () => 8),
  )
  state.nowMs += 91 * 24 * hourMs
  assert.equal((await history.read('a.example', 0, state.nowMs))?.points, [])
  assert.ok(statSync(path).size < 50_000)
})

t(
  "records this site's peak of waiting tasks, and totals of finished tasks and auctions",
  async (ctx) => {
    let sample = { ...none, tasksWaiting: 7, callsWon: 1, tasksOwn: 3 }
    const { state, history, path } = opened(ctx, undefined, () => sample)
    await history.take()
    sample = { ...none, tasksWaiting: 2, callsLost: 1, tasksOwn: 4, tasksLost: 1 }
    const sum = { ...none, tasksWaiting: 7, callsWon: 1, callsLost: 1, tasksOwn: 7, tasksLost: 1 }
    // The data is current at every read.
    assert.equal(await history.readOwn(startMs), [{ epochMs: startMs, ...sum }])
    state.nowMs += 10 * minuteMs
    sample = { ...none, tasksOfOthers: 5 }
    const all = await history.readOwn(startMs)
    assert.equal(
      all.map(({ tasksWaiting, tasksOfOthers }) => [tasksWaiting, tasksOfOthers]),
      [
        [7, 0],
        [0, 5],
      ],
    )
    sample = none
    state.nowMs = startMs + 3 * 24 * hourMs
    assert.equal(
      (await history.readOwn(startMs))[0],
      { epochMs: startMs, ...sum, tasksOfOthers: 5 },
      'the total of the hour',
    )
    sample = { ...none, tasksOwn: 9 }
    await history.stop()
    sample = none
    const again = opened(ctx, path, () => sample)
    again.state.nowMs = state.nowMs
    const [last] = await again.history.readOwn(state.nowMs)
    assert.equal(last!.tasksOwn, 9, 'counts since the last sample survive a restart')
    assert.ok(statSync(path).size < 2_900_000)
  },
)

t(
  'samples survive a restart, and those cut off by file truncation are read as missing',
  async (ctx) => {
    const { history, path, state } = opened(ctx)
    await history.take()
    await history.stop()
    const read = async () => {
      const again = opened(ctx, path)
      const answer = await again.history.read('a.example', startMs, startMs)
      await again.history.stop()
      return answer?.points.length
    }
    assert.equal(await read(), 1)
    truncateSync(path, 70)
    assert.equal(await read(), 0)
    assert.equal(state.warned, 0)
  },
)

t('history is recorded for the first 64 sites, and not for further ones', async (ctx) => {
  const { state, history, path } = opened(ctx)
  state.samples = Array.from({ length: 70 }, (_, at) => sampleOf(`s${at}.example`))
  await history.take()
  assert.equal((await history.read('s63.example', 0, startMs))?.points.length, 1)
  assert.equal(await history.read('s64.example', 0, startMs), undefined)
  assert.ok(statSync(path).size < 2_900_000)
})

t('a new site reuses the storage of a site that has been absent for 90 days', async (ctx) => {
  const { state, history, path } = opened(ctx)
  const dayMs = 24 * hourMs
  const old = Array.from({ length: 64 }, (_, at) => sampleOf(`s${at}.example`))
  const pointsOf = async (site: string) =>
    (await history.read(site, 0, state.nowMs))?.points.map(({ coresFree }) => coresFree)
  state.samples = old
  await history.take()
  state.samples = [...old.slice(2), sampleOf('new.example', 3), sampleOf('newer.example', 4)]
  state.nowMs = startMs + 89 * dayMs
  await history.take()
  assert.equal([await pointsOf('new.example'), await pointsOf('s1.example')], [undefined, [8]])
  state.nowMs = startMs + 90 * dayMs + hourMs
  // One of the old sites returns.
  state.samples = [old[0]!, ...state.samples]
  await history.take()
  assert.equal([await pointsOf('new.example'), await pointsOf('s1.example')], [[3], undefined])
  assert.equal([await pointsOf('newer.example'), await pointsOf('s0.example')], [undefined, [8]])
  assert.equal(await pointsOf('s2.example'), [8, 8])
  await history.stop()
  // No data of the row's previous site remains.
  const again = opened(ctx, path)
  assert.equal((await again.history.read('new.example', 0, startMs))?.points, [])
  again.state.nowMs = state.nowMs
  assert.equal((await again.history.read('new.example', 0, state.nowMs))?.points.length, 1)
  assert.equal(await again.history.read('s1.example', 0, state.nowMs), undefined)
})

t('an unwritable history file causes one warning, and the daemon continues', async (ctx) => {
  const { state, history } = opened(ctx, join(ctx.tmp(), 'no', 'folder', 'history'))
  await history.take()
  await history.take()
  assert.equal(state.warned, 1)
})

t('the chart line has a gap where data is missing', () => {
  const points = [0, 1, 4].map((at) => ({
    epochMs: at * 10,
    loadPermille: at * 250,
    coresFree: 0,
    coreHour: '0',
  }))
  assert.equal(
    pathOf(points, {
      fromMs: 0,
      untilMs: 40,
      stepMs: 10,
      most: 1_000,
      value: ({ loadPermille }) => loadPermille,
    }),
    'M2.0 58.0L151.0 44.0M598.0 2.0',
  )
})
