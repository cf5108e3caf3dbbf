// Tests a database that was restored from a backup. The restore is detected from what peers hold,
// the site stops before it issues a statement, and it then starts a new epoch and resynchronizes
// with every peer.

import { toHex } from '../../../../protocol/base/crypto.ts'
import type { Hash } from '../../../../protocol/base/ids.ts'
import type { Tables } from '../../../../protocol/base/tables.ts'
import { microcredits } from '../../../../protocol/base/units.ts'
import {
  endWork,
  logRenewal,
  sealEpoch,
  sealRotation,
} from '../../../../protocol/machine/federation/restore.ts'
import { volatileTables } from '../../../../protocol/machine/model/tables.ts'
import {
  balanceOf,
  creditLimit,
  directionOf,
  isOwnStatement,
  issueStatement,
} from '../../../../protocol/rules/ledger/ledger.ts'
import {
  rootSigner,
  sealStatement,
  statementSigner,
} from '../../../../protocol/rules/ledger/statement.ts'
import { account, openHead } from '../../../../protocol/rules/ledger/tables.ts'
import { assert, suite } from '../../../harness.ts'
import { jobWith } from '../../../sim/actors/users.ts'
import { keyFor, must } from '../../../sim/site/identity.ts'
import {
  carry,
  commit,
  federation,
  dispatch,
  hostTranches,
  meet,
  pass,
  restart,
  runAll,
  submitJob,
  takeAll,
  tell,
  untilHeardMs,
  view,
  type Site,
  type World,
} from '../pair.ts'

const t = suite('sites restored from a backup')

interface Backup {
  readonly tables: Tables
  readonly cold: ReadonlyMap<string, unknown>
}

function backup({ tables, cold }: Site): Backup {
  const copy = new Map([...tables].map(([name, records]) => [name, new Map(records)]))
  return { tables: copy, cold: new Map(cold) }
}

function restore(site: Site, { tables, cold }: Backup): void {
  site.tables.clear()
  for (const [name, records] of tables) {
    if (volatileTables.has(name)) continue
    site.tables.set(name, new Map(records))
  }
  site.cold.clear()
  for (const [key, value] of cold) site.cold.set(key, value)
}

function grant(world: World, site: Site, to: Site, limit: bigint): void {
  dispatch(world, site, {
    kind: 'creditRequested',
    request: `r${limit}`,
    site: to.name,
    limit: microcredits(limit),
  })
}

/** The root key's notes, which are stored next to the keys. */
const renewals = new Map<string, string[]>()
t.before.each(() => renewals.clear())

function takeLost(site: Site, note: string): void {
  const trial = view(site)
  must(logRenewal(trial, note))
  commit(site, trial.writes())
}

/** Performs the steps of `gridnode billing ledger recover`. */
function recover(world: World, site: Site): void {
  const { identity } = site
  const trial = view(site)
  const epoch = openHead(trial).epoch + 1
  const made = (use: string) => keyFor(`${site.name} e${epoch}`, use)
  const keys = {
    ...identity.keys,
    ...Object.fromEntries(
      ['statement', 'log', 'witness'].map((use) => [use, toHex(made(use).publicKey)]),
    ),
  }
  const root = rootSigner(site.name, identity.root)
  const { note } = must(sealEpoch(trial, root, { keys, at: world.nowMs }))
  must(logRenewal(trial, note))
  renewals.set(site.name, [...(renewals.get(site.name) ?? []), note])
  endWork(trial, { now: world.nowMs, keepResultsMs: 86_400_000 })
  commit(site, trial.writes())
  const statement = statementSigner(site.name, epoch, made('statement'))
  const signer = { site: site.name, epoch, statement }
  site.identity = { ...identity, keys, log: made('log'), signer }
  site.self = { ...site.self, signer }
}

function mirrored(left: Site, right: Site): void {
  for (const [from, to] of [
    [left, right],
    [right, left],
  ] as const) {
    const of = (site: Site) => directionOf(view(site), from.name, to.name)
    assert.equal(of(left), of(right), `${from.name} to ${to.name}`)
    assert.equal(account(view(left), from.name, to.name), account(view(right), from.name, to.name))
  }
  for (const [site, other] of [
    [left, right],
    [right, left],
  ] as const) {
    const { epoch } = openHead(view(site))
    assert.equal(
      directionOf(view(site), site.name, other.name).e,
      epoch,
      'the site issues statements in its current epoch',
    )
    assert.equal([...view(site).entries('outbox')], [])
    assert.equal(view(site).get('troubles', other.name), undefined)
  }
}

/** Runs a one-task job of `home` at `host`, through to payment. */
function work(world: World, home: Site, host: Site, nonce: string): void {
  submitJob(
    world,
    home,
    jobWith({
      place: 'remote',
      inputs: '',
      inputs_bytes: 0,
      nonce: nonce.repeat(32),
      sites: [host.name],
    }),
  )
  pass(world, 3_000)
  assert.equal(hostTranches(host).length, 1, 'the host has accepted the job')
  runAll(world, host)
  takeAll(world, home)
  pass(world, 1_000)
  for (const effect of host.effects.splice(0)) {
    if (effect.kind !== 'removeTranche') continue
    dispatch(world, host, { kind: 'trancheRemoved', tranche: effect.tranche })
  }
}

t(
  '[RECOVER-1] a restored site quarantines itself when a peer shows it a statement that it signed but lost',
  () => {
    const [world, a, b] = federation(2) as [World, Site, Site]
    const old = backup(a)
    grant(world, a, b, 11n)
    carry(world)
    restore(a, old)
    restart(world, a)
    grant(world, a, b, 12n)
    assert.equal(directionOf(view(a), a.name, b.name).n, directionOf(view(b), a.name, b.name).n - 1)
    meet(world, a, b)
    assert.match(
      view(a).get('quarantine', 'own')?.detail ?? '',
      /signed by this site, but the local ledger ends/,
    )
    grant(world, a, b, 12n)
    pass(world, 60_000)
    assert.equal(creditLimit(view(b), a.name, b.name), microcredits(11n))
    assert.equal(view(b).get('troubles', a.name), undefined, 'the peer sees no equivocation')
  },
)

/** Raises the site's price per task. */
function raisePrices(site: Site): void {
  const { tariff } = site.self
  site.self = { ...site.self, tariff: { ...tariff, task: microcredits(tariff.task + 1n) } }
}

const postedBy = (site: Site): string => view(site).get('ownTariff', 'own') ?? ''

t('[DELIVER-8] a restarted site delays publishing new prices and its ledger checkpoint', () => {
  const [world, a, b] = federation(2) as [World, Site, Site]
  const [before, said] = [postedBy(a), directionOf(view(a), a.name, '*').n]
  raisePrices(a)
  restart(world, a)
  pass(world, 30_000)
  meet(world, a, b)
  a.effects.length = 0
  pass(world, 15_000)
  const showsHead = (): boolean => a.effects.some(({ kind }) => kind === 'sendHead')
  assert.equal([postedBy(a), showsHead()], [before, false], 'the old prices apply until then')
  pass(world, 10_000)
  assert.ok(postedBy(a) !== before)
  assert.ok(showsHead(), 'a peer that requested the head meanwhile now receives it')
  assert.equal(directionOf(view(a), a.name, '*').n, said + 1)
})

t('[DELIVER-8] a restarted site that reaches no peer publishes its prices after a minute', () => {
  const [world, a] = federation(2) as [World, Site, Site]
  const before = postedBy(a)
  raisePrices(a)
  restart(world, a)
  pass(world, 58_000)
  assert.equal(postedBy(a), before)
  pass(world, 5_000)
  assert.ok(postedBy(a) !== before)
})

t(
  '[DELIVER-8] a peer that keeps changing its acknowledged sequence number cannot block new prices',
  () => {
    const [world, a, b] = federation(2) as [World, Site, Site]
    const before = postedBy(a)
    raisePrices(a)
    restart(world, a)
    meet(world, a, b)
    const { e, n } = directionOf(view(a), a.name, b.name)
    for (let turn = 0; turn < 4; turn++) {
      for (const have of [n + 5, n]) {
        tell(world, b, a, { kind: 'statements', notes: [], have, have_e: e, heard: 1 })
        pass(world, 3_000)
      }
    }
    assert.ok(postedBy(a) !== before)
  },
)

t(
  "[RECOVER-1] a peer's unproven claim to have newer statements is reported, without quarantine",
  () => {
    const [world, a, b] = federation(2) as [World, Site, Site]
    const have = directionOf(view(a), a.name, b.name).n + 5
    tell(world, b, a, { kind: 'statements', notes: [], have, have_e: 1, heard: 1 })
    assert.match(view(a).get('troubles', b.name)?.detail ?? '', /it claims to have/)
    carry(world)
    pass(world, 10_000)
    assert.equal(view(a).get('quarantine', 'own'), undefined)
    grant(world, a, b, 13n)
    carry(world)
    assert.equal(creditLimit(view(b), a.name, b.name), microcredits(13n))
  },
)

t('[RECOVER-2] [RECOVER-3] a restored host recovers its accounts, and is paid again', () => {
  const [world, home, host] = federation(2) as [World, Site, Site]
  work(world, home, host, '1')
  const old = backup(host)
  work(world, home, host, '2')
  const paid = balanceOf(view(home), host.name, home.name)
  assert.ok(paid > 0n)
  restore(host, old)
  assert.ok(balanceOf(view(host), host.name, home.name) < paid)
  recover(world, host)
  restart(world, host)
  meet(world, home, host)
  pass(world, 20_000)
  assert.equal(balanceOf(view(host), host.name, home.name), paid)
  mirrored(home, host)
  work(world, home, host, '3')
  pass(world, 10_000)
  assert.ok(balanceOf(view(host), host.name, home.name) > paid)
  mirrored(home, host)
})

t('[RECOVER-3] two sites restored at the same time end up with matching accounts', () => {
  const [world, home, host] = federation(2) as [World, Site, Site]
  const first = backup(home)
  work(world, home, host, '1')
  const second = backup(host)
  work(world, home, host, '2')
  restore(home, first)
  restore(host, second)
  recover(world, home)
  recover(world, host)
  restart(world, home)
  restart(world, host)
  meet(world, home, host)
  pass(world, 20_000)
  mirrored(home, host)
  work(world, home, host, '3')
  pass(world, 10_000)
  mirrored(home, host)
})

t(
  "[RECOVER-2] a recovering site does not add a peer's public statements to its ledger, except price lists",
  () => {
    const [world, a, b] = federation(2) as [World, Site, Site]
    recover(world, a)
    restart(world, a)
    dispatch(world, a, { kind: 'peerCameUp', site: b.name })
    const before = openHead(view(a)).frontier.size
    const trial = view(b)
    const publics = Array.from(
      { length: 20 },
      (_, day) =>
        must(
          issueStatement(trial, b.self.signer, {
            kind: 'digest',
            to: '*',
            at: world.nowMs,
            day,
            count: 0,
            root: '00'.repeat(32) as Hash,
          }),
        ).note,
    )
    tell(world, b, a, {
      kind: 'history',
      issued: [],
      issued_end: 1,
      received: [],
      received_end: 1,
      publics,
      publics_end: 0,
      pruned: 0,
      cursor: 'b',
    })
    assert.equal(openHead(view(a)).frontier.size, before)
  },
)

t('[RECOVER-2] unsolicited history from a peer is not accepted in place of lost statements', () => {
  const [world, home, host] = federation(2) as [World, Site, Site]
  const old = backup(host)
  work(world, home, host, '1')
  restore(host, old)
  recover(world, host)
  restart(world, host)
  const { e, n } = directionOf(view(home), home.name, host.name)
  const received = [...home.cold].flatMap(([key, note]) =>
    key.startsWith('ledgerEntries/') &&
    String(note).includes(`"from":"${home.name}"`) &&
    String(note).includes(`"to":"${host.name}"`)
      ? [note as string]
      : [],
  )
  assert.ok(received.length > 1 && n > 1 && e === 1)
  const before = directionOf(view(host), home.name, host.name)
  tell(world, home, host, {
    kind: 'history',
    issued: [],
    issued_end: 0,
    received,
    received_end: 1,
    publics: [],
    publics_end: 0,
    pruned: 0,
    cursor: '',
  })
  assert.equal(directionOf(view(host), home.name, host.name), before, 'none of it is accepted')
  meet(world, home, host)
  pass(world, 20_000)
  mirrored(home, host)
})

t('[RECOVER-3] a site recovers from repeated restores, even if its peer is also restored', () => {
  const [world, home, host] = federation(2) as [World, Site, Site]
  const first = [backup(home), backup(host)] as const
  work(world, home, host, '1')
  for (const round of [1, 2, 3]) {
    restore(host, first[1])
    for (const note of renewals.get(host.name) ?? []) takeLost(host, note)
    recover(world, host)
    restart(world, host)
    if (round === 2) {
      restore(home, first[0])
      recover(world, home)
      restart(world, home)
    }
    meet(world, home, host)
    pass(world, 20_000)
    mirrored(home, host)
    grant(world, host, home, BigInt(10 ** 9 + round))
    pass(world, 5_000)
    const limit = creditLimit(view(home), host.name, home.name)
    assert.equal(limit, microcredits(BigInt(10 ** 9 + round)))
  }
  assert.equal(openHead(view(host)).epoch, 4)
})

t('[PEER-3] after a key rotation, statements signed with the old key are rejected', () => {
  const [world, a, b] = federation(2) as [World, Site, Site]
  const last = directionOf(view(a), a.name, b.name)
  const stolen = a.identity.signer
  const made = keyFor(a.name, 'second statement')
  const trial = view(a)
  const witness = toHex(keyFor(a.name, 'second witness').publicKey)
  const { note } = must(
    sealRotation(trial, rootSigner(a.name, a.identity.root), {
      statement: toHex(made.publicKey),
      witness,
      at: world.nowMs,
    }),
  )
  must(logRenewal(trial, note))
  commit(a, trial.writes())
  const signer = { ...stolen, statement: statementSigner(a.name, 1, made) }
  a.identity = { ...a.identity, signer }
  a.self = { ...a.self, signer }
  restart(world, a)
  meet(world, a, b)
  pass(world, 20_000)
  assert.equal(view(b).get('ledgerMembers', a.name)?.keys.statement, toHex(made.publicKey))
  const fed = a.self.federation
  const { note: forged } = must(
    sealStatement(
      {
        kind: 'credit',
        to: b.name,
        limit: microcredits(1n),
        e: 1,
        fed,
        from: a.name,
        n: last.n + 1,
        prev: last.sid,
        at: world.nowMs,
      },
      stolen.statement,
    ),
  )
  tell(world, a, b, { kind: 'statements', notes: [forged], have: 0, have_e: 1, heard: 1 })
  assert.equal(directionOf(view(b), a.name, b.name).n, last.n, 'the statement is not accepted')
  assert.match(view(b).get('troubles', a.name)?.detail ?? '', /bad_signature/)
  assert.equal(isOwnStatement(view(a), a.name, forged), false)
  grant(world, a, b, 77n)
  pass(world, 10_000)
  assert.equal(creditLimit(view(b), a.name, b.name), microcredits(77n))
  mirrored(a, b)
})

t(
  '[CHARTER-1] [RECOVER-1] a restored founder quarantines itself when shown a federation policy that it lost',
  () => {
    const sparse = Array.from({ length: 5 }, () => ({ linkedToAll: 1 }))
    const [world, founder, , distant] = federation(5, sparse) as [World, Site, Site, Site]
    pass(world, untilHeardMs)
    const old = backup(founder)
    const policy = { witnesses: [distant.name], quorum: 1, authorities: [founder.name] }
    dispatch(world, founder, { kind: 'policyRequested', request: 'p', policy })
    carry(world)
    restart(world, founder)
    meet(world, founder, distant)
    assert.equal(view(founder).get('quarantine', 'own'), undefined)

    restore(founder, old)
    restart(world, founder)
    meet(world, founder, distant)
    assert.match(view(founder).get('quarantine', 'own')?.detail ?? '', /it presented a policy/)
  },
)
