// Relations with other members: limits for allocations and their payment, credit limits from the
// config, blocks, and retired members.

import { overdueDebts } from '../../../../node/monitoring/overdue-debts.ts'
import { microcredits } from '../../../../protocol/base/units.ts'
import { slicesOf } from '../../../../protocol/machine/home/users/allocations.ts'
import { owedByAuthority } from '../../../../protocol/machine/host/allocation-limits.ts'
import type { OperatorRequest } from '../../../../protocol/machine/model/operator-requests.ts'
import type { JobDocument } from '../../../../protocol/rules/jobs/job.ts'
import { balanceOf, creditLimit } from '../../../../protocol/rules/ledger/ledger.ts'
import { assert, suite } from '../../../harness.ts'
import { jobWith } from '../../../sim/actors/users.ts'
import {
  carry,
  federation,
  dispatch,
  homeTranches,
  hostTranches,
  meet,
  pass,
  restart,
  runAll,
  submitJob,
  takeAll,
  untilHeardMs,
  view,
  type Site,
  type World,
} from '../pair.ts'

const t = suite('credit limits and blocking of sites')

function operate(world: World, site: Site, asked: OperatorRequest): string {
  const effects = dispatch(world, site, { kind: 'operatorRequested', request: 'o', asked })
  carry(world)
  const answer = effects.find((effect) => effect.kind === 'answer')?.answer
  return answer?.kind === 'refused' ? `refused: ${answer.detail}` : (answer?.kind ?? '')
}

function configure(world: World, site: Site, credit: Partial<Site['self']['credit']>): void {
  site.self = { ...site.self, credit: { ...site.self.credit, ...credit } }
  dispatch(world, site, { kind: 'configured' })
  carry(world)
}

function submitTo(world: World, home: Site, host: Site, more: Partial<JobDocument> = {}): void {
  submitJob(
    world,
    home,
    jobWith({
      place: 'remote',
      inputs: '',
      inputs_bytes: 0,
      sites: [host.name],
      ...more,
    }),
  )
  pass(world, 2_000)
}

function refusals(host: Site): string {
  return [...view(host).entries('answeredCalls')]
    .map(([, { outcome }]) =>
      outcome.kind === 'refused' ? `${outcome.reason}: ${outcome.detail}\n` : '',
    )
    .join('')
}

function funded(): [World, Site, Site, Site] {
  const [world, home, host, authority] = federation(3)
  pass(world, untilHeardMs)
  dispatch(world, home!, {
    kind: 'policyRequested',
    request: 'p',
    policy: { witnesses: [authority!.name], quorum: 1, authorities: [authority!.name] },
  })
  carry(world)
  const grant = {
    grantee: home!.name,
    name: 'sky',
    amount: microcredits(1_000_000_000n),
    starts: world.nowMs,
    until: world.nowMs + 86_400_000,
  }
  dispatch(world, authority!, { kind: 'grantRequested', request: 'g', grant })
  carry(world)
  return [world, home!, host!, authority!]
}

function prove(world: World, home: Site, host: Site): void {
  const hold = homeTranches(home)[0]!.hold as never
  dispatch(world, host, { kind: 'payerReplayed', hold, holds: true, detail: '' })
  carry(world)
}

t(
  "[GRANT-5] a host refuses an allocation-funded job until its config gives the allocation's issuer credit",
  () => {
    const [world, home, host, authority] = funded()
    configure(world, host, { defaultLimit: microcredits(0n) })
    submitTo(world, home, host, { allocation: 'sky' })
    assert.match(refusals(host), new RegExp(`^credit: .* no allocations of ${authority.name}`))
    assert.equal(homeTranches(home), [])
    configure(world, host, { allocations: new Map([['*', microcredits(100_000_000n)]]) })
    pass(world, 10_000)
    assert.equal(homeTranches(home).length, 1)
  },
)

t(
  "[GRANT-5] a host declines a credit hold that exceeds its credit limit for the allocation's issuer",
  () => {
    const [world, home, host, authority] = funded()
    submitTo(world, home, host, { allocation: 'sky' })
    configure(world, host, { allocations: new Map([[authority.name, microcredits(1n)]]) })
    const { hold } = homeTranches(home)[0]!
    prove(world, home, host)
    assert.equal(view(home).get('ledgerHolds', hold)?.state, 'declined')
  },
)

t(
  "[GRANT-6] an allocation's issuer owes the host for the work, separately from the sites' own balance",
  () => {
    const [world, home, host, authority] = funded()
    submitTo(world, home, host, { allocation: 'sky' })
    prove(world, home, host)
    runAll(world, host)
    takeAll(world, home)
    const owed = (): bigint =>
      owedByAuthority({ view: view(host), self: host.self }, authority.name)
    const pay = (amount: bigint, reference: string): string =>
      operate(world, host, {
        verb: 'settle_allocations',
        site: authority.name,
        amount: microcredits(amount),
        reference,
      })
    const before = owed()
    assert.ok(before > 100n)
    const overdue = (days: number): bigint[] =>
      overdueDebts(host.tables, host.self, world.nowMs + days * 86_400_000).map(
        (debt) => debt.microcredits,
      )
    assert.equal([overdue(1), overdue(90)], [[], [before]])
    assert.match(pay(before + 1n, 'too much'), /^refused/)
    assert.equal([pay(100n, 'bank 1'), pay(100n, 'bank 1')], ['issued', 'issued'])
    assert.equal(owed(), before - 100n)
    for (const site of [host, authority]) {
      assert.equal(balanceOf(view(site), host.name, authority.name), 0n)
    }
  },
)

t('a config reload updates every credit limit except those granted manually', () => {
  const [world, host, plain, listed, byHand] = federation(4)
  const limits = (): bigint[] =>
    [plain!, listed!, byHand!].map(({ name }) => creditLimit(view(host!), host!.name, name))
  const limit = host!.self.credit.defaultLimit
  dispatch(world, host!, { kind: 'creditRequested', request: 'r', site: byHand!.name, limit })
  const lines = new Map([[listed!.name, microcredits(5n)]])
  configure(world, host!, { defaultLimit: microcredits(7n), limits: lines })
  assert.equal(limits(), [7n, 5n, limit])
  configure(world, host!, { defaultLimit: microcredits(0n), limits: new Map() })
  assert.equal(limits(), [0n, 0n, limit])
  operate(world, host!, { verb: 'credit_default', site: byHand!.name })
  assert.equal(limits(), [0n, 0n, 0n])
})

t('a gridnode upgrade preserves a credit limit that differs from the config', () => {
  const [world, host, plain, other] = federation(3)
  const limit = microcredits(3n)
  dispatch(world, host!, { kind: 'creditRequested', request: 'r', site: other!.name, limit })
  carry(world)
  host!.tables.delete('creditSources')
  restart(world, host!)
  configure(world, host!, { defaultLimit: microcredits(9n) })
  for (const site of [plain!, other!]) meet(world, host!, site)
  assert.equal(
    [plain!, other!].map(({ name }) => creditLimit(view(host!), host!.name, name)),
    [9n, 3n],
  )
})

t('[BLOCK-1] a blocked site gets no bid until it is unblocked', () => {
  const [world, home, host] = federation(2)
  operate(world, host!, { verb: 'block', site: home!.name, reason: 'unpaid' })
  submitTo(world, home!, host!)
  assert.match(refusals(host!), /^credit: .* has blocked .*: unpaid/)
  operate(world, host!, { verb: 'unblock', site: home!.name })
  pass(world, 10_000)
  assert.equal(hostTranches(host!).length, 1)
})

t(
  "[BLOCK-1] a host refuses a blocked remote user's job before staging, and accepts other users' jobs",
  () => {
    const [world, home, host] = federation(2)
    const staged = (): number => host!.effects.filter(({ kind }) => kind === 'stageTranche').length
    operate(world, host!, { verb: 'block', site: home!.name, user: 'eve', reason: 'mining' })
    submitTo(world, home!, host!, { user: 'eve' })
    assert.equal(staged(), 0)
    assert.match(
      [...view(home!).entries('jobs')][0]![1].refusedBy?.[0]?.words ?? '',
      /eve@.*mining/,
    )
    submitTo(world, home!, host!, { user: 'ada' })
    assert.equal(staged(), 1)
  },
)

t('[CLOSE-2] a retired site gets no credit and no work when it reconnects', () => {
  const [world, site, gone] = federation(2)
  const retire = { verb: 'retire', site: gone!.name, forgive: false } as const
  assert.equal(operate(world, site!, retire), 'issued')
  restart(world, gone!)
  meet(world, site!, gone!)
  configure(world, site!, { limits: new Map([[gone!.name, microcredits(9n)]]) })
  assert.equal(creditLimit(view(site!), site!.name, gone!.name), 0n)
  submitTo(world, site!, gone!)
  assert.equal(homeTranches(site!), [])
  operate(world, site!, { verb: 'reinstate', site: gone!.name })
  meet(world, site!, gone!)
  assert.equal(creditLimit(view(site!), site!.name, gone!.name), 9n)
})

t(
  "[SLICE-6] an allocation's issuer reclaims credit reserved at a lost host by closing that host's account",
  () => {
    const [world, home, host, authority] = funded()
    const given = (): bigint[] =>
      slicesOf(view(authority), { authority: authority.name, project: 'sky' }).map(
        ({ amount }) => amount,
      )
    const { sid } = [...view(authority).entries('ledgerGrants')][0]![1]
    const amount = microcredits(41n)
    const stranded = [{ host: host.name, amount }]
    const usage = { allocations: [{ sid, held: amount, spent: amount, stranded }], months: [] }
    dispatch(world, authority, { kind: 'usageReported', home: host.name, usage })
    assert.equal(
      view(authority).get('allocationUsage', sid),
      undefined,
      'only the grantee can report usage of the allocation',
    )
    dispatch(world, authority, { kind: 'usageReported', home: home.name, usage })
    assert.equal(given(), [1_000_000_000n])
    pass(world, 1_000)
    restart(world, host)
    operate(world, authority, { verb: 'close', site: host.name, forgive: false })
    assert.equal(given(), [1_000_000_000n - 41n])
  },
)
