// Tests a host's queue as its bids report it.

import type { SiteName } from '../../../../protocol/base/ids.ts'
import { coresLeft } from '../../../../protocol/machine/host/capacity.ts'
import { queueSeconds } from '../../../../protocol/machine/host/queue.ts'
import type { Announcement } from '../../../../protocol/rules/market/announce.ts'
import { protocolNumber } from '../../../../protocol/rules/market/protocol-number.ts'
import { assert, suite } from '../../../harness.ts'
import { jobWith } from '../../../sim/actors/users.ts'
import {
  capacity,
  federation,
  dispatch,
  hostTranches,
  submitJob,
  view,
  within,
  type Site,
  type World,
} from '../pair.ts'

const t = suite("queue estimates in a host's bids")

function waitOf(world: World, host: Site, home: SiteName): number {
  const call: Announcement = {
    fed: host.self.federation,
    auction: '0'.repeat(16),
    home,
    tasks: 1,
    cores: 1,
    memory_mib: 1,
    walltime_seconds: 600,
    inputs_bytes: 0,
    protocol: protocolNumber,
    window_ms: 1_000,
  }
  return within(world, host, (turn) => queueSeconds(turn, call))
}

t(
  '[BID-11] the estimated wait includes queued guest jobs for a guest, but not for a local job',
  () => {
    const [world, home, host] = federation(2)
    dispatch(world, host!, {
      kind: 'capacityObserved',
      capacity: capacity({ coresTotal: 1, coresFree: 1 }),
    })
    submitJob(
      world,
      home!,
      jobWith({
        place: 'remote',
        inputs: '',
        inputs_bytes: 0,
        cores: 1,
        walltime_seconds: 600,
      }),
    )
    assert.equal(
      hostTranches(host!).map((tranche) => tranche.home),
      [home!.name],
    )
    assert.equal([waitOf(world, host!, host!.name), waitOf(world, host!, home!.name)], [0, 600])
  },
)

t(
  "each of an array's last running tasks is assumed to occupy a core, even if finished tasks were short",
  () => {
    const [world, home, host] = federation(2)
    submitJob(
      world,
      home!,
      jobWith({
        place: 'remote',
        inputs: '',
        inputs_bytes: 0,
        cores: 1,
        walltime_seconds: 600,
      }),
    )
    const contract = view(host!).get('hostContracts', hostTranches(host!)[0]!.contract)!
    const left = within(world, host!, (turn) => {
      const ran = { tasks: 4, ms: 4_000 }
      const last = { ...contract, outstanding: 4, running: 4, open: false, ran }
      turn.view.put('hostContracts', contract.id, last)
      turn.view.put('capacity', 'own', capacity({ coresFree: 4 }))
      return coresLeft(turn)
    })
    assert.equal(left, 4)
  },
)
