// Tests how a host responds to a call: each refusal reason in order, the offered capacity against a
// reference count, and which responses a home accepts.

import { seal } from '../../../../protocol/base/envelope.ts'
import { limits } from '../../../../protocol/base/limits.ts'
import { signNote } from '../../../../protocol/base/note.ts'
import type { Message } from '../../../../protocol/machine/model/messages.ts'
import { needsOf, type Needs, type ResourceRequest } from '../../../../protocol/rules/jobs/needs.ts'
import { sealAnnouncement, type Announcement } from '../../../../protocol/rules/market/announce.ts'
import {
  considerAnnouncement,
  readBidResponse,
  sealBidResponse,
  type Bid,
  type BidResponse,
  type HostState,
} from '../../../../protocol/rules/market/bid.ts'
import { unknownWaitSeconds } from '../../../../protocol/rules/market/queue-wait.ts'
import { assert, suite } from '../../../harness.ts'
import { jobWith } from '../../../sim/actors/users.ts'
import { must } from '../../../sim/site/identity.ts'
import {
  capacity,
  carry,
  federation,
  dispatch,
  hostTranches,
  pass,
  tell,
  view,
  type Site,
  type World,
} from '../../machine/pair.ts'
import {
  detailOf,
  everySubset,
  fed,
  goodBid,
  goodCall,
  home,
  host,
  members,
  otherFed,
  verifierFor,
} from './notes.ts'

const t = suite('bidding by hosts')

function standing(change: Partial<HostState> = {}): HostState {
  return {
    coresTotal: 16,
    coresFree: 16,
    coresReserved: 0,
    memoryMibTotal: 8_192,
    memoryMibFree: 8_192,
    memoryMibReserved: 0,
    coresPerTaskMax: 8,
    memoryMibPerTaskMax: 4_096,
    nodesTotal: 2,
    gpusTotal: 4,
    gpusLeft: 3,
    abilities: ['gpus', 'licences', 'nodes'],
    licences: [{ name: 'matlab', count: 2 }],
    walltimeSecondsMax: 3_600,
    queueCores: 8,
    bidsOpen: 0,
    bidsOpenToHome: 0,
    draining: false,
    spoolBytesFree: 10_000,
    tasksAffordable: 100,
    creditDetail: 'one task may cost 5, 4 are left',
    secondsUntilStart: 90,
    ...change,
  }
}

function needing(more: Partial<ResourceRequest>): Needs {
  return needsOf({ cores: 1, memory_mib: 1, ...more })!
}

interface Case {
  call: Announcement
  host: HostState
}

type Fault = readonly [reason: string, call: Partial<Announcement>, host: Partial<HostState>]

const faults: readonly Fault[] = [
  ['cores', { cores: 9 }, {}],
  ['memory', { memory_mib: 4_097 }, {}],
  ['ability', { needs: needing({ seen_at: '/w' }) }, {}],
  ['walltime', { walltime_seconds: 3_601 }, {}],
  ['credit', {}, { tasksAffordable: 0 }],
  ['draining', {}, { draining: true }],
  ['too_many_bids', {}, { bidsOpenToHome: 250 }],
  ['spool', {}, { spoolBytesFree: 0 }],
  ['busy', {}, { coresFree: 0, queueCores: 0 }],
]

function spoilt(subset: readonly Fault[]): Case {
  return {
    call: subset.reduce((call, [, change]) => ({ ...call, ...change }), goodCall()),
    host: subset.reduce((at, [, , change]) => ({ ...at, ...change }), standing()),
  }
}

function reasonFor(change: Partial<Announcement>, at: Partial<HostState> = {}): string {
  const considered = considerAnnouncement(goodCall(change), standing(at))
  return considered.ok ? 'room' : considered.refusal.reason
}

t('a refusal states the first applicable reason, for every combination', () => {
  assert.equal(reasonFor({}), 'room')
  for (const subset of everySubset(faults)) {
    const { call, host: at } = spoilt(subset)
    const considered = considerAnnouncement(call, at)
    const got = considered.ok ? 'room' : considered.refusal.reason
    assert.equal(got, subset[0]?.[0], subset.map(([reason]) => reason).join(' and '))
  }
})

t('[BID-2] [BID-3] [BID-4] a task at the per-task limits fits, and a larger one does not', () => {
  assert.equal(reasonFor({ cores: 8 }), 'room')
  assert.equal(reasonFor({ cores: 9 }), 'cores')
  assert.equal(reasonFor({ memory_mib: 4_096 }), 'room')
  assert.equal(reasonFor({ memory_mib: 4_097 }), 'memory')
  assert.equal(reasonFor({ walltime_seconds: 3_600 }), 'room')
  assert.equal(reasonFor({ walltime_seconds: 3_601 }), 'walltime')
})

t(
  "[BID-5] a host bids only as many slots as the home's credit covers, and refuses if it covers none",
  () => {
    const poor = considerAnnouncement(goodCall(), standing({ tasksAffordable: 0 }))
    assert.equal(detailOf(poor, 'credit'), 'one task may cost 5, 4 are left')
    for (const tasksAffordable of [1, 2]) {
      const { slots, queueSlots } = assert.accepted(
        considerAnnouncement(goodCall(), standing({ tasksAffordable })),
      )
      assert.equal([slots, queueSlots], [tasksAffordable, 0])
    }
  },
)

t('[BID-6] a draining site refuses to bid', () => {
  assert.equal(reasonFor({}, { draining: true }), 'draining')
})

t('[BID-7] a host has at most 1,000 open bids, and at most 250 per home', () => {
  assert.equal([limits.bidsOpenPerHost, limits.bidsOpenPerHome], [1_000, 250])
  assert.equal(reasonFor({}, { bidsOpen: 999, bidsOpenToHome: 249 }), 'room')
  assert.equal(reasonFor({}, { bidsOpen: 1_000, bidsOpenToHome: 0 }), 'too_many_bids')
  assert.equal(reasonFor({}, { bidsOpen: 250, bidsOpenToHome: 250 }), 'too_many_bids')
})

t(
  '[BID-8] a host refuses to bid unless its free spool space exceeds the size of the inputs',
  () => {
    for (const inputs_bytes of [0, 1, 500]) {
      assert.equal(reasonFor({ inputs_bytes }, { spoolBytesFree: inputs_bytes + 1 }), 'room')
      assert.equal(reasonFor({ inputs_bytes }, { spoolBytesFree: inputs_bytes }), 'spool')
    }
  },
)

t('[BID-9] a host refuses to bid unless it can start or queue at least one task', () => {
  const none = { coresFree: 1, queueCores: 0 }
  const busy = considerAnnouncement(goodCall(), standing(none))
  assert.match(detailOf(busy, 'busy'), /1 of 16 cores are free.*within 1m30s/)
  assert.equal(reasonFor({}, { ...none, coresFree: 2 }), 'room')
  assert.equal(reasonFor({}, { ...none, queueCores: 2 }), 'room')
  // A task that is wider than the queue may wait only if no other task does.
  assert.equal(reasonFor({ tasks: 2 }, { ...none, queueCores: 1 }), 'room')
  // One task of any job may queue behind 16 times the site's cores.
  for (const tasks of [1, 2]) {
    const behind = (coresReserved: number): string =>
      reasonFor({ tasks }, { ...none, queueCores: 1, coresReserved })
    assert.equal([behind(2), behind(257), behind(258)], ['room', 'room', 'busy'])
  }
  // [BID-13] Two homes share that depth, and one without a waiting task is always admitted.
  const shared = (coresWaiting: number, coresReserved: number, isExceeded = false): string =>
    reasonFor(
      {},
      { ...none, queueCores: 1, coresReserved, share: { coresWaiting, homes: 2, isExceeded } },
    )
  assert.equal(
    [shared(128, 200), shared(129, 200), shared(0, 900), shared(1, 5, true)],
    ['room', 'busy', 'room', 'busy'],
  )
  assert.equal(reasonFor({ tasks: 1 }, none), 'busy')
  assert.equal(reasonFor({}, { coresFree: 2, queueCores: 0, memoryMibFree: 511 }), 'busy')
  assert.equal(reasonFor({}, { coresFree: 4, coresReserved: 3, queueCores: 0 }), 'busy')
})

t('[BID-12] a task that delays no pending task gets a backfill slot', () => {
  const crowded = { coresFree: 4, coresReserved: 12, secondsUntilStart: 0 }
  const room = (at: Partial<HostState>, call: Partial<Announcement> = {}): readonly number[] => {
    const { slots, queueSlots } = assert.accepted(
      considerAnnouncement(goodCall({ tasks: 1, ...call }), standing({ ...crowded, ...at })),
    )
    return [slots, queueSlots]
  }
  assert.equal(room({}), [1, 0])
  assert.equal(room({ secondsUntilStart: 1 }), [0, 1])
  // The queue does not show whether GPUs will be free at that time.
  const needs = needing({ gpus: 1 })
  assert.equal(room({ gpusTotal: 1, gpusLeft: 0 }, { needs }), [0, 1])
})

/** Assigns one task at a time, first to free slots and then to queue slots. */
function slowRoom(call: Announcement, at: HostState): readonly [number, number] {
  let cores = at.coresFree - at.coresReserved
  let memory = at.memoryMibFree - at.memoryMibReserved
  // Cores reserved beyond the free ones already occupy part of the queue.
  let queue = cores < 0 ? at.queueCores + cores : at.queueCores
  let [slots, queued] = [0, 0]
  while (slots + queued < call.tasks && slots + queued < at.tasksAffordable) {
    if (cores >= call.cores && memory >= call.memory_mib) {
      slots++
      cores -= call.cores
      memory -= call.memory_mib
    } else if (queue >= call.cores) {
      queued++
      queue -= call.cores
    } else break
  }
  // One task of any width may queue.
  const room = at.queueCores > 0
  if (room && slots + queued === 0 && call.tasks > 0 && at.tasksAffordable > 0) queued = 1
  return [slots, queued]
}

t('the slots in a bid match a reference implementation for every small host state', () => {
  const upTo = (last: number, first = 0): number[] =>
    Array.from({ length: last - first + 1 }, (_, at) => first + at)
  const axes: readonly (readonly [string, readonly number[]])[] = [
    ['coresFree', upTo(4)],
    ['coresReserved', upTo(3)],
    ['memoryMibFree', upTo(3)],
    ['memoryMibReserved', upTo(1)],
    ['queueCores', upTo(3)],
    ['tasksAffordable', upTo(3, 1)],
    ['cores', upTo(2, 1)],
    ['memory_mib', upTo(2, 1)],
    ['tasks', upTo(3, 1)],
  ]
  const calls = new Set(['cores', 'memory_mib', 'tasks'])
  const walk = (at: number, call: Announcement, host: HostState): number => {
    const [name, values] = axes[at] ?? ['', []]
    if (name === '') {
      const [slots, queueSlots] = slowRoom(call, host)
      const considered = considerAnnouncement(call, host)
      if (slots + queueSlots === 0) assert.refused(considered, 'busy')
      else assert.equal(considered, { ok: true, value: { slots, queueSlots, queueSeconds: 90 } })
      return 1
    }
    return values.reduce(
      (sum, value) =>
        sum +
        (calls.has(name)
          ? walk(at + 1, { ...call, [name]: value }, host)
          : walk(at + 1, call, { ...host, [name]: value })),
      0,
    )
  }
  assert.equal(walk(0, goodCall(), standing()), 5 * 4 * 4 * 2 * 4 * 3 * 2 * 2 * 3)
})

const refusal: BidResponse = {
  kind: 'refusal',
  fed,
  auction: goodCall().auction,
  host: host.site,
  reason: 'busy',
  detail: 'no',
}

t('[BID-10] a bid or refusal is accepted only from the site that signed it', () => {
  const { statement: signer } = host.signer
  const expected = { federation: fed, from: host.site, verifier: verifierFor(host) }
  for (const good of [goodBid(), refusal]) {
    const note = sealBidResponse(good, signer)
    assert.equal(assert.accepted(readBidResponse(note, expected)), good)
    const body = members(good)
    const json = note.split('\n')[1] as string
    const other = good.kind === 'bid' ? 'refusal' : 'bid'
    const lies = [
      '',
      `${note}\n`,
      sealBidResponse({ ...good, fed: otherFed }, signer),
      sealBidResponse({ ...good, host: home.site }, signer),
      sealBidResponse(good, home.signer.statement),
      sealBidResponse({ ...good, host: home.site }, home.signer.statement),
      sealBidResponse(good, { name: signer.name, key: home.signer.statement.key }),
      note.replace('"auction":"ab', '"auction":"cd'),
      seal(other, body, signer).note,
      seal('announce', body, signer).note,
      signNote(`gridnode/v1/${good.kind}\n${json.replace(':', ': ')}\n`, signer),
    ]
    for (const lie of lies) assert.refused(readBidResponse(lie, expected), 'malformed')
    const later = seal(good.kind, { ...body, more: 1 }, signer).note
    assert.equal(assert.accepted(readBidResponse(later, expected)), good)
    for (const name of Object.keys(body).filter((one) => one !== 'queue_seconds')) {
      const { [name]: _, ...rest } = body
      const short = seal(good.kind, rest, signer).note
      assert.refused(readBidResponse(short, expected), 'malformed')
    }
  }
})

t('[BID-16] a bid omits a wait that is unknown', () => {
  const expected = { federation: fed, from: host.site, verifier: verifierFor(host) }
  const bid = goodBid({ queue_seconds: unknownWaitSeconds })
  const note = sealBidResponse(bid, host.signer.statement)
  assert.ok(!note.includes('queue_seconds'))
  assert.equal(assert.accepted(readBidResponse(note, expected)), bid)
})

t('a home can decode every refusal reason', () => {
  const expected = { federation: fed, from: host.site, verifier: verifierFor(host) }
  for (const reason of ['scheduler_unknown', ...faults.map(([name]) => name)] as const) {
    const { note } = seal('refusal', { ...members(refusal), reason }, host.signer.statement)
    assert.accepted(readBidResponse(note, expected))
  }
  const { note } = seal('refusal', { ...members(refusal), reason: 'bored' }, host.signer.statement)
  assert.refused(readBidResponse(note, expected), 'malformed')
})

function announce(world: World, from: Site, to: Site, change: Partial<Announcement>): void {
  const call = goodCall({ fed: from.self.federation, home: from.name, ...change })
  const note = sealAnnouncement(call, from.identity.signer.statement)
  tell(world, from, to, { kind: 'announce', note })
}

t(
  '[BID-1] an unresponsive scheduler is reported before other refusal reasons, and nothing is reserved',
  () => {
    const [world, asker, asked] = federation(2, [{}, { draining: true }])
    const answer = (): BidResponse => {
      const said = asked!.out.pop()?.message
      if (said?.kind !== 'answer') return assert.fail('expected a response')
      return must(
        readBidResponse(said.note, {
          federation: asker!.self.federation,
          from: asked!.name,
          verifier: verifierFor(asked!.identity),
        }),
      )
    }
    for (const [reachable, reason] of [
      [false, 'scheduler_unknown'],
      [true, 'cores'],
    ] as const) {
      dispatch(world, asked!, { kind: 'capacityObserved', capacity: capacity({ reachable }) })
      asked!.out.length = 0
      announce(world, asker!, asked!, { cores: 99 })
      const said = answer()
      assert.equal(said.kind === 'refusal' && said.reason, reason)
      assert.equal([...view(asked!).entries('openBids')].length, 0)
    }
  },
)

t("[BID-10] a bid that is unsolicited or does not match the auction's terms is ignored", () => {
  const [world, first, second, third] = federation(3)
  const heard: { from: Site; message: Message }[] = []
  const keep = (message: Message, from: Site): boolean =>
    message.kind === 'answer' && heard.push({ from, message }) > 0
  const job = jobWith({ place: 'remote', inputs: '', inputs_bytes: 0, sites: [second!.name] })
  dispatch(world, first!, { kind: 'jobSubmitted', request: 'r', job })
  carry(world, keep)
  const [good] = heard.map(({ message }) => message)
  if (good?.kind !== 'answer') return assert.fail('expected a response')
  const read = must(
    readBidResponse(good.note, {
      federation: first!.self.federation,
      from: second!.name,
      verifier: verifierFor(second!.identity),
    }),
  ) as Bid
  const theirs = view(third!).get('ownTariff', 'own')!
  const lie = (from: Site, change: Partial<Bid>): void => {
    const note = sealBidResponse(
      { ...read, host: from.name, ...change },
      from.identity.signer.statement,
    )
    tell(world, from, first!, { kind: 'answer', note, tariff: good.tariff })
  }
  const counted = (name: string): number => view(first!).get('counters', name) ?? 0
  const before = [...view(first!).entries('auctions')]
  lie(second!, { auction: 'cd'.repeat(8) })
  assert.equal(counted('answer_unasked'), 1)
  lie(second!, { tariff: theirs })
  lie(second!, { tariff: first!.self.federation })
  lie(second!, { factor_permille: 1_001 })
  assert.equal(counted('answer_without_tariff'), 3)
  tell(world, third!, first!, good)
  assert.equal(counted('answer_malformed'), 1)
  assert.equal([...view(first!).entries('auctions')], before, 'the auction is unchanged')
  tell(world, second!, first!, good)
  pass(world, 1_000)
  assert.equal([hostTranches(second!).length, hostTranches(third!).length], [1, 0])
})
