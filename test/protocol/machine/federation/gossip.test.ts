// Tests the gossip validator. For every kind of note on both topics, it checks whether the note is
// forwarded, ignored, or rejected with a penalty for the relaying peer. Validation changes no
// state.

import { seal } from '../../../../protocol/base/envelope.ts'
import { unshape } from '../../../../protocol/base/shape.ts'
import { applyWrites } from '../../../../protocol/base/tables.ts'
import { judgeGossip, type GossipTopic } from '../../../../protocol/machine/federation/gossip.ts'
import { coldTables } from '../../../../protocol/machine/model/tables.ts'
import { sealAnnouncement, type Announcement } from '../../../../protocol/rules/market/announce.ts'
import { sealOffer, type ClusterOffer } from '../../../../protocol/rules/market/offer.ts'
import { assert, suite } from '../../../harness.ts'
import { identityOf, type Identity } from '../../../sim/site/identity.ts'
import { goodCall, goodOffer, otherFed } from '../../rules/market/notes.ts'
import { federation, dispatch, startMs, view, type Site, type World } from '../pair.ts'

const t = suite('validation of gossip messages')

const [world, hearer, author, passer] = federation(3) as [World, Site, Site, Site]
const outsider = identityOf(5)
const fed = hearer.self.federation

function offer(of: Identity, change: Partial<ClusterOffer> = {}, by: Identity = of): string {
  const fresh = goodOffer({ fed, site: of.site, at: startMs, sequence: startMs + 1_000, ...change })
  return sealOffer(fresh, by.signer.statement)
}

function call(of: Identity, change: Partial<Announcement> = {}, by: Identity = of): string {
  return sealAnnouncement(goodCall({ fed, home: of.site, ...change }), by.signer.statement)
}

function verdict(topic: GossipTopic, from: Identity, note: string, nowEpochMs = startMs): string {
  const judged = view(hearer)
  const heard = { topic, from: from.site, note, nowEpochMs }
  const judgement = judgeGossip(judged, hearer.self, heard)
  assert.equal(judged.writes(), [], 'validation changes no state')
  assert.equal('event' in judgement, judgement.verdict === 'accept')
  return judgement.verdict
}

const { identity: writer } = author
const { identity: other } = passer

t('[GOSSIP-1] an offer is accepted only from the site that signed it', () => {
  const good = offer(writer)
  assert.equal(verdict('offers', writer, good), 'accept')
  assert.equal(verdict('offers', other, good), 'reject', 'another site claims to be its author')
  assert.equal(verdict('offers', outsider, good), 'reject')
  assert.equal(verdict('offers', writer, offer(writer, {}, other)), 'reject')
  assert.equal(verdict('offers', other, offer(writer, {}, other)), 'reject')
  assert.equal(
    verdict('offers', writer, good.replace('"cores_free":4', '"cores_free":5')),
    'reject',
  )
})

t('[GOSSIP-1] a call for bids is accepted only from the site that signed it', () => {
  const good = call(writer)
  assert.equal(verdict('announcements', writer, good), 'accept')
  assert.equal(verdict('announcements', other, good), 'reject')
  assert.equal(verdict('announcements', writer, call(writer, {}, other)), 'reject')
  assert.equal(verdict('announcements', other, call(writer, {}, other)), 'reject')
  assert.equal(verdict('announcements', writer, good.replace('"tasks":3', '"tasks":4')), 'reject')
})

t('[GOSSIP-2] a stale message, or one from an unknown site, is ignored without a penalty', () => {
  const known = view(hearer).get('offers', author.name)!
  const { sequence } = known.offer
  assert.equal(verdict('offers', writer, known.note), 'ignore', 'a duplicate')
  assert.equal(verdict('offers', writer, offer(writer, { sequence: sequence - 1 })), 'ignore')
  const lasts = (600 + 600) * 1_000
  assert.equal(verdict('offers', writer, offer(writer), startMs + lasts), 'accept')
  assert.equal(verdict('offers', writer, offer(writer), startMs + lasts + 1), 'ignore')
  assert.equal(verdict('offers', outsider, offer(outsider)), 'ignore')
  assert.equal(verdict('announcements', outsider, call(outsider)), 'ignore')
  assert.equal(verdict('announcements', outsider, 'junk'), 'ignore')
})

t('[PROTOCOL-3] a call for bids with another protocol number is forwarded', () => {
  const later = (by: Identity): string => {
    const body = { ...goodCall({ fed, home: writer.site }), protocol: 3, cores: 'many' }
    return seal('announce', unshape(body), by.signer.statement).note
  }
  assert.equal(verdict('announcements', writer, later(writer)), 'accept')
  assert.equal(verdict('announcements', writer, later(other)), 'reject')
  assert.equal(verdict('announcements', other, later(writer)), 'reject')
})

t('[GOSSIP-2] an invalid message is rejected, which penalizes the relaying peer', () => {
  const wrong: readonly (readonly [GossipTopic, string])[] = [
    ['offers', 'junk'],
    ['offers', ''],
    ['offers', `${offer(writer)}\n`],
    ['offers', offer(writer, { fed: otherFed })],
    ['offers', call(writer)],
    ['announcements', 'junk'],
    ['announcements', ''],
    ['announcements', `${call(writer)}\n`],
    ['announcements', call(writer, { fed: otherFed })],
    ['announcements', offer(writer)],
  ]
  for (const [topic, note] of wrong) assert.equal(verdict(topic, writer, note), 'reject', note)
})

t('an accepted offer or call for bids produces the matching state machine event', () => {
  const nowEpochMs = startMs + 5_000
  const [fresh, called] = [offer(writer), call(writer)]
  const heard = { from: author.name, nowEpochMs }
  const known = judgeGossip(view(hearer), hearer.self, { ...heard, topic: 'offers', note: fresh })
  if (known.verdict !== 'accept' || known.event.kind !== 'offerReceived') {
    return assert.fail('expected an offer')
  }
  const { kept } = known.event
  if ('isForeign' in kept) return assert.fail('expected this protocol number')
  assert.equal(
    [kept.note, kept.receivedEpochMs, kept.expiresEpochMs],
    [fresh, nowEpochMs, nowEpochMs + 600_000],
  )
  const asked = judgeGossip(view(hearer), hearer.self, {
    ...heard,
    topic: 'announcements',
    note: called,
  })
  assert.equal(asked, {
    verdict: 'accept',
    event: { kind: 'callReceived', from: author.name, note: called },
  })
  dispatch(world, hearer, known.event)
  assert.equal(view(hearer).get('offers', author.name)?.note, fresh)
  assert.equal(verdict('offers', writer, fresh), 'ignore', 'the offer is now a duplicate')
})

t("[GOSSIP-2] a site's messages are ignored until its admission to the federation is known", () => {
  const trial = view(hearer)
  const admitted = trial.get('ledgerMembers', passer.name)!
  trial.remove('ledgerMembers', passer.name)
  applyWrites(hearer.tables, trial.writes(), coldTables)
  const notes = [
    ['offers', offer(other)],
    ['announcements', call(other)],
  ] as const
  for (const [topic, note] of notes) assert.equal(verdict(topic, other, note), 'ignore')
  const again = view(hearer)
  again.put('ledgerMembers', passer.name, admitted)
  applyWrites(hearer.tables, again.writes(), coldTables)
  for (const [topic, note] of notes) assert.equal(verdict(topic, other, note), 'accept')
})
