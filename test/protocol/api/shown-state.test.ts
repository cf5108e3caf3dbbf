// Tests the states and amounts that the command line and the console display.

import type { JobSummary, TaskCounts } from '../../../protocol/api/jobs.ts'
import { stateFiltersOf } from '../../../protocol/api/state-filter.ts'
import { amountText } from '../../../protocol/base/amount-text.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('displayed states and amounts')

function filters(counts: Partial<TaskCounts>, fields: object = {}): string {
  const tasks = { waiting: 0, queued: 0, running: 0, returning: 0, done: 0, failed: 0, ...counts }
  return stateFiltersOf({ state: 'active', tasks, ...fields } as JobSummary).join(' ')
}

t('a job matches its API state, its displayed state, and pending until it has started', () => {
  assert.equal(filters({ running: 1, queued: 1 }), 'active running')
  assert.equal(filters({ queued: 1 }), 'active queued pending')
  assert.equal(filters({ queued: 1, done: 1 }), 'active queued')
  assert.equal(filters({ queued: 1 }, { rental: { confirmed: true } }), 'active booked pending')
  assert.equal(filters({ queued: 1 }, { tasksHeld: 1 }), 'active held pending')
  assert.equal(filters({ running: 2 }, { tasksSuspended: 2 }), 'active suspended')
  const blocked = { state: 'waiting', wait: { obstacle: {} } }
  assert.equal(filters({ waiting: 1 }, blocked), 'waiting cannot-run pending')
})

t('amounts have two decimals, and only zero is shown as zero', () => {
  assert.equal([0n, 4_999n, 5_000n, 84_444n, 999_995_000n, -1n, -1_235_000n].map(amountText), [
    '0.00 cr',
    '<0.01 cr',
    '0.01 cr',
    '0.08 cr',
    '1,000.00 cr',
    '>-0.01 cr',
    '-1.24 cr',
  ])
})
