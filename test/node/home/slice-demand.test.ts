// Tests the amount that a home requests from a project's authority.

import { sliceDemand } from '../../../node/home/slice-demand.ts'
import { clock } from '../../../node/system/clock.ts'
import type { SiteName } from '../../../protocol/base/ids.ts'
import { rangesSize } from '../../../protocol/base/ranges.ts'
import { microcredits } from '../../../protocol/base/units.ts'
import { assert, suite } from '../../harness.ts'
import {
  carry,
  federation,
  dispatch,
  pass,
  submitJob,
  untilHeardMs,
  view,
} from '../../protocol/machine/pair.ts'
import { jobWith } from '../../sim/actors/users.ts'

const t = suite('project credit that a home requests')

t('[SLICE-1] a home requests the maximum cost of its most expensive pending task', async () => {
  const climate = { people: [], of: 'site-b.example' as SiteName }
  const people = { people: new Map(), projects: new Map([['climate', climate]]) }
  const [world, home] = federation(2, [{ people }])
  const wanted = (): Promise<bigint> => sliceDemand(home!.name, home!.tables, 'climate')
  assert.equal(await wanted(), 0n)
  const nonces = Array.from({ length: 250 }, (_, at) => at.toString(16).padStart(32, '0'))
  home!.self = { ...home!.self, jobsOpenMax: 1_000 }
  for (const [at, nonce] of nonces.entries()) {
    const walltime_seconds = at === 230 ? 120 : 60
    submitJob(
      world,
      home!,
      jobWith({
        nonce,
        project: 'climate',
        place: 'remote',
        inputs: '',
        inputs_bytes: 0,
        walltime_seconds,
      }),
    )
  }
  assert.equal(await wanted(), 1_000n + 120_000n)
})

t(
  '[SLICE-2] after a denied request, the home requests the cost of the next cheaper task',
  async () => {
    const climate = { people: [], of: 'site-b.example' as SiteName }
    const people = { people: new Map(), projects: new Map([['climate', climate]]) }
    const [world, home] = federation(2, [{ people }])
    for (const walltime_seconds of [60, 120]) {
      submitJob(
        world,
        home!,
        jobWith({
          project: 'climate',
          place: 'remote',
          inputs: '',
          inputs_bytes: 0,
          walltime_seconds,
        }),
      )
    }
    const wanted = (asked?: bigint): Promise<bigint> =>
      sliceDemand(home!.name, home!.tables, 'climate', asked)
    assert.equal(
      [await wanted(), await wanted(121_000n), await wanted(61_000n)],
      [121_000n, 61_000n, 0n],
    )
    // The home has just received a slice, so the project has credit.
    const slice = {
      grantee: home!.name,
      name: 'climate',
      amount: 1n,
      held: 0n,
      spent: 1n,
      startsEpochMs: clock.now(),
      untilEpochMs: clock.now() + 1_000_000,
    }
    home!.tables.set('ledgerGrants', new Map([['', slice]]))
    assert.equal(await wanted(121_000n), 121_000n)
  },
)

t('[SLICE-1] no credit is requested for tasks that are pending for another reason', async () => {
  const climate = { people: [], of: 'site-b.example' as SiteName }
  const people = { people: new Map(), projects: new Map([['climate', climate]]) }
  const [world, home] = federation(2, [{ people }])
  const wanted = (): Promise<bigint> => sliceDemand(home!.name, home!.tables, 'climate')
  const submit = (change: Parameters<typeof jobWith>[0]): void =>
    submitJob(world, home!, jobWith({ project: 'climate', inputs: '', inputs_bytes: 0, ...change }))
  submit({ place: 'home', cores: 8, tasks: '1-20', array: 1 })
  submit({ place: 'remote', requirements: 'cores_total > 1000' })
  assert.equal(await wanted(), 0n)
  submit({ place: 'remote' })
  assert.equal(await wanted(), 1_000n + 60_000n)
  dispatch(world, home!, {
    kind: 'projectReceived',
    project: 'climate',
    heard: { people: [], most: microcredits(60_999n) },
  })
  assert.equal(await wanted(), 0n, "the amount exceeds the project's maximum")
})

t(
  "[SLICE-1] more credit is requested when a job's first tasks have used up the granted credit",
  async () => {
    const climate = { people: [], of: 'site-a.example' as SiteName }
    const people = { people: new Map(), projects: new Map([['climate', climate]]) }
    const [world, authority, home, host] = federation(3, [{}, { people }])
    pass(world, untilHeardMs)
    const policy = { witnesses: [host!.name], quorum: 1, authorities: [authority!.name] }
    dispatch(world, authority!, { kind: 'policyRequested', request: 'p', policy })
    carry(world)
    const cap = 1_000n + 60_000n
    dispatch(world, authority!, {
      kind: 'grantRequested',
      request: 'g',
      grant: {
        grantee: home!.name,
        name: 'climate',
        amount: microcredits(cap * 2n),
        starts: world.nowMs,
        until: world.nowMs + 86_400_000,
      },
    })
    carry(world)
    const job = jobWith({
      project: 'climate',
      place: 'remote',
      inputs: '',
      inputs_bytes: 0,
      tasks: '1-3',
      array: 1,
      sites: [host!.name],
    })
    submitJob(world, home!, job)
    assert.equal(rangesSize(view(home!).get('jobs', job.id)!.waiting), 1)
    assert.equal(await sliceDemand(home!.name, home!.tables, 'climate'), cap)
  },
)
