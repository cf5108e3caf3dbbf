// Tests reconciliation between two idle state machines: which site issues which statement, when,
// and which records are purged.

import type { Message } from '../../../../protocol/machine/model/messages.ts'
import { balanceOf } from '../../../../protocol/rules/ledger/ledger.ts'
import { account } from '../../../../protocol/rules/ledger/tables.ts'
import { assert, suite } from '../../../harness.ts'
import { jobWith } from '../../../sim/actors/users.ts'
import {
  capacity,
  carry,
  federation,
  dispatch,
  homeTranches,
  pass,
  runAll,
  submitJob,
  takeAll,
  view,
  type Site,
  type World,
} from '../pair.ts'

const t = suite('ledger reconciliation between sites')

function counted(site: Site, name: string): number {
  return view(site).get('counters', name) ?? 0
}

function holds(site: Site): number {
  return [...view(site).entries('ledgerHolds')].length
}

function oneJob(world: World, home: Site, host: Site): void {
  submitJob(world, home, jobWith({ place: 'remote', inputs: '', inputs_bytes: 0 }))
  runAll(world, host)
  takeAll(world, home)
}

t('[RECONCILE-1] two idle sites reconcile once, and purge their closed credit reservations', () => {
  const [world, home, host] = federation(2)
  oneJob(world, home!, host!)
  assert.equal([holds(home!), holds(host!)], [1, 1])
  const owed = balanceOf(view(host!), host!.name, home!.name)
  pass(world, 120_000)
  assert.equal([counted(home!, 'reconcile_offered'), counted(host!, 'reconcile_offered')], [1, 0])
  assert.equal([counted(home!, 'reconciled'), counted(host!, 'reconciled')], [1, 1])
  assert.equal([holds(home!), holds(host!)], [0, 0])
  assert.equal(balanceOf(view(host!), host!.name, home!.name), owed)
  assert.equal(account(view(home!), host!.name, home!.name).posted, owed)
  const [mine, theirs] = [home!, host!].map((site) =>
    [...view(site).entries('ledgerReconciled')].map(([, { sid, state }]) => [sid, state]),
  )
  assert.equal(mine, theirs)
  // The tranche is kept as long as its job, and does not need its hold for that.
  assert.equal(homeTranches(home!)[0]!.state, { kind: 'settled', how: 'accepted' })
  pass(world, 2 * 3_600_000)
  assert.equal(counted(home!, 'reconcile_offered'), 1)
})

t('[RECONCILE-1] two sites reconcile at most once per hour, despite new statements', () => {
  const [world, home, host] = federation(2)
  pass(world, 60_000)
  assert.equal(counted(home!, 'reconciled'), 1)
  dispatch(world, host!, {
    kind: 'creditRequested',
    request: 'r',
    site: home!.name,
    limit: 7n as never,
  })
  carry(world)
  pass(world, 1_800_000)
  assert.equal(counted(home!, 'reconcile_offered'), 1)
  pass(world, 2_000_000)
  assert.equal([counted(home!, 'reconcile_offered'), counted(host!, 'reconciled')], [2, 2])
})

t('[RECONCILE-3] a proposal to reconcile is repeated at increasing intervals until agreed', () => {
  const [world, home, host] = federation(2)
  const deaf = (message: Message, from: Site): boolean =>
    from === host && message.kind === 'statements' && message.notes.length > 0
  pass(world, 3_600_000, deaf)
  // The host agreed immediately, but the agreement was lost. No new offer is issued until it
  // arrives.
  assert.equal([counted(home!, 'reconciled'), counted(host!, 'reconciled')], [0, 1])
  const offers = counted(home!, 'reconcile_offered')
  assert.ok(offers >= 2 && offers <= 9, `${offers} offers in an hour`)
  pass(world, 2 * 3_600_000)
  assert.ok(counted(home!, 'reconciled') >= 1)
})

t(
  "[RECONCILE-2] a site does not agree to reconcile if the peer's balances differ from its own",
  () => {
    const [world, home, host] = federation(2)
    oneJob(world, home!, host!)
    const key = `${host!.name}>${home!.name}`
    const books = host!.tables.get('ledgerAccounts')!.get(key) as { posted: bigint }
    host!.tables.get('ledgerAccounts')!.set(key, { ...books, posted: books.posted + 1n })
    pass(world, 600_000)
    assert.equal([counted(home!, 'reconciled'), counted(host!, 'reconciled')], [0, 0])
    assert.ok(counted(host!, 'reconcile_differs') >= 1)
    assert.equal([holds(home!), holds(host!)], [1, 1])
  },
)

t('[RECONCILE-4] a host releases a credit reservation whose tranche no longer exists', () => {
  const [world, home, host] = federation(2)
  dispatch(world, host!, { kind: 'capacityObserved', capacity: capacity() })
  submitJob(world, home!, jobWith({ place: 'remote', inputs: '', inputs_bytes: 0 }))
  const left = homeTranches(home!)[0]!.hold
  // An internal fault of the state machine might leave this state.
  host!.tables.get('hostTranches')!.clear()
  pass(world, 120_000)
  assert.equal(counted(host!, 'holds_left_answered'), 1)
  const first = homeTranches(home!).find(({ hold }) => hold === left)
  assert.equal(first!.state, { kind: 'settled', how: 'void' })
})
