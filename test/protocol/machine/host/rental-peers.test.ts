// Tests how the hosts of a rental exchange the addresses of their machines through the home.

import { microcredits } from '../../../../protocol/base/units.ts'
import { decodeMessage, encodeMessage } from '../../../../protocol/machine/model/messages.ts'
import { formatPeers } from '../../../../protocol/rules/jobs/peers.ts'
import { assert, suite } from '../../../harness.ts'
import { alterOf } from '../../../sim/actors/rentals.ts'
import { jobWith } from '../../../sim/actors/users.ts'
import {
  carry,
  federation,
  dispatch,
  hostTranches,
  pass,
  tell,
  view,
  type Site,
  type World,
} from '../pair.ts'

const t = suite('addresses of rented machines')
const rentals = { cores: 4, soonestSeconds: 1, aheadSeconds: 86_400, bookedCoreHoursMax: 0 }
const leadMs = 30_000
const cutOff = (): boolean => true

/** Reserves machines 0 and 1 at `b`, and machine 2 at `c`. */
function confirmed(): { world: World; home: Site; b: Site; c: Site } {
  const [world, home, b, c] = federation(3, [{}, { rentals }, { rentals }])
  const job = jobWith({ inputs: '', inputs_bytes: 0, tasks: '0-2', array: 1, rerun: 0 })
  const machines = [
    { site: b!.name, count: 2 },
    { site: c!.name, count: 1 },
  ]
  const rental = { start_ms: world.nowMs + leadMs, machines }
  const alter = alterOf(home!.name, job, { budget: microcredits(10n ** 9n), rental })
  dispatch(world, home!, { kind: 'jobSubmitted', request: 'r', job, alter })
  carry(world)
  for (const host of [b!, c!]) {
    for (const { id } of hostTranches(host)) {
      dispatch(world, host, { kind: 'trancheStaged', tranche: id })
      dispatch(world, host, { kind: 'trancheSubmitted', tranche: id, localId: '1' })
    }
  }
  carry(world)
  assert.ok(view(home!).get('jobs', job.id)?.rental?.confirmed)
  return { world, home: home!, b: b!, c: c! }
}

function contractAt(host: Site) {
  return view(host).get('hostContracts', hostTranches(host)[0]!.contract)!
}

function locate(world: World, host: Site, task: number, address = `n${task}`): void {
  dispatch(world, host, { kind: 'machineLocated', contract: contractAt(host).id, task, address })
}

function addressesAt(host: Site): string {
  return contractAt(host)
    .peers!.map(({ address }) => address || '-')
    .join(' ')
}

t('[PEERS-2] every host has the full address list as soon as the last address is known', () => {
  const { world, b, c } = confirmed()
  for (const task of [0, 1]) locate(world, b, task)
  carry(world)
  locate(world, c, 2)
  carry(world)
  for (const host of [b, c]) {
    const lines = `${b.name} 0 n0 4\n${b.name} 1 n1 4\n${c.name} 2 n2 4\n`
    assert.equal(formatPeers(contractAt(host).peers!, 4), lines)
  }
})

t('[PEERS-2] lost messages are repeated, and a changed address is distributed', () => {
  const { world, b, c } = confirmed()
  for (const task of [0, 1]) locate(world, b, task)
  locate(world, c, 2)
  pass(world, 5_000, cutOff)
  assert.equal([addressesAt(b), addressesAt(c)], ['n0 n1 -', '- - n2'])
  pass(world, 5_000)
  assert.equal([addressesAt(b), addressesAt(c)], ['n0 n1 n2', 'n0 n1 n2'])
  locate(world, c, 2, 'moved')
  pass(world, leadMs - 10_000)
  assert.equal(addressesAt(b), 'n0 n1 moved')
})

t(
  '[PEERS-3] if the home is unreachable, a rental keeps running and the host stops requesting addresses',
  () => {
    const { world, b } = confirmed()
    const timer = `peers/${contractAt(b).id}`
    pass(world, leadMs, cutOff)
    const status = { kind: 'running', startedEpochMs: world.nowMs } as const
    const tasks = hostTranches(b).map(({ id, tasks }) => ({
      tranche: id,
      task: tasks[0]![0],
      status,
    }))
    dispatch(world, b, { kind: 'tasksObserved', tasks })
    assert.ok(view(b).get('timers', timer))
    pass(world, 123_000, cutOff)
    assert.equal(view(b).get('timers', timer), undefined)
    assert.ok(!b.effects.some(({ kind }) => kind === 'cancelTranche'))
  },
)

t('[PEERS-2] a site cannot overwrite the address of a machine that another site runs', () => {
  const { world, home, b, c } = confirmed()
  const machines = [{ task: 0, address: 'wrong' }]
  for (const host of [b, c]) {
    tell(world, c, home, { kind: 'peers_wanted', contract: contractAt(host).id, machines })
  }
  pass(world, 3_000)
  assert.equal(addressesAt(c), '- - -')
  const list = [b, c, c].map(({ name }) => ({ site: name, address: 'wrong' }))
  tell(world, c, b, { kind: 'peers', contract: contractAt(b).id, machines: list })
  assert.equal(addressesAt(b), '- - -')
  tell(world, home, b, { kind: 'peers', contract: contractAt(b).id, machines: list })
  assert.equal(addressesAt(b), '- - wrong')
})

t('[PEERS-1] an address with shell syntax, a leading dash or excessive length is rejected', () => {
  const contract = contractAt(confirmed().b).id
  const isAccepted = (address: string): boolean =>
    decodeMessage(
      encodeMessage({ kind: 'peers_wanted', contract, machines: [{ task: 0, address }] }),
    ).ok
  assert.ok(['192.0.2.1', '2001:db8::1', 'n1.a.example'].every(isAccepted))
  assert.equal(['-oX', 'a b', 'a\n', '$(id)', 'a;b', 'a/b', 'a'.repeat(254)].filter(isAccepted), [])
})
