// Tests a home's queues with a real host: which jobs block which others, and for how long.

import { rangesSize } from '../../../protocol/base/ranges.ts'
import { microcredits } from '../../../protocol/base/units.ts'
import { purgeJob } from '../../../protocol/machine/home/archive/purge.ts'
import type { Self } from '../../../protocol/machine/model/tables.ts'
import type { SignedJob } from '../../../protocol/rules/jobs/job.ts'
import type { QueueRule, QueueRules } from '../../../protocol/rules/jobs/queue.ts'
import { assert, suite } from '../../harness.ts'
import { jobWith } from '../../sim/actors/users.ts'
import {
  federation,
  homeTranches,
  pass,
  runAll,
  submitJob,
  takeAll,
  view,
  within,
  type Site,
} from './pair.ts'

const t = suite('queues in the state machine')

const open: QueueRule = {
  name: 'normal',
  access: ['*'],
  priority: 0,
  jobs: 0,
  jobsPerUser: 0,
  tasks: 0,
  tasksPerUser: 0,
  tasksPerJob: 0,
  coresPerTask: 0,
  walltimeSeconds: 0,
  hours: [],
}

function withQueues(...queues: readonly Partial<QueueRule>[]): readonly Partial<Self>[] {
  const rules: QueueRules = {
    byDefault: 'normal',
    queues: [open, ...queues.map((one) => ({ ...open, ...one }))],
    owners: new Map(),
    agePoints: 0,
    fairPoints: 0,
    fairHalfLifeSeconds: 3_600,
    urgent: 9_000,
    urgentSeconds: 60,
    offsetMinutes: 0,
  }
  return [{ queues: rules }]
}

const away = (change: Parameters<typeof jobWith>[0] = {}): SignedJob =>
  jobWith({ place: 'remote', inputs: '', inputs_bytes: 0, ...change })

/** A job that cannot be placed until its budget is raised. */
const hopeless = { queue: 'emergency', budget: microcredits(1n) }

const placed = (home: Site, { id }: SignedJob): number =>
  homeTranches(home)
    .filter(({ job }) => job === id)
    .reduce((sum, { tasks }) => sum + rangesSize(tasks), 0)
const noteOf = (home: Site, { id }: SignedJob): string => view(home).get('jobs', id)!.note

t('[QUEUE-7] a pending urgent job delays lower-priority jobs only for a limited time', () => {
  const [world, home] = federation(2, withQueues({ name: 'emergency', priority: 9_000 }))
  const [urgent, other] = [away(hopeless), away({ name: 'other' })]
  submitJob(world, home!, urgent)
  submitJob(world, home!, other)
  assert.equal(placed(home!, other), 0)
  assert.match(noteOf(home!, other), `urgent job 100000001 has higher priority`)
  pass(world, 200_000)
  assert.equal(placed(home!, other), 1)
})

t('[QUEUE-7] a job that is too large for every site blocks no other job', () => {
  const [world, home] = federation(2, withQueues({ name: 'emergency', priority: 9_000 }))
  const [urgent, other] = [away({ queue: 'emergency', cores: 1_000 }), away({ name: 'other' })]
  submitJob(world, home!, urgent)
  submitJob(world, home!, other)
  pass(world, 3_000)
  assert.equal(placed(home!, other), 1)
})

t("purging a job deletes all of its records and none of another job's", () => {
  const [world, home, host] = federation(2)
  const [old, young] = [away({ name: 'old', tasks: '1-3', array: 1 }), away({ name: 'young' })]
  submitJob(world, home!, old)
  pass(world, 3_000)
  runAll(world, host!)
  takeAll(world, home!)
  submitJob(world, home!, young)
  pass(world, 3_000)
  const rowsOf = (id: string): string[] =>
    (
      ['homeTasks', 'homeTranches', 'auctions', 'homeContracts', 'jobs', 'jobNotes'] as const
    ).filter((table) =>
      [...view(home!).entries(table)].some(
        ([key, row]) => key.startsWith(id) || ('job' in row && row.job === id),
      ),
    )
  const all = ['homeTasks', 'homeTranches', 'auctions', 'homeContracts', 'jobs', 'jobNotes']
  assert.equal(rowsOf(old.id), all)
  assert.equal(view(home!).get('jobs', old.id)!.state.kind, 'ended')
  within(world, home!, (turn) => purgeJob(turn, turn.view.get('jobs', old.id)!))
  assert.equal(rowsOf(old.id), [])
  assert.equal(rowsOf(young.id), all)
  assert.equal([...view(home!).entries('auctionKeys')].length, 1)
})

t('a job at its limit of running tasks starts no bidding round', () => {
  const [world, home] = federation(2)
  const job = away({ tasks: '1-3', array: 1, tasks_at_once: 1 })
  submitJob(world, home!, job)
  const round = (): number => view(home!).get('jobs', job.id)!.round
  const first = round()
  pass(world, 60_000)
  assert.equal([placed(home!, job), round()], [1, first])
})

t('[QUEUE-7] a job whose queue is closed or full blocks no other job', () => {
  const aWeek = 7 * 24 * 60
  for (const closed of [{ hours: [{ from: aWeek - 1, until: aWeek }] }, { tasks: 1 }]) {
    const [world, home] = federation(
      2,
      withQueues({
        name: 'emergency',
        priority: 9_000,
        ...closed,
      }),
    )
    // Fills the queue, whose limit is one task.
    if ('tasks' in closed) submitJob(world, home!, away({ queue: 'emergency', name: 'first' }))
    const [urgent, other] = [away(hopeless), away({ name: 'other' })]
    submitJob(world, home!, urgent)
    submitJob(world, home!, other)
    assert.equal(placed(home!, other), 1)
    pass(world, 10_000)
    assert.match(noteOf(home!, urgent), 'queue emergency')
  }
})

t("[QUEUE-5] placement respects the queue's task limit, and eventually places all tasks", () => {
  const [world, home, host] = federation(2, withQueues({ name: 'narrow', tasks: 1 }))
  const job = away({ queue: 'narrow', tasks: '1-2', array: 1 })
  submitJob(world, home!, job)
  assert.equal(placed(home!, job), 1)
  pass(world, 5_000)
  assert.equal(placed(home!, job), 1)
  runAll(world, host!)
  takeAll(world, home!)
  pass(world, 5_000)
  assert.equal(placed(home!, job), 2)
})
