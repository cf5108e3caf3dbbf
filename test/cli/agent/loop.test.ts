// Tests when the agent's loop runs the rounds of its duties, against the daemon's change notifications.

import { setImmediate as nextTurn } from 'node:timers/promises'
import type { Duty } from '../../../cli/agent/duty.ts'
import { runDuties } from '../../../cli/agent/loop.ts'
import { failure, messageOf, unreachable } from '../../../cli/base/failure.ts'
import { nextChangeOf } from '../../../node/api/changed-jobs.ts'
import { openWatchers } from '../../../node/loop/watchers.ts'
import type { JobId } from '../../../protocol/base/ids.ts'
import { assert, suite, type Context } from '../../harness.ts'

const t = suite("the agent's loop")

/** Time passes only in `advance`. */
function virtualClock() {
  let nowMs = 0
  const timers = new Map<() => void, number>()
  return {
    nowEpochMs: () => nowMs,
    sleep: (ms: number, signal: AbortSignal) =>
      new Promise<void>((resolve, reject) => {
        signal.throwIfAborted()
        const abort = (): void => {
          if (timers.delete(fire)) reject(new Error('aborted'))
        }
        const fire = (): void => (signal.removeEventListener('abort', abort), resolve())
        timers.set(fire, nowMs + ms)
        signal.addEventListener('abort', abort)
      }),
    async advance(ms: number): Promise<void> {
      for (const endMs = nowMs + ms; ;) {
        await nextTurn()
        const [first] = [...timers].toSorted((a, b) => a[1] - b[1])
        nowMs = Math.min(endMs, first?.[1] ?? endMs)
        if (!first || first[1] > endMs) return
        timers.delete(first[0])
        first[0]()
      }
    },
  }
}

function scene(ctx: Context) {
  const watchers = openWatchers()
  const parts = { watchers, info: () => ({ startedEpochMs: 7 }) } as never
  const clock = virtualClock()
  const state = { requests: 0, error: undefined as Error | undefined }
  type Request = { query: Record<string, string | undefined>; signal: AbortSignal }
  const call = async (_: string, { query, signal }: Request) => {
    state.requests++
    if (state.error) throw state.error
    const jobs = query['jobs']?.split(',') as JobId[] | undefined
    assert.ok((jobs?.length ?? 0) <= 1_000)
    const isVisible = (job: string): boolean => job !== 'hidden'
    const request = { jobs, since: query['since'], waitSeconds: 3_600, isVisible }
    const response = await nextChangeOf(parts, request, signal)
    signal.throwIfAborted()
    return response
  }
  const duty = (name: string, ids: string[]) => {
    const own = { ids, rounds: 0, dueMs: Infinity, once: undefined as (() => void) | undefined }
    const round = async (): Promise<number> => {
      own.rounds++
      const { once } = own
      own.once = undefined
      once?.()
      return own.dueMs
    }
    const methods: Duty = { name, isNeeded: () => own.ids.length > 0, jobs: () => own.ids, round }
    return Object.assign(own, methods)
  }
  const [a, b] = [duty('a', ['mine', 'hidden']), duty('b', ['other'])]
  const errors = new Map<string, string>()
  const reporter = {
    note() {},
    failed: (subject: string, error: unknown) => void errors.set(subject, messageOf(error)),
    succeeded: (subject: string) => void errors.delete(subject),
  }
  const terminal = { ...clock, env: { GRIDNODE_USER: 'ada' } }
  const context = { terminal, directory: ctx.tmp(), client: () => ({ call, awaitJob() {} }) }
  const stop = new AbortController()
  const ended = runDuties(context as never, [a, b], { reporter, signal: stop.signal }).then(
    () => 'done',
    messageOf,
  )
  ctx.after(() => stop.abort())
  const roundsIn = async (ms: number): Promise<number[]> => {
    const before = [a.rounds, b.rounds] as const
    await clock.advance(ms)
    return [a.rounds - before[0], b.rounds - before[1]]
  }
  const change = (job: string): void => watchers.changed(job as JobId)
  return { a, b, state, errors, ended, change, roundsIn }
}

t('runs a duty only when its jobs change or it is due, and misses no change', async (ctx) => {
  const { a, b, state, ended, change, roundsIn } = scene(ctx)
  await roundsIn(1_000)
  const { requests } = state
  for (const job of ['of bob', 'hidden']) change(job)
  assert.equal([await roundsIn(60_000), state.requests], [[0, 0], requests])
  a.once = () => change('mine')
  change('mine')
  assert.equal(await roundsIn(100), [2, 0])
  b.ids.push('new')
  assert.equal(await roundsIn(1_100), [0, 1])
  b.dueMs = 10_000
  change('new')
  assert.equal(await roundsIn(35_000), [0, 4])
  a.ids = b.ids = []
  await roundsIn(1_000)
  assert.equal(await ended, 'done')
})

t('bounds its requests and rounds while a job keeps changing', async (ctx) => {
  const { a, state, change, roundsIn } = scene(ctx)
  await roundsIn(1_000)
  const [{ requests }, { rounds }] = [state, a]
  for (let ms = 0; ms < 2_000; ms += 10) {
    change('mine')
    await roundsIn(10)
  }
  assert.equal([state.requests - requests, a.rounds - rounds], [12, 13])
  assert.equal(await roundsIn(1_000), [1, 0])
  change('mine')
  assert.equal(await roundsIn(1), [1, 0])
})

t('follows more jobs than a request can name', async (ctx) => {
  const { a, change, roundsIn } = scene(ctx)
  a.ids = Array.from({ length: 3_000 }, (_, at) => `job${at}`)
  await roundsIn(2_000)
  assert.equal(await roundsIn(60_000), [0, 0])
  change('job2999')
  assert.equal(await roundsIn(100), [1, 0])
  change('job0')
  assert.equal(await roundsIn(100), [0, 0])
  assert.equal(await roundsIn(100), [1, 0])
})

t('repeats a failed round, outlasts an outage, and ends if it is refused', async (ctx) => {
  const { a, state, errors, ended, change, roundsIn } = scene(ctx)
  await roundsIn(1_000)
  a.once = () => assert.ok(false, 'the disk is full')
  change('mine')
  await roundsIn(100)
  assert.equal([...errors.keys()], ['a'])
  assert.equal([await roundsIn(5_000), errors.size], [[1, 0], 0])
  state.error = unreachable('down')
  change('other')
  await roundsIn(2_400_000)
  assert.equal([...errors.values()], ['down'])
  change('mine')
  state.error = undefined
  assert.equal(await roundsIn(11_000), [1, 0])
  state.error = failure('unauthorized', 'revoked')
  change('mine')
  await roundsIn(5_000)
  assert.equal(await ended, 'revoked')
})
