// Tests two sites with different protocol numbers: no work starts, both say who must upgrade, and
// open work is finished and paid once.

import { gapsOfHosts } from '../../../../protocol/machine/home/host-gaps.ts'
import { documentOf } from '../../../../protocol/machine/home/records.ts'
import { reputationOf } from '../../../../protocol/machine/home/reputation.ts'
import { balanceOf } from '../../../../protocol/rules/ledger/ledger.ts'
import { sealAnnouncement } from '../../../../protocol/rules/market/announce.ts'
import { protocolNumber } from '../../../../protocol/rules/market/protocol-number.ts'
import { assert, suite } from '../../../harness.ts'
import { jobWith } from '../../../sim/actors/users.ts'
import { goodCall } from '../../rules/market/notes.ts'
import {
  carry,
  federation,
  hostTranches,
  meet,
  pass,
  restart,
  runOpen,
  submitJob,
  takeAll,
  tell,
  view,
  within,
  type Site,
  type World,
} from '../pair.ts'

const t = suite('protocol numbers')

const two = () => federation(2) as [World, Site, Site]

function upgrade(world: World, site: Site, other: Site): void {
  Object.assign(site, { self: { ...site.self, protocol: protocolNumber + 1 } })
  world.nowMs += 1_000
  restart(world, site)
  meet(world, site, other)
  pass(world, 1_000)
}

for (const first of ['home', 'host'] as const) {
  const inOrder = (home: Site, host: Site): [Site, Site] =>
    first === 'home' ? [home, host] : [host, home]

  t(`[PROTOCOL-1] a job waits with the reason until both have upgraded, the ${first} first`, () => {
    const [world, home, host] = two()
    const [newer, older] = inOrder(home, host)
    upgrade(world, newer, older)
    const job = jobWith({ place: 'remote' })
    submitJob(world, home, job)
    pass(world, 5_000)
    const sentence = `${older.name} must upgrade gridnode: it uses protocol 2, and ${newer.name} uses protocol 3`
    assert.match(view(home).get('jobs', job.id)!.note, sentence)
    const gaps = within(world, home, (turn) => gapsOfHosts(turn, documentOf(turn, job.id)))
    assert.equal(gaps, [
      { site: host.name, reason: 'outdated', detail: sentence, neededVersion: '1.0.0' },
    ])
    assert.equal([view(home).get('offers', host.name), hostTranches(host)], [undefined, []])
    assert.equal(
      within(world, home, (turn) => reputationOf(turn, host.name)),
      500,
    )
    upgrade(world, older, newer)
    pass(world, 30_000)
    assert.equal(hostTranches(host).length, 1)
    assert.equal(view(home).count('otherProtocols'), 0)
  })

  t(
    `[PROTOCOL-4] [PROTOCOL-5] open tasks finish and are paid, but no more follow, if the ${first} upgrades`,
    () => {
      const [world, home, host] = two()
      const job = jobWith({ place: 'remote', array: 1, tasks: '1-200' })
      submitJob(world, home, job)
      const placed = hostTranches(host).reduce((sum, { open }) => sum + open, 0)
      upgrade(world, ...inOrder(home, host))
      runOpen(world, host)
      takeAll(world, home)
      pass(world, 30_000)
      const { done, spent, reserved } = view(home).get('jobs', job.id)!
      assert.ok(placed > 0 && placed < 200 && spent > 0n)
      assert.equal([done, reserved], [placed, 0n])
      assert.equal(balanceOf(view(host), host.name, home.name), spent)
      assert.ok(hostTranches(host).every(({ phase }) => phase === 'settled'))
    },
  )
}

t(
  '[PROTOCOL-3] a call with another number is refused with the reason, and reserves nothing',
  () => {
    const [world, home, host] = two()
    const call = goodCall({ protocol: 1, fed: home.self.federation, home: home.name })
    tell(world, home, host, {
      kind: 'announce',
      note: sealAnnouncement(call, home.self.signer.statement),
    })
    const [answer] = host.out.flatMap(({ message }) => (message.kind === 'answer' ? message : []))
    assert.match(answer!.note, `"detail":"${home.name} must upgrade gridnode: it uses protocol 1`)
    assert.match(answer!.note, '"reason":"draining"')
    carry(world)
    assert.equal(view(host).count('openBids'), 0)
  },
)
