// Outages between a home and its hosts: how long the home waits, which tasks it adopts when the host
// returns, what is paid, and what both sides record about lost work.

import { sha256Hex } from '../../../protocol/base/crypto.ts'
import type { TrancheId } from '../../../protocol/base/ids.ts'
import { formatRanges, rangesValues } from '../../../protocol/base/ranges.ts'
import type { Message } from '../../../protocol/machine/model/messages.ts'
import { taskKey } from '../../../protocol/machine/model/tables.ts'
import type { JobDocument } from '../../../protocol/rules/jobs/job.ts'
import { assert, suite } from '../../harness.ts'
import { jobWith } from '../../sim/actors/users.ts'
import {
  capacity,
  carry,
  federation,
  dispatch,
  homeTranches,
  hostTranches,
  meet,
  pass,
  restart,
  takeAll,
  tell,
  view,
  type Site,
} from './pair.ts'

const t = suite('reclaiming tasks after a home-host outage')
const [minute, hour] = [60_000, 3_600_000]
const leaseMs = minute

/** Starts all tasks of a job at `host`. The site `spare` accepts work after `openSpare`. */
function open(fields: Partial<JobDocument> = {}, { isStarted = true } = {}) {
  const [world, ...sites] = federation(3, [{ notifiesOwners: true }])
  const [home, host, spare] = sites as [Site, Site, Site]
  const drain = (site: Site, more: { drain: boolean; untilEpochMs?: number }) => {
    const effects = dispatch(world, site, {
      kind: 'drainRequested',
      request: 'r',
      reason: '',
      ...more,
    })
    carry(world)
    return JSON.stringify(effects.find(({ kind }) => kind === 'answer'))
  }
  drain(spare, { drain: true })
  const job = jobWith({
    place: 'remote',
    inputs: '',
    inputs_bytes: 0,
    walltime_seconds: 20_000,
    start_within_seconds: 86_400,
    ...fields,
  })
  const { user, key, nonce } = job.document
  const route = { home: home.name, via: home.name, at: 0, nonce }
  const change = { notify: ['fail'] } as const
  const alter = { verb: 'alter', job: job.id, user, key, ...route, change } as const
  dispatch(world, home, { kind: 'jobSubmitted', request: 'r', job, alter })
  carry(world)
  const submit = (site: Site): TrancheId => {
    const { id } = hostTranches(site).find(({ phase }) => phase === 'staging')!
    dispatch(world, site, { kind: 'trancheStaged', tranche: id })
    dispatch(world, site, { kind: 'trancheSubmitted', tranche: id, localId: '1' })
    return id
  }
  const start = (site: Site, tranche: TrancheId, task: number): void => {
    const status = { kind: 'running', startedEpochMs: world.nowMs } as const
    dispatch(world, site, { kind: 'tasksObserved', tasks: [{ tranche, task, status }] })
    carry(world)
  }
  const id = submit(host)
  for (const task of rangesValues(isStarted ? job.tasks : [])) start(host, id, task)
  carry(world)
  const end = (task: number, how: 'exited' | 'cancelled' = 'exited', exitCode = 0): void => {
    const startedEpochMs = view(host).get('hostTasks', taskKey(id, task))!.started_ms
    const status = {
      kind: 'ended',
      how,
      exitCode,
      startedEpochMs,
      endedEpochMs: world.nowMs,
    } as const
    dispatch(world, host, { kind: 'tasksObserved', tasks: [{ tranche: id, task, status }] })
    const result = { tree: sha256Hex(`${task}`), treeBytes: 1, missing: [] }
    dispatch(world, host, { kind: 'taskCollected', tranche: id, task, ...result })
  }
  const cut = (): void => {
    for (const [one, other] of [
      [home, host],
      [host, home],
    ] as const) {
      dispatch(world, one, { kind: 'peerWentDown', site: other.name })
      one.out.length = 0
    }
  }
  /** Advances the clock by hours in large steps. */
  const skip = (ms: number): void => {
    for (const until = world.nowMs + ms; world.nowMs < until;) {
      world.nowMs += Math.min(15_000, until - world.nowMs) - 1_000
      pass(world, 1_000)
    }
  }
  const openSpare = (): void => {
    drain(spare, { drain: false })
    pass(world, 2 * minute)
  }
  return {
    world,
    home,
    host,
    spare,
    id,
    drain,
    submit,
    start,
    end,
    cut,
    skip,
    openSpare,
    record: () => view(home).get('jobs', job.id)!,
    task: (number = 0) => view(home).get('homeTasks', taskKey(job.id, number))!,
    state: () => view(home).get('homeTranches', id)!.state.kind,
    wasCancelled: () => host.effects.some(({ kind }) => kind === 'cancelTranche'),
    /** The number of tasks that each paid hold has claimed. */
    paid: () =>
      [...view(home).entries('ledgerHolds')].flatMap(([, hold]) =>
        hold.accepted > 0n ? [hold.used.tasks] : [],
      ),
  }
}

type Outage = ReturnType<typeof open>

function assertFinishedOnce(
  { world, home, record, task, paid, wasCancelled }: Outage,
  how = 'done',
) {
  pass(world, 30_000)
  takeAll(world, home)
  pass(world, 30_000)
  const { state, lostWork, reserved } = record()
  assert.equal([state.kind, task().state, task().attempts], ['ended', how, 1])
  assert.equal([paid(), homeTranches(home).length, reserved], [[1], 1, 0n])
  assert.equal([wasCancelled(), lostWork], [false, undefined])
}

t(
  '[LAW-8] [ADOPT-3] the home reclaims a running, finished or failed task after six lease periods offline',
  () => {
    for (const down of ['link', 'host', 'home'] as const) {
      for (const exitCode of [undefined, 0, 3]) {
        const outage = open()
        const { world, home, host, cut, end, state, task } = outage
        cut()
        pass(world, 6 * leaseMs)
        assert.equal([state(), task().state], ['lapsed', 'waiting'])
        if (exitCode !== undefined) end(0, 'exited', exitCode)
        if (down !== 'link') restart(world, down === 'home' ? home : host)
        meet(world, home, host)
        assert.equal(task().state, exitCode === undefined ? 'running' : 'returning')
        if (exitCode === undefined) end(0)
        assertFinishedOnce(outage, exitCode ? 'failed' : 'done')
      }
    }
  },
)

t('[ADOPT-3] a result billed just before an outage is delivered afterward and paid once', () => {
  for (const lost of ['reports', 'statements', 'nothing']) {
    const outage = open()
    const { world, home, host, cut, end, state } = outage
    pass(world, 20_000)
    end(0)
    assert.equal(hostTranches(host)[0]!.phase, 'claimed')
    carry(world, ({ kind }) => kind === lost)
    home.effects.length = 0
    cut()
    pass(world, 6 * leaseMs)
    assert.equal([state(), outage.paid()], ['lapsed', []])
    meet(world, home, host)
    assertFinishedOnce(outage)
  }
})

t(
  '[ADOPT-1] the home waits for a silent host a quarter of the elapsed runtime, longer if reruns are barred',
  () => {
    for (const [fields, ranMs, waitMs] of [
      [{}, hour, 15 * minute],
      [{ rerun: 0 }, minute, 12 * leaseMs],
    ] as const) {
      const { cut, skip, state } = open(fields)
      skip(ranMs)
      cut()
      skip(waitMs - minute)
      assert.equal(state(), 'live')
      skip(2 * minute)
      assert.equal(state(), 'lapsed')
    }
  },
)

t(
  "[ADOPT-2] the home waits through a host's announced downtime, unless it is withdrawn or exceeds a week",
  () => {
    for (const isWithdrawn of [false, true]) {
      const { world, host, drain, cut, skip, state } = open()
      assert.match(
        drain(host, { drain: true, untilEpochMs: world.nowMs + 8 * 24 * hour }),
        'refused',
      )
      assert.match(
        drain(host, { drain: true, untilEpochMs: world.nowMs + 20 * minute }),
        'wait for',
      )
      if (isWithdrawn) drain(host, { drain: false })
      cut()
      skip(20 * minute)
      assert.equal(state(), isWithdrawn ? 'lapsed' : 'live')
      skip(2 * minute)
      assert.equal(state(), 'lapsed')
    }
    const { world, home, host } = open()
    tell(world, host, home, { kind: 'pulse', at: 0, leased: sha256Hex(''), down_until_ms: 2 ** 50 })
    assert.equal(homeTranches(home)[0]!.downUntilEpochMs, world.nowMs + 7 * 24 * hour)
  },
)

t(
  '[ADOPT-4] when the original host reconnects, a rerun still queued elsewhere is recalled at no cost',
  () => {
    const outage = open()
    const { world, home, host, spare, cut, openSpare, submit, task, end } = outage
    cut()
    pass(world, 2 * leaseMs)
    openSpare()
    const tranche = submit(spare)
    meet(world, home, host)
    const now = { startedEpochMs: world.nowMs, endedEpochMs: world.nowMs }
    for (const [n, status] of [
      [1, { kind: 'queued', held: true }],
      [2, { kind: 'ended', how: 'cancelled', exitCode: -1, ...now }],
    ] as const) {
      assert.equal(task().host, spare.name)
      dispatch(world, spare, { kind: 'commandDone', tranche, n, words: '' })
      dispatch(world, spare, { kind: 'tasksObserved', tasks: [{ tranche, task: 0, status }] })
      carry(world)
    }
    assert.equal([task().host, task().state, task().attempts], [host.name, 'running', 1])
    end(0)
    pass(world, 30_000)
    takeAll(world, home)
    assert.equal([task().state, outage.paid(), outage.wasCancelled()], ['done', [1], false])
  },
)

t(
  '[ADOPT-4] a held rerun is released if a delayed report makes the home drop the first run',
  () => {
    const outage = open({}, { isStarted: false })
    const { world, home, host, spare, id, cut, openSpare, submit, start, task } = outage
    cut()
    pass(world, 2 * leaseMs)
    openSpare()
    const tranche = submit(spare)
    start(host, id, 0)
    meet(world, home, host)
    assert.equal(task().recall, 'hold')
    const delayed = { tranche: id, revision: 0, phase: 'running', tasks: [], drops: 1 } as const
    tell(world, host, home, { kind: 'reports', reports: [delayed] })
    carry(world)
    assert.equal(
      view(spare)
        .get('hostOrders', tranche)!
        .open.map(({ verb }) => verb),
      ['hold', 'release'],
    )
  },
)

t(
  "[ADOPT-5] the home awaits a reconnected host's task report before it places the task again",
  () => {
    const { world, home, host, cut, task } = open()
    cut()
    pass(world, 2 * leaseMs)
    dispatch(world, home, { kind: 'peerCameUp', site: host.name })
    dispatch(world, host, { kind: 'peerCameUp', site: home.name })
    dispatch(world, host, { kind: 'capacityObserved', capacity: capacity({ coresFree: 7 }) })
    const isReport = ({ kind }: Message): boolean => kind === 'reports'
    pass(world, leaseMs / 2, isReport)
    assert.ok(homeTranches(home)[0]!.adoption?.offeredEpochMs)
    assert.equal(homeTranches(home).length, 1)
    pass(world, 3 * leaseMs, isReport)
    assert.ok(homeTranches(home).length > 1 && task().tranche !== homeTranches(home)[0]!.id)
  },
)

t(
  '[ADOPT-7] [ADOPT-8] a run superseded by a rerun is not paid, and both sites record the lost core time',
  () => {
    for (const hasEnded of [false, true]) {
      const outage = open({ cores: 2 })
      const { world, home, host, spare, cut, openSpare, submit, start, end, record } = outage
      pass(world, 2 * minute)
      cut()
      if (hasEnded) end(0)
      pass(world, 2 * leaseMs)
      openSpare()
      start(spare, submit(spare), 0)
      const { tasks, coreSeconds, site, reason } = record().lostWork!
      assert.equal([tasks, site, reason], [1, host.name, 'replaced'])
      assert.ok(coreSeconds > 200 && coreSeconds <= 240)
      assert.equal(view(home).get('notices', `lost/${record().id}`)?.kind, 'lost')
      meet(world, home, host)
      assert.equal(outage.wasCancelled(), !hasEnded)
      const [lost] = view(host).get('guestLosses', 'own')!
      assert.equal(
        [lost!.tasks, lost!.coreSeconds, lost!.reason],
        [1, hasEnded ? 240 : 720, 'replaced'],
      )
      assert.ok(host.effects.some(({ kind }) => kind === 'logLostWork'))
      if (!hasEnded) end(0, 'cancelled')
      pass(world, 30_000)
      assert.equal([outage.state(), outage.paid()], ['settled', []])
    }
  },
)

/** Lets task 1 of two start at the spare site during an outage. */
function withOneReplaced(): Outage {
  const outage = open({ tasks: '1-2', array: 1 })
  const { world, home, spare, cut, openSpare, submit, start } = outage
  cut()
  pass(world, 2 * leaseMs)
  const { user, key, nonce } = view(home).get('jobNotes', outage.record().id)!.document
  const job = outage.record().id
  const route = { home: home.name, via: home.name, at: 0, nonce: nonce.replace(/^0/, '1') }
  const asked = { verb: 'hold', job, user, key, ...route, tasks: '2' } as const
  dispatch(world, home, { kind: 'verbRequested', request: 'r', job, asked })
  openSpare()
  start(spare, submit(spare), 1)
  return outage
}

t(
  '[ADOPT-6] the host continues tasks that the home reclaims, and cancels those rerun elsewhere, unbilled',
  () => {
    const { world, home, host, id, end, task, paid, wasCancelled } = withOneReplaced()
    dispatch(world, home, { kind: 'peerCameUp', site: host.name })
    dispatch(world, host, { kind: 'peerCameUp', site: home.name })
    // A heartbeat must not give the host a lease before it knows what was dropped.
    pass(world, 30_000, ({ kind }) => kind === 'acks')
    assert.equal([task(2).state, task(2).host], ['running', host.name])
    assert.equal(
      view(host)
        .get('hostOrders', id)!
        .open.map(({ verb, tasks }) => [verb, tasks]),
      [['cancel', '1']],
    )
    pass(world, 30_000)
    assert.equal(formatRanges(hostTranches(host)[0]!.unpaid!), '1')
    end(1, 'cancelled')
    end(2)
    pass(world, 30_000)
    takeAll(world, home)
    assert.equal(
      [task(1).state, task(2).state, paid(), wasCancelled()],
      ['running', 'done', [1], false],
    )
  },
)

t(
  "[ADOPT-6] the host still bills a task that the home abandons before the tranche's lease has expired",
  () => {
    const { world, home, host, id, end } = open()
    const ack = { tranche: id, revision: 0, directive: 'go', lease_seconds: 60, taken: '' } as const
    tell(world, home, host, { kind: 'acks', acks: [{ ...ack, dropped: '0' }] })
    pass(world, 5_000)
    end(0)
    assert.equal([...view(host).entries('ledgerHolds')][0]![1].used.tasks, 1)
  },
)

t(
  '[ADOPT-1] a task placed at its home site is not declared lost when the clock jumps forward',
  () => {
    const [world, home] = federation(2)
    const job = jobWith({ place: 'home', inputs: '', inputs_bytes: 0, walltime_seconds: 20_000 })
    dispatch(world, home!, { kind: 'jobSubmitted', request: 'r', job })
    carry(world)
    world.nowMs += hour
    pass(world, 3 * leaseMs)
    assert.equal(
      homeTranches(home!).map(({ state }) => state.kind),
      ['live'],
    )
  },
)
