// Tests jobs that their owners have submitted to the home's scheduler: their states, charges and
// commands, and tasks that leave for another site.

import { keptRuns } from '../../../node/views/jobs/failures/kept-runs.ts'
import { taskWithNativeId } from '../../../node/views/jobs/native/native-task.ts'
import { limits } from '../../../protocol/base/limits.ts'
import { formatRanges } from '../../../protocol/base/ranges.ts'
import { microcredits } from '../../../protocol/base/units.ts'
import { needsHomeQueue } from '../../../protocol/machine/home/native/admission.ts'
import { allowanceFor } from '../../../protocol/machine/home/users/allowances.ts'
import { taskKey, type Self } from '../../../protocol/machine/model/tables.ts'
import type { JobDocument } from '../../../protocol/rules/jobs/job.ts'
import type { NativeRow } from '../../../protocol/rules/jobs/native/native-job.ts'
import { afterParent } from '../../../protocol/rules/jobs/native/slurm-dependencies.ts'
import { assert, suite } from '../../harness.ts'
import { recordGain } from '../../node/home/recorded-gain.ts'
import { seed } from '../../seed.ts'
import { jobWith } from '../../sim/actors/users.ts'
import { seededRandom } from '../../sim/random.ts'
import * as pair from './pair.ts'

const t = suite('native jobs')

const priced = (gets: bigint): Partial<Self> => ({
  people: {
    everybody: {
      gets: microcredits(gets),
      period: 'month',
      beyond: 'stop',
      over: microcredits(0n),
    },
    people: new Map(),
    projects: new Map(),
    ownWorkPermille: 1_000,
  },
})
/** A task of 60 s at the list price. */
const taskCap = 61_000n

function scene(self: Partial<Self> = {}, size: Partial<JobDocument> = { tasks: '1-3', array: 1 }) {
  const [world, home, host] = pair.federation(2, [self]) as [pair.World, pair.Site, pair.Site]
  const light = jobWith({ policy: 'soonest', ...size, place: 'home', inputs: '', inputs_bytes: 0 })
  const { id } = light
  let requests = 0
  const respond = (event: object) => {
    const effects = pair.dispatch(world, home, { request: 'r', job: id, ...event } as never)
    pair.carry(world)
    return effects.find((effect) => effect.kind === 'answer')?.answer as
      | { kind: string }
      | undefined
  }
  respond({ kind: 'jobSubmitted', job: light, number: 7, native: { id: 7, scheduler: 'slurm' } })
  const job = () => pair.view(home).get('jobs', id)!
  const reader = () => ({ view: pair.view(home), self: home.self, now: world.nowMs })
  const update = (change: object, more = {}) =>
    respond({ kind: 'nativeUpdated', update: change, ...more })?.kind
  return {
    world,
    home,
    host,
    job,
    light,
    reader,
    update,
    task: (task: number) => pair.view(home).get('homeTasks', taskKey(id, task))!,
    standing: () => allowanceFor(reader(), light.document)!.standing,
    observe: (rows: readonly NativeRow[], isIncomplete = false) =>
      respond({ kind: 'nativeObserved', rows, isIncomplete }),
    ask: (verb: string, more = {}) =>
      respond({
        kind: 'verbRequested',
        asked: { verb, job: id, nonce: String(++requests).padStart(32, '0'), ...more },
      })?.kind,
    /** Gets the tasks copies, lets those reach their gates, and reports the tasks as held. */
    leave(tasks: string, change: Partial<JobDocument> = {}, defaulted: string[] = []) {
      // This ends the pause between two rounds.
      world.nowMs += 15_000
      const capacity = pair.capacity({ gates: 'all', observedEpochMs: world.nowMs })
      pair.dispatch(world, host, { kind: 'capacityObserved', capacity })
      pair.pass(world, 1_000)
      respond({ kind: 'offerReceived', kept: pair.view(host).get('offers', host.name) })
      // No task leaves before the first one has started.
      const first = size.array && !tasks.startsWith('1') ? [{ tasks: '1', state: 'running' }] : []
      const rows = [...first, { tasks, state: 'ready' }]
      respond({ kind: 'nativeObserved', rows, isIncomplete: false })
      const isFirst = !job().native!.idAtHosts
      const signed = isFirst && {
        signed: jobWith({ policy: 'soonest', ...size, place: 'remote', ...change }),
      }
      if (update({ copy: { defaulted } }, { ...signed }) !== 'done') return 'refused'
      for (const one of pair.hostTranches(host).filter(({ phase }) => phase === 'staging')) {
        const tranche = one.id
        const status = { kind: 'queued', isAtGate: true } as const
        pair.dispatch(world, host, { kind: 'trancheStaged', tranche })
        pair.dispatch(world, host, { kind: 'trancheSubmitted', tranche, localId: '1' })
        const observed = [{ tranche, task: one.tasks[0]![0], status }]
        pair.dispatch(world, host, { kind: 'tasksObserved', tasks: observed })
      }
      pair.pass(world, 1_000)
      return update({ leave: { tasks, fence: job().native!.fence ?? 0 } })
    },
    /** Ends a task that has left. */
    endAway(task: number, ended: { how: string; exitCode: number }, ranMs = 60_000) {
      const { tranche } = pair.view(home).get('homeTasks', taskKey(id, task))!
      const times = { startedEpochMs: world.nowMs, endedEpochMs: world.nowMs + ranMs }
      const tasks = [{ tranche, task, status: { kind: 'ended', ...ended, ...times } }]
      const result = { tranche, task, tree: 'cd'.repeat(32), treeBytes: 1, missing: [] }
      pair.dispatch(world, host, { kind: 'tasksObserved', tasks } as never)
      pair.dispatch(world, host, { kind: 'taskCollected', ...result } as never)
      pair.pass(world, 1_000)
      pair.takeAll(world, home)
    },
    ran: (tasks: string, exit_code = 0): NativeRow => ({
      tasks,
      state: 'exited',
      exit_code,
      started_ms: world.nowMs - 10_000,
      ended_ms: world.nowMs,
    }),
  }
}

t('[NATIVE-2] [ALLOW-4] tasks are reserved, charged once and counted, without an auction', () => {
  const { world, home, job, observe, ran, standing, task } = scene(priced(10n * taskCap))
  assert.equal([job().number, job().round, standing().held], [7, 0, 3n * taskCap])
  pair.restart(world, home)
  assert.equal(standing().held, 3n * taskCap)
  const rows = [ran('1'), ran('2', 3), { tasks: '', state: 'running' }] as const
  observe(rows)
  observe(rows)
  assert.equal([task(1).state, task(2).reason, task(3).state], ['done', 'exit_code', 'running'])
  assert.equal([standing().held, standing().spent], [taskCap, 22_000n])
  observe([{ tasks: '3', state: 'gone' }])
  assert.equal([task(3).state, job().state.kind, job().reserved], ['cancelled', 'ended', 0n])
  const [[, usage]] = [...pair.view(home).entries('usageMonths')] as [[string, never]]
  const { tasks, failed, core_s, amount } = usage
  assert.equal([tasks, failed, core_s, amount, job().spent], [2, 1, 20, 22_000n, 22_000n])
})

t('[NATIVE-2] tasks that a proxy node forwarded are neither charged nor counted', () => {
  const { home, job, observe, ran, standing } = scene(priced(10n * taskCap))
  observe([{ ...ran('1-3'), forwarded: 1 }])
  assert.equal([job().done, job().spent, standing().held, standing().spent], [3, 0n, 0n, 0n])
  assert.equal([...pair.view(home).entries('usageMonths')], [])
})

t("[NATIVE-1] a job that its allowance does not cover needs the home's queue", () => {
  const { reader, light } = scene(priced(5n * taskCap))
  assert.equal(needsHomeQueue(reader(), { ...light.document, tasks: '1-2', queue: 'lab' }), false)
  assert.equal(needsHomeQueue(reader(), light.document), true)
})

t("[NATIVE-1] a job that names a site without copies needs the home's queue", () => {
  for (const acceptsCopies of [true, false]) {
    const { reader, light, home, host } = scene()
    const offered = pair.view(home).get('offers', host.self.site)!
    const { copies: _, ...offer } = offered.offer
    const turn = reader()
    turn.view.put('offers', host.self.site, {
      ...offered,
      offer: acceptsCopies ? { ...offer, copies: 1 } : offer,
    })
    const sites = [home.self.site, host.self.site]
    assert.equal(needsHomeQueue(turn, { ...light.document, sites }), !acceptsCopies)
    assert.equal(needsHomeQueue(turn, light.document), false)
  }
})

t("[NATIVE-2] the owner's report counts only while the daemon cannot see the job", () => {
  const { observe, ran, task, update } = scene()
  update({ rows: [ran('1')] })
  assert.equal(task(1).state, 'queued')
  observe([], true)
  update({ rows: [ran('1')] })
  assert.equal([task(1).state, task(2).state], ['done', 'queued'])
})

t('[NATIVE-3] a cancelled job ends only when the scheduler reports that', () => {
  const { ask, job, observe, update } = scene()
  assert.equal(ask('alter', { change: { walltime_seconds: 5 } }), 'refused')
  ask('cancel')
  update({ executed: { n: 1, error: 'cannot reach the controller' } })
  assert.equal([job().state.kind, job().native!.commands.length], ['cancelling', 1])
  observe([{ tasks: '', state: 'cancelled' }])
  assert.equal([job().state.kind, job().cancelled, job().native!.commands], ['ended', 3, []])
})

t('[NATIVE-4] only the tasks that have left are placed, at another site', () => {
  const { world, home, host, job, leave, observe, ran, task } = scene()
  assert.equal(leave('2-3', { tasks: '1-4' }), 'refused')
  assert.equal(leave('2-3', { place: 'anywhere' }), 'refused')
  assert.equal(leave('2-3'), 'done')
  assert.equal(
    pair
      .hostTranches(host)
      .map(({ tasks }) => formatRanges(tasks))
      .sort(),
    ['2', '3'],
  )
  observe([{ tasks: '2-3', state: 'held' }, ran('1')])
  pair.runOpen(world, host)
  pair.takeAll(world, home)
  assert.equal([job().done, task(1).host, task(2).host], [3, home.name, host.name])
})

t('[NATIVE-5] a task that its host loses returns to the scheduler, and at last stays', () => {
  const { job, leave, task, endAway } = scene({}, {})
  for (let attempt = 1; attempt < limits.taskAttempts; attempt++) {
    assert.equal(
      [job().native!.staysBecause, leave('0'), task(0).attempts],
      [undefined, 'done', attempt],
    )
    endAway(0, { how: 'lost', exitCode: -1 })
    assert.equal([job().waiting, job().native!.away, task(0).isNative], [[], [], true])
  }
  assert.match(job().native!.staysBecause!, 'lost')
})

t('[NATIVE-6] a task returns once if it may succeed at its home', () => {
  const cases = [
    ['walltime', 60_000, ['walltime'], 'a time limit of 10m, which gridnode had chosen'],
    ['walltime', 60_000, ['memory'], undefined],
    ['memory', 600_000, [], 'memory limit exceeded'],
    ['exited', 300_000, [], 'exit code 143'],
    ['exited', 301_000, [], undefined],
  ] as const
  for (const [how, ranMs, defaulted, why] of cases) {
    const { job, leave, task, endAway } = scene({}, { walltime_seconds: 600 })
    leave('0', {}, [...defaulted])
    endAway(0, { how, exitCode: 143 }, ranMs)
    assert.equal([task(0).state, job().spent > 0n], [why ? 'queued' : 'failed', true], how)
    if (why) assert.match(job().native!.staysBecause!, why)
  }
  const { leave, task, endAway } = scene({}, {})
  leave('0', { rerun: 0 })
  endAway(0, { how: 'exited', exitCode: 1 })
  assert.equal(task(0).state, 'failed')
})

t('[MISS-9] a discarded run outlasts the next run, also in the archive', () => {
  const { world, home, job, leave, task, endAway, observe, ran } = scene(
    { finishedJobsResident: 0 },
    {},
  )
  leave('0')
  endAway(0, { how: 'exited', exitCode: 3 })
  observe([ran('')])
  pair.pass(world, 60_000)
  assert.ok(pair.view(home).get('archivedJobs', job().id))
  assert.equal([task(0).state, task(0).discarded?.report.exit_code], ['done', 3])
  assert.match(keptRuns(home.tables, job()).keptRuns!.detail, 'exit code 3')
})

t('[GAIN-1] the tasks of an array leave, return and stay', async (ctx) => {
  const { world, home, leave, endAway, observe, ran } = scene()
  const { total } = recordGain(ctx, world, home)
  leave('2-3')
  endAway(2, { how: 'exited', exitCode: 0 }, 20_000)
  endAway(3, { how: 'exited', exitCode: 3 }, 5_000)
  observe([ran('1'), ran('3')])
  const jobs = { leftJobs: 1, returnedJobs: 1, stayedJobs: 1 }
  assert.equal(await total(), { ...jobs, sentCoreSeconds: 25, discardedCoreSeconds: 5 })
})

t('[NATIVE-6] a task that its owner ends with a signal does not run again', () => {
  const { world, host, ask, leave, task, endAway } = scene({}, {})
  leave('0')
  const status = { kind: 'running', startedEpochMs: world.nowMs } as const
  const tasks = [{ tranche: task(0).tranche, task: 0, status }]
  pair.dispatch(world, host, { kind: 'tasksObserved', tasks })
  pair.pass(world, 1_000)
  assert.equal(ask('signal', { signal: 'TERM' }), 'done')
  endAway(0, { how: 'exited', exitCode: 143 })
  assert.equal(task(0).state, 'failed')
})

t('[NATIVE-6] an array avoids a host only if most of its tasks fail there', () => {
  for (const codes of [
    [0, 1],
    [1, 0],
  ]) {
    const { job, leave, endAway, task } = scene()
    leave('2-3')
    for (const [at, exitCode] of codes.entries()) endAway(2 + at, { how: 'exited', exitCode })
    const failed = 2 + codes.indexOf(1)
    assert.equal([job().native!.kept, job().native!.staysBecause], [[[failed, failed]], undefined])
    assert.equal(job().refusedBy !== undefined, codes[0] === 1)
    leave(String(failed))
    assert.equal(task(failed).isNative, true)
  }
})

/** Runs a job at another site, whose results have a record of lookups. */
function recorded(change: Partial<JobDocument> = {}) {
  const all = scene({}, {})
  const { world, home, host, job, leave, task } = all
  leave('0', change)
  pair.runAll(world, host)
  const result = { job: job().id, task: 0, tranche: task(0).tranche, hasLookups: true } as const
  pair.dispatch(world, home, { kind: 'resultTaken', ...result })
  pair.carry(world)
  return all
}

t("[MISS-2] a task is paid at once, but ends only after its owner's check", () => {
  const { world, home, job, task, update } = recorded()
  pair.restart(world, home)
  pair.carry(world)
  pair.takeAll(world, home)
  assert.equal([task(0).state, job().state.kind, job().spent > 0n], ['returning', 'open', true])
  update({ checked: { task: 0 } })
  update({ checked: { task: 0, miss: 'needed x' } })
  assert.equal(
    [task(0).state, task(0).detail, job().done, job().state.kind],
    ['done', '', 1, 'ended'],
  )
})

t('[MISS-2] a task that lacked a file returns to the scheduler, and stays there', () => {
  const { host, job, task, update, observe, ran } = recorded()
  update({ checked: { task: 0, miss: 'needed x' } })
  const { away, staysBecause } = job().native!
  assert.equal([task(0).isNative, away, staysBecause], [true, [], `at ${host.name}, it needed x`])
  observe([ran('0')])
  assert.equal([job().done, job().state.kind], [1, 'ended'])
})

t('[MISS-2] a running task that lacks a file is stopped once, and then returns', () => {
  const { world, home, host, job, leave, task, update } = scene({}, {})
  leave('0')
  const tranche = pair.hostTranches(host)[0]!.id
  const observe = (status: object) => {
    const tasks = [{ tranche, task: 0, status: { startedEpochMs: world.nowMs, ...status } }]
    pair.dispatch(world, host, { kind: 'tasksObserved', tasks } as never)
    pair.carry(world)
  }
  observe({ kind: 'running' })
  for (const miss of ['needed x', 'needed y']) update({ checked: { task: 0, miss } })
  assert.equal(pair.view(home).get('trancheOrders', tranche)!.last, 1)
  observe({ kind: 'ended', how: 'cancelled', exitCode: 143, endedEpochMs: world.nowMs + 1_000 })
  pair.dispatch(world, host, {
    kind: 'taskCollected',
    tranche,
    task: 0,
    tree: '',
    treeBytes: 0,
    missing: [],
  })
  pair.carry(world)
  assert.equal([task(0).isNative, job().cancelled], [true, 0])
  assert.match(job().native!.staysBecause!, 'needed x')
})

t('[MISS-2] a task that is cancelled or not rerunnable does not run again', () => {
  const once = recorded({ rerun: 0 })
  const fails = { reason: 'invalid_run', detail: 'needed x' } as const
  assert.equal(once.update({ checked: { task: 0, miss: 'needed x', fails } }), 'refused')
  assert.equal(once.task(0).state, 'failed')
  const { ask, job, task, update } = recorded()
  ask('cancel')
  assert.equal(update({ checked: { task: 0, miss: 'needed x' } }), 'refused')
  assert.equal([task(0).state, job().state.kind], ['done', 'ended'])
})

t('[MISS-5] a task whose file is now sent may leave again, until it has no attempts left', () => {
  const { world, home, host, job, task, update, leave } = recorded()
  for (let attempt = 1; attempt < limits.taskAttempts - 1; attempt++) {
    assert.equal(update({ checked: { task: 0, miss: 'needed x', is_sent: 1 } }), 'done')
    assert.equal([task(0).isNative, job().native!.staysBecause], [true, undefined])
    leave('0')
    pair.runOpen(world, host)
    const result = { job: job().id, task: 0, tranche: task(0).tranche, hasLookups: true } as const
    pair.dispatch(world, home, { kind: 'resultTaken', ...result })
    pair.carry(world)
  }
  update({ checked: { task: 0, miss: 'needed x', is_sent: 1 } })
  assert.match(job().native!.staysBecause!, 'needed x')
})

t('[MISS-2] a task fails if its owner does not check it within a week', () => {
  const { world, home, job, task } = recorded()
  world.nowMs = task(0).uncheckedUntilEpochMs!
  pair.dispatch(world, home, { kind: 'woken' })
  assert.equal([task(0).reason, job().state.kind], ['results_not_applied', 'ended'])
})

t(
  '[LAW-1] [LAW-3] in any order of events, each task is in one place, and nothing stays reserved',
  () => {
    for (let run = 0; run < 60; run++) {
      const random = seededRandom(seed, `native ${run}`)
      const one = scene(priced(100n * taskCap), { tasks: '1-4', array: 1 })
      const { world, home, host, job } = one
      const some = () => `${random.between(1, 2)}-${random.between(3, 4)}`
      const states = ['ready', 'held', 'running', 'cancelled', 'lost', 'gone'] as const
      const steps = [
        () => one.leave(some()),
        () => one.leave(String(random.between(1, 4))),
        () => one.update({ withdraw: 'unheld' }),
        () => one.update({ executed: { n: job().native!.lastCommand } }),
        () => one.observe([{ tasks: String(random.between(1, 4)), state: random.pick(states) }]),
        () => one.observe([one.ran(String(random.between(1, 4)))]),
        () => one.ask(random.pick(['hold', 'release', 'requeue', 'cancel']), { tasks: some() }),
        () => random.bernoulli(200) && one.ask('cancel'),
        () => [pair.restart(world, home), pair.meet(world, home, host)],
        () => pair.pass(world, 5_000),
        () => pair.runOpen(world, host),
        () => pair.takeAll(world, home),
      ]
      for (let step = 0; step < 25; step++) {
        random.pick(steps)()
        const { waiting, parked, native, done, failed, cancelled } = job()
        const placed = [1, 2, 3, 4].filter((task) => {
          const { isNative, state } = one.task(task)
          return !isNative && ['queued', 'running', 'returning'].includes(state)
        })
        const listed = [waiting, parked, native!.here].flat()
        const open = listed.reduce((sum, [first, last]) => sum + last - first + 1, placed.length)
        assert.equal(open + done + failed + cancelled, 4, `run ${run}, step ${step}`)
      }
      one.ask('release')
      for (let round = 0; round < 6; round++) {
        one.observe([one.ran('')])
        pair.runOpen(world, host)
        pair.takeAll(world, home)
        pair.pass(world, 60_000)
      }
      assert.equal(
        [job().state.kind, job().reserved, one.standing().held],
        ['ended', 0n, 0n],
        `run ${run}`,
      )
    }
  },
)

t('[NATIVE-7] a dependency on a job that has run elsewhere is resolved as Slurm would', () => {
  const [ok, partly] = [
    { id: 12, unsuccessful: [] },
    { id: 12, unsuccessful: [[2, 2]] },
  ] as const
  const outcome = (text: string, parent: typeof ok | typeof partly) => {
    const resolved = afterParent(text, parent)
    return resolved && [resolved.remaining, resolved.never([[1, 3]])]
  }
  assert.equal(outcome('afterok:123(unfulfilled)', ok), undefined)
  assert.equal(outcome('afterok:12_*(unfulfilled),afterany:9_*(unfulfilled)', ok), [
    'afterany:9',
    [],
  ])
  assert.equal(outcome('afterok:9:12,singleton', ok), ['afterok:9,singleton', []])
  assert.equal(outcome('afterok:12', partly), ['', 'all'])
  assert.equal(outcome('afterok:12_3', partly), ['', []])
  assert.equal(outcome('afternotok:12', ok), ['', 'all'])
  assert.equal(outcome('afternotok:12', partly), ['', []])
  assert.equal(outcome('aftercorr:12', partly), ['', [[2, 2]]])
  assert.equal(outcome('afterok:12?afterok:9', ok), ['', []])
  assert.equal(outcome('afterok:12?afterok:9', partly), ['afterok:9', []])
})

t("[JOB-20] the scheduler's ID of a task finds it, also in the archive", async () => {
  const { world, home, job, observe, ran } = scene({
    finishedJobsResident: 0,
    keepResultsSeconds: 60,
  })
  const found = () => Promise.all([9, 90].map((id) => taskWithNativeId(home.tables, id)))
  const expected = [{ job: job().id, task: 2 }, undefined]
  observe([{ ...ran('2'), task_id: 9 }])
  assert.equal(await found(), expected)
  observe([ran('')])
  pair.pass(world, 1_000)
  assert.ok(pair.view(home).get('archivedJobs', job().id))
  assert.equal(await found(), expected)
})
