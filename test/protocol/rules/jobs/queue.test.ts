// Tests a home's queues: the order of admission checks, capacity, and priority points.

import {
  admitted,
  decayedUsage,
  noUse,
  pointParts,
  pointsOf,
  queueHeadroom,
  type QueueRule,
  type QueueRules,
} from '../../../../protocol/rules/jobs/queue.ts'
import { assert, suite } from '../../../harness.ts'
import { at, hours } from './week.ts'

const t = suite('queues of the home site')

const open: QueueRule = {
  name: 'normal',
  access: ['*'],
  priority: 100,
  jobs: 0,
  jobsPerUser: 0,
  tasks: 0,
  tasksPerUser: 0,
  tasksPerJob: 0,
  coresPerTask: 0,
  walltimeSeconds: 0,
  hours: [],
}

function rules(...queues: readonly Partial<QueueRule>[]): QueueRules {
  return {
    byDefault: 'normal',
    queues: queues.map((one) => ({ ...open, ...one })),
    owners: new Map(),
    agePoints: 10,
    fairPoints: 500,
    fairHalfLifeSeconds: 3_600,
    urgent: 0,
    urgentSeconds: 600,
    offsetMinutes: 0,
  }
}

const ask = { user: 'ada', cores: 4, walltime_seconds: 600 }
const size = { tasks: 10, all: noUse, user: noUse }

function reason(of: QueueRules, job: object = {}, how: object = {}): string {
  const outcome = admitted(of, { ...ask, ...job }, { ...size, ...how })
  return outcome.ok ? outcome.value.name : outcome.refusal.reason
}

t('[QUEUE-1] an unknown queue is rejected with the list of available queues', () => {
  assert.equal(reason(rules({})), 'normal')
  assert.equal(reason(rules({}, { name: 'night' }), { queue: 'night' }), 'night')
  const outcome = admitted(rules({}), { ...ask, queue: 'nihgt' }, size)
  assert.equal(
    outcome.ok ? '' : outcome.refusal.detail,
    'queue nihgt does not exist at this site; available queues: normal',
  )
})

t('[QUEUE-2] the first matching entry of the access list applies', () => {
  const access = ['-eve', 'ada', 'project:physics']
  assert.equal(reason(rules({ access })), 'normal')
  assert.equal(reason(rules({ access }), { user: 'bob' }), 'queue_access')
  assert.equal(reason(rules({ access }), { user: 'bob', project: 'physics' }), 'normal')
  assert.equal(reason(rules({ access }), { user: 'bob', project: 'Physics' }), 'normal')
  assert.equal(reason(rules({ access }), { user: 'eve', project: 'physics' }), 'queue_access')
})

t("[QUEUE-3] [QUEUE-4] a job beyond the queue's size or job count limit is rejected", () => {
  assert.equal(reason(rules({ tasksPerJob: 9 })), 'queue_size')
  assert.equal(reason(rules({ coresPerTask: 3 })), 'queue_size')
  assert.equal(reason(rules({ walltimeSeconds: 599 })), 'queue_size')
  assert.equal(reason(rules({ tasksPerJob: 10, coresPerTask: 4, walltimeSeconds: 600 })), 'normal')
  assert.equal(reason(rules({ jobs: 2 }), {}, { all: { jobs: 2, tasks: 0 } }), 'queue_full')
  assert.equal(reason(rules({ jobsPerUser: 2 }), {}, { user: { jobs: 2, tasks: 0 } }), 'queue_full')
  assert.equal(reason(rules({ jobsPerUser: 2 }), {}, { all: { jobs: 9, tasks: 0 } }), 'normal')
})

t(
  '[QUEUE-5] queue and per-user task limits cap how many tasks start, and the limit reached is reported',
  () => {
    const room = (queue: Partial<QueueRule>, all: number, own: number) =>
      queueHeadroom(
        rules(),
        { ...open, ...queue },
        {
          user: 'ada',
          all: { jobs: 1, tasks: all },
          own: { jobs: 1, tasks: own },
        },
        { most: 1_000, nowMs: at(0, 0) },
      )
    assert.equal(room({}, 500, 500).tasks, 1_000)
    assert.equal(room({ tasks: 10 }, 7, 0).tasks, 3)
    assert.equal(room({ tasks: 10, tasksPerUser: 5 }, 7, 4).tasks, 1)
    assert.match(room({ tasks: 10 }, 12, 0).why, 'has reached its task limit (12 active)')
    assert.match(
      room({ tasksPerUser: 5 }, 12, 5).why,
      'ada has reached the per-user task limit of queue normal (5 active)',
    )
    const closed = room({ hours: hours('tue') }, 0, 0)
    assert.equal([closed.tasks, closed.wait?.untilEpochMs], [0, at(1, 0)])
  },
)

const points = (...asked: Parameters<typeof pointParts>): number => pointsOf(pointParts(...asked))

t(
  '[QUEUE-6] priority is the sum of queue, owner, age and job factors, minus a fair-share penalty',
  () => {
    const by = { ...rules({}), owners: new Map([['ada', 50]]) }
    const job = { user: 'ada', submittedEpochMs: 0, priority: 1_024, usedPermille: 0 }
    assert.equal(points(by, open, job, 0), 150)
    assert.equal(points(by, open, job, 2 * 3_600_000), 170)
    assert.equal(
      points(by, open, job, 10_000 * 3_600_000),
      150 + 10 * 168,
      'the points for age are capped',
    )
    assert.equal(points(by, open, { ...job, priority: 1_000 }, 0), 126)
    assert.equal(points(by, open, { ...job, usedPermille: 500 }, 0), -100)
    assert.equal(points(by, open, { ...job, user: 'bob' }, 0), 100)
  },
)

t('fair-share usage halves with each half-life', () => {
  const used = { coreSeconds: 1_000, atEpochMs: 0 }
  assert.equal(decayedUsage(used, 0, 10), 1_000)
  assert.equal(decayedUsage(used, 10_000, 10), 500)
  assert.equal(decayedUsage(used, 15_000, 10), 375)
  assert.equal(decayedUsage(used, 20_000, 10), 250)
  assert.equal(decayedUsage(used, 10 ** 9, 10), 0)
})
