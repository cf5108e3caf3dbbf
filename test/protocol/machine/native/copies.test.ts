// Tests the copies of tasks that wait in the home's scheduler, and the return of tasks that wait elsewhere.

import { nativeJobsOf } from '../../../../node/views/jobs/native/native-view.ts'
import { snapshotsMax } from '../../../../protocol/machine/home/native/copy-rounds.ts'
import { taskKey, type CapacityRecord } from '../../../../protocol/machine/model/tables.ts'
import { beginTurn } from '../../../../protocol/machine/model/turn.ts'
import type { JobDocument } from '../../../../protocol/rules/jobs/job.ts'
import { assert, suite } from '../../../harness.ts'
import { jobWith } from '../../../sim/actors/users.ts'
import * as pair from '../pair.ts'

const t = suite('copies of native jobs')

const full = { coresFree: 0, gates: 'all' } as const

function scene(change: Partial<JobDocument> = {}, load: Partial<CapacityRecord> = full) {
  const [world, first, ...hosts] = pair.federation(4)
  const home = first!
  const send = (site: pair.Site, event: object) => {
    const effects = pair.dispatch(world, site, event as never)
    pair.carry(world)
    return effects.find((effect) => effect.kind === 'answer')?.answer.kind
  }
  const pass = (seconds: number): void => {
    for (let left = seconds; left > 0; left -= 10) {
      const capacity = pair.capacity({ ...load, observedEpochMs: world.nowMs })
      for (const host of hosts) send(host, { kind: 'capacityObserved', capacity })
      pair.pass(world, Math.min(10, left) * 1_000)
      for (const host of hosts)
        send(home, { kind: 'offerReceived', kept: pair.view(host).get('offers', host.name) })
    }
  }
  pass(30)
  let count = 0
  const sign = (more: Partial<JobDocument>) =>
    jobWith({ policy: 'soonest', ...change, nonce: String(++count).padStart(32, '0'), ...more })
  const observe = (job: string, state: string, tasks = '') =>
    send(home, { kind: 'nativeObserved', job, rows: [{ tasks, state }], isIncomplete: false })
  const submit = () => {
    const job = sign({ place: 'home', inputs: '', inputs_bytes: 0 })
    const native = { id: count, scheduler: 'slurm' }
    send(home, { kind: 'jobSubmitted', request: 'r', job, number: count, native })
    observe(job.id, 'ready')
    return job.id
  }
  const id = submit()
  const job = () => pair.view(home).get('jobs', id)!
  const update = (report: object, more = {}) =>
    send(home, { kind: 'nativeUpdated', request: 'r', job: id, update: report, ...more })
  const allWork = () =>
    nativeJobsOf(beginTurn(home.self, pair.view(home), world.nowMs), job().user, () => true).work
  const live = () => pair.homeTranches(home).filter((one) => !one.stop && one.state.kind === 'live')
  const hostOf = (tranche: { readonly host: string }) =>
    hosts.find(({ name }) => name === tranche.host)!
  return {
    world,
    home,
    job,
    pass,
    update,
    submit,
    allWork,
    live,
    hostOf,
    work: () => allWork()[0]!,
    task: () => pair.view(home).get('homeTasks', taskKey(id, 0))!,
    observe: (state: string, tasks = '') => observe(id, state, tasks),
    openedGates: () =>
      hosts.flatMap(pair.hostTranches).filter(({ gate }) => gate === 'open').length,
    /** Sends a new snapshot, and lets the hosts queue what they get. */
    upload(report: object = { copy: {} }) {
      const outcome = update(report, { signed: sign({ place: 'remote' }) })
      for (const one of live()) {
        send(hostOf(one), { kind: 'trancheStaged', tranche: one.id })
        send(hostOf(one), { kind: 'trancheSubmitted', tranche: one.id, localId: '1' })
      }
      return outcome
    },
    report(status: object, tranche = live()[0]!) {
      send(hostOf(tranche), {
        kind: 'tasksObserved',
        tasks: [{ tranche: tranche.id, task: 0, status }],
      })
      pass(1)
      return tranche
    },
  }
}

const atGate = { kind: 'queued', isAtGate: true }
const leave = { leave: { tasks: '0', at_gate: 1 } }

t('[NATIVE-13] a copy starts only after the owner has held the task, and alone is paid', () => {
  const s = scene()
  assert.equal([s.work().copies.isDue, s.job().round], [true, 0])
  s.upload()
  assert.equal([s.live().length, s.task().isNative, s.work().isSent], [2, true, false])
  const winner = s.report(atGate)
  s.observe('held')
  assert.equal([s.work().copies.atGate, s.openedGates()], ['0', 0])
  s.update(leave)
  s.update(leave)
  assert.equal([s.live().length, s.openedGates(), s.task().tranche], [1, 1, winner.id])
  assert.equal(s.upload(), 'refused')
  pair.runAll(s.world, s.hostOf(winner))
  pair.takeAll(s.world, s.home)
  assert.equal([s.job().done, s.job().spent, s.job().reserved], [1, 2_000n, 0n])
})

t('[NATIVE-12] the copies go when the task no longer waits for resources, or must stay', () => {
  for (const state of ['running', 'held', 'blocked', 'cancelled', 'stays', 'new']) {
    const s = scene()
    s.upload()
    if (state === 'stays') s.update({ stays: 'it was changed' })
    else s.observe(state)
    const remain = state === 'new'
    assert.equal([s.live().length, s.job().reserved > 0n], [remain ? 2 : 0, remain], state)
    assert.equal([s.job().spent, s.job().native!.away], [0n, []])
  }
})

t('[NATIVE-13] without the owner, the copies end, none follows, and a late hold is ignored', () => {
  const s = scene()
  s.upload()
  s.report(atGate)
  s.pass(52)
  assert.equal(s.work().copies.atGate, '')
  s.pass(120)
  s.update(leave)
  assert.equal([s.live(), s.openedGates(), s.job().round, s.task().isNative], [[], 0, 1, true])
})

t('[NATIVE-14] outdated copies never start, and are renewed a limited number of times', () => {
  const s = scene()
  for (let snapshot = 0; snapshot < snapshotsMax; snapshot++) {
    assert.equal([s.work().copies.isDue, s.upload(), s.live().length], [true, 'done', 2])
    s.report(atGate)
    s.update({ withdraw: 'stale' })
    s.update(leave)
    s.update({ copy: {} })
    assert.equal([s.live(), s.openedGates(), s.task().isNative], [[], 0, true])
  }
  assert.equal([s.work().copies.isDue, s.work().uncertainSites], [false, []])
})

t('[NATIVE-12] no snapshot is requested that could not be used', () => {
  assert.equal(scene({}, { coresFree: 0 }).work().copies.isDue, false)
  assert.equal(scene({ policy: 'cheapest' }).work().copies.isDue, false)
  assert.equal(scene({ cores: 64 }).work().copies.isDue, false)
  const s = scene()
  for (let more = 0; more < 40; more++) s.submit()
  assert.equal(s.allWork().filter(({ copies }) => copies.isDue).length, 32)
})

t('[NATIVE-12] a further round waits for its pause', () => {
  const s = scene()
  s.upload()
  s.update({ withdraw: 'unheld' })
  s.pass(20)
  s.update({ copy: {} })
  assert.equal(s.live().length, 0)
  s.pass(10)
  s.update({ copy: {} })
  assert.equal(s.live().length, 2)
})

t(
  '[NATIVE-4] only the bulk of an array leaves for a site that has other jobs and takes copies',
  () => {
    const s = scene({ tasks: '1-5', array: 1 }, { ...full, coresFree: 4 })
    assert.equal([s.work().copies.isDue, s.work().uncertainSites.length], [false, 0])
    s.observe('running', '1')
    assert.equal([s.work().copies.isDue, s.work().uncertainSites.length], [true, 3])
    s.upload()
    assert.equal(
      s
        .job()
        .races!.map(({ task, copies }) => `${task}:${copies.length}`)
        .join(),
      '2:2,3:2,4:2,5:2',
    )
    assert.equal(scene({}, { gates: 'all' }).work().uncertainSites, [])
    assert.equal(scene({}, { coresFree: 4 }).work().uncertainSites, [])
  },
)

t('[NATIVE-5] a task that waits at its host returns, unless it starts first', () => {
  for (const starts of [false, true]) {
    const s = scene({}, { coresFree: 4 })
    s.upload({ leave: { tasks: '0' } })
    const tranche = s.report({ kind: 'queued' })
    assert.equal(s.work().queuedAway, '0')
    s.update({ stalled: '0' })
    const execute = (n: number) =>
      pair.dispatch(s.world, s.hostOf(tranche), {
        kind: 'commandDone',
        tranche: tranche.id,
        n,
        words: '',
      })
    execute(1)
    assert.equal(s.task().tranche, tranche.id)
    s.report(
      starts ? { kind: 'running', startedEpochMs: s.world.nowMs } : { kind: 'queued', held: true },
    )
    if (starts) {
      assert.equal([s.task().state, s.work().away], ['running', '0'])
      continue
    }
    execute(2)
    const now = { startedEpochMs: s.world.nowMs, endedEpochMs: s.world.nowMs }
    s.report({ kind: 'ended', how: 'cancelled', exitCode: -1, ...now }, tranche)
    s.observe('ready')
    assert.equal([s.task().isNative, s.job().round, s.job().spent], [true, 1, 0n])
    assert.equal([s.work().isSent, s.work().uncertainSites.length], [false, 3])
  }
})
