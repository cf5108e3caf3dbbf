// How a host assigns, shares and reassigns its pool accounts.

import { checkPool } from '../../../../node/monitoring/account-findings.ts'
import type { HealthFacts } from '../../../../node/monitoring/health-facts.ts'
import type { AccountRules } from '../../../../protocol/rules/jobs/users/account-map.ts'
import { assert, suite } from '../../../harness.ts'
import { jobWith } from '../../../sim/actors/users.ts'
import { poolOf } from '../../../sim/site/terms.ts'
import {
  capacity,
  carry,
  federation,
  dispatch,
  hostTranches,
  pass,
  restart,
  runAll,
  submitJob,
  takeAll,
  view,
  type Site,
  type World,
} from '../pair.ts'
import { bidFor, openResponseTo } from './calls.ts'

const t = suite('pool of Unix accounts for jobs')
const dayMs = 86_400_000

function withPool(size: number, more: Partial<AccountRules> = {}): [World, Site, Site] {
  const accounts = { ...poolOf(size).accounts!, ...more }
  const rentals = { cores: 8, soonestSeconds: 1, aheadSeconds: 1_209_600, bookedCoreHoursMax: 0 }
  const [world, home, host] = federation(2, [{}, { accounts, rentals }])
  pass(world, 30_000)
  return [world, home!, host!]
}

let nonce = 0

/** Submits a job, and returns its account once its tranche is being staged. */
function start(world: World, home: Site, host: Site, user: string): string | undefined {
  const place = home === host ? 'home' : 'remote'
  const plain = { place, inputs: '', inputs_bytes: 0, budget: 10n ** 12n } as const
  dispatch(world, host, { kind: 'capacityObserved', capacity: capacity() })
  const unique = String(++nonce).padStart(32, '0')
  submitJob(world, home, jobWith({ ...plain, user, nonce: unique } as never))
  pass(world, 2_000)
  const [tranche] = hostTranches(host)
  return tranche && view(host).get('hostContracts', tranche.contract)?.account?.name
}

function run(world: World, home: Site, host: Site, user: string): string | undefined {
  const account = start(world, home, host, user)
  if (account === undefined) return undefined
  const { assignedEpochMs } = view(host).get('poolAccounts', account)!
  dispatch(world, host, { kind: 'accountCleaned', account, assignedEpochMs })
  runAll(world, host)
  takeAll(world, home)
  pass(world, 5_000)
  for (const { id } of hostTranches(host)) {
    dispatch(world, host, { kind: 'trancheRemoved', tranche: id })
  }
  carry(world)
  pass(world, 35_000)
  assert.equal([...view(host).entries('hostContracts')], [])
  return account
}

/** Returns 'bid' and leaves the bid open, or returns the reason for the refusal. */
function call(world: World, sites: [Site, Site], user: string, daysAhead?: number): string {
  const when = daysAhead === undefined ? {} : { start_ms: world.nowMs + daysAhead * dayMs }
  const response = openResponseTo(world, sites, { owner: { user, project: '' }, ...when })!
  return response.kind === 'bid' ? 'bid' : response.detail
}

t(
  '[ACCOUNT-3] a returning user reuses the same account, and a new user is given the least recently used one',
  () => {
    const [world, home, host] = withPool(3, { reserved: 0 })
    const users = ['ada', 'bob', 'ada', 'cy', 'dan', 'ada', 'bob']
    const accounts = users.map((user) => run(world, home, host, user))
    assert.equal(accounts, ['g1', 'g2', 'g1', 'g3', 'g2', 'g1', 'g3'])
  },
)

t('[ACCOUNT-3] a bid that is not awarded does not reassign an account', () => {
  const [world, home, host] = withPool(1)
  run(world, home, host, 'ada')
  const before = view(host).get('poolAccounts', 'g1')
  assert.equal(bidFor(world, [home, host], { owner: { user: 'bob', project: '' } }, 0).kind, 'bid')
  assert.equal(view(host).get('poolAccounts', 'g1'), before)
})

t('[ACCOUNT-3] an account is not reassigned before reassign_after', () => {
  const [world, home, host] = withPool(1, { reassignAfterSeconds: 120 })
  run(world, home, host, 'ada')
  assert.equal(call(world, [home, host], 'bob'), 'all pool accounts were in use within the last 2m')
  pass(world, 120_000)
  assert.equal(run(world, home, host, 'bob'), 'g1')
})

t(
  '[ACCOUNT-4] remote users cannot take the accounts reserved for local users, even idle ones',
  () => {
    const [world, home, host] = withPool(4)
    assert.equal(run(world, host, host, 'local'), 'g1')
    const guests = ['a', 'b', 'c', 'd'].map((user) => run(world, home, host, user))
    assert.equal(guests, ['g2', 'g3', 'g4', 'g2'])
    assert.equal(
      ['a', 'b', 'c', 'd', 'a'].map((user) => call(world, [home, host], user)),
      ['bid', 'bid', 'bid', 'all pool accounts for guests and bookings are in use (3)', 'bid'],
    )
    assert.equal(start(world, host, host, 'other'), 'g1')
  },
)

t('[ACCOUNT-4] rentals booked for later days occupy at most half of the pool', () => {
  const [world, home, host] = withPool(4)
  const full = 'all pool accounts for bookings are in use (2)'
  assert.equal(
    ['a', 'b', 'c', 'a'].map((user, at) => call(world, [home, host], user, 2 + at)),
    ['bid', 'bid', full, 'bid'],
  )
  const facts = { tables: host.tables, self: host.self, now: world.nowMs }
  assert.match(checkPool(facts as unknown as HealthFacts)!.text, 'bookings occupy 2 of 4')
  assert.equal(call(world, [home, host], 'c'), 'bid')
  assert.equal(call(world, [home, host], 'c', 7), full)
  assert.equal(start(world, host, host, 'local'), 'g4')
})

t(
  '[ACCOUNT-5] a reassigned account is not marked clean by a report from a previous assignment',
  () => {
    const [world, home, host] = withPool(1)
    run(world, home, host, 'ada')
    const first = view(host).get('poolAccounts', 'g1')!
    start(world, home, host, 'bob')
    const { assignedEpochMs } = first
    dispatch(world, host, { kind: 'accountCleaned', account: 'g1', assignedEpochMs })
    restart(world, host)
    const second = view(host).get('poolAccounts', 'g1')!
    assert.equal(
      [second.holder.user, second.previous, second.isClean],
      ['bob', first.holder, false],
    )
  },
)

t('[ACCOUNT-5] an account in use without an assignment keeps its user and needs no cleanup', () => {
  const [world, home, host] = withPool(2)
  start(world, home, host, 'ada')
  host.tables.delete('poolAccounts')
  restart(world, host)
  const { holder, isClean, assignedEpochMs } = view(host).get('poolAccounts', 'g1')!
  assert.equal([holder, isClean, assignedEpochMs], [{ home: home.name, user: 'ada' }, true, 0])
})
