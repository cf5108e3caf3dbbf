// Tests what the console derives from a job: its badge and reason, the offers to resubmit it, and
// its history.

import { historyOf } from '../../../node/console/page/jobs/history-events.ts'
import { reasonText } from '../../../node/console/page/jobs/job-state.ts'
import { resubmitOffers } from '../../../node/console/page/jobs/resubmit-offers.ts'
import { describeTask, inFormTerms } from '../../../node/console/page/jobs/task-text.ts'
import type { JobDetail, TaskCounts, TaskRow } from '../../../protocol/api/jobs.ts'
import { shownState } from '../../../protocol/api/shown-state.ts'
import { exitCodeAdvice } from '../../../protocol/rules/jobs/task-reason.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('the job page of the console')

const none = { waiting: 0, queued: 0, running: 0, returning: 0, done: 0, failed: 0, cancelled: 0 }

function jobWith(tasks: Partial<TaskCounts>, fields: object = {}): JobDetail {
  return {
    job: '3f2a',
    user: 'ada',
    state: 'active',
    note: '',
    submittedEpochMs: 1,
    memoryMib: 64,
    walltimeSeconds: 60,
    taskRows: [],
    contracts: [],
    tasks: { total: 9, ...none, ...tasks },
    ...fields,
  } as unknown as JobDetail
}

function failedRow(task: number, reason: string): TaskRow {
  return { task, state: 'failed', site: 'b', contract: '', reason } as TaskRow
}

t('a job is shown as running only while a task runs', () => {
  const jobs = [
    jobWith({ running: 1, queued: 2 }),
    jobWith({ queued: 2, waiting: 7 }),
    jobWith({ done: 2, waiting: 7 }),
    jobWith({ running: 1 }, { tasksSuspended: 1 }),
  ]
  assert.equal(jobs.map(shownState), ['running', 'queued', 'pending', 'suspended'])
  const staging = { bytesDone: 2 ** 20, bytesTotal: 2 ** 22 }
  assert.equal(reasonText(jobWith({ total: 1, queued: 1 }, { staging })), 'Fetching 1 of 4 MiB')
  assert.equal(
    reasonText(
      jobWith({ done: 9 }, { state: 'done', note: '9 of 9 tasks done', noteRepeatsCounts: true }),
    ),
    '',
  )
})

t('if all failed tasks ran out of memory, the first resubmit button offers more memory', () => {
  const offersFor = (...taskRows: TaskRow[]) =>
    resubmitOffers(jobWith({ failed: taskRows.length }, { taskRows })).map((offer) => {
      const { tasks, memory, walltime } = offer.query(taskRows)
      return [offer.label, tasks, memory || walltime]
    })
  assert.equal(offersFor(failedRow(3, 'exit_code'), failedRow(4, 'walltime')), [
    ['Resubmit 2 failed tasks', '3-4', undefined],
    ['Resubmit 1 task with 2m of walltime', '4', '2m'],
    ['Resubmit all tasks', undefined, undefined],
  ])
  assert.equal(offersFor(failedRow(3, 'memory'), failedRow(7, 'memory'))[0], [
    'Resubmit 2 tasks with 128 MiB of memory',
    '3,7',
    '128MiB',
  ])
  assert.equal(resubmitOffers(jobWith({ failed: 1 }, { isOthers: true })), [])
})

t('a preemption appears in the task row, and in the history with its charge', () => {
  const preempted = { times: 1, site: 'b', ranMs: 120_000 }
  const row: TaskRow = { task: 0, state: 'running', site: 'c', contract: '', preempted }
  assert.equal(describeTask(row, 64), 'preempted by b after 2m')
  const job = jobWith(
    { done: 9 },
    {
      preempted,
      endedEpochMs: 9,
      givenBack: [{ site: 'b', epochMs: 5, words: '' }],
      contracts: [
        { site: 'b', accepted: '250000' },
        { site: 'c', accepted: '9000000' },
      ],
    },
  )
  assert.equal(
    historyOf(job).map(({ event, lines }) => [event, ...lines]),
    [
      ['Ended', '9 tasks done'],
      ['Interrupted', 'Preempted by b after 2m', 'Charged for the time run: 0.25 cr at b in total'],
      ['Submitted', '9 tasks'],
    ],
  )
})

t('hints name the fields of the form instead of command-line options', () => {
  assert.match(inFormTerms(exitCodeAdvice(127)!), /^(?!.*--).*“Container image”/)
  assert.equal(
    inFormTerms('raise the budget (gridnode job alter 3f2a --budget 12)'),
    'raise the budget to 12 cr with “Alter…”',
  )
})
