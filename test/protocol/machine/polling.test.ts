// Tests that a step reads only the relevant records and scans no tables. Otherwise the cost of each
// job would grow with the number of jobs.

import { sha256Hex } from '../../../protocol/base/crypto.ts'
import type { Tables } from '../../../protocol/base/tables.ts'
import { assert, suite } from '../../harness.ts'
import { jobWith } from '../../sim/actors/users.ts'
import { federation, dispatch, hostTranches, pass, submitJob, view } from './pair.ts'

const t = suite('state machine without table scans')

const watched = ['jobs', 'homeContracts', 'hostContracts', 'hostTranches']

/** Reports the tables that are scanned after this call. */
function watch(tables: Tables, seen: Map<string, string>): void {
  for (const name of watched) {
    class Watched extends Map<string, unknown> {
      override [Symbol.iterator](): MapIterator<[string, unknown]> {
        seen.set(name, new Error('looked through').stack ?? '')
        return super[Symbol.iterator]()
      }
    }
    const records = new Watched()
    for (const [key, record] of tables.get(name) ?? []) records.set(key, record)
    tables.set(name, records)
  }
}

t("no step in a job's life cycle scans a table of jobs or contracts", () => {
  const [world, home, host] = federation(2)
  const seen = new Map<string, string>()
  for (const site of [home!, host!]) watch(site.tables, seen)
  const live = (nonce: string): void => {
    const plain = { place: 'remote', inputs: '', inputs_bytes: 0, outputs: [] } as const
    submitJob(world, home!, jobWith({ ...plain, nonce: nonce.repeat(16) }))
    pass(world, 2_000)
    const before = new Map(seen)
    const tranche = hostTranches(host!).find(({ phase }) => phase === 'staging')?.id
    assert.ok(tranche)
    seen.clear()
    for (const [key, stack] of before) seen.set(key, stack)
    dispatch(world, host!, { kind: 'trancheStaged', tranche })
    dispatch(world, host!, { kind: 'trancheSubmitted', tranche, localId: nonce })
    const [startedEpochMs, endedEpochMs] = [world.nowMs, world.nowMs + 1_000]
    const status = {
      kind: 'ended',
      how: 'exited',
      exitCode: 0,
      startedEpochMs,
      endedEpochMs,
    } as const
    dispatch(world, host!, { kind: 'tasksObserved', tasks: [{ tranche, task: 0, status }] })
    const tree = sha256Hex(nonce)
    const left = { tree, treeBytes: 1, missing: [] }
    dispatch(world, host!, { kind: 'taskCollected', tranche, task: 0, ...left })
    pass(world, 2_000)
  }
  live('01')
  seen.clear()
  live('02')
  assert.equal([...seen], [])
})

t(
  'jobs with the same owner and name get increasing submit times, even if the clock goes back',
  () => {
    const [world, home] = federation(1)
    for (const [nonce, agoMs] of [
      ['01', 0],
      ['02', 0],
      ['03', 5_000],
      ['04', 4_999],
    ] as const) {
      world.nowMs -= agoMs
      submitJob(world, home!, jobWith({ nonce: nonce.repeat(16), hold: 1 }))
    }
    const times = [...view(home!).entries('jobs')].map(([, job]) => job.submittedEpochMs)
    const [first = 0] = times
    assert.equal(times, [first, first + 1, first + 2, first + 3])
  },
)
