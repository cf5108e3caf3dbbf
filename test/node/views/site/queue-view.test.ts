// Tests the view of a site's pending jobs in their start order, and the effects of a drain.

import { drainPreview, queuePage } from '../../../../node/views/site/queue-view.ts'
import type { QueueRules } from '../../../../protocol/rules/jobs/queue.ts'
import { assert, suite } from '../../../harness.ts'
import { federation, submitJob, view } from '../../../protocol/machine/pair.ts'
import { jobWith } from '../../../sim/actors/users.ts'

const t = suite('list of pending jobs')

const site = 'site-a.example' as never

const queue = {
  access: ['*'],
  jobs: 0,
  jobsPerUser: 0,
  tasks: 0,
  tasksPerUser: 0,
  tasksPerJob: 0,
  coresPerTask: 0,
  walltimeSeconds: 0,
  hours: [],
}
const queues: QueueRules = {
  byDefault: 'normal',
  owners: new Map([['ada', 5]]),
  agePoints: 10,
  fairPoints: 0,
  fairHalfLifeSeconds: 3_600,
  urgent: 0,
  urgentSeconds: 600,
  offsetMinutes: 0,
  queues: [
    { ...queue, name: 'normal', priority: 100 },
    { ...queue, name: 'night', priority: 300 },
  ],
}

t('jobs are ordered by priority points, and each component of the points is shown', () => {
  const [world, home] = federation(1)
  submitJob(world, home!, jobWith({ name: 'day', cores: 1_000 }))
  submitJob(world, home!, jobWith({ name: 'dark', cores: 1_000, queue: 'night' }))
  const jobs = [...view(home!).entries('jobs')].map(([, job]) => job)
  const now = jobs[0]!.submittedEpochMs + 7_200_000
  const { rows, jobs: all } = queuePage(home!.tables, { site, queues }, now)
  assert.equal(all, 2)
  assert.equal(
    rows.map(({ name, queue: of, tasks }) => [name, of, tasks]),
    [
      ['dark', 'night', rows[0]!.tasks],
      ['day', 'normal', rows[1]!.tasks],
    ],
  )
  for (const { points, parts, user } of rows) {
    const { queue: ofQueue, owner, waited, priority, used } = parts!
    assert.equal(owner, queues.owners.get(user) ?? 0)
    assert.equal([waited, priority, used], [20, 0, 0])
    assert.equal(points, ofQueue + owner + waited)
  }
  const plain = queuePage(home!.tables, { site }, now).rows
  assert.equal(
    plain.map(({ name, points }) => [name, points]),
    [
      ['day', undefined],
      ['dark', undefined],
    ],
    'without queues, the oldest job is first',
  )
  assert.equal(drainPreview(home!.tables, home!.name), {
    site: home!.name,
    running: 0,
    queued: 0,
    waiting: rows[0]!.tasks + rows[1]!.tasks,
  })
  const records = home!.tables.get('jobs')!
  records[Symbol.iterator] = () => {
    throw new Error('all jobs were looked at')
  }
  assert.equal(queuePage(home!.tables, { site, queues }, now).jobs, 2)
})
