// Tests the copies of tasks that wait in the home's scheduler.

import { nativeJobsOf, nativeSummary } from '../../../../node/views/jobs/native/native-view.ts'
import { promptSnapshots } from '../../../../protocol/machine/home/native/copies.ts'
import type { CapacityRecord } from '../../../../protocol/machine/model/capacity-records.ts'
import { taskKey } from '../../../../protocol/machine/model/tables.ts'
import { beginTurn } from '../../../../protocol/machine/model/turn.ts'
import type { JobDocument } from '../../../../protocol/rules/jobs/job.ts'
import { unknownPieces } from '../../../../protocol/rules/market/locality/pieces.ts'
import { assert, suite } from '../../../harness.ts'
import { jobWith } from '../../../sim/actors/users.ts'
import * as pair from '../pair.ts'

const t = suite('copies of native jobs')

const full = { coresFree: 0, gates: 'all' } as const

function scene(
  change: Partial<JobDocument> = {},
  load: Partial<CapacityRecord> = full,
  proxy?: object,
) {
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
    const job = sign({ place: proxy ? 'remote' : 'home', inputs: '', inputs_bytes: 0 })
    const native = { id: count, scheduler: 'slurm' }
    send(home, { kind: 'jobSubmitted', request: 'r', job, number: count, native, proxy })
    if (!proxy) observe(job.id, 'ready')
    return job.id
  }
  const id = submit()
  const job = () => pair.view(home).get('jobs', id)!
  const update = (report: object, more = {}) =>
    send(home, { kind: 'nativeUpdated', request: 'r', job: id, update: report, ...more })
  const allWork = (areForwarded = !!proxy) =>
    nativeJobsOf(
      beginTurn(home.self, pair.view(home), world.nowMs),
      job().user,
      () => true,
      areForwarded,
    ).work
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
    stays: () => nativeSummary(pair.view(home), job()).native!.staysBecause,
    work: () => allWork()[0]!,
    task: () => pair.view(home).get('homeTasks', taskKey(id, 0))!,
    observe: (state: string, tasks = '') => observe(id, state, tasks),
    openedGates: () =>
      hosts.flatMap(pair.hostTranches).filter(({ gate }) => gate === 'open').length,
    /** Sends a new snapshot, and lets the hosts queue what they get. */
    upload(report: object = { copy: {} }, isNew = true) {
      const outcome = update(report, isNew ? { signed: sign({ place: 'remote' }) } : {})
      for (const one of live()) {
        send(hostOf(one), { kind: 'trancheStaged', tranche: one.id })
        send(hostOf(one), { kind: 'trancheSubmitted', tranche: one.id, localId: '1' })
      }
      return outcome
    },
    report(status: object, tranche = live()[0]!) {
      send(hostOf(tranche), {
        kind: 'tasksObserved',
        tasks: [{ tranche: tranche.id, task: tranche.tasks[0]![0], status }],
      })
      pass(1)
      return tranche
    },
  }
}

const atGate = { kind: 'queued', isAtGate: true }
function leave({ job }: ReturnType<typeof scene>) {
  return { leave: { tasks: '0', fence: job().native!.fence ?? 0 } }
}

t('[NATIVE-13] a copy starts only after the owner has held the task, and alone is paid', () => {
  const s = scene()
  assert.equal([s.work().copies.isDue, s.job().round], [true, 0])
  s.upload()
  assert.equal([s.live().length, s.task().isNative, s.work().isSent], [2, true, false])
  const winner = s.report(atGate)
  s.observe('held')
  assert.equal([s.work().copies.atGate, s.openedGates()], ['0', 0])
  s.update(leave(s))
  s.update(leave(s))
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
  s.update(leave(s))
  assert.equal([s.live(), s.openedGates(), s.job().round, s.task().isNative], [[], 0, 1, true])
})

t('[NATIVE-14] outdated copies never start, and are renewed ever more slowly', () => {
  const s = scene()
  for (let snapshot = 0; snapshot < promptSnapshots; snapshot++) {
    assert.equal([s.work().copies.isDue, s.upload(), s.live().length], [true, 'done', 2])
    s.report(atGate)
    s.update({ withdraw: 'stale' })
    s.update(leave(s))
    s.update({ copy: {} })
    assert.equal([s.live(), s.openedGates(), s.task().isNative], [[], 0, true])
  }
  s.pass(20)
  assert.equal(s.work().copies.isDue, false)
  s.pass(10)
  assert.equal(s.work().copies.isDue, true)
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

t('[NATIVE-13] a report of a hold does not count after a later withdrawal', () => {
  const s = scene()
  s.upload()
  const late = leave(s)
  s.update({ withdraw: 'unheld', unheld: '0' })
  s.pass(30)
  s.upload({ copy: {} }, false)
  s.report(atGate)
  s.update(late)
  assert.equal([s.work().copies.atGate, s.openedGates()], ['0', 0])
  s.update(leave(s))
  assert.equal(s.openedGates(), 1)
})

t('[NATIVE-4] no task leaves for a free slot', () => {
  const s = scene({}, { coresFree: 4 })
  assert.equal(s.work().copies.isDue, false)
  assert.match(s.stays()!, 'no other site accepts siblings')
  s.upload({ copy: {} })
  s.update(leave(s))
  assert.equal([s.live(), s.work().away, s.task().isNative], [[], '', true])
})

t('[NATIVE-12] a job whose options exclude copies shows that as its reason to stay', () => {
  assert.match(scene({ policy: 'cheapest' }).stays()!, 'cheapest')
  assert.equal(scene().stays(), undefined)
  const s = scene()
  s.update(
    { copy: {} },
    {
      signed: jobWith({ policy: 'soonest', place: 'remote' }),
      alter: { change: { sites_max: 1 } },
    },
  )
  assert.equal(s.live(), [])
  assert.match(s.stays()!, 'number of sites')
})

t('[NATIVE-4] a job that is too large for all other sites shows that as its reason to stay', () => {
  assert.match(scene({ cores: 512 }).stays()!, /^it fits no other site \(.*512 cores/)
})

t('[NATIVE-17] only the agent tells the limit of a job that may have stated none', () => {
  const short = { ...full, walltimeSecondsMax: 1_800 }
  const stated = scene({ walltime_seconds: 7_200, dialect: 'slurm' }, short)
  assert.match(stated.stays()!, /^its time limit is 2h, but \S+ allows only 29m; request .* -t$/)
  assert.equal(stated.work().copies.isDue, false)

  const s = scene({ walltime_seconds: 3_600, dialect: 'slurm' }, short)
  assert.match(s.stays()!, /^\S+ allows a time limit of only 29m; request at most that with -t$/)
  assert.equal(s.work().copies.isDue, true)
  s.update({ waits: 'its time limit is 2d' })
  assert.equal(s.stays(), 'its time limit is 2d')
  // The partition's default fits.
  s.update(
    { copy: {} },
    { signed: jobWith({ policy: 'soonest', place: 'remote', walltime_seconds: 600 }) },
  )
  assert.ok(s.live().length > 0)
})

t('[NATIVE-12] the window of an array holds only its first task, and grows as tasks start', () => {
  const s = scene({ tasks: '1-100', array: 1 }, { gates: 'all' })
  const waiting = () => s.live().filter(({ copy }) => copy && !copy.isGranted)
  const window = () =>
    [...new Set(waiting().map(({ tasks }) => tasks[0]![0]))].sort((a, b) => a - b)
  s.upload({ copy: {} })
  assert.equal([window(), s.work().copies.isDue], [[1], false])
  for (const [first, last] of [
    [2, 6],
    [7, 16],
  ] as const) {
    for (const one of waiting()) s.report(atGate, one)
    s.update({ leave: { tasks: s.work().copies.atGate, fence: s.work().fence } })
    assert.equal(s.work().copies.isDue, true)
    s.upload({ copy: {} }, false)
    assert.equal([window()[0], window().at(-1)], [first, last])
  }
})

t('[NATIVE-12] no transfer begins that would end after the expected start at home', () => {
  for (const [minutes, copies] of [
    [2, 0],
    [20, 2],
  ] as const) {
    const s = scene({}, { gates: 'all' })
    const rows = [{ tasks: '', state: 'ready', expected_ms: s.world.nowMs + minutes * 60_000 }]
    pair.dispatch(s.world, s.home, {
      kind: 'nativeObserved',
      job: s.job().id,
      rows,
      isIncomplete: false,
    } as never)
    const signed = jobWith({ policy: 'soonest', place: 'remote', inputs_bytes: 10 * 2 ** 30 })
    s.update({ copy: {} }, { signed, pieces: unknownPieces(signed.document) })
    assert.equal(s.live().length, copies)
  }
})

t("[RACE-6] the inputs of a user's waiting copies take at most half of a host's spool", () => {
  const s = scene({}, { ...full, spoolBytesFree: 10 * 2 ** 30 })
  const accepted = [6, 4, 1].map((gib, at) => {
    const job = at === 0 ? s.job().id : s.submit()
    const inputs = { inputs: `0${at}`.repeat(32), inputs_bytes: gib * 2 ** 30 }
    const signed = jobWith({ policy: 'soonest', place: 'remote', ...inputs })
    s.update({ copy: {} }, { job, signed })
    s.pass(1)
    return s.live().some((one) => one.job === job && one.open.length > 0)
  })
  assert.equal(accepted, [true, false, true])
})

t('[SPACE-4] the copies of a series count their common cached input once', () => {
  const s = scene({}, { ...full, spoolBytesFree: 10 * 2 ** 30, cacheBytesFree: 16 * 2 ** 30 })
  for (const at of [0, 1]) {
    const job = at === 0 ? s.job().id : s.submit()
    const inputs = { inputs: `0${at}`.repeat(32), inputs_bytes: 11 * 2 ** 30 + at }
    const signed = jobWith({ policy: 'soonest', place: 'remote', ...inputs })
    s.update({ copy: {} }, { job, signed })
    s.pass(1)
    assert.ok(s.live().some((one) => one.job === job && one.open.length > 0))
  }
})

const proxyOf = (hasHome: boolean) => ({ id: 1, partition: 'grid-proxy', defaulted: [], hasHome })

t('[FORWARD-4] a forwarded job queues at busy sites, and only its own agent sees it', () => {
  const s = scene({ policy: 'cheapest' }, full, proxyOf(true))
  assert.equal([s.work().copies.isDue, s.allWork(false)], [true, []])
  s.upload()
  const winner = s.report(atGate)
  assert.equal([s.live().length, s.openedGates()], [2, 0])
  s.update(leave(s))
  pair.runAll(s.world, s.hostOf(winner))
  pair.takeAll(s.world, s.home)
  assert.equal([s.job().done, s.job().spent, s.job().reserved], [1, 2_000n, 0n])
})

t('[FORWARD-7] a forwarded job that starts at home, is cancelled or stays, costs nothing', () => {
  for (const state of ['running', 'cancelled', 'stays']) {
    const s = scene({}, full, proxyOf(true))
    s.upload()
    s.report(atGate)
    if (state === 'stays') s.update({ stays: 'it was changed' })
    else s.observe(state)
    assert.equal(s.update(leave(s)), 'refused')
    const { cancelled, spent, reserved, native } = s.job()
    assert.equal([s.live(), s.openedGates(), native!.commands], [[], 0, []], state)
    assert.equal([cancelled, spent, reserved], [1, 0n, 0n], state)
  }
})

t('[FORWARD-4] only a job without a place at home leaves for a site without gates', () => {
  for (const hasHome of [true, false]) {
    const s = scene({}, {}, proxyOf(hasHome))
    s.upload()
    assert.equal([s.live(), s.work().copies.atGate], [[], hasHome ? '' : '0'])
    s.update(leave(s))
    s.pass(5)
    assert.equal([s.live().length, s.job().state.kind], [hasHome ? 0 : 1, 'open'])
  }
})

t('[STANDING-1] an unapproved site gets no sibling, and the job says why it stays', () => {
  const s = scene()
  const waiting = { state: 'unapproved', sinceEpochMs: 1 }
  const hosts = [...s.world.sites.values()].filter((site) => site !== s.home)
  s.home.tables.set('arrivals', new Map(hosts.map(({ name }) => [name, waiting])))
  s.upload({ copy: {} })
  s.pass(60)
  assert.equal([s.live(), hosts.flatMap(pair.hostTranches)], [[], []])
  assert.match(s.stays()!, 'has not approved')
})
