// Tests a site in a federation that is not a full mesh: five sites in a ring, each linked to the
// two adjacent ones.

import { compareBytes, type SiteName } from '../../../../protocol/base/ids.ts'
import { microcredits } from '../../../../protocol/base/units.ts'
import { refreshHead, visitWitness } from '../../../../protocol/machine/ledger/head-visits.ts'
import { everySite } from '../../../../protocol/machine/links/directory.ts'
import { mayBeReachable, seekClosers } from '../../../../protocol/machine/links/reach.ts'
import type { Effect } from '../../../../protocol/machine/model/effects.ts'
import type { Turn } from '../../../../protocol/machine/model/turn.ts'
import { creditLimit } from '../../../../protocol/rules/ledger/ledger.ts'
import { openHead } from '../../../../protocol/rules/ledger/tables.ts'
import { assert, suite } from '../../../harness.ts'
import { jobWith } from '../../../sim/actors/users.ts'
import {
  carry,
  federation,
  dispatch,
  pass,
  renewals,
  tell,
  view,
  within,
  type Site,
  type World,
} from '../pair.ts'

const t = suite('on-demand links between sites')

type Five = [World, Site, Site, Site, Site, Site]

/** Only neighbors are linked. */
function circle(): Five {
  const five = federation(
    5,
    Array.from({ length: 5 }, () => ({ linkedToAll: 1 })),
  ) as Five
  const [world, ...sites] = five
  const notes = sites.map((site) => view(site).get('offers', site.name)!.note)
  for (const [at, site] of sites.entries()) {
    tell(world, sites[(at + 1) % 5]!, site, { kind: 'offers', notes })
    for (const apart of [2, 3]) part(world, site, sites[(at + apart) % 5]!)
    site.effects.length = 0
  }
  return five
}

function part(world: World, site: Site, other: Site): void {
  dispatch(world, site, { kind: 'peerWentDown', site: other.name })
}

function meet(world: World, left: Site, right: Site): void {
  dispatch(world, left, { kind: 'peerCameUp', site: right.name })
  dispatch(world, right, { kind: 'peerCameUp', site: left.name })
}

function reached(effects: readonly Effect[]): SiteName[] {
  return effects.flatMap((effect) => (effect.kind === 'reach' ? [effect.site] : []))
}

function grant(world: World, site: Site, to: Site, limit: bigint): Effect[] {
  return dispatch(world, site, {
    kind: 'creditRequested',
    request: `r${limit}`,
    site: to.name,
    limit: microcredits(limit),
  })
}

t('[LINK-2] a statement for an unlinked site requests a link, and is delivered over it', () => {
  const [world, a, b, c] = circle()
  assert.ok(reached(grant(world, a, c, 7n)).includes(c.name))
  assert.equal(reached(grant(world, a, b, 7n)), [], 'a neighbor is already linked')
  meet(world, a, c)
  carry(world)
  assert.equal(creditLimit(view(c), a.name, c.name), microcredits(7n))
  part(world, a, c)
  assert.equal(reached(a.effects).length, 1, 'no statement is pending any more')
})

t('[LINK-2] a link that breaks before all statements are acknowledged is reopened', () => {
  const [world, a, , c] = circle()
  meet(world, a, c)
  carry(world)
  grant(world, a, c, 8n)
  const again = dispatch(world, a, { kind: 'peerWentDown', site: c.name })
  assert.equal(reached(again), [c.name])
})

t('[LINK-2] a connection attempt is repeated if the first one neither succeeds nor fails', () => {
  const [world, a, , c] = circle()
  grant(world, a, c, 9n)
  a.effects.length = 0
  pass(world, 15_000)
  assert.ok(reached(a.effects).includes(c.name))
})

t(
  '[CLOSE-1] closing the account with a peer is refused unless a recent connection attempt failed',
  () => {
    const [world, a, , c] = circle()
    const close = (request: string): Effect[] =>
      dispatch(world, a, {
        kind: 'operatorRequested',
        request,
        asked: { verb: 'close', site: c.name, forgive: false },
      })
    const answerOf = (effects: readonly Effect[]): string[] =>
      effects.flatMap((one) => (one.kind === 'answer' ? [one.answer.kind] : []))
    const first = close('1')
    assert.equal([reached(first), answerOf(first)], [[c.name], ['refused']])
    dispatch(world, a, { kind: 'peerNotReached', site: c.name })
    pass(world, 1_200_000)
    const late = close('2')
    assert.equal(
      [reached(late), answerOf(late)],
      [[c.name], ['refused']],
      'the failed attempt is too old',
    )
    dispatch(world, a, { kind: 'peerNotReached', site: c.name })
    pass(world, 60_000)
    assert.ok(!answerOf(close('3')).includes('refused'))
  },
)

t('[LINK-3] each failed connection attempt marks a site as unreachable for longer', () => {
  const [world, a, , c] = circle()
  grant(world, a, c, 9n)
  const isAway = (): boolean =>
    !mayBeReachable({ view: view(a), self: a.self, now: world.nowMs }, c.name)
  assert.ok(!isAway())
  for (const seconds of [15, 30, 60]) {
    a.effects.length = 0
    dispatch(world, a, { kind: 'peerNotReached', site: c.name })
    assert.ok(isAway())
    pass(world, (seconds - 1) * 1_000)
    assert.ok(!reached(a.effects).includes(c.name), `not within ${seconds} s`)
    pass(world, 1_000)
    assert.ok(reached(a.effects).includes(c.name))
    assert.ok(!isAway())
  }
  dispatch(world, a, { kind: 'peerCameUp', site: c.name })
  assert.equal(view(a).get('unreached', c.name), undefined)
})

t(
  '[LINK-4] a site that starts a new ledger epoch connects to non-neighbors so that they close the old one',
  () => {
    const [world, a, , c, d] = circle()
    assert.equal(
      reached(
        within(world, a, (turn) => {
          turn.view.put('ledgerHead', 'head', { ...openHead(turn.view), epoch: 2 })
          seekClosers(turn, everySite)
          return turn.effects
        }),
      ),
      [c.name, d.name],
    )
    dispatch(world, a, { kind: 'peerNotReached', site: c.name })
    assert.equal(
      reached(
        within(world, a, (turn) => {
          seekClosers(turn, everySite)
          return turn.effects
        }),
      ),
      [d.name],
      'an unreachable site does not displace another',
    )
  },
)

t(
  '[ANNOUNCE-2] [ANNOUNCE-16] a call for bids to a new peer is sent only once its link is up',
  () => {
    const [world, a, , c] = circle()
    within(world, a, ({ view: records }) => {
      records.remove('heardPeers', c.name)
      records.remove('ledgerCredits', `${c.name}>${a.name}`)
    })
    const job = jobWith({ place: 'remote', sites: [c.name], nonce: 'ab'.repeat(16) })
    const effects = dispatch(world, a, { kind: 'jobSubmitted', request: 'r', job })
    assert.equal(reached(effects), [c.name])
    const calls = (): number => a.out.filter(({ message }) => message.kind === 'announce').length
    assert.equal(calls(), 0)
    dispatch(world, a, { kind: 'peerCameUp', site: c.name })
    assert.equal(calls(), 1)
    const kinds = a.out.filter(({ to }) => to === c.name).map(({ message }) => message.kind)
    assert.ok(
      kinds.indexOf('statements') < kinds.indexOf('announce'),
      "the site's counter is sent before the call",
    )
  },
)

t(
  '[ANNOUNCE-2] an auction is extended while a site connects, then gives that site a full bidding window',
  () => {
    const [world, a, , c] = circle()
    const job = jobWith({ place: 'anywhere', sites: [a.name, c.name], nonce: 'ef'.repeat(16) })
    dispatch(world, a, { kind: 'jobSubmitted', request: 'r', job })
    carry(world)
    const isOpen = (): boolean =>
      [...view(a).entries('auctions')].some(([, { closedEpochMs }]) => closedEpochMs === 0)
    const { windowMs } = a.self.market
    pass(world, 2 * windowMs - 1)
    assert.ok(isOpen())
    dispatch(world, a, { kind: 'peerCameUp', site: c.name })
    pass(world, windowMs - 1)
    assert.ok(isOpen())
    pass(world, 1)
    assert.ok(!isOpen())
  },
)

t('[ANNOUNCE-2] an auction does not wait for an unreachable site', () => {
  const [world, a, , c] = circle()
  const job = jobWith({ place: 'remote', sites: [c.name], nonce: 'cd'.repeat(16) })
  dispatch(world, a, { kind: 'jobSubmitted', request: 'r', job })
  dispatch(world, a, { kind: 'peerNotReached', site: c.name })
  const [auction] = [...view(a).entries('auctions')].map(([, one]) => one)
  const entry = auction!.entries[c.name]
  assert.equal(entry?.kind === 'unfit' && entry.reason, 'unreachable')
})

t(
  "[PEER-6] a site forwards a member's updated record to its other neighbor, but not a duplicate",
  () => {
    const [world, a, b, c, , e] = circle()
    const { genesis, policy, addresses } = view(a).get('members', c.name)!
    const news = { genesis, policy, addresses, renewals: renewals(c, 1) }
    const told = (): SiteName[] =>
      a.out.splice(0).flatMap(({ to, message }) => (message.kind === 'members' ? [to] : []))
    a.out.length = 0
    tell(world, b, a, { kind: 'members', members: [news] })
    assert.equal(told(), [e.name])
    tell(world, e, a, { kind: 'members', members: [news] })
    assert.equal(told(), [])
  },
)

t(
  "[HEAD-5] a site forwards a trading partner's ledger checkpoint to a neighbor of that partner",
  () => {
    const [world, a, b, c, d] = circle()
    const spokenTo = (work: (turn: Turn) => void): string[] =>
      within(world, a, (turn) => {
        work(turn)
        return turn.effects.flatMap((one) =>
          one.kind === 'reach'
            ? [one.site]
            : one.kind === 'send'
              ? [`${one.message.kind} ${one.to}`]
              : [],
        )
      })
    meet(world, a, c)
    assert.equal(
      spokenTo((turn) => refreshHead(turn, b.name)),
      [],
    )
    assert.equal(
      spokenTo((turn) => refreshHead(turn, c.name)),
      [`head_wanted ${c.name}`],
    )
    within(world, a, ({ view: records }) => {
      records.put('heads', 'log of c', {
        site: c.name,
        origin: 'log of c',
        size: 1,
        root: '0'.repeat(64) as never,
        note: 'a head',
        seenEpochMs: world.nowMs,
      })
    })
    const visits = [20, 30, 40].flatMap((round) => spokenTo((turn) => visitWitness(turn, round)))
    assert.equal(visits.toSorted(compareBytes), [`heads ${b.name}`, d.name])
  },
)
