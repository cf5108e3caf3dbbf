// A scheduler that reports whole seconds gives the same start and end for a very short task.

import { taskKey } from '../../../../protocol/machine/model/tables.ts'
import { assert, suite } from '../../../harness.ts'
import { jobWith } from '../../../sim/actors/users.ts'
import { federation, dispatch, hostTranches, submitJob, view } from '../pair.ts'

const t = suite('a task that runs out of memory')

t(
  'is treated as having run even if killed within its first second, so that it is not rerun',
  () => {
    const [world, home, host] = federation(2)
    submitJob(world, home!, jobWith({ place: 'remote' }))
    const { id: tranche } = hostTranches(host!)[0]!
    dispatch(world, host!, { kind: 'trancheStaged', tranche })
    dispatch(world, host!, { kind: 'trancheSubmitted', tranche, localId: '1' })
    const times = { startedEpochMs: world.nowMs, endedEpochMs: world.nowMs }
    const status = { kind: 'ended', how: 'memory', exitCode: 137, ...times } as const
    dispatch(world, host!, { kind: 'tasksObserved', tasks: [{ tranche, task: 0, status }] })
    const task = view(host!).get('hostTasks', taskKey(tranche, 0))
    assert.equal([task?.state, task?.how, task?.started_ms], ['collecting', 'memory', world.nowMs])
  },
)
