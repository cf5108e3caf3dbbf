// Tests recalls from a host whose scheduler has idle cores, but does not start the tasks.

import { taskKey } from '../../../protocol/machine/model/tables.ts'
import { assert, suite } from '../../harness.ts'
import { jobWith } from '../../sim/actors/users.ts'
import {
  capacity,
  carry,
  federation,
  dispatch,
  hostTranches,
  pass,
  submitJob,
  tell,
  view,
  type Site,
  type World,
} from './pair.ts'

const t = suite('recall of queued tasks')

function setFree(world: World, host: Site, coresFree: number): void {
  dispatch(world, host, { kind: 'capacityObserved', capacity: capacity({ coresFree }) })
  pass(world, 1_000)
  const notes = [view(host).get('offers', host.name)!.note]
  for (const site of world.sites.values()) tell(world, host, site, { kind: 'offers', notes })
  carry(world)
  pass(world, 1_000)
}

/** Recalls a queued task before it is due, and returns why its host is avoided afterwards. */
function recallEarly(reason: { words: string; isDelayed?: true }): (string | undefined)[] {
  const [world, home, ...hosts] = federation(3) as [World, Site, Site, Site]
  for (const host of hosts) setFree(world, host, 0)
  const job = jobWith({
    place: 'remote',
    inputs: '',
    inputs_bytes: 0,
    walltime_seconds: 600,
    start_within_seconds: 86_400,
  })
  submitJob(world, home, job)
  const stuck = hosts.find((host) => hostTranches(host).length > 0)!
  const tranche = hostTranches(stuck)[0]!.id
  dispatch(world, stuck, { kind: 'trancheStaged', tranche })
  dispatch(world, stuck, { kind: 'trancheSubmitted', tranche, localId: '1' })
  const status = { kind: 'queued', ...reason } as const
  dispatch(world, stuck, { kind: 'tasksObserved', tasks: [{ tranche, task: 0, status }] })
  carry(world)
  setFree(
    world,
    hosts.find((host) => host !== stuck)!,
    4,
  )
  pass(world, 35_000)
  assert.equal(view(home).get('homeTasks', taskKey(job.id, 0))!.recalled?.reason, 'earlier_start')
  return (view(home).get('jobs', job.id)!.refusedBy ?? []).map(({ words }) => words)
}

t(
  '[RECALL-2] the home avoids a host after a recall if a scheduler limit, not load, kept the task queued',
  () => {
    assert.equal(recallEarly({ words: 'AssocMaxJobsLimit', isDelayed: true }), [
      'tasks could not start: AssocMaxJobsLimit',
    ])
    assert.equal(recallEarly({ words: 'Resources' }), [])
  },
)
