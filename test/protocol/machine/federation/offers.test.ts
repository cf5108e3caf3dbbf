// How offers are published: when they are flooded, and which changes are delayed.

import { isForwarded, judgeGossip } from '../../../../protocol/machine/federation/gossip.ts'
import type { CapacityRecord } from '../../../../protocol/machine/model/capacity-records.ts'
import type { Effect } from '../../../../protocol/machine/model/effects.ts'
import { assert, suite } from '../../../harness.ts'
import { capacity, federation, dispatch, view, type Site, type World } from '../pair.ts'

const t = suite('publication of site offers')

const offersIn = (effects: readonly Effect[]) =>
  effects.filter((effect) => effect.kind === 'publishOffer')

function observe(world: World, site: Site, change: Partial<CapacityRecord>) {
  return offersIn(dispatch(world, site, { kind: 'capacityObserved', capacity: capacity(change) }))
}

t('[GOSSIP-3] an offer is sent directly to all sites in a full mesh, and relayed otherwise', () => {
  const [world, receiver, meshed, sparse] = federation(3, [{}, {}, { linkedToAll: 2 }])
  world.nowMs += 1_000
  const outcomes = [meshed!, sparse!].map((author) => {
    const { note, isFlooded } = observe(world, author, { coresFree: 1 })[0]!
    const message = { topic: 'offers', from: author.name, note, nowEpochMs: world.nowMs } as const
    const judged = judgeGossip(view(receiver!), receiver!.self, message)
    return { isFlooded, isForwarded: judged.verdict === 'accept' ? isForwarded(judged) : undefined }
  })
  assert.equal(outcomes, [
    { isFlooded: true, isForwarded: false },
    { isFlooded: false, isForwarded: true },
  ])
})

t(
  '[DIRECTORY-3] a rise in free cores or a changed task limit is published sooner than a drop in free cores',
  () => {
    // With 8 members, the two intervals are 500 ms and 800 ms.
    const [world, site] = federation(8) as [World, Site]
    const publishedAfter = (milliseconds: number, change: Partial<CapacityRecord>): number => {
      world.nowMs += milliseconds
      return observe(world, site, change).length
    }
    assert.equal(publishedAfter(1_000, { coresFree: 4 }), 1, 'the first change is not delayed')
    assert.equal(publishedAfter(500, { coresFree: 2 }), 0)
    world.nowMs += 300
    assert.equal(offersIn(dispatch(world, site, { kind: 'woken' })).length, 1)
    assert.equal(publishedAfter(500, { coresFree: 3 }), 1)
    assert.equal(publishedAfter(500, { coresFree: 3, coresPerTaskMax: 1 }), 1)
  },
)
