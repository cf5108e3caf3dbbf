// Tests that a member's effect on an honest site's memory, log and process is bounded, even when
// the member follows the ledger's rules.

import { formatCheckpoint } from '../../../protocol/base/checkpoint.ts'
import { sha256, sha256Hex, toHex } from '../../../protocol/base/crypto.ts'
import type { SiteName } from '../../../protocol/base/ids.ts'
import { limits } from '../../../protocol/base/limits.ts'
import { signNote } from '../../../protocol/base/note.ts'
import { microcredits, microcreditsMax } from '../../../protocol/base/units.ts'
import { creditLeft } from '../../../protocol/machine/home/records.ts'
import { compareHead, onChallengeDue } from '../../../protocol/machine/ledger/heads.ts'
import { openRoster } from '../../../protocol/machine/links/directory.ts'
import type { MemberRecord } from '../../../protocol/machine/model/tables.ts'
import { readJoinResponse, renewalsMax } from '../../../protocol/rules/ledger/membership.ts'
import { logOrigin, parseStatement } from '../../../protocol/rules/ledger/statement.ts'
import { openHead } from '../../../protocol/rules/ledger/tables.ts'
import { assert, suite } from '../../harness.ts'
import { genesisOf, identityOf, must } from '../../sim/site/identity.ts'
import {
  commit,
  federation,
  dispatch,
  renewals,
  state,
  tell,
  view,
  within,
  type Site,
  type World,
} from './pair.ts'

const t = suite('resource exhaustion by member sites')

t("a member's key rotations beyond the maximum number are not written to the ledger", () => {
  const [world, a, b] = federation(2) as [World, Site, Site]
  const { genesis, policy, addresses } = view(a).get('members', b.name) as MemberRecord
  const all = renewals(b, renewalsMax + 72)
  const before = openHead(view(a)).frontier.size
  for (let at = 0; at < all.length; at += 50) {
    tell(world, b, a, {
      kind: 'members',
      members: [{ genesis, policy, addresses, renewals: all.slice(at, at + 50) }],
    })
  }
  assert.equal(openHead(view(a)).frontier.size - before, renewalsMax)
  assert.equal(view(a).get('ledgerMembers', b.name)?.retired.length, renewalsMax)
  assert.equal(view(a).get('members', b.name)?.renewals.length, renewalsMax)
})

/** Returns the sites that the response to a new member lists. */
function toldTo(newcomer: ReturnType<typeof identityOf>, world: World, a: Site): string[] {
  const secret = '11'.repeat(16)
  dispatch(world, a, {
    kind: 'inviteRequested',
    issuer: undefined,
    request: 'i',
    secretHash: sha256Hex(secret),
    expiresEpochMs: world.nowMs + 60_000,
  })
  const genesis = genesisOf(newcomer, openHead(view(a)).federation, world.nowMs)
  const encoded = JSON.stringify({ addresses: newcomer.addresses, genesis, secret })
  const effects = dispatch(world, a, { kind: 'joinRequested', request: 'j', encoded })
  const [answer] = effects.flatMap((one) => (one.kind === 'answer' ? [one.answer] : []))
  if (answer?.kind !== 'joined') throw new Error(`not admitted: ${JSON.stringify(answer)}`)
  return must(readJoinResponse(answer.encoded)).members.map(({ genesis }) => {
    const parsed = parseStatement(genesis)
    return parsed.ok && parsed.value.statement.kind === 'genesis' ? parsed.value.statement.from : ''
  })
}

t('a joining site receives the member list even if two members have huge key histories', () => {
  const [world, a, b, c] = federation(3) as [World, Site, Site, Site]
  const draft = view(a)
  for (const { name } of [b, c]) {
    const member = draft.get('members', name) as MemberRecord
    const long = Array.from({ length: renewalsMax }, () => '"'.repeat(16_000))
    draft.put('members', name, { ...member, renewals: long })
  }
  commit(a, draft.writes())
  assert.equal(toldTo(identityOf(7), world, a).length, 4)
})

t(
  '[PEER-5] a truncated member list sent to a joining site includes the founder and the inviting site',
  () => {
    const [world, a, b] = federation(2) as [World, Site, Site]
    const draft = view(b)
    for (let at = 0; at < limits.sitesMax - 3; at++) {
      const site = `a${at}.example` as SiteName
      const genesis = '-'.repeat(1_000)
      draft.put('members', site, { site, genesis, policy: '', addresses: [], renewals: [] })
    }
    openRoster(draft)
    commit(b, draft.writes())
    const newcomer = identityOf(7)
    const told = toldTo(newcomer, world, b)
    assert.equal(told.slice(0, 3), [a.name, b.name, newcomer.site])
    assert.ok(told.length > 1_000 && told.length < limits.sitesMax, `${told.length} members told`)
    assert.throws(() => toldTo(identityOf(8), world, b), /"code":"full"/)
  },
)

t(
  'a host that grants the maximum credit limit and forgives as much debt causes no overflow at the home',
  () => {
    const [world, a, b] = federation(2) as [World, Site, Site]
    state(world, b, a, { kind: 'credit', to: a.name, limit: microcredits(microcreditsMax) })
    for (const amount of [microcreditsMax - 5n, 5n]) {
      state(world, b, a, {
        kind: 'settle',
        to: a.name,
        side: 'forgive',
        amount: microcredits(amount),
        reference: '-',
      })
    }
    assert.equal(
      within(world, a, (turn) => creditLeft(turn, b.name)),
      microcreditsMax,
    )
  },
)

function headOf(of: Site, epoch: number, size: number) {
  const origin = logOrigin(of.name, openHead(view(of)).federation, epoch)
  const checkpoint = { origin, size, rootHash: sha256(`root of ${size}`) }
  const note = signNote(formatCheckpoint(checkpoint), { name: origin, key: of.identity.log })
  return { note, checkpoint }
}

t("no consistency proof is demanded for a site's ledger epoch that has ended", () => {
  const [world, a, b] = federation(2) as [World, Site, Site]
  const [known, other] = [headOf(b, 1, 9), headOf(b, 1, 5)]
  within(world, a, (turn) =>
    turn.view.put('heads', known.checkpoint.origin, {
      site: b.name,
      origin: known.checkpoint.origin,
      size: 9,
      note: known.note,
      seenEpochMs: 0,
      root: toHex(known.checkpoint.rootHash) as never,
    }),
  )
  assert.ok(within(world, a, (turn) => compareHead(turn, b.name, other)))
  assert.ok(view(a).get('challenges', other.checkpoint.origin))
  within(world, a, (turn) => {
    const member = turn.view.get('ledgerMembers', b.name)
    if (member) turn.view.put('ledgerMembers', b.name, { ...member, epoch: 2 })
    onChallengeDue(turn, other.checkpoint.origin)
  })
  assert.equal(view(a).get('challenges', other.checkpoint.origin), undefined)
  assert.ok(!within(world, a, (turn) => compareHead(turn, b.name, other)))
  assert.equal(view(a).get('challenges', other.checkpoint.origin), undefined)
})

t('a quarantined witness, which may have lost its cosignature records, cosigns nothing', () => {
  const [world, a, b] = federation(2) as [World, Site, Site]
  const show = (size: number) => {
    const { note } = headOf(b, 1, size)
    const shown = { kind: 'head', note, from: 0, proof: [], also: 0, also_proof: [] } as const
    return tell(world, b, a, shown)
  }
  const cosigned = (effects: ReturnType<typeof show>): boolean =>
    effects.some((one) => one.kind === 'send' && one.message.kind === 'cosigned')
  within(world, a, (turn) =>
    turn.view.put('quarantine', 'own', { peer: b.name, detail: '-', epochMs: 0 }),
  )
  assert.ok(!cosigned(show(4)))
  within(world, a, (turn) => {
    turn.view.remove('quarantine', 'own')
    turn.view.remove('heads', headOf(b, 1, 4).checkpoint.origin)
  })
  assert.ok(cosigned(show(4)))
})
