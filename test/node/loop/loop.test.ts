// Tests the loop in isolation: a step that throws, and a clock that is set back.

import { createLoop, type LoopPorts } from '../../../node/loop/loop.ts'
import type { SiteName, TrancheId } from '../../../protocol/base/ids.ts'
import type { Tables } from '../../../protocol/base/tables.ts'
import type { Effect } from '../../../protocol/machine/model/effects.ts'
import { encodeMessage } from '../../../protocol/machine/model/messages.ts'
import { taskKey } from '../../../protocol/machine/model/tables.ts'
import { unstartedTask } from '../../../protocol/rules/jobs/run.ts'
import { assert, suite } from '../../harness.ts'
import { federation } from '../../protocol/machine/pair.ts'

const t = suite('main loop of the daemon')

interface World {
  nowMs: number
  readonly effects: Effect[]
  readonly failures: string[]
  readonly broken: string[]
  readonly delays: number[]
}

function portsOf(world: World): LoopPorts {
  return {
    now: () => world.nowMs,
    after: (milliseconds) => {
      world.delays.push(milliseconds)
      return () => undefined
    },
    commit: (_, done) => done(),
    perform: (effect) => world.effects.push(effect),
    failed: ({ message }) => world.failures.push(message),
    broken: (kind) => world.broken.push(kind),
  }
}

const newWorld = (): World => ({
  nowMs: 1_750_000_000_000,
  effects: [],
  failures: [],
  broken: [],
  delays: [],
})

const unknown = 'site-z.example' as SiteName

t("a peer's message whose handler throws is dropped, and later events are still processed", () => {
  const [, site] = federation(1)
  const world = newWorld()
  // Without a ledger, processing a statement fails an assertion.
  const tables: Tables = new Map(site!.tables)
  tables.delete('ledgerHead')
  const loop = createLoop(site!.self, tables, portsOf(world))
  const encoded = encodeMessage({ kind: 'statements', notes: ['x'], have: 0, have_e: 1, heard: 1 })
  loop.push({ kind: 'messageReceived', from: unknown, encoded })
  assert.equal(world.broken, ['messageReceived'])
  loop.push({
    kind: 'cancelRequested',
    request: 'r',
    job: '00'.repeat(6) as never,
  })
  assert.equal(
    world.effects.map(({ kind }) => kind),
    ['answer'],
  )
  assert.equal(world.failures, [])
})

t('an exception while handling a local event stops the daemon before any partial write', () => {
  const [, site] = federation(1)
  const world = newWorld()
  const tables: Tables = new Map(site!.tables)
  tables.delete('ledgerHead')
  const loop = createLoop(
    { ...site!.self, tariff: { ...site!.self.tariff, speedPermille: 7 } },
    tables,
    portsOf(world),
  )
  loop.push({ kind: 'started', addresses: [] })
  assert.equal(world.failures.length, 1)
  assert.equal(world.effects, [])
})

t("the loop's time keeps advancing when the clock is set back, but more slowly", () => {
  const [, site] = federation(1)
  const world = newWorld()
  const loop = createLoop(site!.self, site!.tables, portsOf(world))
  loop.push({ kind: 'woken' })
  world.nowMs -= 3_600_000
  loop.push({ kind: 'woken' })
  const before = world.delays.at(-1)!
  world.nowMs += 1_000
  loop.push({ kind: 'woken' })
  assert.equal(world.delays.at(-1), before - 900)
})

t('simultaneous changes to the tasks of a tranche are sent in one report', () => {
  const [, home] = federation(1)
  const site = home!
  const world = newWorld()
  const commits: (() => void)[] = []
  const loop = createLoop(site.self, site.tables, {
    ...portsOf(world),
    commit: (_, done) => commits.push(done),
  })
  const settle = (): void => {
    while (commits.length > 0) commits.shift()!()
  }
  const [id, tasks] = ['a1'.repeat(8) as TrancheId, [1, 2, 3, 4]]
  const unstarted = { ...unstartedTask, tranche: id, revision: 1, seenEpochMs: 0 }
  site.tables.set(
    'hostTasks',
    new Map(tasks.map((task) => [taskKey(id, task), { ...unstarted, task, state: 'collecting' }])),
  )
  site.tables.set(
    'hostTranches',
    new Map([
      [
        id,
        {
          id,
          contract: 'c0'.repeat(8),
          home: 'site-b.example',
          hold: '',
          tasks: [[1, 5]],
          taken: [],
          phase: 'running',
          directive: 'go',
          revision: 9,
          ackedRevision: 9,
          open: 1,
          sentEpochMs: 0,
        },
      ],
    ]),
  )
  site.tables.set('links', new Map([['site-b.example', { up: true }]]))
  loop.push({ kind: 'woken' })
  world.effects.length = 0
  for (const task of tasks) {
    loop.push({
      kind: 'taskCollected',
      tranche: id,
      task,
      tree: 'ab'.repeat(32) as never,
      treeBytes: 1,
      missing: [],
    })
  }
  settle()
  const reports = world.effects.flatMap((effect) =>
    effect.kind === 'send' && effect.message.kind === 'reports' ? effect.message.reports : [],
  )
  // The first event started a step immediately; the others arrived during its commit.
  assert.equal(
    reports.map((report) => report.tasks.map(({ task }) => task)),
    [[1], tasks],
  )
  assert.equal([world.broken, world.failures], [[], []])
})

t(
  "tasks that finish at a high rate share database commits, but a user's request is not delayed",
  () => {
    const [, site] = federation(1)
    const world = newWorld()
    let timers: { readonly dueMs: number; readonly fn: () => void }[] = []
    let batches = 0
    let lastMs = 0
    const loop = createLoop(site!.self, site!.tables, {
      ...portsOf(world),
      after(milliseconds, fn) {
        const timer = { dueMs: world.nowMs + milliseconds, fn }
        timers.push(timer)
        return () => void (timers = timers.filter((other) => other !== timer))
      },
      writing() {
        if (world.nowMs > lastMs) batches++
        lastMs = world.nowMs
      },
    })
    const job = '00'.repeat(6) as never
    const finish = (tasks: number, gapMs: number): number => {
      batches = 0
      for (let task = 0; task < tasks; task++) {
        world.nowMs += gapMs
        const due = timers.filter(({ dueMs }) => dueMs <= world.nowMs)
        timers = timers.filter((timer) => !due.includes(timer))
        for (const { fn } of due) fn()
        loop.push({ kind: 'resultTaken', job, task, tranche: 'a1'.repeat(8) as TrancheId })
      }
      return batches
    }
    assert.equal(finish(20, 1), 20)
    assert.ok(finish(1_000, 1) < 60)
    assert.equal(loop.idle(), false)
    loop.push({ kind: 'cancelRequested', request: 'r', job })
    assert.equal([loop.idle(), world.effects.at(-1)?.kind], [true, 'answer'])
    assert.equal(finish(100, 30), 100)
    assert.equal([world.broken, world.failures], [[], []])
  },
)
