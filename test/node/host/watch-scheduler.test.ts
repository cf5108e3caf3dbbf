// Counts the queries to the scheduler, in virtual time.

import { setImmediate as nextTurn } from 'node:timers/promises'
import { parseConfig } from '../../../node/config/config.ts'
import { watchScheduler } from '../../../node/host/watch/watch-scheduler.ts'
import type { Loop } from '../../../node/loop/loop.ts'
import { clock } from '../../../node/system/clock.ts'
import type { Logger } from '../../../node/system/logger.ts'
import { FakeCluster, FakeDriver } from '../../fakes/fake-driver.ts'
import { assert, suite, type Context } from '../../harness.ts'

const t = suite('polling the scheduler')
const never = new AbortController().signal

/** A Slurm site with these keys in [scheduler], and one task that sleeps for two hours. */
async function watching(ctx: Context, keys: string, queryMs = 0) {
  const { polling } = parseConfig(
    '[site]\nname = "b.example"\n[network]\n' +
      `listen = ["/ip4/127.0.0.1/tcp/7700"]\n[scheduler]\nkind = "slurm"\n${keys}`,
    'gridnode.toml',
    { cores: 4, memoryBytes: 2 ** 32 },
  )
  const real = { ...clock }
  let now = 1_750_000_000_000
  let timer: { readonly atMs: number; readonly fn: () => void } | undefined
  Object.assign(clock, {
    now: () => now,
    after(milliseconds: number, fn: () => void) {
      timer = { atMs: now + milliseconds, fn }
      return {
        stop: () => {
          timer = undefined
        },
      }
    },
  })
  ctx.after(() => void Object.assign(clock, real))
  const cluster = new FakeCluster({
    clock,
    cores: 4,
    memoryBytes: 2 ** 30,
    walltimeSecondsMax: 1e5,
  })
  const driver = new FakeDriver(cluster)
  await driver.start()
  assert.accepted(
    await driver.submit(
      {
        tag: '00000000000000aa',
        jobName: 'long',
        command: ['sleep', '7200'],
        environment: {},
        tasks: [{ taskIndex: 0, directory: '/nowhere' }],
        resources: { coresPerTask: 1, memoryBytesPerTask: 0, walltimeSeconds: 9_000 },
      },
      never,
    ),
  )
  const query = driver.query.bind(driver)
  driver.query = (signal) => ((now += queryMs), query(signal))
  let hint = (): void => {}
  driver.onHint = (listener) => {
    hint = listener
  }
  const watch = watchScheduler({
    ...polling,
    driver,
    loop: { push() {}, tables: new Map() } as unknown as Loop,
    logger: { info() {}, warn() {} } as unknown as Logger,
    space: async () => ({ spoolBytesFree: 0 }),
  })
  ctx.after(() => watch.stop())
  /** Returns the numbers of task queries and capacity queries in the next `seconds`. */
  const callsIn = async (seconds: number): Promise<[number, number]> => {
    await nextTurn()
    const [before, untilMs] = [{ ...cluster.asked }, now + seconds * 1_000]
    for (let due = timer; due && due.atMs <= untilMs; due = timer) {
      ;[now, timer] = [due.atMs, undefined]
      due.fn()
      await nextTurn()
    }
    now = untilMs
    return [cluster.asked.query - before.query, cluster.asked.capacity - before.capacity]
  }
  return { callsIn, cluster, watch, hint: () => hint() }
}

t('one long task causes two job queries and two capacity queries per minute', async (ctx) => {
  const { callsIn } = await watching(ctx, '')
  assert.equal(await callsIn(30), [3, 1])
  assert.equal(await callsIn(3_600), [120, 120])
})

t('the poll interval and the capacity interval are configurable', async (ctx) => {
  const { callsIn } = await watching(ctx, 'poll_interval = "5s"\ncapacity_interval = "5m"\n')
  await callsIn(300)
  assert.equal(await callsIn(3_000), [600, 10])
})

t(
  "a task's end notification triggers an immediate poll and capacity query, and one more of each later",
  async (ctx) => {
    const site = await watching(ctx, 'poll_interval = "10m"\ncapacity_interval = "10m"\n')
    await site.callsIn(7_000)
    site.cluster.loseTask('00000000000000aa', 0)
    site.hint()
    assert.equal(await site.callsIn(1), [1, 1])
    assert.equal(await site.callsIn(300), [1, 1])
  },
)

t('a steady stream of change notifications does not postpone the poll', async (ctx) => {
  const site = await watching(ctx, '')
  await site.callsIn(60)
  let queries = 0
  for (let hints = 0; hints < 128; hints++) {
    site.hint()
    queries += (await site.callsIn(1 / 128))[0]
  }
  assert.ok(queries >= 15 && queries <= 25, `${queries} queries in one second`)
})

t(
  'a burst of submissions is served by a few shared scheduler queries, not one query each',
  async (ctx) => {
    const { callsIn, cluster, watch } = await watching(ctx, '', 100)
    await callsIn(60)
    const before = cluster.asked.query
    for (let submissions = 0; submissions < 80; submissions++) {
      watch.pollWhenRested()
      await callsIn(0.25)
    }
    const queries = cluster.asked.query - before
    assert.ok(queries >= 8 && queries <= 14, `${queries} queries for 80 submissions in 20 s`)
  },
)

t('an unresponsive scheduler is retried every ten seconds', async (ctx) => {
  const { callsIn, cluster } = await watching(ctx, '')
  await callsIn(60)
  cluster.faults.unreachable = true
  await callsIn(61)
  cluster.faults.unreachable = false
  assert.equal(await callsIn(10), [1, 1])
})
