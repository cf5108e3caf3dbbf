// Tests when an open console page is notified of changes, and of which jobs.

import { nextChanges } from '../../../node/api/changed-jobs.ts'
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
