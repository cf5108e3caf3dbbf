// Tests the pagination of tasks: each task appears once and in order, with any filter.

import { openOverview } from '../../../../node/views/jobs/overview.ts'
import { taskPage } from '../../../../node/views/jobs/task-page.ts'
import type { Tables } from '../../../../protocol/base/tables.ts'
import type { Job } from '../../../../protocol/machine/model/home-records.ts'
import { taskKey } from '../../../../protocol/machine/model/tables.ts'
import { assert, suite } from '../../../harness.ts'

const t = suite("pagination of a job's tasks")
const job = { id: '3f2a91c0b7d4' } as Job

/** Creates 50,000 tasks, of which every 1,000th has failed. */
function tables(): Tables {
  const tasks = new Map<string, unknown>()
  for (let task = 1; task <= 50_000; task++) {
    const state = task % 1_000 === 0 ? 'failed' : 'done'
    tasks.set(taskKey(job.id, task), { job: job.id, task, state, host: 'b', detail: '' })
  }
  return new Map([
    ['homeTasks', tasks],
    ['jobNotes', new Map([[job.id, { document: { tasks: '1-50000' } }]])],
  ])
}

t('each matching task appears once, and each page scans a limited number of tasks', () => {
  const all = tables()
  // The index lists the failed tasks. Without it, the other tasks are scanned too.
  for (const pagesMeant of [3, 2]) {
    const found: number[] = []
    let [next, pages]: [number | undefined, number] = [0, 0]
    while (next !== undefined) {
      const page = taskPage(all, job, { state: 'failed', site: undefined, from: next, limit: 30 })
      found.push(...page.rows.map(({ task }) => task))
      next = page.next
      pages++
    }
    assert.equal(
      found,
      Array.from({ length: 50 }, (_, at) => (at + 1) * 1_000),
    )
    assert.equal(pages, pagesMeant)
    openOverview(all, 'a')
  }
  const last = taskPage(all, job, { state: undefined, site: 'b', from: 49_999, limit: 9 })
  assert.equal([last.rows.map(({ task }) => task), last.next], [[49_999, 50_000], undefined])
  assert.equal(taskPage(all, job, { state: 'done', site: 'c', from: 49_999, limit: 9 }).rows, [])
})
