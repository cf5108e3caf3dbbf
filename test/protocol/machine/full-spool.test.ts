// Tests results that wait at the host while the home has no space for them.

import { jobSummary } from '../../../node/views/jobs/job-view.ts'
import { abandonHost } from '../../../protocol/machine/home/reports.ts'
import { taskKey } from '../../../protocol/machine/model/tables.ts'
import type { JobDocument } from '../../../protocol/rules/jobs/job.ts'
import { assert, suite } from '../../harness.ts'
import { jobWith } from '../../sim/actors/users.ts'
import {
  carry,
  federation,
  dispatch,
  hostTranches,
  pass,
  runOpen,
  submitJob,
  takeAll,
  view,
  within,
  type Site,
} from './pair.ts'

const t = suite('full result storage at the home')
const [minuteMs, hourMs] = [60_000, 3_600_000]

function open(fields: Partial<JobDocument> = {}) {
  const [world, ...sites] = federation(2)
  const [home, host] = sites as [Site, Site]
  const job = jobWith({ inputs: '', inputs_bytes: 0, sites: [host.name], ...fields })
  submitJob(world, home, job)
  runOpen(world, host)
  carry(world)
  const task = () => view(home).get('homeTasks', taskKey(job.id, 0))!
  const { tranche } = task()
  const refuse = (): void => {
    const ids = { job: job.id, task: 0, tranche }
    dispatch(world, home, { kind: 'resultFailed', ...ids, here: true, detail: 'the spool is full' })
    carry(world)
  }
  /** Refuses every fetch. Returns how long the results have waited. */
  const stayFull = (milliseconds: number): number => {
    const since = world.nowMs
    while (world.nowMs - since < milliseconds && task().state === 'returning') {
      if (home.effects.splice(0).some(({ kind }) => kind === 'collectResult')) refuse()
      pass(world, minuteMs)
    }
    return world.nowMs - since
  }
  const record = () => view(home).get('jobs', job.id)!
  return { world, home, host, task, record, refuse, stayFull }
}

t('[TRANCHE-4] results wait at the host, and arrive once there is space', () => {
  const { world, home, host, task, record, stayFull } = open()
  stayFull(hourMs)
  assert.equal(
    [task().state, task().tries, task().detail, hostTranches(host)[0]?.phase],
    ['returning', 0, `the results wait at ${host.name}: the spool is full`, 'claimed'],
  )
  assert.equal(jobSummary(home.tables, record()).note, `1 returning results (${task().detail})`)
  takeAll(world, home)
  assert.equal(record().resultsWait, '')
  assert.equal([task().state, task().attempts, task().detail], ['done', 1, ''])
  assert.ok(record().spent > 0n)
})

t(
  '[TRANCHE-4] a task whose results cannot be stored fails before its tranche times out, with no rerun',
  () => {
    const { task, record, stayFull } = open({ start_within_seconds: 600, walltime_seconds: 600 })
    const waitedMs = stayFull(2 * hourMs)
    assert.ok(waitedMs > 75 * minuteMs && waitedMs <= 80 * minuteMs, `waited ${waitedMs} ms`)
    assert.equal([task().reason, task().attempts], ['results_not_stored', 1])
    assert.ok(record().state.kind === 'ended' && record().spent > 0n)
  },
)

t('[TRANCHE-4] a task fails after its results have waited three days for space', () => {
  const { world, task, refuse } = open({ start_within_seconds: 7 * 24 * 3_600 })
  world.nowMs += 71 * hourMs
  refuse()
  assert.equal(task().state, 'returning')
  world.nowMs += hourMs
  refuse()
  assert.equal([task().state, task().reason], ['failed', 'results_not_stored'])
})

t('[TRANCHE-4] a job whose results are waiting for space can be cancelled', () => {
  const { world, home, record, stayFull } = open()
  stayFull(20 * minuteMs)
  dispatch(world, home, { kind: 'cancelRequested', request: 'c', job: record().id })
  stayFull(2 * minuteMs)
  assert.equal([record().state.kind, record().cancelled], ['ended', 1])
})

t('[TRANCHE-4] a fetch is not repeated for a task that has been requeued since', () => {
  const { world, home, host, task, refuse } = open()
  refuse()
  within(world, home, (turn) => abandonHost(turn, host.name))
  assert.equal(task().state, 'waiting')
  world.nowMs += minuteMs
  assert.ok(!dispatch(world, home, { kind: 'woken' }).some(({ kind }) => kind === 'collectResult'))
})
