// Tests that a gossiped call bypasses neither the shortlist's exclusions nor the order of jobs.

import { applyWrites } from '../../../protocol/base/tables.ts'
import { emptyJobControl } from '../../../protocol/machine/model/control-records.ts'
import { coldTables } from '../../../protocol/machine/model/tables.ts'
import { assert, suite } from '../../harness.ts'
import { jobWith } from '../../sim/actors/users.ts'
import {
  capacity,
  carry,
  dispatch,
  federation,
  hostTranches,
  pass,
  restart,
  view,
  type Site,
  type World,
} from './pair.ts'
import { fair, placements, setFree, submitted } from './queue/busy-sites.ts'

const t = suite('bids for a gossiped call')

const isDirectCall = ({ kind }: { kind: string }): boolean => kind === 'announce'

function exportTo(home: Site, site: string): void {
  const rule = { user: '*', project: '*', site }
  home.self = { ...home.self, accounts: { map: [], pool: [], export: [rule] } }
}

/** Only `bidder` hears the call. The restriction allows only the other host. */
function tranchesWon(restriction: string, offer: string): number {
  const [world, home, allowed, bidder] = federation(3)
  const tables = view(home!)
  const cached = tables.get('offers', bidder!.name)!
  if (offer === 'missing') tables.remove('offers', bidder!.name)
  if (offer === 'draining') {
    const draining = { ...cached.offer, cores_per_task_max: 0 }
    tables.put('offers', bidder!.name, { ...cached, offer: draining })
  }
  applyWrites(home!.tables, tables.writes(), coldTables)
  const requirements = restriction === 'requirement' ? `site == "${allowed!.name}"` : ''
  const job = jobWith({ place: 'remote', inputs: '', inputs_bytes: 0, requirements })
  dispatch(world, home!, { kind: 'jobSubmitted', request: 'r', job })
  carry(world, isDirectCall)
  pass(world, 1_000, isDirectCall)
  if (restriction === 'export rule') exportTo(home!, allowed!.name)
  if (restriction === 'move request') {
    const moved = view(home!)
    moved.put('jobOrders', job.id, { ...emptyJobControl, avoid: [bidder!.name] })
    applyWrites(home!.tables, moved.writes(), coldTables)
  }
  const { note } = home!.effects.find((effect) => effect.kind === 'publishCall')!
  dispatch(world, bidder!, { kind: 'callReceived', from: home!.name, note })
  carry(world, isDirectCall)
  pass(world, 2_000, isDirectCall)
  return hostTranches(bidder!).length
}

for (const offer of ['current', 'draining', 'missing']) {
  for (const restriction of ['export rule', 'requirement', 'move request']) {
    t(`[ANNOUNCE-12] the ${restriction} excludes a bidder whose offer is ${offer}`, () => {
      assert.equal([tranchesWon('none', offer), tranchesWon(restriction, offer)], [1, 0])
    })
  }
}

t('[ANNOUNCE-13] the call for a job that export rules restrict is not gossiped', () => {
  for (const isRestricted of [false, true]) {
    const [world, home, allowed] = federation(3)
    exportTo(home!, isRestricted ? allowed!.name : '*')
    const job = jobWith({ place: 'remote', inputs: '', inputs_bytes: 0 })
    dispatch(world, home!, { kind: 'jobSubmitted', request: 'r', job })
    carry(world, isDirectCall)
    pass(world, 1_000, isDirectCall)
    assert.equal(
      home!.effects.some(({ kind }) => kind === 'publishCall'),
      !isRestricted,
    )
  }
})

for (const fate of ['lost', 'answered']) {
  t(`[QUEUE-9] no job passes one whose call is gossiped after a restart and ${fate}`, () => {
    const [world, home, host] = federation(2, [fair]) as [World, Site, Site]
    home.self = { ...home.self, market: { ...home.self.market, windowMs: 15_000 } }
    host.self = { ...host.self, market: { ...host.self.market, queueAheadPermille: 0 } }
    setFree(world, host, 0)
    const jobs = [1, 2, 3, 4].map(() => submitted(world, home))
    restart(world, home)
    dispatch(world, host, { kind: 'capacityObserved', capacity: capacity({ coresFree: 2 }) })
    // The first retry is due after the link is up, but before the offer has arrived.
    dispatch(world, home, { kind: 'peerCameUp', site: host.name })
    dispatch(world, host, { kind: 'peerCameUp', site: home.name })
    pass(world, 2_000, ({ kind }) => kind === 'offers')
    const { note } = home.effects.find((effect) => effect.kind === 'publishCall')!
    if (fate === 'answered') dispatch(world, host, { kind: 'callReceived', from: home.name, note })
    setFree(world, host, 2)
    assert.equal(
      jobs.map((job) => placements(home, job).length),
      [1, 1, 0, 0],
    )
  })
}

t('[QUEUE-9] retiring a site without an offer closes no gossiped round', () => {
  const [world, home, host, gone] = federation(3, [fair]) as [World, Site, Site, Site]
  home.self = { ...home.self, market: { ...home.self.market, windowMs: 15_000 } }
  const tables = view(home)
  for (const { name } of [host, gone]) tables.remove('offers', name)
  applyWrites(home.tables, tables.writes(), coldTables)
  for (let count = 0; count < 4; count++) submitted(world, home)
  const open = () =>
    Array.from(view(home).entries('openRounds'), ([, { job }]) => [
      job,
      view(home).get('jobs', job)!.round,
    ])
  const before = open()
  assert.ok(before.length > 0 && home.effects.some(({ kind }) => kind === 'publishCall'))
  const asked = { verb: 'retire', site: gone.name, forgive: false } as const
  dispatch(world, home, { kind: 'operatorRequested', request: 'r', asked })
  assert.equal([view(home).get('departed', gone.name)?.kind, open()], ['retired', before])
})
