// Tests when an open console page is notified of changes, and of which jobs, and when the
// copy-back process starts a round.

import { setImmediate as nextTurn } from 'node:timers/promises'
import { failure } from '../../../cli/base/failure.ts'
import { repeatOnChanges } from '../../../cli/results/job-changes.ts'
import { nextChangeOf, nextChanges } from '../../../node/api/changed-jobs.ts'
import type { Viewer } from '../../../node/http/caller.ts'
import { openWatchers } from '../../../node/loop/watchers.ts'
import type { JobId } from '../../../protocol/base/ids.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('job change notifications')

function scene() {
  const watchers = openWatchers()
  const notes = new Map(['ada', 'bob'].map((key) => [`of ${key}`, { document: { key } }]))
  const tables = new Map([['jobNotes', notes]])
  const parts = { watchers, tables, info: () => ({ startedEpochMs: 7 }) } as never
  const change = (job: string): void => watchers.changed(job as JobId)
  let [looks, nowMs] = [0, 0]
  const ask = (since: string, { others = 'summary', onLook = (_: number): void => {} } = {}) =>
    nextChanges(
      parts,
      {
        since,
        waitSeconds: 25,
        viewer: { user: 'ada', key: 'ada', others, isAdmin: false } as Viewer,
      },
      new AbortController().signal,
      {
        deadline: () => new AbortController().signal,
        sleep: async () => onLook((looks += 1)),
        monotonicMs: () => (nowMs += 60_000),
      },
    )
  return { parts, change, ask, looks: () => looks }
}

t(
  "reports changes to the user's own jobs immediately, and to other users' jobs after a delay",
  async () => {
    const { change, ask, looks } = scene()
    assert.equal(await ask(''), { at: '7.0' }, 'the first request returns immediately')
    const waiting = ask('7.0')
    change('of ada')
    assert.equal(await waiting, { at: '7.1', jobs: { own: ['of ada'], others: [] } })
    assert.equal(looks(), 0)
    change('of bob')
    assert.equal(await ask('7.1'), { at: '7.2', jobs: { own: [], others: ['of bob'] } })
    assert.equal(looks(), 5)
    const mixed = await ask('7.1', { onLook: () => change('of ada') })
    assert.equal([mixed.jobs?.own, looks()], [['of ada'], 6])
    const unseen = await ask('7.1', { others: 'none' })
    assert.equal(unseen.jobs, { own: ['of ada'], others: [] })
  },
)

t("responses to concurrent polls are staggered, and a job's owner is notified first", async () => {
  const { parts, change } = scene()
  change('of ada')
  const { signal } = new AbortController()
  const waitOf = async (key: string, waitSeconds = 25): Promise<number> => {
    const viewer = { user: key, key, others: 'summary', isAdmin: false } as Viewer
    let waitedMs = 0
    await nextChanges(parts, { since: '7.0', waitSeconds, viewer }, signal, {
      deadline: () => signal,
      monotonicMs: () => 0,
      sleep: async (ms) => void (waitedMs += ms),
    })
    return waitedMs
  }
  const others = await Promise.all(Array.from({ length: 40 }, () => waitOf('bob')))
  assert.equal([others[0], others[1], others[39]], [5_000, 5_400, 15_000])
  const own = await Promise.all([25, 25, 25, 1].map((seconds) => waitOf('ada', seconds)))
  assert.equal(own, [0, 400, 800, 1_000])
})

t(
  'a poll with an outdated cursor gets no list of changed jobs, so the page reloads everything',
  async () => {
    const { change, ask } = scene()
    assert.equal(await ask('6.0'), { at: '7.0' }, 'the position is from before the restart')
    for (let at = 0; at < 300; at++) change(`job ${at}`)
    assert.equal(await ask('7.3'), { at: '7.300' }, 'more jobs have changed than are retained')
    assert.equal((await ask('7.299')).jobs, { own: [], others: ['job 299'] })
  },
)

/** Runs the rounds of the copy-back process. Its pauses take no time, and are added to `sleptMs`. */
function copyBackScene({ isReleased = false } = {}) {
  const { parts, change } = scene()
  const state = { jobs: ['mine', 'hidden'], rounds: 0, requests: 0, sleptMs: 0, retries: 0 }
  const hooks: { inRound?: () => void } = {}
  const call = async (
    _: string,
    { query, signal }: { query: Record<string, string>; signal: AbortSignal },
  ) => {
    state.requests++
    if (isReleased) throw failure('not_found', 'no such route')
    const jobs = (query['jobs']?.split(',') ?? []) as JobId[]
    const request = { jobs, since: query['since'], waitSeconds: 3_600 }
    return {
      at: await nextChangeOf(parts, { ...request, isVisible: (job) => job !== 'hidden' }, signal),
    }
  }
  const sleep = (ms: number): Promise<void> => nextTurn(void (state.sleptMs += ms))
  const context = { terminal: { sleep, nowEpochMs: () => 0 }, client: () => ({ call }) }
  const done = repeatOnChanges(context as never, {
    jobs: () => state.jobs,
    version: () => state.jobs.join(),
    async round() {
      if (state.jobs.length === 0) return undefined
      state.rounds++
      hooks.inRound?.()
      delete hooks.inRound
      return { hasProgress: false, needsRetry: state.retries-- > 0 }
    },
  })
  const roundsInAMinute = async (): Promise<number> => {
    const { rounds, sleptMs } = state
    while (state.sleptMs < sleptMs + 60_000) await nextTurn()
    return state.rounds - rounds
  }
  const close = (): Promise<void> => ((state.jobs = []), done)
  return { state, hooks, change, roundsInAMinute, close }
}

t(
  'copy-back starts a round only when one of its jobs changes, and misses no change',
  async (ctx) => {
    const { state, hooks, change, roundsInAMinute, close } = copyBackScene()
    ctx.after(close)
    assert.equal(await roundsInAMinute(), 1)
    for (const job of ['of bob', 'hidden']) change(job)
    assert.equal(await roundsInAMinute(), 0)
    hooks.inRound = () => change('mine')
    change('mine')
    assert.equal(await roundsInAMinute(), 2)
    state.jobs.push('new')
    assert.equal(await roundsInAMinute(), 1)
    state.retries = 2
    change('new')
    assert.equal(await roundsInAMinute(), 3)
  },
)

t('copy-back polls a daemon that cannot report changes', async (ctx) => {
  const { state, roundsInAMinute, close } = copyBackScene({ isReleased: true })
  ctx.after(close)
  assert.ok((await roundsInAMinute()) >= 12)
  assert.equal(state.requests, 1)
})
