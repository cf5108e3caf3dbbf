// Tests the monthly usage that the home and the host of a job record.

import { parseSplit, reportOf } from '../../../protocol/accounting/report.ts'
import type { ContractId } from '../../../protocol/base/ids.ts'
import { archiveJobUsage } from '../../../protocol/machine/ledger/job-usage.ts'
import { countGuestTask, countOwnTask } from '../../../protocol/machine/ledger/usage-months.ts'
import type { HostTranche } from '../../../protocol/machine/model/host-records.ts'
import type { UsageMonth } from '../../../protocol/machine/model/log-records.ts'
import { unstartedTask, type TaskReport } from '../../../protocol/rules/jobs/run.ts'
import { assert, suite } from '../../harness.ts'
import { jobWith } from '../../sim/actors/users.ts'
import { must } from '../rules/ledger/sites.ts'
import {
  federation,
  hostTranches,
  restart,
  runAll,
  startMs,
  submitJob,
  takeAll,
  view,
  within,
  type Site,
} from './pair.ts'

const t = suite('monthly usage accounting')

function counted(site: Site): unknown[] {
  return [...view(site).entries('usageMonths')].map(([, { home, tasks, jobs }]) => [
    home,
    tasks,
    jobs,
  ])
}

t('an array counts as one job at its home and as one job at its host', () => {
  const [world, home, host] = federation(2)
  const sites = [host!.name]
  submitJob(world, home!, jobWith({ inputs: '', inputs_bytes: 0, tasks: '1-3', array: 1, sites }))
  runAll(world, host!)
  takeAll(world, home!)
  assert.equal(counted(home!), [[home!.name, 3, 1]])
  assert.equal(counted(host!), [[home!.name, 3, 1]])
})

t(
  'monthly totals sum the wait time and GPU time of tasks, and the CPU time of those that report it',
  () => {
    const [world, home] = federation(2)
    submitJob(world, home!, jobWith({ inputs: '', inputs_bytes: 0, hold: 1, cores: 2, gpus: 3 }))
    const [[id]] = [...view(home!).entries('jobs')] as [[string, unknown]]
    const report: TaskReport = {
      ...unstartedTask,
      state: 'ended',
      how: 'exited',
      exit_code: 0,
      task: 0,
      started_ms: startMs + 60_000,
      ended_ms: startMs + 70_000,
      core_s: 20,
    }
    world.nowMs = startMs + 80_000
    within(world, home!, (turn) => {
      const task = { job: id, host: home!.name }
      countOwnTask(turn, task, { ...report, cpu_ms: 15_400 })
      // For a host with a wrong clock, only the paid usage is counted.
      countOwnTask(turn, task, { ...report, task: 1, ended_ms: startMs + 900_000 })
    })
    const [[, month]] = [...view(home!).entries('usageMonths')] as [[string, UsageMonth]]
    const { cpu_ms, measured_s, gpu_s, waited_s, core_s } = month
    assert.equal([cpu_ms, measured_s, core_s, gpu_s], [15_400, 20, 40, 60])
    assert.equal(waited_s, 120)
  },
)

t('the core time of failed tasks is recorded separately', () => {
  const [world, home] = federation(2)
  submitJob(world, home!, jobWith({ inputs: '', inputs_bytes: 0, hold: 1, tasks: '0-1', array: 1 }))
  const [[id]] = [...view(home!).entries('jobs')] as [[string, unknown]]
  const tree = 'a'.repeat(64)
  const report: TaskReport = {
    ...unstartedTask,
    state: 'ended',
    how: 'exited',
    exit_code: 0,
    task: 0,
    tree,
    started_ms: startMs,
    ended_ms: startMs + 10_000,
    core_s: 10,
  }
  within(world, home!, (turn) => {
    const task = { job: id, host: home!.name }
    countOwnTask(turn, task, report)
    countOwnTask(turn, task, { ...report, task: 1, exit_code: 3, core_s: 30 })
  })
  const [[, month]] = [...view(home!).entries('usageMonths')] as [[string, UsageMonth]]
  assert.equal([month.tasks, month.failed, month.core_s, month.failed_s], [2, 1, 40, 30])
})

t("a host counts a job once, even if it runs the job's tasks under several contracts", () => {
  const [world, home, host] = federation(2)
  const sites = [host!.name]
  submitJob(world, home!, jobWith({ inputs: '', inputs_bytes: 0, sites }))
  runAll(world, host!)
  const [{ contract: first, home: from }] = hostTranches(host!) as [HostTranche]
  const report: TaskReport = {
    ...unstartedTask,
    task: 0,
    state: 'ended',
    how: 'exited',
    exit_code: 0,
    started_ms: startMs,
    ended_ms: startMs + 1_000,
  }
  for (const contract of ['second', 'third'] as ContractId[]) {
    within(world, host!, (turn) => {
      const { counted: _, ...known } = turn.view.get('hostContracts', first)!
      turn.view.put('hostContracts', contract, { ...known, id: contract })
      turn.view.put('hostJobs', contract, turn.view.get('hostJobs', first)!)
      countGuestTask(turn, { home: from, contract }, report)
    })
  }
  assert.equal(counted(host!), [[from, 3, 1]])
})

t('monthly totals match per-job usage across a restart, and old per-job usage is purged', () => {
  const people = { ownWorkPermille: 500, people: new Map(), projects: new Map() }
  const [world, home, host] = federation(2, [{ people }])
  const [one, two] = (
    [
      ['fit', host!],
      ['sweep', home!],
    ] as const
  ).map(([name, { name: site }]) =>
    jobWith({
      inputs: '',
      inputs_bytes: 0,
      tasks: '1-3',
      array: 1,
      sites: [site],
      name,
      project: 'x',
    }),
  )
  submitJob(world, home!, one!)
  runAll(world, host!)
  takeAll(world, home!)
  restart(world, home!)
  submitJob(world, home!, two!)
  runAll(world, home!)
  takeAll(world, home!)
  const report = (table: 'usageMonths' | 'jobUsage', by: string) => {
    const records = [...view(home!).entries(table)].map(([, record]) => record)
    return must(
      reportOf(records, {
        us: home!.name,
        scope: 'own',
        from: '2025-01',
        until: '2025-12',
        by: parseSplit(by)!,
        only: {},
      }),
    )
  }
  const { rows, total } = report('jobUsage', 'job')
  assert.equal(total, report('usageMonths', 'month').total)
  assert.equal([total.tasks, total.jobs, total.amount > 0n], [6, 2, true])
  assert.equal(
    rows.map(({ of, tasks }) => [...of, tasks]),
    [
      [one!.id, 'fit', 'x', host!.name, 3],
      [two!.id, 'sweep', 'x', home!.name, 3],
    ],
  )
  // The hosts' clocks are ahead of the home's clock, which does not advance.
  const times = { startedEpochMs: startMs, endedEpochMs: startMs, cores: 1 }
  assert.equal(
    rows.map(({ ran }) => ran),
    [times, times],
  )
  world.nowMs += 3_660 * 86_400_000
  within(world, home!, archiveJobUsage)
  assert.equal([...view(home!).entries('jobUsage')], [])
})
