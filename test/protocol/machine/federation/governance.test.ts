// Tests governance between state machines: votes, recovery, new members and expulsion.

import { governanceView } from '../../../../node/views/site/governance-view.ts'
import { sha256 } from '../../../../protocol/base/crypto.ts'
import { microcredits } from '../../../../protocol/base/units.ts'
import { isCutOff } from '../../../../protocol/machine/ledger/credit-limits.ts'
import type { OperatorRequest } from '../../../../protocol/machine/model/operator-requests.ts'
import type { PolicyChange } from '../../../../protocol/machine/model/relation-records.ts'
import { ballotOf, decisionsOf } from '../../../../protocol/rules/ledger/decisions.ts'
import { creditLimit, issueStatement } from '../../../../protocol/rules/ledger/ledger.ts'
import {
  motionId,
  sealConsent,
  sealVote,
  type Motion,
} from '../../../../protocol/rules/ledger/motion.ts'
import { parseStatement } from '../../../../protocol/rules/ledger/statement.ts'
import { councilOf, policyOf } from '../../../../protocol/rules/ledger/tables.ts'
import { assert, suite } from '../../../harness.ts'
import { jobWith } from '../../../sim/actors/users.ts'
import { identityOf, must } from '../../../sim/site/identity.ts'
import {
  admit,
  capacity,
  carry,
  dispatch,
  federation,
  hostTranches,
  meet,
  pass,
  restart,
  submitJob,
  tell,
  untilHeardMs,
  view,
  within,
  type Site,
  type World,
} from '../pair.ts'

const t = suite('governance')
type Four = [World, Site, Site, Site, Site]

const names = (...sites: Site[]) => sites.map(({ name }) => name)
const latest = (site: Site) => councilOf(view(site))?.id
const shown = (site: Site) => governanceView(site.tables)
const creditAt = (site: Site, debtor: Site) => creditLimit(view(site), site.name, debtor.name)

function respond(world: World, site: Site, event: Parameters<typeof dispatch>[2]): string {
  const { answer } = dispatch(world, site, event).find((one) => one.kind === 'answer')!
  return `${answer.kind}: ${'detail' in answer ? answer.detail : ''}`
}

function request(world: World, site: Site, asked: OperatorRequest): string {
  return respond(world, site, { kind: 'operatorRequested', request: 'r', asked })
}

/** Each site requests the same change. Returns the last response. */
function decide(world: World, sites: Site[], change: PolicyChange, recover = false): string {
  let response = ''
  for (const site of sites) {
    response = request(world, site, { verb: 'propose', change, recover })
    carry(world)
  }
  return response
}

const grantTo = ({ name }: Site) => ({
  grantee: name,
  name: 'sky',
  amount: microcredits(10n ** 9n),
  starts: 0,
  until: 2 ** 50,
})

function grant(world: World, authority: Site, grantee: Site): string {
  const response = respond(world, authority, {
    kind: 'grantRequested',
    request: 'g',
    grant: grantTo(grantee),
  })
  carry(world)
  return response
}

/** Creates a federation that all members but the founder govern. */
function governed(): Four {
  const [world, a, b, c, d] = federation(4) as Four
  assert.match(decide(world, [a], { governors: names(b, c, d) }), 'is adopted')
  return [world, a, b, c, d]
}

function leave(world: World, site: Site): void {
  restart(world, site)
  world.sites.delete(site.name)
}

/** The admission is dated at the founding of the federation, so it is always backdated. */
function invite(world: World, sponsor: Site, number: number): Site {
  const others = [...world.sites.values()]
  admit(world, sponsor, identityOf(number))
  const site = world.sites.get(identityOf(number).site)!
  within(world, sponsor, (turn) => turn.view.remove('roster', 'own'))
  dispatch(world, site, { kind: 'started', addresses: site.identity.addresses })
  dispatch(world, site, { kind: 'capacityObserved', capacity: capacity() })
  const { genesis, policy } = view(site).get('members', site.name)!
  const members = [{ genesis, policy, addresses: [], renewals: [] }]
  for (const other of others) {
    dispatch(world, other, { kind: 'messageDelivered', message: { kind: 'members', members } })
    meet(world, site, other)
  }
  return site
}

function forge(world: World, signers: Site[], to: Site, motion: Motion): void {
  const votes = signers.map(
    ({ name: site, self }) =>
      sealVote({ motion: motionId(motion), site, round: 0, step: 'commit' }, self.signer.statement)
        .note,
  )
  tell(world, signers[0]!, to, { kind: 'ballots', decided: [{ motion, votes }] })
}

t('[GOVERN-2] a majority changes the policy and the governors', () => {
  const [world, a, b, c, d] = governed()
  assert.match(decide(world, [a], { governors: names(a) }), /^refused: only /)
  leave(world, a)
  const change = { governors: names(c, d), witnesses: names(d) }
  assert.match(decide(world, [b, b], change), 'needs 1 more vote')
  assert.equal(policyOf(view(d)).witnesses, [])
  decide(world, [c], change)
  for (const site of [b, c, d]) assert.equal(policyOf(view(site)).witnesses, names(d))
  assert.match(decide(world, [d], change), 'is adopted as policy 2')
  assert.match(decide(world, [b], { witnesses: [] }), /^refused: only /)
  assert.match(decide(world, [c], { threshold: 1 }), 'must be a majority')
})

t('[GOVERN-12] the log records each decision once, and again after a snapshot', () => {
  const [world, , b, c, d] = governed()
  const recorded = () =>
    [...d.cold]
      .filter(([key]) => key.startsWith('ledgerEntries/'))
      .map(([, note]) => must(parseStatement(note as string)).statement)
      .flatMap((one) => (one.kind === 'heads' ? one.heads : []))
      .map(({ size, root }) => [size, root])
  restart(world, d)
  meet(world, d, c)
  decide(world, [b, c], { witnesses: names(d) })
  const both = decisionsOf(view(d)).map(({ index, id }) => [index + 1, id])
  assert.equal([both.length, recorded()], [2, both.slice(0, 1)])
  pass(world, 2 * untilHeardMs)
  assert.equal(recorded(), both)
  dispatch(world, d, { kind: 'snapshotRequested', request: 's' })
  assert.equal(recorded(), [...both, ...both])
})

t('neither the former founder nor one governor can impose a decision', () => {
  const [world, a, b, c] = governed()
  const { id, motion } = councilOf(view(c))!
  forge(world, [a], c, { ...motion, authorities: names(a) })
  forge(world, [b, b, a], c, { ...motion, after: id, version: 2, authorities: names(b) })
  assert.equal(latest(c), id)
  assert.ok(view(c).get('dissenters', a.name))
})

t('[GOVERN-6] competing motions, changed votes and lost messages never split or deadlock', () => {
  for (let seed = 0; seed < 12; seed++) {
    const [world, a, b, c, d] = governed()
    leave(world, a)
    const sites = [b, c, d]
    const cast = new Set<string>()
    for (let step = 0; step < 120; step++) {
      const [who = 0, what = 0, which = 0] = sha256(`${seed} ${step}`)
      const site = sites[who % 3]!
      if (what < 50) {
        const change = { witnesses: names(sites[which % 3]!) }
        const response = request(world, site, { verb: 'propose', change, recover: false })
        cast.add(`${site.name} ${/^issued: motion (\w+)/.exec(response)?.[1]}`)
        continue
      }
      const [next] = site.out.splice(which % (site.out.length || 1), 1)
      if (next && what > 90) tell(world, site, world.sites.get(next.to)!, next.message)
    }
    const all = sites.flatMap((site) => decisionsOf(view(site)))
    for (const { index, id, consents = [] } of all.filter((one) => one.index > 0)) {
      assert.ok(consents.length >= 2, `seed ${seed}`)
      for (const { site } of consents) assert.ok(cast.has(`${site} ${id.slice(0, 16)}`))
      assert.equal(id, all.find((one) => one.index === index)?.id, `seed ${seed}`)
    }
    leave(world, d)
    pass(world, 31_000)
    decide(world, [b, c], { governors: names(b, c) })
    assert.equal(councilOf(view(b))?.motion.governors.length, 2, `seed ${seed}`)
    assert.equal(latest(b), latest(c))
  }
})

t('a recovery applies only where the operator consents, however many names sign it', () => {
  const [world, a, b, c, d] = federation(4) as Four
  leave(world, a)
  const puppets = [d, invite(world, d, 4), invite(world, d, 5)]
  decide(world, puppets, { governors: names(...puppets) }, true)
  assert.ok(latest(d))
  assert.equal([latest(b), latest(c)], [undefined, undefined])
  assert.match(decide(world, [b], { governors: names(b, c) }, true), 'needs 1 more vote')
  assert.match(decide(world, [c], { governors: names(b, c) }, true), 'is adopted')
  pass(world, 61_000)
  assert.equal(latest(b), latest(c))
  assert.ok(latest(b) !== latest(d))
})

t('two recoveries that complete at the same time converge', () => {
  const [world, a, b, c] = federation(3) as Four
  leave(world, a)
  const changes = [b, c].map((site) => ({ governors: names(b, c), witnesses: names(site) }))
  for (const [one, two] of [changes, changes.toReversed()]) {
    request(world, b, { verb: 'propose', change: one!, recover: true })
    request(world, c, { verb: 'propose', change: two!, recover: true })
    carry(world)
  }
  assert.ok(latest(b))
  assert.equal(latest(b), latest(c))
})

t(
  '[GOVERN-8] a late member derives the policy, and accepts only earlier grants of former authorities',
  () => {
    const [world, a, b, c] = federation(3) as Four
    leave(world, a)
    decide(world, [b, c], { governors: names(b, c), authorities: names(b) }, true)
    assert.match(grant(world, b, c), /^done/)
    const e = invite(world, c, 4)
    assert.equal(shown(e).decision?.votes, names(b, c))
    decide(world, [b, c], { governors: names(e), authorities: names(e) })
    assert.match(grant(world, b, c), 'not authorized')
    const late = { kind: 'grant', to: '*', at: 0, ...grantTo(c) } as const
    const { note } = must(issueStatement(view(b), b.self.signer, late))
    for (const site of [b, c]) leave(world, site)
    const f = invite(world, e, 5)
    pass(world, 16_000)
    tell(world, e, f, { kind: 'charter', notes: [note] })
    assert.equal(policyOf(view(f)).authorities, names(e))
    assert.equal(view(f).count('ledgerGrants'), 1)
  },
)

t('an authority that a decision names grants allocations without the founder', () => {
  const [world, a, b, c, d] = governed()
  leave(world, a)
  decide(world, [b, c], { authorities: names(b, c) })
  assert.match(grant(world, c, d), /^done/)
})

t('[GOVERN-5] an expulsion covers later admissions transitively, but not earlier ones', () => {
  const [world, a, b, c, d] = governed()
  leave(world, d)
  decide(world, [b, c], { expel: a.name })
  world.sites.set(d.name, d)
  const child = invite(world, a, 4)
  const grandchild = invite(world, child, 5)
  meet(world, b, d)
  pass(world, untilHeardMs + 15_000)
  const late = invite(world, b, 6)
  for (const site of [b, c, d, late]) {
    for (const other of [a, child, grandchild]) {
      assert.ok(isCutOff(view(site), other.name) && !view(site).get('links', other.name))
      assert.equal(creditAt(site, other), 0n)
    }
  }
  assert.ok(creditAt(late, c) > 0n && creditAt(b, d) > 0n)
  decide(world, [b, c], { readmit: a.name })
  assert.equal(
    [a, child].map(({ name }) => isCutOff(view(c), name)),
    [false, true],
  )
})

t('[STANDING-1] a site that a retired or blocked member admits gets no credit', () => {
  const [world, a, b, c] = federation(3) as Four
  assert.match(request(world, c, { verb: 'retire', site: b.name, forgive: false }), /^issued/)
  request(world, a, { verb: 'block', site: b.name, reason: 'debts' })
  const child = invite(world, b, 4)
  for (const site of [child, invite(world, child, 5)]) {
    assert.equal([creditAt(a, site), creditAt(c, site)], [0n, 0n])
    assert.ok(isCutOff(view(c), site.name))
  }
})

function configure(world: World, site: Site, change: Partial<Site['self']>): void {
  site.self = { ...site.self, ...change }
  dispatch(world, site, { kind: 'configured' })
  carry(world)
}

/** Returns b, which requires approval and charges nothing, and c, which a has invited since. */
function withNewcomer(): Four {
  const free = microcredits(0n)
  const rates = { task: free, coreHour: free, gibHour: free }
  const tariff = { ...rates, speedPermille: 1_000, loadFactorMaxPermille: 1_000 }
  const [world, a, b] = federation(2, [{}, { tariff }]) as Four
  configure(world, b, { credit: { ...b.self.credit, requireApproval: true } })
  return [world, a, b, invite(world, a, 4)] as unknown as Four
}

const jobFor = (...sites: Site[]) =>
  jobWith({ place: 'remote', inputs: '', inputs_bytes: 0, sites: names(...sites) })
const onlyJob = (site: Site) => [...view(site).entries('jobs')][0]![1]

t('[STANDING-1] a new member runs nothing until it is approved, even for free', () => {
  const [world, , b, c] = withNewcomer()
  submitJob(world, c, jobFor(b))
  pass(world, 10_000)
  assert.equal([creditAt(b, c), hostTranches(b).length], [0n, 0])
  assert.equal(onlyJob(c).wait?.reason, 'unapproved', onlyJob(c).note)
  assert.match(onlyJob(c).note, `${b.name} has not approved ${c.name}`)
  request(world, b, { verb: 'approve', site: c.name })
  pass(world, 60_000)
  assert.ok(creditAt(b, c) > 0n && hostTranches(b).length > 0)
})

t('[STANDING-1] a job that waits for an unapproved host says so, and starts on approval', () => {
  const [world, , b, c] = withNewcomer()
  submitJob(world, b, jobFor(c))
  pass(world, 600_000)
  assert.equal([onlyJob(b).wait?.reason, hostTranches(c).length], ['unapproved', 0])
  assert.match(onlyJob(b).wait!.obstacle!.advice, `approve ${c.name}`)
  request(world, b, { verb: 'approve', site: c.name })
  pass(world, 2_000)
  assert.ok(hostTranches(c).length > 0)
})

t('[STANDING-1] no call is gossiped while a member that would read it is unapproved', () => {
  for (const isApproved of [false, true]) {
    const [world, a, b, c] = withNewcomer()
    if (isApproved) request(world, b, { verb: 'approve', site: c.name })
    // The call to a is lost.
    dispatch(world, b, { kind: 'jobSubmitted', request: 'r', job: jobFor(a) })
    b.out.length = 0
    pass(world, 1_500)
    assert.equal(
      [...view(b).entries('auctions')].some(([, { gossiped }]) => gossiped),
      isApproved,
    )
  }
})

t('[STANDING-1] without require_approval, waiting members and their guests are approved', () => {
  const [world, , b, c] = withNewcomer()
  const d = invite(world, c, 5)
  const suspect = invite(world, d, 6)
  request(world, b, { verb: 'block', site: d.name, reason: 'debts' })
  const credited = () => [c, d, suspect].map((site) => creditAt(b, site) > 0n)
  configure(world, b, {})
  assert.equal(credited(), [false, false, false])
  configure(world, b, { credit: { ...b.self.credit, requireApproval: false } })
  assert.equal(credited(), [true, true, false])
})

t("[STANDING-1] a personal site approves its owner's other sites, and no others", () => {
  const [world, a, b, c] = withNewcomer()
  const stranger = invite(world, a, 5)
  configure(world, b, { accounts: { map: [], pool: [], export: [], ownSites: [c.name] } })
  assert.equal([creditAt(b, c) > 0n, creditAt(b, stranger) > 0n], [true, false])
})

t('[STANDING-1] a site gains nothing by inviting another during the vote on its expulsion', () => {
  const [world, a, b, c, d] = governed()
  decide(world, [b], { expel: a.name })
  const child = invite(world, a, 4)
  assert.equal(creditAt(d, child), 0n)
  decide(world, [c], { expel: a.name })
  assert.ok(isCutOff(view(d), a.name) && isCutOff(view(d), child.name))
})

t('a motion for the unchanged policy withdraws a vote and rejects the open motions', () => {
  const [world, a, b, c, d] = governed()
  decide(world, [b], { expel: a.name })
  decide(world, [b], { threshold: 2 })
  assert.match(decide(world, [d], { expel: a.name }), 'needs 1 more vote')
  decide(world, [c], { threshold: 2 })
  assert.equal([view(d).count('ballots'), councilOf(view(d))?.motion.expelled], [0, []])
})

t(
  'a governor cannot hide a key, cancelled grants or the exclusion of a governor in a motion',
  () => {
    const [world, a, b, c, d] = governed()
    decide(world, [b, c], { authorities: names(d) })
    assert.match(grant(world, d, c), /^done/)
    decide(world, [b, c], { authorities: [] })
    const { id, motion: last } = councilOf(view(c))!
    const governors = last.governors.map((one) => ({ ...one, key: '0'.repeat(64) }))
    const cases: [Partial<Motion>, string][] = [
      [{ governors }, 'revoked or unknown key'],
      [{ former: [] }, 'cancels allocations'],
      [{ expelled: [{ site: a.name, kept: names(b, c) }] }, `gives ${d.name} a role`],
    ]
    for (const [round, [hidden, why]] of cases.entries()) {
      const motion = { ...last, after: id, version: last.version + 1, ...hidden }
      const vote = { motion: motionId(motion), site: b.name, round, step: 'support' } as const
      const votes = [sealVote(vote, b.self.signer.statement).note]
      tell(world, b, c, { kind: 'ballots', decided: [], open: { motion, votes } })
      assert.match(request(world, c, { verb: 'vote', motion: vote.motion }), why)
    }
  },
)

t('a motion that removes an authority shows that it omits its grants', () => {
  const [world, , b, c, d] = governed()
  decide(world, [b, c], { authorities: names(d) })
  request(world, b, { verb: 'propose', change: { authorities: [] }, recover: false })
  grant(world, d, c)
  assert.equal(shown(c).motions[0]?.changes?.at(-1), `cancels allocations granted by ${d.name}`)
})

t('[CLOSE-2] the debt of a retired site can be forgiven after a restart', () => {
  const [world, a, b, c] = federation(3) as Four
  const payment = { site: b.name, amount: microcredits(5n) }
  request(world, a, { verb: 'settle', ...payment, payer: 'us', reference: 'advance' })
  carry(world)
  request(world, b, { verb: 'settle_agree', settle: '' })
  carry(world)
  request(world, a, { verb: 'retire', site: b.name, forgive: false })
  restart(world, a)
  const forgive = { verb: 'forgive_balance', ...payment, reference: 'loss' } as const
  assert.match(request(world, a, forgive), 'in a minute if it is retired')
  meet(world, a, c)
  pass(world, untilHeardMs)
  assert.match(request(world, a, forgive), /^issued: forgave/)
})

t('[DELIVER-8] a motion just after a restart gets the code on which the API retries', () => {
  const [world, a, b] = governed()
  restart(world, b)
  meet(world, b, a)
  const change = { authorities: names(a) }
  const asked = { verb: 'propose', change, recover: false } as const
  const effects = dispatch(world, b, { kind: 'operatorRequested', request: 'r', asked })
  const { answer } = effects.find((one) => one.kind === 'answer')!
  assert.equal(answer.kind === 'refused' && answer.code, 'not_heard')
  pass(world, untilHeardMs)
  assert.match(request(world, b, asked), /^issued/)
})

t('[GOVERN-10] a decision keeps the votes of the administrators, except withdrawn ones', () => {
  const [world, a, b, c, d] = governed()
  decide(world, [d], { witnesses: names(a) })
  decide(world, [d], { threshold: 2 })
  decide(world, [b, c], { witnesses: names(a) })
  for (const site of [a, b, c, d]) assert.equal(shown(site).decision?.votes, names(b, c))
  decide(world, [b], { expel: d.name })
  assert.equal(shown(c).motions[0]?.changes, [`expels ${d.name}`, `removes governor ${d.name}`])
  assert.equal(
    [a, b, c].map((site) => shown(site).motions[0]?.awaitsVote),
    [false, false, true],
  )
  assert.ok(view(c).get('offers', d.name))
  decide(world, [c], { expel: d.name })
  for (const site of [a, b, c]) {
    assert.equal(
      [shown(site).decision?.votes, view(site).get('offers', d.name)],
      [names(b, c), undefined],
    )
  }
})

t('[GOVERN-10] a decision that arrives without consents gains only the authentic ones', () => {
  const [world, a, b, c, d] = governed()
  const { id: first, motion: last } = councilOf(view(c))!
  const motion = { ...last, after: first, version: 2 }
  forge(world, [b, d], c, motion)
  const votes = [
    sealConsent({ motion: motionId(motion), site: a.name }, a.self.signer.statement),
    sealConsent({ motion: motionId(motion), site: d.name }, b.self.signer.statement),
    sealConsent({ motion: first, site: d.name }, d.self.signer.statement),
    sealConsent({ motion: motionId(motion), site: b.name }, b.self.signer.statement),
  ]
  assert.equal([shown(c).decision?.votes, shown(c).decision?.votesUnrecorded], [[], 2])
  tell(world, b, c, {
    kind: 'ballots',
    decided: [ballotOf({ motion, votes: [], consents: votes })],
  })
  assert.equal([shown(c).decision?.votes, shown(c).decision?.votesUnrecorded], [names(b), 1])
})
