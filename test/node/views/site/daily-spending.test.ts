// Tests the daily cost of a user's jobs, and the share that failed tasks account for.

import { spentDays } from '../../../../node/views/site/daily-spending.ts'
import { failedTaskCost } from '../../../../protocol/rules/ledger/failed-task-cost.ts'
import { assert, suite } from '../../../harness.ts'

const t = suite('daily spending of a user')

const now = Date.parse('2026-03-20T12:00:00Z')
const record = (job: string, day: string | undefined, more: object): readonly [string, unknown] => [
  `${job}/${day}`,
  {
    job,
    name: `n-${job}`,
    user: 'ada',
    month: '2026-03',
    tasks: 4,
    failed: 0,
    core_s: 400,
    amount: 1_000n,
    ...(day !== undefined && { ran: { endedEpochMs: Date.parse(day) } }),
    ...more,
  },
]

t("counts only the user's jobs, each on the day on which its last task ended", () => {
  const tables = new Map([
    [
      'jobUsage',
      new Map([
        record('a', '2026-03-20T00:00:01Z', { failed: 1, failed_s: 300 }),
        record('b', '2026-03-19T23:59:59Z', { amount: 7n }),
        // This record lacks the run time of failed tasks.
        record('c', '2026-02-19T00:00:00Z', { month: '2026-02', failed: 2 }),
        record('c', undefined, { failed: 2, amount: 50n }),
        record('d', '2026-03-20T00:00:01Z', { user: 'eve' }),
        record('e', '2026-02-18T00:00:00Z', { month: '2026-02' }),
      ]),
    ],
  ])
  const { days, lost, lostBy } = spentDays(tables, { user: 'ada', now })
  assert.equal([days.length, days[0]!.day], [30, '2026-02-19'])
  assert.equal(
    days.filter(({ amount }) => amount !== '0'),
    [
      { day: '2026-02-19', amount: '1000' },
      { day: '2026-03-01', amount: '50' },
      { day: '2026-03-19', amount: '7' },
      { day: '2026-03-20', amount: '1000' },
    ],
  )
  assert.equal(lost, '1275')
  assert.equal(lostBy, [
    { job: 'a', name: 'n-a', tasks: 4, failed: 1, spent: '1000', lost: '750' },
    { job: 'c', name: 'n-c', tasks: 8, failed: 4, spent: '1050', lost: '525' },
  ])
})

t('the cost of failed tasks is prorated by core time, or else by task count', () => {
  const sums = { tasks: 3, failed: 1, coreSeconds: 10, amount: 100n }
  assert.equal([failedTaskCost(sums), failedTaskCost({ ...sums, failedSeconds: 9 })], [33n, 90n])
  assert.equal(
    [failedTaskCost({ ...sums, failed: 0 }), failedTaskCost({ ...sums, failedSeconds: 99 })],
    [0n, 100n],
  )
  assert.equal(failedTaskCost({ ...sums, coreSeconds: 0 }), 33n)
})
