// Tests which calls a host bids on, given the capacity that its scheduler reports.

import { limits } from '../../../../protocol/base/limits.ts'
import { assert, suite } from '../../../harness.ts'
import { jobWith } from '../../../sim/actors/users.ts'
import {
  capacity,
  commit,
  federation,
  dispatch,
  hostTranches,
  pass,
  runAll,
  submitJob,
  takeAll,
  view,
} from '../pair.ts'
import { ask, responseTo } from './calls.ts'

const t = suite('bids of a host')

t('[NEED-8] a job is not placed if no single queue allows both its cores and its walltime', () => {
  const [world, home, host] = federation(2)
  const largest = [
    { cores: 8, memory_mib: 8_192, walltime_seconds: 3_600 },
    { cores: 1, memory_mib: 1_024, walltime_seconds: 86_400 },
  ]
  dispatch(world, host!, { kind: 'capacityObserved', capacity: capacity({ largest }) })
  const job = { place: 'remote', inputs: '', inputs_bytes: 0, cores: 4 } as const
  submitJob(world, home!, jobWith({ ...job, walltime_seconds: 7_200, nonce: '01'.repeat(16) }))
  pass(world, 5_000)
  assert.equal(hostTranches(host!), [])
  const [auction] = [...view(home!).entries('auctions')].map(([, one]) => one)
  assert.equal(JSON.stringify(auction?.entries[host!.name]).includes('MiB is 1h'), true)
  submitJob(world, home!, jobWith({ ...job, walltime_seconds: 3_600, nonce: '02'.repeat(16) }))
  pass(world, 5_000)
  assert.equal(hostTranches(host!).length, 1)
})

t('[BUY-1] a site without a scheduler does not respond to a call for bids', () => {
  const [world, home, host] = federation(2)
  assert.equal(responseTo(world, [home!, host!], {})?.kind, 'bid')
  host!.self = { ...host!.self, scheduler: 'none' }
  assert.equal(responseTo(world, [home!, host!], {}), undefined)
})

const remoteJob = { place: 'remote', inputs: '', inputs_bytes: 0 } as const

t(
  '[BID-14] a host refuses to bid for a home that has its maximum number of contracts, but bids for others',
  () => {
    const [world, home, host, other] = federation(3)
    const fill = (count: number): void => {
      const value = { home: home!.name, open: false, outstanding: 0, running: 0 }
      const keys = Array.from({ length: count }, (_, at) => String(at))
      commit(
        host!,
        keys.map((key) => ({ table: 'hostContracts', key, value })),
      )
    }
    fill(limits.contractsOpenPerHost / 2 - 1)
    assert.equal(responseTo(world, [home!, host!], {})?.kind, 'bid')
    fill(limits.contractsOpenPerHost / 2)
    assert.match(ask(world, [home!, host!], {}, 0), /^too_many_bids: .* has 10000 of the 10000 /)
    assert.equal(responseTo(world, [other!, host!], {})?.kind, 'bid')
  },
)

t('a host deletes its copy of a job and its payment tracking once it has been paid', () => {
  const [world, home, host] = federation(2)
  home!.self = { ...home!.self, market: { ...home!.self.market, autoPermille: 500 } }
  const tables = ['hostJobs', 'hostJobCharacters', 'clauseWatch'] as const
  const sizes = () => tables.map((table) => host!.tables.get(table)?.size)
  submitJob(world, home!, jobWith(remoteJob))
  pass(world, 5_000)
  runAll(world, host!)
  assert.equal(sizes(), [1, 1, 1])
  takeAll(world, home!)
  pass(world, 20_000)
  for (const { id } of hostTranches(host!))
    dispatch(world, host!, { kind: 'trancheRemoved', tranche: id })
  assert.equal(sizes(), [0, 0, 0])
})
