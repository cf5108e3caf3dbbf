// The workload of a center and its ideal scheduler, at a small size.

import { assert, suite } from '../harness.ts'
import { runCenter } from '../sim/center/center.ts'
import { runFairShare } from '../sim/center/fair-share.ts'
import { hourMs } from '../sim/center/new-sites.ts'
import { centerJobs, isHeavy } from '../sim/center/workload.ts'
import { atRest, requireConserved } from '../sim/swf/federation.ts'
import type { TraceJob } from '../sim/swf/workload.ts'

const t = suite('simulated workload of an HPC center')

function job(user: string, submit: number, cores: number, seconds: number, tasks = 1): TraceJob {
  const times = { submitMs: submit * 1_000, runMs: seconds * 1_000, walltimeSeconds: seconds }
  return { site: 0, user, cores, tasks, ...times }
}

function starts(sizes: readonly number[], jobs: readonly TraceJob[]): string[] {
  return runFairShare(sizes, jobs).map((one) => `${one.job.user} ${one.startMs / 1_000}`)
}

t('the ideal scheduler starts the task of the user with the least usage', () => {
  const jobs = [job('heavy', 0, 1, 10, 3), job('light', 1, 1, 10)]
  assert.equal(starts([1], jobs), ['heavy 0', 'light 10', 'heavy 20', 'heavy 30'])
})

t('the ideal scheduler backfills without delaying the first pending task', () => {
  const jobs = [job('a', 0, 1, 10), job('wide', 1, 2, 10), job('long', 2, 1, 9), job('b', 3, 1, 7)]
  assert.equal(starts([2], jobs), ['a 0', 'b 3', 'wide 10', 'long 20'])
  assert.equal(starts([2, 1], jobs), ['a 0', 'wide 1', 'long 10', 'b 11'])
})

t('the default workload has 500 users with one home each, job floods and multi-day jobs', () => {
  const jobs = centerJobs(1, 12)
  assert.equal(jobs, centerJobs(1, 12))
  const users = new Set(jobs.map(({ user }) => user))
  assert.equal(users.size, 500)
  assert.equal(new Set(jobs.map(({ user, site }) => `${user} ${site}`)).size, users.size)
  assert.equal(new Set(jobs.map(({ site }) => site)).size, 5)
  assert.ok(jobs.some((one) => isHeavy(one) && (one.tasks ?? 1) > 40))
  assert.ok(jobs.filter((one) => isHeavy(one) && one.tasks === undefined).length > 100)
  assert.ok(jobs.some(({ runMs }) => runMs > 48 * hourMs))
  assert.ok(jobs.every(({ runMs, walltimeSeconds }) => runMs <= walltimeSeconds * 1_000))
})

t('every task of a small workload runs once, and the reported counts and waits are correct', () => {
  const { jobs, sites, measures } = runCenter({ seed: 1, size: 0.1, cpuSecondsMax: Infinity })
  const tasks = jobs.reduce((sum, one) => sum + (one.tasks ?? 1), 0)
  assert.ok(sites.run(() => sites.ran.length === tasks && atRest(sites.machines), 24 * hourMs))
  sites.runTo(sites.nowMs() + 60_000)
  requireConserved(sites.machines)
  assert.equal(sites.started.length, tasks)
  const value = (name: string): number => measures.find((one) => one.name === name)!.value
  assert.equal(value('tasks started'), tasks)
  const heavy = sites.ran.filter((one) => isHeavy(one.job)).length
  const waits = sites.ran.reduce((sum, one) => sum + (one.startMs - one.job.submitMs) / 60_000, 0)
  const byClass =
    heavy * value('mean wait, heavy users') + (tasks - heavy) * value('mean wait, light users')
  assert.ok(Math.abs(byClass - waits) < 1e-6)
  assert.ok(Math.abs(tasks * value('mean wait, all tasks') - waits) < 1e-6)
  assert.ok(value('calls for bids per job') > 0)
  assert.ok(measures.every(({ isLowerBound }) => !isLowerBound))
})
