// Tests interruptible jobs between state machines: which site gets which call, and how preemptions
// count.

import { limits } from '../../../protocol/base/limits.ts'
import { rangesValues } from '../../../protocol/base/ranges.ts'
import { reputationOf } from '../../../protocol/machine/home/reputation.ts'
import type { SignedJob } from '../../../protocol/rules/jobs/job.ts'
import { assert, suite } from '../../harness.ts'
import { alterOf } from '../../sim/actors/rentals.ts'
import { jobWith } from '../../sim/actors/users.ts'
import { termsOf } from '../../sim/site/terms.ts'
import { carry, federation, dispatch, hostTranches, pass, view } from './pair.ts'
import type { Site, World } from './pair.ts'

const t = suite('interruptible jobs at the home')
const seller = termsOf({ sellsSpare: true })

function submit(world: World, home: Site, isInterruptible: boolean): SignedJob {
  const job = jobWith({ place: 'remote', inputs: '', inputs_bytes: 0 })
  const alter = isInterruptible && { alter: alterOf(home.name, job, { interruptible: 1 }) }
  dispatch(world, home, { kind: 'jobSubmitted', request: 'r', job, ...alter })
  return job
}

/** Stops every task after one second, until the job has ended. Returns the number of runs. */
function stopAlways(world: World, home: Site, host: Site, job: SignedJob): number {
  let runs = 0
  for (let turn = 0; turn < 1_000; turn++) {
    carry(world)
    if (view(home).get('jobs', job.id)?.state.kind === 'ended') break
    for (const { id: tranche, tasks, phase } of hostTranches(host)) {
      if (phase !== 'staging') continue
      dispatch(world, host, { kind: 'trancheStaged', tranche })
      dispatch(world, host, { kind: 'trancheSubmitted', tranche, localId: '1' })
      const at = { startedEpochMs: world.nowMs, endedEpochMs: world.nowMs + 1_000 }
      pass(world, 1_000)
      for (const task of rangesValues(tasks)) {
        const status = { kind: 'ended', how: 'stopped', exitCode: 143, ...at } as const
        dispatch(world, host, { kind: 'tasksObserved', tasks: [{ tranche, task, status }] })
        runs++
      }
    }
    pass(world, 5_000)
  }
  return runs
}

t('[SPARE-1] the interruptible flag is sent to every site except the home', () => {
  const [world, home, able, other] = federation(3, [{}, seller, {}])
  const job = jobWith({ place: 'anywhere', inputs: '', inputs_bytes: 0 })
  const alter = alterOf(home!.name, job, { interruptible: 1 })
  const effects = dispatch(world, home!, { kind: 'jobSubmitted', request: 'r', job, alter })
  const hasKey = ({ name }: Site): boolean[] =>
    effects.flatMap((one) =>
      one.kind === 'send' && one.to === name && one.message.kind === 'announce'
        ? [one.message.note.includes('interruptible')]
        : [],
    )
  assert.equal([able!, other!, home!].map(hasKey), [[true], [true], [false]])
})

t(
  "[SPARE-3] 20 preemptions are exempt from a task's retry limit, and none lowers the host's reputation",
  () => {
    const [world, home, host] = federation(2, [{}, seller])
    const job = submit(world, home!, true)
    const runs = stopAlways(world, home!, host!, job)
    assert.equal(runs, limits.taskPreemptions + limits.taskAttempts)
    const [[, task] = []] = [...view(home!).entries('homeTasks')]
    assert.equal([task?.state, task?.reason], ['failed', 'attempts_exhausted'])
    assert.match(task!.detail, /preempted 25 times, last by \S+ after 1s.*without --interruptible/)
    const reader = { view: view(home!), self: { site: home!.name }, now: world.nowMs }
    assert.ok(reputationOf(reader, host!.name) >= 500)
    const months = [...view(home!).entries('usageMonths')].map(([, month]) => month)
    assert.equal(
      months.map(({ tasks, failed, core_s }) => [tasks, failed, core_s]),
      [[25, 0, 25 * job.document.cores]],
    )
  },
)

t(
  '[SPARE-3] each preemption of a task that is not interruptible counts toward its retry limit',
  () => {
    const [world, home, host] = federation(2, [{}, seller])
    const job = submit(world, home!, false)
    assert.equal(stopAlways(world, home!, host!, job), limits.taskAttempts)
    assert.equal(view(home!).get('jobs', job.id)?.preempted, undefined)
  },
)
