// Tests the terms that a host agrees to, the validation of a tranche's document, and how many tasks
// are committed when. Small capacities are enumerated, and run to completion as slots become free
// one at a time.

import { sha256Hex } from '../../../../protocol/base/crypto.ts'
import type { SiteName } from '../../../../protocol/base/ids.ts'
import { limits } from '../../../../protocol/base/limits.ts'
import { parseRanges, rangesSize } from '../../../../protocol/base/ranges.ts'
import { shaped } from '../../../../protocol/base/shape.ts'
import { leaseUntil } from '../../../../protocol/machine/home/leases.ts'
import type { Message } from '../../../../protocol/machine/model/messages.ts'
import type { JobDocument } from '../../../../protocol/rules/jobs/job.ts'
import type { ContractOffer } from '../../../../protocol/rules/ledger/statement.ts'
import { account } from '../../../../protocol/rules/ledger/tables.ts'
import type { Bid } from '../../../../protocol/rules/market/bid.ts'
import {
  disagreement,
  tasksCommittedMax,
  tasksPerSlot,
  tasksToCommit,
  termsFor,
  trancheCommitment,
  trancheDocumentShape,
  trancheTasks,
  type ContractCapacity,
  type OpenBid,
} from '../../../../protocol/rules/market/contract.ts'
import { assert, suite } from '../../../harness.ts'
import { jobWith } from '../../../sim/actors/users.ts'
import { seededRandom } from '../../../sim/random.ts'
import {
  federation,
  dispatch,
  homeTranches,
  hostTranches,
  pass,
  runAll,
  submitJob,
  tell,
  view,
  type Site,
} from '../../machine/pair.ts'

const t = suite('contracts between home and host')

const now = 1_750_000_000_000
const bid: Bid = {
  kind: 'bid',
  fed: sha256Hex('fed'),
  auction: '0'.repeat(16),
  host: 'host.example' as SiteName,
  slots: 4,
  queue_slots: 2,
  tariff: sha256Hex('tariff'),
  factor_permille: 1_200,
  speed_permille: 1_000,
  queue_seconds: 60,
  valid_seconds: 30,
}
const bidNote = 'the note of the bid'
const job = { cores: 2, memory_mib: 512, walltime_seconds: 600 } as JobDocument
const terms: ContractOffer = termsFor({
  job,
  jobSid: sha256Hex('job'),
  bid,
  bidNote,
  tasksMax: 10,
  leaseSeconds: 60,
  acceptSeconds: 120,
  interimSeconds: 900,
  exposurePermille: 500,
  autoPermille: 0,
  arbiter: '',
})
const openBid: OpenBid = {
  auction: bid.auction,
  home: 'home.example' as SiteName,
  noteHash: sha256Hex(bidNote),
  bid,
  cores: 2,
  memoryMib: 512,
  walltimeSeconds: 600,
  expiresEpochMs: now + 1,
}

t('contract terms are derived from the bid and the job', () => {
  assert.equal(terms, {
    side: 'offer',
    job: sha256Hex('job'),
    auction: bid.auction,
    bid: sha256Hex(bidNote),
    tariff: bid.tariff,
    factor_permille: 1_200,
    cores: 2,
    memory_mib: 512,
    walltime_s: 600,
    lease_s: 60,
    accept_s: 120,
    tasks_max: 10,
    interim_s: 900,
    exposure_permille: 500,
    auto_permille: 0,
    arbiter: '',
  })
  assert.equal(disagreement(terms, openBid, now), undefined)
})

/** Changes that make the terms differ from the bid. */
const otherTerms: readonly Partial<ContractOffer>[] = [
  { tariff: sha256Hex('other') },
  { factor_permille: 1_199 },
  { factor_permille: 1_201 },
  { cores: 1 },
  { cores: 3 },
  { memory_mib: 511 },
  { memory_mib: 513 },
  { walltime_s: 599 },
  { walltime_s: 601 },
]

t('[CONTRACT-1] a host agrees only to the exact terms of its bid', () => {
  for (const change of otherTerms) {
    const why = disagreement({ ...terms, ...change }, openBid, now)
    assert.equal(why, 'the terms do not match the bid', JSON.stringify(change))
  }
})

t(
  '[CONTRACT-1] a host accepts any job hash, lease time, payment deadline and task limit from the home',
  () => {
    const free: readonly Partial<ContractOffer>[] = [
      { job: sha256Hex('another') },
      { lease_s: 1 },
      { accept_s: 1 },
      { tasks_max: 1 },
    ]
    for (const change of free) {
      assert.equal(disagreement({ ...terms, ...change }, openBid, now), undefined)
    }
  },
)

t('[CONTRACT-1] a host agrees only while its bid is valid', () => {
  const expires = openBid.expiresEpochMs
  assert.equal(disagreement(terms, openBid, expires - 1), undefined)
  for (const at of [expires, expires + 1]) {
    assert.equal(disagreement(terms, openBid, at), 'the bid has expired')
  }
})

t('[CONTRACT-1] if several refusal reasons apply, the first in order is reported', () => {
  const reasons = ['no matching open bid', 'the bid has expired', 'the terms do not match the bid']
  for (const absent of ['not', 'unknown', 'other note']) {
    for (const expired of [false, true]) {
      for (const change of [{}, ...otherTerms]) {
        const known =
          absent === 'unknown'
            ? undefined
            : absent === 'not'
              ? openBid
              : { ...openBid, noteHash: sha256Hex('other bid') }
        const first = [absent !== 'not', expired, Object.keys(change).length > 0].indexOf(true)
        const at = expired ? now + 2 : now
        assert.equal(disagreement({ ...terms, ...change }, known, at), reasons[first])
      }
    }
  }
})

const salt = 'ab'.repeat(16)

t(
  "[CONTRACT-2] a tranche's task list must match the hash and task count in its credit hold",
  () => {
    for (const text of ['0', '1-16,20', '999999999', '1-1000', '0-499,501-1000']) {
      const document = { salt, tasks: text }
      const tasks = parseRanges(text, { last: 999_999_999 })!
      const committed = { doc: trancheCommitment(document), tasks: rangesSize(tasks) }
      assert.equal(trancheTasks(document, committed), tasks)
      const others = [
        { ...document, salt: 'ac'.repeat(16) },
        { ...document, tasks: '1' },
        { ...document, tasks: `${text} ` },
      ]
      for (const other of others) assert.equal(trancheTasks(other, committed), undefined)
      for (const off of [-1, 1]) {
        const wrong = { ...committed, tasks: committed.tasks + off }
        assert.equal(
          trancheTasks(document, wrong),
          undefined,
          'the number of tasks must match the hold',
        )
      }
    }
  },
)

t("[CONTRACT-2] a tranche's task list must be canonical ranges of at most 1,000 tasks", () => {
  const wrong: readonly (readonly [string, number])[] = [
    ['2,1', 2],
    ['1,2', 2],
    ['01', 1],
    ['1-1', 1],
    ['1000000000', 1],
    ['x', 0],
    ['1-1001', 1_001],
    ['0-999999998', 999_999_999],
  ]
  for (const [tasks, size] of wrong) {
    const document = { salt, tasks }
    const committed = { doc: trancheCommitment(document), tasks: size }
    assert.equal(trancheTasks(document, committed), undefined, tasks)
  }
  assert.equal(limits.tasksPerTranche, 1_000)
})

t("[CONTRACT-2] a tranche's hash covers its task list and salt, in canonical encoding", () => {
  const document = assert.accepted(shaped(trancheDocumentShape, { salt, tasks: '0' }))
  const text = `gridnode/v1/tranche\n{"salt":"${salt}","tasks":"0"}`
  assert.equal(trancheCommitment(document), sha256Hex(text))
  assert.equal(
    trancheCommitment({ tasks: '0', salt }),
    sha256Hex(text),
    'the order of the keys is canonical',
  )
  for (const change of [{ salt: 'ab' }, { salt: 'AB'.repeat(16) }, { tasks: 0 }, { more: 1 }]) {
    assert.refused(shaped(trancheDocumentShape, { ...document, ...change }), 'malformed')
  }
})

function homeLease(home: Site): number {
  const [tranche] = homeTranches(home)
  return tranche ? leaseUntil(view(home), tranche) : 0
}

t(
  '[CONTRACT-3] a lease never expires later at the host than at the home, despite message loss',
  () => {
    let renewed = 0
    for (let seed = 1; seed <= 20; seed++) {
      const random = seededRandom(seed, 'leases')
      const [world, home, host] = federation(2)
      submitJob(world, home!, jobWith({ place: 'remote', inputs: '', inputs_bytes: 0 }))
      const first = homeLease(home!)
      const late: Message[] = []
      for (let turn = 0; turn < 60; turn++) {
        pass(world, 2_000, (message) => {
          const acks = message.kind === 'acks' && random.bernoulli(800)
          if (acks) late.push(message)
          return acks || random.bernoulli(200)
        })
        while (late.length > 0 && random.bernoulli(250)) tell(world, home!, host!, late.shift()!)
        const together = view(host!).get('pulsesAnswered', home!.name)?.leaseUntilEpochMs ?? 0
        const ends = Math.max(hostTranches(host!)[0]!.leaseUntilEpochMs, together)
        assert.ok(ends <= world.nowMs || ends <= homeLease(home!), `seed ${seed}, turn ${turn}`)
      }
      if (homeLease(home!) > first) renewed++
    }
    assert.ok(renewed > 0, 'reports renew the lease')
  },
)

t('[CONTRACT-4] a host charges for finished tasks while its lease is valid', () => {
  const [world, home, host] = federation(2)
  submitJob(world, home!, jobWith({ place: 'remote', inputs: '', inputs_bytes: 0 }))
  runAll(world, host!, 1_000, () => true)
  assert.equal(
    hostTranches(host!).map(({ phase }) => phase),
    ['claimed'],
  )
})

t('[CONTRACT-4] a host does not charge automatically after its lease has expired', () => {
  const [world, home, host] = federation(2)
  submitJob(world, home!, jobWith({ place: 'remote', inputs: '', inputs_bytes: 0 }))
  pass(world, 120_000, () => true)
  runAll(world, host!, 1_000, () => true)
  assert.equal(
    homeTranches(home!).map(({ state }) => state.kind),
    ['lapsed'],
  )
  assert.ok(hostTranches(host!)[0]!.phase !== 'claimed', 'no claim')
  assert.ok(hostTranches(host!)[0]!.phase !== 'settled', 'the tranche is not settled')
})

t('[CONTRACT-4] a tranche that never ran is closed at no cost after its lease expires', () => {
  const [world, home, host] = federation(2)
  submitJob(world, home!, jobWith({ place: 'remote', inputs: '', inputs_bytes: 0 }))
  const [{ id } = { id: '' }] = homeTranches(home!)
  pass(world, 120_000, (_, from) => from === host)
  // [ADOPT-3] The task of an open job would be adopted.
  dispatch(world, home!, {
    kind: 'cancelRequested',
    request: 'c',
    job: homeTranches(home!)[0]!.job,
  })
  pass(world, 60_000)
  const settled = hostTranches(host!).find((tranche) => tranche.id === id)
  assert.ok(settled === undefined || settled.phase === 'settled')
  const known = homeTranches(home!).find((tranche) => tranche.id === id)
  assert.ok(known === undefined || known.state.kind === 'settled')
  assert.equal(account(view(home!), host!.name, home!.name).posted, 0n)
})

/** Yields every small capacity. */
function* rooms(most: number): Iterable<ContractCapacity> {
  for (let slots = 0; slots <= most; slots++) {
    for (let queueSlots = 0; queueSlots <= most; queueSlots++) yield { slots, queueSlots }
  }
}

t(
  '[CONTRACT-5] a host is assigned at most 1.5 times as many tasks as it bid slots, rounded up',
  () => {
    for (const room of rooms(40)) {
      const bidden = room.slots + room.queueSlots
      let half = 0
      while (2 * half < bidden) half++
      assert.equal(tasksCommittedMax(room), bidden + half)
    }
  },
)

t("[CONTRACT-5] assigned tasks exceed neither the pending tasks nor the contract's limit", () => {
  for (const room of rooms(6)) {
    const slots = room.slots + room.queueSlots
    const most = tasksCommittedMax(room)
    for (let outstanding = 0; outstanding <= most + 2; outstanding++) {
      for (const slotsElsewhere of [0, 1, 5, 30]) {
        for (let waiting = 0; waiting <= 90; waiting++) {
          const options = { waiting, outstanding, room, slotsElsewhere }
          const count = tasksToCommit(options)
          const at = JSON.stringify({ ...options, count })
          const plenty = waiting > 2 * (slots + slotsElsewhere)
          assert.ok(count >= 0 && count <= waiting, `${at}: what waits`)
          if (count > 0) assert.ok(outstanding + count <= most, `${at}: what is allowed`)
          if (count > 0 && !plenty) assert.ok(outstanding + count <= slots, `${at}: no stub`)
          const open = Math.min(waiting, slots - outstanding)
          assert.ok(count >= open, `${at}: no slot stays open while work waits`)
        }
      }
    }
  }
})

t('a large assignment is split into tranches of at most 1,000 tasks', () => {
  const room = { slots: 3_000, queueSlots: 0 }
  const taken: number[] = []
  for (let outstanding = 0, waiting = 100_000; ;) {
    const count = tasksToCommit({ waiting, outstanding, room, slotsElsewhere: 0 })
    if (count === 0) break
    taken.push(count)
    outstanding += count
    waiting -= count
  }
  // The remainder up to 4,500 is less than a quarter of the slots.
  assert.equal(taken, [1_000, 1_000, 1_000, 1_000])
})

t("short tasks are assigned beyond the host's slots even if few tasks are pending", () => {
  const room = { slots: 12, queueSlots: 4 }
  const some = { waiting: 5, outstanding: 16, room, slotsElsewhere: 0 }
  assert.equal(tasksToCommit(some), 0)
  assert.equal(tasksToCommit({ ...some, brief: true }), 5)
  assert.equal(tasksToCommit({ ...some, brief: true, outstanding: 20 }), 4)
  assert.equal(
    tasksToCommit({ ...some, brief: true, outstanding: 21 }),
    0,
    'tasks are not committed one at a time',
  )
  assert.equal(tasksToCommit({ ...some, brief: true, outstanding: 23, waiting: 1 }), 1)
})

t('[CONTRACT-7] a slot is assigned as many short tasks as it can run in ten seconds', () => {
  const each = (ms: number): number => tasksPerSlot({ tasks: 4, ms: 4 * ms }, 8)
  assert.equal(tasksPerSlot({ tasks: 0, ms: 0 }, 8), 1)
  assert.equal([0, 1, 1_250, 1_300, 3_000, 5_001, 3_600_000].map(each), [8, 8, 8, 7, 3, 1, 1])
  const room = { slots: 12, queueSlots: 4 }
  const some = { waiting: 1_000, outstanding: 0, room, slotsElsewhere: 0 }
  assert.equal(tasksToCommit({ ...some, perPlace: 3 }), 72)
  assert.equal(
    tasksToCommit({ ...some, perPlace: 3, outstanding: 61 }),
    0,
    'tasks are not committed one at a time',
  )
})

t(
  'with many pending tasks, a host is refilled in batches of at least a quarter of its slots',
  () => {
    const room = { slots: 12, queueSlots: 4 }
    const common = { waiting: 1_000, room, slotsElsewhere: 0 }
    const counts = [16, 20, 21, 22, 24].map((outstanding) =>
      tasksToCommit({ ...common, outstanding }),
    )
    assert.equal(counts, [8, 4, 0, 0, 0])
  },
)

t('no slot of either host stays idle while tasks are pending and finish one at a time', () => {
  for (const room of rooms(4)) {
    for (const other of [
      { slots: 1, queueSlots: 0 },
      { slots: 3, queueSlots: 2 },
    ]) {
      for (const total of [1, 5, 40]) walk([room, other], total)
    }
  }
})

/**
 * Alternates between committing tasks and ending one. No slot may be idle while tasks are pending.
 */
function walk(hosts: readonly ContractCapacity[], total: number): void {
  const slots = hosts.map((room) => room.slots + room.queueSlots)
  const outstanding = hosts.map(() => 0)
  let [waiting, ended] = [total, 0]
  for (let turn = 0; ended < total; turn++) {
    for (const [at, room] of hosts.entries()) {
      const slotsElsewhere = slots.reduce((sum, count) => sum + count, 0) - slots[at]!
      const options = { waiting, outstanding: outstanding[at]!, room, slotsElsewhere }
      const count = tasksToCommit(options)
      outstanding[at]! += count
      waiting -= count
      assert.ok(outstanding[at]! <= tasksCommittedMax(room) && waiting >= 0)
      const idle = waiting > 0 && outstanding[at]! < slots[at]!
      assert.ok(!idle, JSON.stringify({ hosts, total, turn, at }))
    }
    const [first, second] = turn % 2 === 0 ? [0, 1] : [1, 0]
    const who = outstanding[first]! > 0 ? first : second
    assert.ok(outstanding[who]! > 0, 'a task is in progress until all have ended')
    outstanding[who]! -= 1
    ended++
  }
}
