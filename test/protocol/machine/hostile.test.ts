// Tests the core against a malicious member. Each test is an attack, and asserts what it must not
// achieve.

import { peerRows } from '../../../node/views/site/site-view.ts'
import { sha256Hex } from '../../../protocol/base/crypto.ts'
import type { ContractId, Sid, TrancheId } from '../../../protocol/base/ids.ts'
import { limits } from '../../../protocol/base/limits.ts'
import { applyWrites } from '../../../protocol/base/tables.ts'
import { microcredits } from '../../../protocol/base/units.ts'
import {
  decodeMessage,
  encodeMessage,
  type Ack,
  type Message,
  type MessageOf,
} from '../../../protocol/machine/model/messages.ts'
import { coldTables } from '../../../protocol/machine/model/tables.ts'
import type { SignedJob } from '../../../protocol/rules/jobs/job.ts'
import { chargeFor } from '../../../protocol/rules/ledger/holds.ts'
import { receiveStatement } from '../../../protocol/rules/ledger/ledger.ts'
import {
  encodeJoinRequest,
  readJoinResponse,
  secretHashOf,
} from '../../../protocol/rules/ledger/membership.ts'
import { account } from '../../../protocol/rules/ledger/tables.ts'
import { sealAnnouncement } from '../../../protocol/rules/market/announce.ts'
import type { Bid } from '../../../protocol/rules/market/bid.ts'
import { termsFor, trancheCommitment } from '../../../protocol/rules/market/contract.ts'
import { sealOffer } from '../../../protocol/rules/market/offer.ts'
import { protocolNumber } from '../../../protocol/rules/market/protocol-number.ts'
import { assert, suite } from '../../harness.ts'
import { jobWith } from '../../sim/actors/users.ts'
import { genesisOf, identityOf, must } from '../../sim/site/identity.ts'
import { ask } from './host/calls.ts'
import {
  carry,
  commit,
  federation,
  dispatch,
  homeTranches,
  hostTranches,
  pass,
  runAll,
  state,
  submitJob,
  takeAll,
  tell,
  view,
  type Site,
  type World,
} from './pair.ts'

const t = suite('malicious member sites')

const remote = (change: Parameters<typeof jobWith>[0] = {}): SignedJob =>
  jobWith({ place: 'remote', inputs: '', inputs_bytes: 0, ...change })

const auction = 'ab'.repeat(8)

interface Call {
  readonly auction?: string
  readonly tasks?: number
  readonly cores?: number
}

function announce(world: World, home: Site, host: Site, change: Call): void {
  const note = sealAnnouncement(
    {
      fed: home.self.federation,
      auction,
      home: home.name,
      tasks: 1,
      cores: 1,
      memory_mib: 256,
      walltime_seconds: 60,
      inputs_bytes: 0,
      protocol: protocolNumber,
      window_ms: 1_000,
      ...change,
    },
    home.identity.signer.statement,
  )
  tell(world, home, host, { kind: 'announce', note })
}

/** Sends a handcrafted call, and returns the resulting bid. */
function call(world: World, home: Site, host: Site, change: Call = {}): { bid: Bid; note: string } {
  announce(world, home, host, change)
  const key = `${home.name}/${change.auction ?? auction}`
  const open = view(host).get('openBids', key)
  assert.ok(open, 'it bids')
  return { bid: open!.bid, note: open!.note }
}

function contract(
  world: World,
  home: Site,
  host: Site,
  job: SignedJob,
  of: { bid: Bid; note: string },
): Sid {
  return state(world, home, host, {
    kind: 'contract',
    to: host.name,
    ...termsFor({
      job: job.document,
      jobSid: job.sid,
      bid: of.bid,
      bidNote: of.note,
      tasksMax: 100_000,
      leaseSeconds: 60,
      acceptSeconds: 60,
      interimSeconds: 900,
      exposurePermille: 500,
      autoPermille: 0,
      arbiter: '',
    }),
  })
}

function hold(
  world: World,
  home: Site,
  host: Site,
  of: Sid,
  change: { amount?: bigint; tasks?: number } = {},
): Sid {
  const { amount = 62_000n, tasks = 1 } = change
  const doc = trancheCommitment({ salt: '00'.repeat(16), tasks: '0' })
  return state(world, home, host, {
    kind: 'hold',
    to: host.name,
    contract: of,
    amount: microcredits(amount),
    tasks,
    doc,
    valid_until: world.nowMs + 60_000,
    grant: '',
  })
}

t('control case: a job between honest sites is awarded and staged', () => {
  const [world, home, host] = federation(2)
  submitJob(world, home!, remote())
  assert.equal(
    homeTranches(home!).map(({ state: { kind } }) => kind),
    ['live'],
  )
  assert.equal(
    hostTranches(host!).map(({ phase }) => phase),
    ['staging'],
  )
})

t('a host declines a credit reservation that does not cover the cost of its tasks', () => {
  const [world, home, host] = federation(2)
  const job = remote()
  const of = contract(world, home!, host!, job, call(world, home!, host!))
  hold(world, home!, host!, of, { amount: 60_999n })
  assert.equal(hostTranches(host!).length, 0)
  assert.equal(view(host!).get('counters', 'hold_declined_amount'), 1)
  hold(world, home!, host!, of, { amount: 61_000n })
  assert.equal(hostTranches(host!).length, 1)
})

t('a host declines a credit reservation for more tasks than one tranche can have', () => {
  const [world, home, host] = federation(2)
  const large = {
    coresTotal: 4_000,
    coresFree: 4_000,
    memoryMibTotal: 2 ** 30,
    memoryMibFree: 2 ** 30,
  }
  const before = view(host!).get('capacity', 'own')!
  dispatch(world, host!, { kind: 'capacityObserved', capacity: { ...before, ...large } })
  dispatch(world, host!, {
    kind: 'creditRequested',
    request: 'r',
    site: home!.name,
    limit: microcredits(10n ** 12n),
  })
  carry(world)
  const of = contract(world, home!, host!, remote(), call(world, home!, host!, { tasks: 2_000 }))
  hold(world, home!, host!, of, { tasks: 1_001, amount: 10n ** 9n })
  assert.equal(hostTranches(host!).length, 0)
})

t('an open bid is not replaced when another home reuses its auction id', () => {
  const [world, home, host, thief] = federation(3)
  const mine = call(world, home!, host!)
  call(world, thief!, host!, { cores: 2 })
  const of = contract(world, home!, host!, remote(), mine)
  assert.ok(view(host!).get('hostContracts', of.slice(0, 16)), 'the host honors its original bid')
  tell(world, thief!, host!, { kind: 'auction_closed', auction })
  hold(world, home!, host!, of)
  assert.equal(hostTranches(host!).length, 1)
})

t(
  "a home cannot overwrite another home's contract or tranche at a host by using a colliding id",
  () => {
    const [world, home, host, thief] = federation(3)
    const mine = contract(world, home!, host!, remote(), call(world, home!, host!))
    const held = hold(world, home!, host!, mine)
    const kept = view(host!).get('hostContracts', mine.slice(0, 16))!
    const tranche = view(host!).get('hostTranches', held.slice(0, 16))!
    const theirs = call(world, thief!, host!)
    // Simulates a collision that 2^64 attempts would find: the attacker's next statements have the
    // ids of existing records.
    const next = contract(world, clone(thief!), clone(host!), remote(), theirs)
    host!.tables.get('hostContracts')!.set(next.slice(0, 16), { ...kept, sid: next })
    assert.equal(contract(world, thief!, host!, remote(), theirs), next)
    assert.equal(view(host!).get('hostContracts', next.slice(0, 16))?.home, home!.name)

    const other = call(world, thief!, host!, { auction: 'cd'.repeat(8) })
    const of = contract(world, thief!, host!, remote(), other)
    const nextHold = hold(world, clone(thief!), clone(host!), of)
    const id = nextHold.slice(0, 16)
    host!.tables.get('hostTranches')!.set(id, { ...tranche, id })
    assert.equal(hold(world, thief!, host!, of), nextHold)
    assert.equal(view(host!).get('hostTranches', nextHold.slice(0, 16))?.home, home!.name)
  },
)

/** Returns a copy of the site for experiments. */
function clone(site: Site): Site {
  const tables = new Map([...site.tables].map(([name, all]) => [name, new Map(all)]))
  return { ...site, tables, out: [], effects: [] }
}

t('reason codes sent by another site do not become metric names', () => {
  const [world, home, host] = federation(2)
  const toHost = (message: Message, from: Site): boolean =>
    message.kind === 'statements' && from === home
  const held: string[] = []
  dispatch(world, home!, { kind: 'jobSubmitted', request: 'r', job: remote() })
  carry(world, (message, from) => {
    if (!toHost(message, from)) return false
    held.push(...(message as MessageOf<'statements'>).notes)
    return true
  })
  hear(host!, home!, held)
  const [tranche] = homeTranches(home!)
  const hold = tranche!.hold as Sid
  state(world, host!, home!, { kind: 'declined', to: home!.name, hold, reason: 'x'.repeat(200) })
  assert.equal(homeTranches(home!)[0]!.state, { kind: 'settled', how: 'declined' })
  const names = [...view(home!).entries('counters')].map(([name]) => name)
  assert.equal(
    names.filter((name) => name.includes('xx')),
    [],
  )
  assert.equal(view(home!).get('counters', 'declined_other'), 1)
})

/** Logs statements without acting on them. */
function hear(at: Site, from: Site, notes: readonly string[]): void {
  const trial = view(at)
  for (const note of notes) must(receiveStatement(trial, at.name, from.name, note))
  applyWrites(at.tables, trial.writes(), coldTables)
}

t("control case: an honest host's bill is paid", () => {
  const [world, home, host] = federation(2)
  submitJob(world, home!, remote())
  runAll(world, host!)
  takeAll(world, home!)
  const [tranche] = homeTranches(home!)
  assert.equal(tranche?.state, { kind: 'settled', how: 'accepted' })
  assert.equal(
    [...view(home!).entries('jobs')].map(([, job]) => job.spent),
    [2_000n],
  )
})

/** Issues a handcrafted claim for the host, bypassing its state machine. */
function claim(world: World, host: Site, home: Site, used: { core_s: number }): void {
  const of = homeTranches(home)[0]!.hold as Sid
  const record = view(host).get('ledgerHolds', of)!
  const usage = { tasks: 1, gib_s: 0, ...used }
  const amount = chargeFor(view(host), record, usage)
  const meter = sha256Hex('made up')
  state(world, host, home, {
    kind: 'usage',
    to: home.name,
    hold: of,
    amount,
    final: 1,
    ...usage,
    meter,
  })
}

t("a bill that exceeds the usage in the host's task reports is not paid, and is flagged", () => {
  const [world, home, host] = federation(2)
  submitJob(world, home!, remote())
  const liar = clone(host!)
  const notClaims = (message: Message, from: Site): boolean =>
    message.kind === 'statements' && from === host
  runAll(world, host!, 1_000, notClaims)
  claim(world, liar, home!, { core_s: 60 })
  takeAll(world, home!, notClaims)
  const [tranche] = homeTranches(home!)
  assert.equal(tranche?.state.kind, 'live')
  assert.match(tranche!.trouble, /claims 1 task, 60 core-seconds/)
  const [peer] = peerRows(home!.tables, { site: home!.name }, world.nowMs)
  assert.match(
    peer!.trouble!,
    /^it claims [\d.]+ cr, but has reported work worth [\d.]+ cr; gridnode billing ledger open$/,
  )
  assert.equal(
    [...view(home!).entries('jobs')].map(([, job]) => job.state.kind),
    ['ended'],
  )
})

t('a tranche whose lease expired is not paid for usage that was never reported', () => {
  const [world, home, host] = federation(2)
  submitJob(world, home!, remote({ sites: [host!.name] }))
  const liar = clone(host!)
  pass(world, 120_000, (_, from) => from === host)
  assert.equal(homeTranches(home!)[0]!.state.kind, 'lapsed')
  claim(world, liar, home!, { core_s: 60 })
  // Until the job expires, the task can be adopted and no claim is considered.
  pass(world, 1_200_000, (_, from) => from === host)
  assert.equal(homeTranches(home!)[0]!.lost, 1)
  assert.equal(homeTranches(home!)[0]!.state.kind, 'lapsed')
  assert.equal(account(view(home!), host!.name, home!.name).posted, 0n)
})

/** Sends a handcrafted ack from the home, regardless of its state machine. */
function ack(
  world: World,
  home: Site,
  host: Site,
  said: { directive: Ack['directive']; taken?: string; lease_seconds?: number },
): void {
  for (const { id: tranche, revision, home: owner } of hostTranches(host)) {
    if (owner !== home.name) continue
    const acks = [{ tranche, revision: revision + 9, lease_seconds: 60, taken: '', ...said }]
    tell(world, home, host, { kind: 'acks', acks })
  }
}

/** Advances time at the host only, with a message from the home every ten seconds. */
function wait(world: World, host: Site, seconds: number, say: () => void): void {
  for (let passed = 0; passed < seconds; passed += 10) {
    world.nowMs += 10_000
    dispatch(world, host, { kind: 'woken' })
    host.out.length = 0
    say()
  }
}

/** Creates a held tranche of one task, with a contract for `tasks`. */
function take(world: World, home: Site, host: Site, tasks = 1, onHeld = () => {}): void {
  const job = remote()
  const of = contract(world, home, host, job, call(world, home, host, { tasks }))
  const held = hold(world, home, host, of)
  onHeld()
  tell(world, home, host, {
    kind: 'documents',
    job: job.note,
    restarts: 0,
    contract: of.slice(0, 16) as ContractId,
    tranche: held.slice(0, 16) as TrancheId,
    document: { salt: '00'.repeat(16), tasks: '0' },
  })
}

t(
  'a host frees its reserved slots if a home keeps renewing the lease but never sends the job',
  () => {
    const [world, home, host] = federation(2)
    const of = contract(world, home!, host!, remote(), call(world, home!, host!))
    hold(world, home!, host!, of)
    wait(world, host!, 700, () => ack(world, home!, host!, { directive: 'go' }))
    assert.equal(
      hostTranches(host!).filter(({ phase }) => phase !== 'settled'),
      [],
    )
  },
)

t('a host frees the other seven slots if a home contracts for eight but uses only one', () => {
  const [world, home, host, other] = federation(3)
  take(world, home!, host!, 8)
  ack(world, home!, host!, { directive: 'go' })
  const [tranche] = hostTranches(host!)
  dispatch(world, host!, { kind: 'trancheStaged', tranche: tranche!.id })
  wait(world, host!, 200, () => ack(world, home!, host!, { directive: 'go' }))
  assert.equal(
    hostTranches(host!).map(({ phase }) => phase),
    ['submitting'],
  )
  const { bid } = call(world, other!, host!, { tasks: 8 })
  assert.equal(bid.slots, 7)
})

t('results are not kept forever for a home that does not pay', () => {
  const [world, home, host] = federation(2, [{}, { keepResultsSeconds: 3_600 }])
  take(world, home!, host!)
  ack(world, home!, host!, { directive: 'go' })
  runAll(world, host!, 1_000, () => true)
  assert.equal(
    hostTranches(host!).map(({ phase }) => phase),
    ['claimed'],
  )
  wait(world, host!, 3_700, () => ack(world, home!, host!, { directive: 'go' }))
  assert.equal(
    hostTranches(host!).map(({ phase }) => phase),
    ['settled'],
  )
})

t('a home that falsely declares a lease expired is still charged for what ran', () => {
  const [world, home, host] = federation(2)
  take(world, home!, host!)
  ack(world, home!, host!, { directive: 'go' })
  dispatch(world, host!, { kind: 'trancheStaged', tranche: hostTranches(host!)[0]!.id })
  ack(world, home!, host!, { directive: 'lapsed' })
  runAll(world, host!, 1_000, () => true)
  assert.equal(
    hostTranches(host!).map(({ phase }) => phase),
    ['claimed'],
  )
})

t('a stale acknowledgment does not mark fetched results as unfetched', () => {
  const [world, home, host] = federation(2)
  take(world, home!, host!)
  ack(world, home!, host!, { directive: 'go', taken: '0' })
  ack(world, home!, host!, { directive: 'go', taken: '' })
  assert.equal(
    hostTranches(host!).map(({ taken }) => taken),
    [[[0, 0]]],
  )
  ack(world, home!, host!, { directive: 'go', taken: '0-99' })
  assert.equal(
    hostTranches(host!).map(({ taken }) => taken),
    [[[0, 0]]],
  )
})

t("a failed removal of a tranche's files is retried later", () => {
  const [world, home, host] = federation(2)
  take(world, home!, host!)
  ack(world, home!, host!, { directive: 'stop' })
  assert.equal(
    hostTranches(host!).map(({ phase }) => phase),
    ['settled'],
  )
  const removals = (): number => host!.effects.filter(({ kind }) => kind === 'removeTranche').length
  const before = removals()
  wait(world, host!, 600, () => undefined)
  assert.ok(removals() > before, 'the removal is requested again')
  dispatch(world, host!, { kind: 'trancheRemoved', tranche: hostTranches(host!)[0]!.id })
  wait(world, host!, 60, () => undefined)
  assert.equal([...view(host!).entries('hostContracts')].length, 0)
})

t('an acknowledgment that grants an unbounded lease is rejected', () => {
  const acks = [
    {
      tranche: 'ab'.repeat(8) as TrancheId,
      revision: 1,
      directive: 'go' as const,
      lease_seconds: Number.MAX_SAFE_INTEGER,
      taken: '',
    },
  ]
  assert.equal(decodeMessage(encodeMessage({ kind: 'acks', acks })).ok, false)
})

t("a member's invalid addresses cannot prevent other sites from joining", () => {
  const [world, sponsor, liar] = federation(2)
  const { offer } = view(sponsor!).get('offers', liar!.name)!
  const addresses = ['/ip4/192.0.2.9/tcp/1', 'nowhere\u001b[2J']
  const next = { ...offer, sequence: offer.sequence + 1, addresses }
  const notes = [sealOffer(next, liar!.identity.signer.statement)]
  tell(world, liar!, sponsor!, { kind: 'offers', notes })
  assert.equal(view(sponsor!).get('members', liar!.name)?.addresses, ['/ip4/192.0.2.9/tcp/1'])
  const secret = '00'.repeat(16)
  dispatch(world, sponsor!, {
    kind: 'inviteRequested',
    issuer: undefined,
    request: 'i',
    secretHash: secretHashOf(secret),
    expiresEpochMs: world.nowMs + 60_000,
  })
  const guest = identityOf(5)
  const encoded = encodeJoinRequest({
    secret,
    genesis: genesisOf(guest, sponsor!.self.federation, world.nowMs),
    addresses: [],
  })
  const told = dispatch(world, sponsor!, { kind: 'joinRequested', request: 'j', encoded }).flatMap(
    (effect) => (effect.kind === 'answer' ? [effect.answer] : []),
  )
  assert.equal(
    told.map(({ kind }) => kind),
    ['joined'],
  )
  assert.ok(
    readJoinResponse((told[0] as { encoded: string }).encoded).ok,
    'the joining site can parse the response',
  )
})

/** Simulates a host that reports normal progress every ten seconds. */
function allIsWell(world: World, host: Site, home: Site, seconds: number): void {
  let [revision, sent] = [1_000, 0]
  for (; sent < seconds; sent += 10) {
    world.nowMs += 10_000
    for (const {
      id: tranche,
      state: { kind },
    } of homeTranches(home)) {
      if (kind !== 'live') continue
      const reports = [
        { tranche, revision: ++revision, phase: 'running' as const, tasks: [], drops: 1 as const },
      ]
      tell(world, host, home, { kind: 'reports', reports })
    }
    dispatch(world, home, { kind: 'woken' })
    home.out.length = 0
  }
}

t('a cancelled job ends even if its host never finishes', () => {
  const [world, home, host] = federation(2)
  const job = remote()
  submitJob(world, home!, job)
  dispatch(world, home!, { kind: 'cancelRequested', request: 'c', job: job.id })
  allIsWell(world, host!, home!, 1_200)
  assert.equal(view(home!).get('jobs', job.id)?.state.kind, 'ended')
})

t('the home gives up a tranche that its host reports as running far beyond the time limit', () => {
  const [world, home, host] = federation(2)
  submitJob(world, home!, remote({ start_within_seconds: 60, walltime_seconds: 60 }))
  allIsWell(world, host!, home!, 3_600)
  assert.equal(
    homeTranches(home!).map(({ state: { kind } }) => kind),
    ['live'],
  )
  allIsWell(world, host!, home!, 300)
  assert.equal(
    homeTranches(home!).map(({ state: { kind } }) => kind),
    ['lapsed'],
  )
})

t("a host reserves no more slots for a home than the home's credit can pay for", () => {
  const allowed = new Map([[identityOf(0).site, microcredits(200_000n)]])
  const [world, home, host] = federation(2, [
    {},
    { credit: { defaultLimit: microcredits(0n), limits: allowed } },
  ])
  // A task may cost 61,000.
  assert.equal(call(world, home!, host!, { tasks: 2 }).bid.slots, 2)
  assert.equal(call(world, home!, host!, { tasks: 8, auction: 'cd'.repeat(8) }).bid.slots, 1)
  announce(world, home!, host!, { auction: 'ef'.repeat(8) })
  assert.equal(view(host!).get('counters', 'call_refused_credit'), 1)
})

t('statements are not resent endlessly to a peer that never acknowledges them', () => {
  const [world, site, deaf] = federation(2)
  const statements = (): number =>
    site!.out
      .splice(0)
      .reduce(
        (sum, { message }) => sum + (message.kind === 'statements' ? message.notes.length : 0),
        0,
      )
  for (let limit = 1n; limit <= 1_000n; limit++) {
    dispatch(world, site!, {
      kind: 'creditRequested',
      request: 'r',
      site: deaf!.name,
      limit: microcredits(limit),
    })
  }
  statements()
  world.nowMs += 3_000
  dispatch(world, site!, { kind: 'woken' })
  assert.equal(statements(), 512)
  // A peer that acknowledges receives all statements.
  dispatch(world, site!, { kind: 'peerWentDown', site: deaf!.name })
  dispatch(world, site!, { kind: 'peerCameUp', site: deaf!.name })
  dispatch(world, deaf!, { kind: 'peerCameUp', site: site!.name })
  carry(world)
  assert.equal(view(deaf!).get('ledgerCredits', `${site!.name}>${deaf!.name}`)?.limit, 1_000n)
  assert.equal(view(site!).get('timers', `deliver/${deaf!.name}`), undefined)
})

t(
  "[CONTRACT-2] [BID-14] a host refuses a home's jobs once that home's stored job scripts reach a size limit",
  () => {
    const [world, home, host, other] = federation(3)
    const jobs = () => [...view(host!).entries('hostJobs')].map(([, { note }]) => note.length)
    const stored = () => view(host!).get('hostJobCharacters', home!.name)
    const setStored = (value: number) =>
      commit(host!, [{ table: 'hostJobCharacters', key: home!.name, value }])
    take(world, home!, host!)
    host!.tables.delete('hostJobCharacters')
    take(world, home!, host!)
    assert.equal(stored(), jobs()[0]! + jobs()[1]!, 'the total is restored after a restart')
    take(world, home!, host!, 1, () => setStored(2 * limits.hostJobCharactersPerHome))
    assert.equal([jobs().length, view(host!).get('counters', 'documents_too_many')], [2, 1])
    assert.match(
      hostTranches(host!)
        .map(({ detail }) => detail)
        .join(''),
      /too many scripts/,
    )
    setStored(limits.hostJobCharactersPerHome)
    host!.out.length = 0
    assert.match(ask(world, [home!, host!], {}, 0), /^too_many_bids: .* limit of 64 MiB/)
    take(world, other!, host!)
    assert.equal(jobs().length, 3)
  },
)

t(
  "a host's acknowledgment is rejected if its command sequence number would overflow the next one",
  () => {
    const tranche = 'ab'.repeat(8) as TrancheId
    const text = (through: number): string =>
      encodeMessage({ kind: 'controlled', tranche, through, refused: [] })
    assert.refused(decodeMessage(text(Number.MAX_SAFE_INTEGER)), 'malformed')
    const taken = assert.accepted(decodeMessage(text(2 ** 48))).message as MessageOf<'controlled'>
    const next = { n: taken.through + 1, verb: 'hold', signal: '', tasks: '0' } as never
    encodeMessage({ kind: 'control', tranche: taken.tranche, orders: [next] })
  },
)
