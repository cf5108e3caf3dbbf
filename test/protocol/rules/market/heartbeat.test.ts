// Tests the single heartbeat for all tranches that a host runs for a home. Its cost is constant, it
// renews nothing on which the two sites differ, and no lease of a host outlives that of its home.

import type { TrancheId } from '../../../../protocol/base/ids.ts'
import { leaseUntil } from '../../../../protocol/machine/home/leases.ts'
import type { HostTranche } from '../../../../protocol/machine/model/host-records.ts'
import type { Message } from '../../../../protocol/machine/model/messages.ts'
import { leasedDigest, type Leased } from '../../../../protocol/rules/market/heartbeat.ts'
import { assert, suite } from '../../../harness.ts'
import { jobWith } from '../../../sim/actors/users.ts'
import { seededRandom } from '../../../sim/random.ts'
import {
  commit,
  federation,
  dispatch,
  homeTranches,
  hostTranches,
  pass,
  submitJob,
  tell,
  view,
  type Site,
  type World,
} from '../../machine/pair.ts'

const t = suite('heartbeats between host and home')

/** Single-core jobs of the first site that run at the second site. */
function working(jobs: number): [World, Site, Site] {
  const [world, home, host] = federation(2) as [World, Site, Site]
  for (let at = 0; at < jobs; at++) {
    submitJob(
      world,
      home,
      jobWith({
        place: 'remote',
        inputs: '',
        inputs_bytes: 0,
        cores: 1,
        memory_mib: 1,
        tasks: '0',
        nonce: at.toString(16).padStart(32, '0'),
      }),
    )
    pass(world, 2_000)
  }
  pass(world, 20_000)
  assert.equal(hostTranches(host).length, jobs)
  return [world, home, host]
}

/** The messages about tranches between the two sites, by kind. */
function saidIn(world: World, milliseconds: number): { readonly [kind: string]: number } {
  const said: { [kind: string]: number } = {}
  const kinds = ['reports', 'acks', 'pulse', 'pulse_heard']
  pass(world, milliseconds, ({ kind }) => {
    if (kinds.includes(kind)) said[kind] = (said[kind] ?? 0) + 1
    return false
  })
  return said
}

/** Returns until when the host may run the tranche without contact. */
function hostLease(host: Site, { home, directive, leaseUntilEpochMs }: HostTranche): number {
  const together = view(host).get('pulsesAnswered', home)?.leaseUntilEpochMs ?? 0
  return directive === 'go' ? Math.max(together, leaseUntilEpochMs) : 0
}

t(
  "[PULSE-1] the heartbeat hash changes with a tranche's state or tasks, but not with the order of tranches",
  () => {
    const one: Leased = { id: 'a'.repeat(16) as TrancheId, directive: 'go', taken: [] }
    const two: Leased = { id: 'b'.repeat(16) as TrancheId, directive: 'go', taken: [[1, 3]] }
    assert.equal(leasedDigest([one, two]), leasedDigest([two, one]))
    const others: Leased[][] = [
      [],
      [one],
      [two],
      [one, { ...two, directive: 'stop' }],
      [one, { ...two, taken: [[1, 2]] }],
    ]
    assert.equal(new Set([[one, two], ...others].map(leasedDigest)).size, 6)
  },
)

t('[PULSE-1] the number of messages per hour is independent of the number of running jobs', () => {
  const costs = [1, 6].map((jobs) => {
    const [world, home] = working(jobs)
    const said = saidIn(world, 3_600_000)
    assert.equal(
      homeTranches(home).map(({ state }) => state.kind),
      Array(jobs).fill('live'),
    )
    return said
  })
  assert.equal(costs[0], costs[1])
  assert.equal(Object.keys(costs[0]!).sort(), ['pulse', 'pulse_heard'])
  // Four pulses per lease of 60 s.
  assert.ok(Math.abs(costs[0]!['pulse']! - 240) <= 15, `${costs[0]!['pulse']} pulses`)
})

t(
  '[PULSE-1] a lease never expires later at the host than at the home, despite message loss',
  () => {
    let renewed = 0
    for (let seed = 1; seed <= 20; seed++) {
      const random = seededRandom(seed, 'pulses')
      const [world, home, host] = working(2)
      const first = Math.max(...hostTranches(host).map((one) => hostLease(host, one)))
      const late: Message[] = []
      for (let turn = 0; turn < 60; turn++) {
        pass(world, 2_000, (message) => {
          const isAnswer = message.kind === 'pulse_heard' || message.kind === 'acks'
          const isKept = isAnswer && random.bernoulli(700)
          if (isKept) late.push(message)
          return isKept || random.bernoulli(200)
        })
        while (late.length > 0 && random.bernoulli(250)) tell(world, home, host, late.shift()!)
        for (const tranche of hostTranches(host)) {
          const ends = hostLease(host, tranche)
          const counted = leaseUntil(view(home), view(home).get('homeTranches', tranche.id)!)
          assert.ok(ends <= world.nowMs || ends <= counted, `seed ${seed}, turn ${turn}`)
          if (ends > first) renewed++
        }
      }
    }
    assert.ok(renewed > 0, 'pulses renew the lease')
  },
)

t('[PULSE-2] a lost cancellation is sent again after the next heartbeat', () => {
  const [world, home, host] = working(2)
  const [{ job } = { job: '' }] = homeTranches(home)
  dispatch(world, home, { kind: 'cancelRequested', request: 'r', job: job as never })
  pass(world, 1_000, ({ kind }) => kind === 'acks')
  assert.equal(
    hostTranches(host).map(({ directive }) => directive),
    ['go', 'go'],
  )
  pass(world, 20_000)
  assert.equal(hostTranches(host).filter(({ directive }) => directive === 'go').length, 1)
})

t(
  '[PULSE-2] a tranche of which the host has no record expires at the home, but its other tranche does not',
  () => {
    const [world, home, host] = working(2)
    const [lost, kept] = hostTranches(host)
    commit(host, [{ table: 'hostTranches', key: lost!.id, value: undefined }])
    pass(world, 120_000)
    const lives = homeTranches(home).filter(({ state }) => state.kind === 'live')
    assert.ok(lives.every(({ id }) => id !== lost!.id))
    assert.ok(lives.some(({ id }) => id === kept!.id))
  },
)

t("[PULSE-3] a tranche without progress expires despite its host's heartbeats", () => {
  const [world, home] = working(2)
  const [still, moving] = homeTranches(home)
  // Simulates a year without progress.
  const value = { ...still!, movedEpochMs: 1 }
  commit(home, [{ table: 'homeTranches', key: still!.id, value }])
  pass(world, 120_000)
  const lives = homeTranches(home).filter(({ state }) => state.kind === 'live')
  assert.ok(lives.every(({ id }) => id !== still!.id))
  assert.ok(lives.some(({ id }) => id === moving!.id))
})
