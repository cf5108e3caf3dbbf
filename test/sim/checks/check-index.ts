// Checks the index of jobs and tasks (node/views/jobs/overview.ts) against a full count of the
// records.

import { inOrder } from '../../../node/views/jobs/cached-lists.ts'
import { listerOf } from '../../../node/views/jobs/lists/job-order.ts'
import {
  activeStates,
  countTasks,
  isFailedOrActive,
  type Overview,
} from '../../../node/views/jobs/overview.ts'
import { draft, type Draft } from '../../../protocol/base/tables.ts'
import { resultBytesOf, usedBy } from '../../../protocol/machine/home/archive/task-totals.ts'
import {
  profileTasksMin,
  tallyProfile,
} from '../../../protocol/machine/home/archive/usage-profile.ts'
import type { HomeTask, Job } from '../../../protocol/machine/model/home-records.ts'
import type { CoreTables } from '../../../protocol/machine/model/tables.ts'
import type { Machine } from '../site/machine.ts'
import { checkJobArchive } from './job-archive.ts'
import { requireThat } from './oracle.ts'

export function checkIndex(machine: Machine): void {
  const {
    process,
    identity: { site },
  } = machine
  checkJobArchive(machine)
  if (!process?.alive) return
  const view = draft<CoreTables>(process.loop.tables)
  const jobs = [...view.entries('jobs')].map(([, job]) => job)
  const tasks = [...view.entries('homeTasks')].map(([, task]) => task)
  const wrong = whatDiffers(view, process.overview, jobs, tasks, site)
  requireThat(
    wrong === undefined,
    'index',
    () => `${site} counts otherwise than its records: ${wrong}`,
  )
}

function whatDiffers(
  view: Draft<CoreTables>,
  overview: Overview,
  jobs: readonly Job[],
  tasks: readonly HomeTask[],
  own: string,
): string | undefined {
  const newest = jobs
    .toSorted((a, b) => b.submittedEpochMs - a.submittedEpochMs || (a.id < b.id ? -1 : 1))
    .map(({ id }) => id)
  if (
    String(
      overview.order
        .page({ user: undefined, state: 'all' }, undefined, Infinity)
        .map(({ id }) => id),
    ) !== String(newest)
  )
    return 'the order of jobs'
  const listed = [...inOrder(Object.values(overview.lists.of({ key: undefined })), undefined)]
  if (String(listed.map(({ id }) => id)) !== String(newest)) return 'the list of all jobs'
  if (listed.some((job) => !jobs.includes(job))) return 'jobs in the list of all'
  const open = newest.filter((id) => jobs.find((job) => job.id === id)!.state.kind !== 'ended')
  const indexed = overview.order.page({ user: undefined, state: 'open' }, undefined, Infinity)
  if (String(indexed.map(({ id }) => id)) !== String(open)) return 'open jobs'
  const scope = { user: undefined, state: 'all', listedBy: 'slurm' } as const
  const added = new Set(jobs.flatMap((job) => (listerOf(job) === 'slurm' ? [] : job.id)))
  const beside = overview.order.page(scope, undefined, Infinity).map(({ id }) => id)
  if (String(beside) !== String(newest.filter((id) => added.has(id)))) return 'jobs beside Slurm'
  const byJob = Map.groupBy(tasks, ({ job }) => job)
  for (const { id } of jobs) {
    const own = (byJob.get(id) ?? []).toSorted((a, b) => a.task - b.task)
    if (JSON.stringify(overview.countsOf(id)) !== JSON.stringify(countTasks(own))) {
      return `tasks of job ${id}: ${JSON.stringify([overview.countsOf(id), countTasks(own)])}`
    }
    const telling = own.filter(isFailedOrActive).map(({ task }) => task)
    if (String([...overview.failedOrActiveOf(id)].toSorted((a, b) => a - b)) !== String(telling)) {
      return `tasks to be shown of job ${id}`
    }
    if (JSON.stringify(overview.usedOf(id)) !== JSON.stringify(usedBy(own))) {
      return `what job ${id} used`
    }
    if (own.length < profileTasksMin) continue
    const profile = tallyProfile(view, id, own).profile()
    if (JSON.stringify(overview.profileOf(id)) !== JSON.stringify(profile))
      return `the usage profile of job ${id}`
  }
  const bytes = tasks.reduce((sum, task) => sum + resultBytesOf(task), 0)
  const users = [...new Set(jobs.map(({ user }) => user))]
  const sums = [
    overview.resultBytesOf(undefined),
    users.reduce((sum, user) => sum + overview.resultBytesOf(user), 0),
  ]
  if (sums.some((sum) => sum !== bytes)) return 'the size of the results'
  for (const state of activeStates) {
    for (const place of ['home', 'away'] as const) {
      const isHere = ({ host }: HomeTask): boolean => (host === own) === (place === 'home')
      const count = tasks.filter((task) => isHere(task) && shownState(task) === state).length
      if (overview.active(state, place) !== count) return `${state} ${place}`
    }
  }
  return undefined
}

function shownState({ state, report }: HomeTask): string {
  if (state === 'queued' && report?.halt === 'held') return 'held'
  return state === 'running' && report?.halt === 'suspended' ? 'suspended' : state
}
