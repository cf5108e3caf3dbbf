// The position, priority and current reason that the views give for a pending job.

import { jobDetail, jobSummary, whyResponse } from '../../../../node/views/jobs/job-view.ts'
import { effectivePriority, schedulingOf } from '../../../../node/views/site/queue-order.ts'
import { queuePage } from '../../../../node/views/site/queue-view.ts'
import { recallText, schedulingFacts } from '../../../../protocol/api/text/scheduling-text.ts'
import type { JobId } from '../../../../protocol/base/ids.ts'
import { microcredits } from '../../../../protocol/base/units.ts'
import { auctionKey, taskKey } from '../../../../protocol/machine/model/tables.ts'
import type { QueueRules } from '../../../../protocol/rules/jobs/queue.ts'
import { assert, suite } from '../../../harness.ts'
import {
  capacity,
  carry,
  federation,
  dispatch,
  pass,
  view,
} from '../../../protocol/machine/pair.ts'
import { jobWith } from '../../../sim/actors/users.ts'

const t = suite('queue status of pending jobs')

const fairShare: QueueRules = {
  byDefault: '',
  owners: new Map(),
  agePoints: 10,
  fairPoints: 10_000,
  fairHalfLifeSeconds: 3_600,
  urgent: 0,
  urgentSeconds: 600,
  offsetMinutes: 0,
  queues: [],
}

/** A home with fair share and no named queues, and one other site. */
function setUp() {
  const [world, home, host] = federation(2, [{ queues: fairShare }])
  const { tables } = home!
  const source = { tables, self: { site: home!.name, queues: fairShare } }
  const job = (id: JobId) => view(home!).get('jobs', id)!
  let submissions = 0
  const submit = (change: Parameters<typeof jobWith>[0] = {}): JobId => {
    const nonce = String(++submissions).padStart(32, '0')
    const signed = jobWith({ inputs: '', inputs_bytes: 0, nonce, place: 'remote', ...change })
    dispatch(world, home!, { kind: 'jobSubmitted', request: 'r', job: signed })
    return signed.id
  }
  const patch = (table: string, key: string, fields: object): void => {
    const records = tables.get(table)!
    records.set(key, { ...(records.get(key) as object), ...fields })
  }
  const scheduling = (id: JobId, now = world.nowMs) => schedulingOf(source, job(id), now).scheduling
  return { world, host: host!, tables, source, job, submit, patch, scheduling }
}

t("shows a pending job's position, priority and the wait reason shared by similar jobs", () => {
  const { world, host, tables, source, job, submit, patch, scheduling } = setUp()
  dispatch(world, host, { kind: 'capacityObserved', capacity: capacity({ coresFree: 0 }) })
  const ids = Array.from({ length: 70 }, () => submit({ cores: 1_000 }))
  const favored = submit({ cores: 1_000, priority: 1_100 })
  const [first, last] = [ids[0]!, ids.at(-1)!]
  assert.equal(
    [favored, first, last].map((id) => scheduling(id)?.position),
    [1, 2, 71],
  )
  const later = world.nowMs + 7_260_000
  assert.equal(schedulingFacts(scheduling(favored, later), String), [
    ['position', '1 of 71 pending jobs'],
    ['priority', '96 = 20 age + 76 priority'],
  ])
  assert.equal(
    [favored, last].map((id) => effectivePriority(source, job(id), later)),
    [11_120, 11_044],
  )
  const [row] = queuePage(tables, source.self, later).rows
  assert.equal([row!.job, row!.points, row!.queue], [favored, 96, undefined])

  const key = (tables.get('pendingJobs')!.get(last) as { jobClass: string }).jobClass
  const why = { note: 'all eligible sites are busy', wait: { reason: 'resources' } }
  patch('jobClasses', key, { why })
  const { note, wait, rounds } = whyResponse(tables, job(last))
  assert.equal({ note, wait, rounds }, { ...why, rounds: [] })
  patch('jobClasses', key, { why: undefined })
  assert.equal(jobSummary(tables, job(last)).wait, { reason: 'priority', jobs: [first] })
})

t(
  "a new job's position is computed from the cached queue order, without rescanning pending jobs",
  () => {
    const { world, tables, submit, scheduling } = setUp()
    const ids = Array.from({ length: 40 }, () => submit({ cores: 1_000 }))
    assert.equal(scheduling(ids[39]!)?.position, 40)
    const favored = submit({ cores: 1_000, priority: 2_000 })
    const pending = tables.get('pendingJobs')!
    const keys = pending.keys.bind(pending)
    let scans = 0
    pending.keys = () => (scans++, keys())
    assert.equal([scheduling(favored)?.position, scheduling(ids[39]!)?.pendingJobs], [1, 41])
    assert.equal(scans, 0)
    assert.equal([scheduling(ids[39]!, world.nowMs + 1_000)?.position, scans], [41, 1])
  },
)

t('the advice shown for a job that lacks budget names that job, not a similar one', () => {
  const { world, tables, job, submit } = setUp()
  const ids = Array.from({ length: 70 }, () => submit({ budget: microcredits(1n) }))
  pass(world, 3_000)
  for (const id of ids) {
    const { reason, obstacle } = jobSummary(tables, job(id)).wait!
    assert.equal(reason, 'budget')
    if (obstacle) assert.match(obstacle.advice, id)
  }
  assert.ok(jobSummary(tables, job(ids[0]!)).wait?.obstacle)
})

t(
  "shows where a task is queued, the scheduler's pending reason, and how often it was recalled",
  () => {
    const { world, host, tables, job, submit, patch, scheduling } = setUp()
    const id = submit()
    carry(world)
    assert.equal(jobSummary(tables, job(id)).note, `1 queued at ${host.name}`)
    assert.equal(scheduling(id), undefined)
    const recalled = { times: 2, site: 'c.example', reason: 'overdue' } as const
    const report = { state: 'queued', detail: 'ReqNodeNotAvail' }
    patch('homeTasks', taskKey(id, 0), { report, recalled })
    const { note, taskRows } = jobDetail(tables, job(id))
    assert.equal(note, `1 queued at ${host.name} (ReqNodeNotAvail)`)
    assert.equal(
      recallText(taskRows[0]!.recalled!),
      'recalled 2 times, last from c.example: it did not start there on time',
    )
    patch('auctions', auctionKey(id, 1), { isRevision: true })
    assert.equal(whyResponse(tables, job(id)).rounds[0]!.isRevision, true)
  },
)
