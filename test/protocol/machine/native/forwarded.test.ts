// Tests the home's side of jobs that proxies have forwarded from its Slurm queue.

import { taskKey } from '../../../../protocol/machine/model/tables.ts'
import { assert, suite } from '../../../harness.ts'
import { jobWith } from '../../../sim/actors/users.ts'
import * as pair from '../pair.ts'

const t = suite('forwarded jobs')

function scene(change = {}) {
  const [world, home, host] = pair.federation(2) as [pair.World, pair.Site, pair.Site]
  const signed = jobWith({ place: 'remote', inputs: '', inputs_bytes: 0, ...change })
  const send = (event: object) => {
    pair.dispatch(world, home, { request: 'r', job: signed.id, ...event } as never)
    pair.carry(world)
  }
  const proxy = { id: 7, partition: 'grid', hasHome: false }
  const native = { id: 7, scheduler: 'slurm' }
  send({ kind: 'jobSubmitted', job: signed, number: 7, native, proxy })
  send({
    kind: 'nativeUpdated',
    update: { copy: {} },
    signed: jobWith({ place: 'remote', policy: 'soonest' }),
  })
  return { world, home, host, send, job: () => pair.view(home).get('jobs', signed.id)! }
}

t('[FORWARD-2] an array, or a job that may run at its home, is refused', () => {
  assert.equal(scene({ tasks: '1-2', array: 1 }).job(), undefined)
  assert.equal(scene({ place: 'anywhere' }).job(), undefined)
})

t('[FORWARD-5] a job that missed a file is paid once, and ends as returned', () => {
  const { world, home, host, send, job } = scene()
  send({ kind: 'nativeUpdated', update: { leave: { tasks: '0', fence: job().native!.fence } } })
  pair.runAll(world, host)
  const { tranche } = pair.view(home).get('homeTasks', taskKey(job().id, 0))!
  send({ kind: 'resultTaken', task: 0, tranche, hasLookups: true })
  send({ kind: 'nativeUpdated', update: { checked: { task: 0, miss: 'needed ~/x' } } })
  const { state, done, cancelled, contracts, spent, proxy } = job()
  assert.equal(
    [state.kind, done, cancelled, contracts.length, spent > 0n],
    ['ended', 0, 1, 1, true],
  )
  assert.match(proxy!.returnedBecause!, 'it needed ~/x')
})

t('[FORWARD-7] a job is cancelled without its proxy, and discarded if Slurm runs it', () => {
  for (const state of ['cancelled', 'running']) {
    const { send, job } = scene()
    assert.equal(job().state.kind, 'open')
    send({ kind: 'nativeObserved', rows: [{ tasks: '', state }], isIncomplete: false })
    assert.ok(job().state.kind !== 'open')
    assert.equal(job().proxy!.returnedBecause !== undefined, state === 'running')
  }
})
