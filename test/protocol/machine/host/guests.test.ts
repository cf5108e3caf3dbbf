// Tests what happens to the tasks of a guest job, at the host and at the home, when the host's
// administrator terminates it.

import { guestNamed, guestsResponse } from '../../../../node/views/site/guests-view.ts'
import type { TrancheId } from '../../../../protocol/base/ids.ts'
import { assert, suite } from '../../../harness.ts'
import { jobWith } from '../../../sim/actors/users.ts'
import {
  carry,
  federation,
  dispatch,
  hostTranches,
  pass,
  submitJob,
  view,
  type Site,
  type World,
} from '../pair.ts'

const t = suite('administration of guest jobs')

const words = 'cancelled by the administrator of site-b.example: new disks'

function withJob(isStarted: boolean): [World, Site, Site] {
  const [world, home, host] = federation(2)
  const plain = { place: 'remote', inputs: '', inputs_bytes: 0, budget: 10n ** 12n } as const
  submitJob(world, home!, jobWith({ ...plain, user: 'ada', name: 'long' } as never))
  pass(world, 2_000)
  const { id } = hostTranches(host!)[0]!
  if (isStarted) {
    dispatch(world, host!, { kind: 'trancheStaged', tranche: id })
    dispatch(world, host!, { kind: 'trancheSubmitted', tranche: id, localId: '4711' })
    observe(world, host!, id, { kind: 'running', startedEpochMs: world.nowMs })
  }
  return [world, home!, host!]
}

type Status = Parameters<typeof dispatch>[2] extends infer E
  ? E extends { kind: 'tasksObserved'; tasks: readonly (infer T)[] }
    ? T extends { status: infer S }
      ? S
      : never
    : never
  : never

function observe(world: World, host: Site, tranche: TrancheId, status: Status): void {
  const task = hostTranches(host).find(({ id }) => id === tranche)!.tasks[0]![0]
  dispatch(world, host, { kind: 'tasksObserved', tasks: [{ tranche, task, status }] })
  carry(world)
}

function endAll(world: World, host: Site): void {
  const tranches = hostTranches(host).map(({ id }) => id)
  dispatch(world, host, { kind: 'guestsEndRequested', request: 'r', tranches, reason: 'new disks' })
  carry(world)
}

t("a guest job is listed with its owner, its cores and the scheduler's job id", () => {
  const [, home, host] = withJob(true)
  const { guests, total } = guestsResponse(host.tables, host.name, 10)
  const [row] = guests
  assert.equal([total, row?.home, row?.owner, row?.name], [1, home.name, 'ada', 'long'])
  assert.equal([row?.running, row?.waiting, row?.localIds], [1, 0, ['4711']])
  assert.ok(BigInt(row!.held) > 0n && row!.cores > 0)
  assert.equal(guestsResponse(home.tables, home.name, 10), { guests: [], total: 0 })
  const { id } = hostTranches(host)[0]!
  for (const name of ['4711', `gn-${id}`, row!.job, row!.job.slice(0, 4)]) {
    assert.equal(assert.accepted(guestNamed(host.tables, host.name, name)).row.job, row!.job)
  }
  assert.refused(guestNamed(host.tables, host.name, '471'), 'not_found')
})

t(
  "[RUN-11] when the host's operator ends a guest job, its tasks are stopped and the home receives the reason",
  () => {
    const [world, home, host] = withJob(true)
    const { id } = hostTranches(host)[0]!
    endAll(world, host)
    assert.ok(host.effects.some((one) => one.kind === 'cancelTranche' && one.tranche === id))
    const { nowMs } = world
    observe(world, host, id, {
      kind: 'ended',
      how: 'cancelled',
      exitCode: 143,
      startedEpochMs: nowMs - 5_000,
      endedEpochMs: nowMs,
    })
    const [job] = [...view(home).entries('jobs')].map(([, one]) => one)
    assert.equal(job?.state.kind, 'open')
    assert.equal(job?.refusedBy, [{ site: host.name, epochMs: nowMs, words }])
  },
)

t(
  "[RUN-6] a task cancelled directly in the host's scheduler is placed again, with the reason",
  () => {
    const [world, home, host] = withJob(true)
    const { nowMs } = world
    observe(world, host, hostTranches(host)[0]!.id, {
      kind: 'ended',
      how: 'stopped',
      exitCode: 143,
      startedEpochMs: nowMs - 5_000,
      endedEpochMs: nowMs,
      words: 'a user at the site cancelled it in the scheduler',
    })
    const [job] = [...view(home).entries('jobs')].map(([, one]) => one)
    assert.equal([job?.state.kind, job?.cancelled], ['open', 0])
    const [task] = [...view(home).entries('homeTasks')].map(([, one]) => one)
    assert.equal(task?.detail, `${host.name}: a user at the site cancelled it in the scheduler`)
  },
)

t(
  "[RUN-11] when the host's operator ends a guest job that has not started, the host refuses it for a day",
  () => {
    const [world, home, host] = withJob(false)
    endAll(world, host)
    pass(world, 300_000)
    const [job] = [...view(home).entries('jobs')].map(([, one]) => one)
    assert.equal(job?.refusedBy?.[0]?.words, words)
    const started = host.effects.filter(({ kind }) => kind === 'submitTranche')
    assert.equal(started, [])
    assert.equal([...view(host).entries('guestsEnded')].length, 1)
    world.nowMs += 24 * 3_600_000
    dispatch(world, host, { kind: 'woken' })
    assert.equal([...view(host).entries('guestsEnded')], [])
  },
)
