// Tests which interruptible tasks the embedded executor preempts.

import type { Submission } from '../../../../node/scheduler/driver.ts'
import { nextStarts } from '../../../../node/scheduler/embedded/next-starts.ts'
import { tasksToPreempt } from '../../../../node/scheduler/embedded/preemption.ts'
import {
  addTranche,
  emptyQueue,
  enqueue,
  setRunning,
  type Task,
  type TaskQueue,
} from '../../../../node/scheduler/embedded/queue.ts'
import { assert, suite } from '../../../harness.ts'

const t = suite('preemption by the embedded executor')
const kinds = {
  local: {},
  copy: { gateSeconds: 60 },
  guest: { guest: true },
  spare: { guest: true, noticeSeconds: 60 },
} as const satisfies Record<string, Partial<Submission>>

interface Plan {
  readonly name: string
  readonly kind: keyof typeof kinds
  readonly cores: number
  readonly memoryBytes?: number
}

/** Creates a queue of 8 cores and 8 bytes. The running tasks start in the given order. */
function queueOf(running: readonly Plan[], pending: readonly Plan[]): TaskQueue {
  const taskQueue = emptyQueue(8, 8)
  for (const [sequence, plan] of [...running, ...pending].entries()) {
    const { name, kind, cores, memoryBytes = 0 } = plan
    const submission: Submission = {
      tag: name,
      jobName: name,
      command: ['true'],
      environment: {},
      tasks: [{ taskIndex: 0, directory: '/' }],
      resources: { coresPerTask: cores, memoryBytesPerTask: memoryBytes, walltimeSeconds: 3_600 },
      ...kinds[kind],
    }
    const entry = { sequence, submission, forgotten: false, baseOf: () => name }
    const task = addTranche(taskQueue, entry).tasks.get(0)!
    if (sequence < running.length) setRunning(taskQueue, task, undefined, sequence)
    else enqueue(taskQueue, task)
  }
  return taskQueue
}

const plan =
  (kind: Plan['kind']) =>
  (name: string, cores: number): Plan => ({ name, kind, cores })
const [local, guest, spare] = [plan('local'), plan('guest'), plan('spare')]
const namesOf = (tasks: readonly Task[]): string[] => tasks.map(({ base }) => base)
const preempted = (running: readonly Plan[], pending: readonly Plan[]): string[] =>
  namesOf(tasksToPreempt(queueOf(running, pending), 100, 10))

t('[SPARE-4] preempts the youngest tasks, and only as many as needed', () => {
  const running = [spare('old', 2), spare('middle', 2), spare('young', 2), guest('other', 1)]
  assert.equal(preempted(running, [local('one', 1)]), [])
  assert.equal(preempted(running, [local('one', 3)]), ['young'])
  assert.equal(preempted(running, [local('one', 3), local('two', 1)]), ['young', 'middle'])
  assert.equal(preempted([spare('large', 7), spare('young', 1)], [local('one', 4)]), ['large'])
})

t('[SPARE-4] preempts tasks to free memory', () => {
  const running = [{ ...spare('large', 1), memoryBytes: 8 }, spare('young', 1)]
  assert.equal(preempted(running, [{ ...local('one', 1), memoryBytes: 1 }]), ['large'])
})

t('[SPARE-4] preempts nothing for a guest task, or if the local task still could not start', () => {
  assert.equal(preempted([spare('all', 8)], [guest('one', 1), spare('two', 1)]), [])
  assert.equal(preempted([spare('half', 4), guest('other', 4)], [local('one', 5)]), [])
})

t('[SPARE-4] reserves the cores for the local task during the preemption grace period', () => {
  const taskQueue = queueOf(
    [spare('old', 3), spare('young', 3)],
    [local('one', 5), spare('next', 1), guest('long', 1)],
  )
  const chosen = tasksToPreempt(taskQueue, 100, 10)
  assert.equal(namesOf(chosen), ['young'])
  chosen[0]!.killEpochMs = 60_100
  assert.equal(tasksToPreempt(taskQueue, 200, 10), [])
  assert.equal(nextStarts(taskQueue, 200, 10), [])
})

t('[COPY-2] a copy behind a closed gate preempts nothing', () => {
  assert.equal(preempted([spare('all', 8)], [plan('copy')('one', 1)]), [])
})
