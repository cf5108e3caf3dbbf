// Tests the operator commands that resolve unsettled claims and manage relations between two sites.

import { previewStatements } from '../../../../node/api/ledger/ledger-draft.ts'
import { openRows } from '../../../../node/views/site/open-items.ts'
import { sha256Hex } from '../../../../protocol/base/crypto.ts'
import type { Sid } from '../../../../protocol/base/ids.ts'
import { microcredits } from '../../../../protocol/base/units.ts'
import type { MachineResponse } from '../../../../protocol/machine/model/effects.ts'
import type { Message } from '../../../../protocol/machine/model/messages.ts'
import type { OperatorRequest } from '../../../../protocol/machine/model/operator-requests.ts'
import type { Self } from '../../../../protocol/machine/model/tables.ts'
import { chargeFor } from '../../../../protocol/rules/ledger/holds.ts'
import { balanceOf } from '../../../../protocol/rules/ledger/ledger.ts'
import { account, type HoldRecord } from '../../../../protocol/rules/ledger/tables.ts'
import { assert, suite } from '../../../harness.ts'
import { jobWith } from '../../../sim/actors/users.ts'
import {
  carry,
  federation,
  dispatch,
  homeTranches,
  hostTranches,
  pass,
  runAll,
  selfOf,
  state,
  submitJob,
  takeAll,
  view,
  type Site,
  type World,
} from '../pair.ts'

const t = suite('operator commands for disputes and debts')

type Terms = Partial<Self['market']>

/** Creates three sites, of which the third is the arbiter. */
function three(change: Terms = {}): [World, Site, Site, Site] {
  const { market } = selfOf({} as never, '' as never)
  const terms = { market: { ...market, ...change } }
  const [world, home, host, third] = federation(3, [terms, terms, terms])
  return [world, home!, host!, third!]
}

function word(world: World, site: Site, said: OperatorRequest): MachineResponse {
  const effects = dispatch(world, site, { kind: 'operatorRequested', request: 'r', asked: said })
  carry(world)
  const answer = effects.find((effect) => effect.kind === 'answer')
  assert.ok(answer, 'the request gets a response')
  return answer!.answer
}

/** Asserts that the request issues this number of statements, and returns the response's detail. */
function does(world: World, site: Site, said: OperatorRequest, statements: number): string {
  const answer = word(world, site, said)
  assert.equal(answer.kind, 'issued', JSON.stringify(answer))
  if (answer.kind !== 'issued') throw new Error('refused')
  assert.equal(answer.sids.length, statements, answer.detail)
  return answer.detail
}

function refuses(world: World, site: Site, said: OperatorRequest, why: RegExp): void {
  const before = view(site).get('ledgerHead', 'head')!.frontier.size
  const answer = word(world, site, said)
  assert.equal(answer.kind, 'refused')
  assert.match(answer.kind === 'refused' ? answer.detail : '', why)
  assert.equal(
    view(site).get('ledgerHead', 'head')!.frontier.size,
    before,
    'no statement was issued',
  )
}

const credits = (amount: number) => microcredits(BigInt(amount))

/** A claim for 60 s of which only 1 s was reported: 61,000 and 2,000 microcredits. */
function overclaimed(change: Terms = {}): [World, Site, Site, Site, Sid] {
  const [world, home, host, third] = three(change)
  submitJob(
    world,
    home,
    jobWith({
      place: 'remote',
      inputs: '',
      inputs_bytes: 0,
      sites: [host.name],
    }),
  )
  const statements = (message: Message, from: Site): boolean =>
    message.kind === 'statements' && from === host
  const tables = new Map([...host.tables].map(([name, all]) => [name, new Map(all)]))
  const liar: Site = { ...host, tables, out: [], effects: [] }
  runAll(world, host, 1_000, statements)
  const sid = homeTranches(home)[0]!.hold as Sid
  const hold = view(liar).get('ledgerHolds', sid)!
  const usage = { tasks: 1, core_s: 60, gib_s: 0 }
  const amount = chargeFor(view(liar), hold, usage)
  state(world, liar, home, {
    kind: 'usage',
    to: home.name,
    hold: sid,
    amount,
    final: 1,
    ...usage,
    meter: sha256Hex('-'),
  })
  // From here on the host's ledger contains the false claim.
  const { id } = hostTranches(host)[0]!
  const tranche = host.tables.get('hostTranches')!.get(id)
  for (const [name, all] of liar.tables)
    if (name.startsWith('ledger') || name === 'outbox') {
      host.tables.set(name, all)
    }
  host.tables.get('hostTranches')!.set(id, tranche)
  takeAll(world, home, statements)
  host.out.length = 0
  pass(world, 5_000)
  assert.equal(hold.amount, credits(61_000))
  return [world, home, host, third, sid]
}

function holdAt(site: Site, sid: Sid): HoldRecord {
  return view(site).get('ledgerHolds', sid)!
}

function agreeOn(sites: readonly Site[], sid: Sid, wanted: { state: string; accepted: number }) {
  for (const site of sites) {
    const { state: is, accepted } = holdAt(site, sid)
    assert.equal([is, accepted], [wanted.state, credits(wanted.accepted)], site.name)
  }
}

t(
  'an overcharge is listed with a suggested command, and disputing it pays only the uncontested part',
  () => {
    const [world, home, host, , sid] = overclaimed()
    const [row] = openRows(home.tables, home.name, world.nowMs)
    const told = [row!.kind, row!.role, row!.claimed, row!.pastDue]
    assert.equal(told, ['claim', 'home', '61000', false])
    assert.match(
      row!.detail,
      /claims 1 task, 60 core-seconds.*reported only 1 task, 1 core-second,/,
    )
    assert.equal(row!.todo[0], `accept ${sid.slice(0, 16)}`)
    const said: OperatorRequest = {
      verb: 'dispute',
      hold: sid.slice(0, 8),
      contested: credits(59_000),
      reason: '59 s too many',
      doc: '',
    }
    refuses(world, host, said, /only site-a.example, the home of/)
    refuses(world, home, { ...said, contested: credits(61_001) }, /at most 0.061 cr/)
    assert.match(does(world, home, said, 1), /contested 0.059 cr, accepted 0.002 cr/)
    assert.equal(does(world, home, said, 0), 'already contested 0.059 cr, accepted 0.002 cr')
    agreeOn([home, host], sid, { state: 'held', accepted: 2_000 })
    const [there] = openRows(host.tables, host.name, world.nowMs + 2 * 86_400_000)
    assert.equal([there!.kind, there!.detail], ['dispute', 'disputed: 59 s too many'])
    assert.equal(there!.pastDue, true)

    does(world, host, { verb: 'offer', hold: sid, amount: credits(10_000) }, 1)
    refuses(world, host, { verb: 'agree', hold: sid }, /site-a.example has made no proposal/)
    refuses(
      world,
      home,
      { verb: 'agree', hold: sid, amount: credits(9_000) },
      /has proposed 0.01 cr/,
    )
    does(world, home, { verb: 'agree', hold: sid }, 1)
    does(world, home, { verb: 'agree', hold: sid }, 0)
    agreeOn([home, host], sid, { state: 'done', accepted: 10_000 })
    assert.equal(homeTranches(home)[0]!.state, { kind: 'settled', how: 'accepted' })
    assert.equal([...view(home).entries('jobs')][0]![1].spent, 10_000n)
    assert.equal(openRows(home.tables, home.name, world.nowMs), [])
  },
)

t('a preview shows the ledger statements of a command without issuing them', () => {
  const [world, home, , , sid] = overclaimed()
  const draft = (asked: OperatorRequest) =>
    previewStatements(home, { kind: 'operatorRequested', asked }, world.nowMs)
  const [row] = openRows(home.tables, home.name, world.nowMs)
  assert.equal([row!.asks, row!.reported], ['61000', '2000'])
  const size = (): number => view(home).get('ledgerHead', 'head')!.frontier.size
  const before = size()
  const asked = { verb: 'accept', hold: sid, amount: credits(5_000) } as const
  const drafted = draft(asked)
  assert.ok(drafted.ok)
  assert.equal(drafted.value.detail, 'accepted 0.005 cr')
  assert.equal(size(), before, 'no statement is issued')
  does(world, home, asked, 1)
  const [said] = drafted.value.statements
  assert.equal(
    [said!.index, said!.kind, said!.body['hold'], said!.body['amount']],
    [before, 'accept', sid, '5000'],
  )
  const number = view(home).get('ledgerDirections', `${said!.from}>${said!.to}`)!.n
  assert.equal(said!.number, number, 'the statement has the previewed number')
  const refused = draft({ ...asked, amount: credits(70_000) })
  assert.match(refused.ok ? '' : refused.refusal.detail, /more than the 0.061 cr claimed/)
})

t('an operator can accept part or all of a charge that exceeds the reported usage', () => {
  const [world, home, host, , sid] = overclaimed()
  refuses(world, host, { verb: 'accept', hold: sid }, /only site-a.example can accept/)
  refuses(world, home, { verb: 'accept', hold: 'ffffffff' }, /hold ffffffff not found/)
  const accept = (amount: number): OperatorRequest => ({
    verb: 'accept',
    hold: sid,
    amount: credits(amount),
  })
  refuses(world, home, accept(70_000), /more than the 0.061 cr claimed/)
  does(world, home, accept(5_000), 1)
  agreeOn([home, host], sid, { state: 'held', accepted: 5_000 })
  refuses(world, home, accept(4_000), /0.005 cr is already accepted/)
  does(world, home, { verb: 'accept', hold: sid }, 1)
  does(world, home, { verb: 'accept', hold: sid }, 0)
  agreeOn([home, host], sid, { state: 'done', accepted: 61_000 })
})

t('after the host waives the excess of an overcharge, the home pays the rest automatically', () => {
  const [world, home, host, , sid] = overclaimed()
  const gift: OperatorRequest = { verb: 'forgive_claim', hold: sid, amount: credits(1) }
  refuses(world, home, gift, /only site-b.example/)
  refuses(world, host, { verb: 'forgive_claim', hold: sid, amount: credits(61_001) }, /at most/)
  does(world, host, { verb: 'forgive_claim', hold: sid, amount: credits(59_000) }, 1)
  agreeOn([home, host], sid, { state: 'done', accepted: 2_000 })
  does(world, host, { verb: 'forgive_claim', hold: sid, amount: credits(59_000) }, 0)
})

t('an arbiter cannot change its ruling on a charge, and either site can submit the ruling', () => {
  const [world, home, host, third, sid] = overclaimed({ arbiter: 'site-c.example' as never })
  const ruled = word(world, third, { verb: 'rule', hold: sid, amount: credits(7_000) })
  assert.equal(ruled.kind, 'issued')
  const note = ruled.kind === 'issued' ? ruled.note : ''
  assert.equal(word(world, third, { verb: 'rule', hold: sid, amount: credits(7_000) }), ruled)
  refuses(
    world,
    third,
    { verb: 'rule', hold: sid, amount: credits(8_000) },
    /has already ruled 0.007 cr/,
  )
  refuses(world, host, { verb: 'ruling', hold: sid, note: 'x' }, /invalid ruling/)
  const wrong = word(world, home, { verb: 'rule', hold: sid, amount: credits(0) })
  const forged = wrong.kind === 'issued' ? wrong.note : ''
  refuses(world, host, { verb: 'ruling', hold: sid, note: forged }, /signature/)
  does(world, host, { verb: 'ruling', hold: sid, note }, 1)
  does(world, home, { verb: 'ruling', hold: sid, note }, 0)
  agreeOn([home, host], sid, { state: 'done', accepted: 7_000 })
})

t(
  '[CLAUSE-2] [CLAUSE-3] a host can collect the agreed share of a charge that the home ignores past the deadline',
  () => {
    const [world, home, host, , sid] = overclaimed({ autoPermille: 500, acceptSeconds: 3_600 })
    refuses(world, home, { verb: 'clause', hold: sid }, /only site-b.example, the host of/)
    refuses(world, host, { verb: 'clause', hold: sid }, /has 35\d\d s to respond/)
    pass(world, 3_600_000)
    const [row] = openRows(host.tables, host.name, world.nowMs)
    assert.equal([row!.pastDue, row!.todo[0]], [true, `resolve ${sid.slice(0, 16)} --clause`])
    does(world, host, { verb: 'clause', hold: sid }, 1)
    agreeOn([home, host], sid, { state: 'held', accepted: 30_500 })
    refuses(world, host, { verb: 'clause', hold: sid }, /0.0305 cr is already accepted/)
  },
)

t(
  "[CLAUSE-2] a host's early demand for an ignored charge is paid only at the deadline, and not if disputed",
  () => {
    for (const disputed of [false, true]) {
      const [world, home, host, , sid] = overclaimed({ autoPermille: 500, acceptSeconds: 3_600 })
      if (disputed) {
        does(
          world,
          home,
          {
            verb: 'dispute',
            hold: sid,
            contested: credits(61_000),
            reason: 'nothing ran',
            doc: '',
          },
          1,
        )
      }
      // The host's state machine would not issue this statement yet.
      const claim = holdAt(host, sid).claims[0]!.sid
      state(world, host, home, {
        kind: 'resolve',
        side: 'clause',
        to: home.name,
        hold: sid,
        usage: claim,
        amount: credits(30_500),
        proof: '',
      })
      pass(world, 1_800_000)
      assert.equal(holdAt(home, sid).accepted, 0n)
      pass(world, 1_900_000)
      assert.equal(holdAt(home, sid).accepted, credits(disputed ? 0 : 30_500))
    }
  },
)

t(
  'recording an external payment needs both sites and an unused reference; forgiving a debt needs one site',
  () => {
    const [world, home, host] = three()
    submitJob(
      world,
      home,
      jobWith({
        place: 'remote',
        inputs: '',
        inputs_bytes: 0,
        sites: [host.name],
      }),
    )
    runAll(world, host, 5_000)
    takeAll(world, home)
    const owed = (): bigint => balanceOf(view(host), host.name, home.name)
    assert.equal(owed(), 6_000n)
    const pay: OperatorRequest = {
      verb: 'settle',
      site: host.name,
      amount: credits(4_000),
      payer: 'us',
      reference: 'bank 17',
    }
    does(world, home, pay, 1)
    does(world, home, pay, 0)
    refuses(
      world,
      home,
      { ...pay, amount: credits(5_000) },
      /'bank 17' is already used for 0.004 cr/,
    )
    assert.equal(owed(), 6_000n)
    const [row] = openRows(host.tables, host.name, world.nowMs)
    assert.equal([row!.kind, row!.detail], ['payment', 'site-a.example paid: bank 17'])
    const said = { verb: 'settle_agree', settle: row!.sid.slice(0, 8) } as const
    refuses(world, home, said, /no payment .* is awaiting/)
    does(world, host, said, 1)
    does(world, host, said, 0)
    assert.equal([owed(), balanceOf(view(home), home.name, host.name)], [2_000n, -2_000n])
    const gift: OperatorRequest = {
      verb: 'forgive_balance',
      site: home.name,
      amount: credits(2_000),
      reference: 'a gift',
    }
    refuses(world, home, { ...gift, site: host.name }, /site-b.example owes 0.00 cr/)
    refuses(world, host, { ...gift, amount: credits(2_001) }, /owes 0.002 cr/)
    does(world, host, gift, 1)
    does(world, host, gift, 0)
    assert.equal([owed(), balanceOf(view(home), home.name, host.name)], [0n, 0n])
  },
)

t(
  '[CLOSE-1] closing the account with a disconnected site zeroes its credit limit and lists unpaid charges',
  () => {
    for (const forgive of [false, true]) {
      const [world, home, host, , sid] = overclaimed()
      refuses(
        world,
        host,
        { verb: 'close', site: home.name, forgive },
        /is connected; close is only for/,
      )
      refuses(world, host, { verb: 'close', site: host.name, forgive }, /not another member/)
      dispatch(world, host, { kind: 'peerWentDown', site: home.name })
      dispatch(world, home, { kind: 'peerWentDown', site: host.name })
      const answer = word(world, host, { verb: 'close', site: home.name, forgive })
      if (answer.kind !== 'issued') throw new Error(JSON.stringify(answer))
      assert.equal(view(host).get('ledgerCredits', `${host.name}>${home.name}`)!.limit, 0n)
      assert.equal(holdAt(host, sid).state, forgive ? 'done' : 'held')
      assert.equal(answer.left.length, forgive ? 0 : 1)
      if (!forgive)
        assert.match(answer.left[0]!, /0.061 cr claimed but not accepted: use --forgive/)
      const again = word(world, host, { verb: 'close', site: home.name, forgive })
      assert.equal(
        again.kind === 'issued' && again.sids.length,
        0,
        'repeating the command issues no statement',
      )

      const mine = word(world, home, { verb: 'close', site: host.name, forgive })
      if (mine.kind !== 'issued') throw new Error(JSON.stringify(mine))
      assert.match(mine.left[0]!, /only site-b.example can release it/)
      const job = [...view(home).entries('jobs')][0]![1]
      assert.equal([job.reserved, job.spent], [0n, 0n])
      assert.equal(homeTranches(home)[0]!.state, { kind: 'settled', how: 'closed' })
    }
  },
)

t('[CLOSE-1] closing the account with a site stops its tasks and waives the unbilled usage', () => {
  const [world, home, host] = three()
  submitJob(
    world,
    home,
    jobWith({
      place: 'remote',
      inputs: '',
      inputs_bytes: 0,
      sites: [host.name],
    }),
  )
  assert.equal(account(view(host), host.name, home.name).held, 61_000n)
  dispatch(world, host, { kind: 'peerWentDown', site: home.name })
  const answer = word(world, host, { verb: 'close', site: home.name, forgive: false })
  assert.equal(answer.kind === 'issued' && answer.left, [])
  assert.equal(account(view(host), host.name, home.name).held, 0n)
  assert.equal(
    hostTranches(host).map(({ phase }) => phase),
    ['settled'],
  )
})
