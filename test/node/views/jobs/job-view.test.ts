// Tests the view of a job that has more tasks than fit in one response.

import { jobDetail, jobSummary } from '../../../../node/views/jobs/job-view.ts'
import { otherPolicies } from '../../../../node/views/jobs/other-policies.ts'
import { taskRowsMax } from '../../../../protocol/api/jobs.ts'
import type { Auction, Job } from '../../../../protocol/machine/model/home-records.ts'
import { taskKey } from '../../../../protocol/machine/model/tables.ts'
import { assert, suite } from '../../../harness.ts'
import { federation, submitJob, view } from '../../../protocol/machine/pair.ts'
import { jobWith } from '../../../sim/actors/users.ts'

const t = suite('job details')

t(
  'a large array lists its failed and running tasks by default, or else the requested tasks',
  () => {
    const [world, home] = federation(2)
    submitJob(world, home!, jobWith({ tasks: '1-500', array: 1 }))
    const [, job] = [...view(home!).entries('jobs')][0]! as [string, Job]
    const tasks = Array.from({ length: 500 }, (_, index) => index + 1).map((task) => {
      const state = task === 5 || task === 499 ? 'failed' : task === 400 ? 'running' : 'done'
      return [taskKey(job.id, task), { job: job.id, task, state, host: 'b.example', contract: 'c' }]
    })
    home!.tables.set('homeTasks', new Map(tasks as [string, unknown][]))

    const { taskNumbers, taskRows, script } = jobDetail(home!.tables, job)
    assert.equal([taskNumbers, taskRows.length], ['1-500', taskRowsMax])
    const telling = taskRows.filter(({ state }) => state !== 'done').map(({ task }) => task)
    assert.equal(telling, [5, 400, 499])
    const asked = jobDetail(home!.tables, job, [
      [300, 302],
      [499, 499],
    ])
    assert.equal(
      asked.taskRows.map(({ task }) => task),
      [300, 301, 302, 499],
    )
    assert.equal([script === '', asked.script], [false, ''])
  },
)

t('tasks whose results are being returned are not counted as running', () => {
  const [world, home] = federation(2)
  submitJob(world, home!, jobWith({ tasks: '1-9', array: 1 }))
  const [, job] = [...view(home!).entries('jobs')][0]! as [string, Job]
  const states = ['running', 'running', 'returning', 'returning', 'returning', 'queued']
  home!.tables.set(
    'homeTasks',
    new Map(
      states.map((state, at) => {
        const task = at + 1
        return [
          taskKey(job.id, task),
          { job: job.id, task, state, host: 'b.example', contract: 'c' },
        ]
      }),
    ),
  )
  const { note, tasks } = jobSummary(home!.tables, job)
  assert.equal([tasks.running, tasks.returning, tasks.queued], [2, 3, 1])
  assert.match(note, /^2 running, 1 queued at site-[^,]+, 3 returning results/)
  home!.tables.get('homeTasks')!.delete(taskKey(job.id, 6))
  assert.match(jobSummary(home!.tables, job).note, /^2 running, 3 returning results/)
})

t('a job that waits for its scheduled start shows that time', () => {
  const [world, home] = federation(2)
  const begin_ms = Date.UTC(2025, 5, 20, 16, 30)
  submitJob(world, home!, jobWith({ begin_ms }))
  const [, job] = [...view(home!).entries('jobs')][0]! as [string, Job]
  assert.equal(
    jobSummary(home!.tables, job).note,
    'waits for its scheduled start at 2025-06-20 16:30:00Z',
  )
})

t('alternative placement policies are listed only if they would have selected other bids', () => {
  const bid = (host: string, slots: number, taskCap: bigint, seconds: number, awarded: number) => ({
    kind: 'bid',
    bid: { host, slots, queue_slots: 0 },
    taskCap,
    completionSeconds: seconds,
    awarded,
  })
  const round = (...bids: readonly ReturnType<typeof bid>[]): Pick<Auction, 'entries'> =>
    ({ entries: Object.fromEntries(bids.map((one) => [one.bid.host, one])) }) as never
  const two = round(bid('a', 3, 0n, 900, 0), bid('b', 4, 90n, 5, 4))
  assert.equal(otherPolicies(two, 'soonest'), [
    {
      policy: 'cheapest',
      sites: [
        { site: 'a', tasks: 3 },
        { site: 'b', tasks: 1 },
      ],
    },
  ])
  assert.equal(otherPolicies(round(bid('a', 3, 0n, 900, 3)), 'soonest'), [])
})
