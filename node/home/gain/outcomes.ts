// [GAIN-1] [GAIN-2] Finds the outcomes of jobs, and the core time, in the writes of the state machine.

import type { GainSums } from '../../../protocol/api/gain.ts'
import type { Tables, Write } from '../../../protocol/base/tables.ts'
import { isOver } from '../../../protocol/machine/home/records.ts'
import { documentNow } from '../../../protocol/machine/model/current-job.ts'
import type { HomeTask, Job } from '../../../protocol/machine/model/home-records.ts'
import type { JobUsage, UsageMonth } from '../../../protocol/machine/model/log-records.ts'
import { taskKey, type CoreTables } from '../../../protocol/machine/model/tables.ts'
import { get, resident, viewOf } from '../../loop/tables.ts'
import { BoundedMap } from '../../system/bounded-map.ts'
import type { RecentRuns } from './recent-runs.ts'

interface Parts {
  readonly tables: Tables
  readonly site: string
  /** Jobs with this name are not counted. */
  readonly testName: string
  readonly runs: RecentRuns
  now(): number
  /** `user` is '' for guest jobs. */
  add(user: string, more: Partial<GainSums>): void
}

const readyJobsMax = 50_000

/** Returns the function to call with the writes of each step, before they are applied. */
export function openOutcomes(parts: Parts): (writes: readonly Write[]) => void {
  const { tables, site, runs, add } = parts
  /** When a native job first waited only for resources, which its record does not say. */
  const readySince = new BoundedMap<string, number>(readyJobsMax)
  const ranElsewhere = ({ host, report }: HomeTask): boolean =>
    host !== site && (report?.started_ms ?? 0) > 0 && report?.how !== 'refused'

  function countEnd(job: Job, task: HomeTask): void {
    const { user, proxy } = job
    if (proxy && (runs.hasReturned(proxy.id) || !ranElsewhere(task))) return
    if (proxy?.returnedBecause !== undefined) {
      runs.noteReturn(proxy.id)
      add(user, { returnedJobs: 1 })
    } else if (ranElsewhere(task)) {
      add(user, { leftJobs: 1 })
      noteDeparture(job, task)
    } else if (task.report?.started_ms && task.host === site && job.counted) {
      // A native job that ended on a proxy node has no usage, and so is not `counted`.
      add(user, hasBeenAway(task, site) ? { returnedJobs: 1 } : { stayedJobs: 1 })
    }
  }

  function noteDeparture(job: Job, { report }: HomeTask): void {
    const document = documentNow(viewOf(tables), job.id)
    if (!document || !report) return
    const eligibleEpochMs = readySince.get(job.id) ?? job.eligibleEpochMs ?? job.submittedEpochMs
    // The host's clock may be wrong.
    const within = (epochMs: number, least: number): number =>
      Math.max(least, Math.min(epochMs, parts.now()))
    const startEpochMs = within(report.started_ms, eligibleEpochMs)
    runs.noteDeparture({
      user: job.user,
      ...(job.proxy && { id: job.proxy.id }),
      eligibleEpochMs,
      startEpochMs,
      endEpochMs: within(report.ended_ms || parts.now(), startEpochMs),
      cores: document.cores,
      limitSeconds: document.walltime_seconds,
    })
  }

  return (writes) => {
    let written: Map<string, unknown> | undefined
    const newest = <K extends keyof CoreTables>(table: K, key: string) => {
      written ??= new Map(writes.map((one) => [`${one.table} ${one.key}`, one.value]))
      return (written.get(`${table} ${key}`) as CoreTables[K]) ?? get(tables, table, key)
    }
    const counted = (id: string): Job | undefined => {
      const job = newest('jobs', id)
      return job?.name === parts.testName ? undefined : job
    }
    for (const { table, key, value } of writes) {
      if (table === 'jobs') {
        const job = value as Job | undefined
        if (!job) readySince.delete(key)
        else if (isReady(job) && !isReady(resident(tables, 'jobs', key)) && !readySince.has(key))
          readySince.set(key, parts.now())
        if (job?.proxy?.returnedBecause === undefined || !counted(key)) continue
        if (get(tables, 'jobs', key)?.proxy?.returnedBecause !== undefined) continue
        const before = get(tables, 'homeTasks', taskKey(job.id, 0))
        if (before && isOver(before) && ranElsewhere(before)) runs.noteReturn(job.proxy.id)
        else if (before) countEnd(job, newest('homeTasks', taskKey(job.id, 0))!)
      } else if (value === undefined) continue
      else if (table === 'homeTasks') {
        const task = value as HomeTask
        const before = isOver(task) && resident(tables, 'homeTasks', key)
        const job = before && !isOver(before) && counted(task.job)
        if (job && !job.rental) countEnd(job, task)
      } else if (table === 'jobUsage') {
        const { site: host, user, job, core_s, discarded_s = 0 } = value as JobUsage
        // Erasure stores a record again under a pseudonym.
        if (host === site || counted(job)?.user !== user) continue
        const before = get(tables, 'jobUsage', key)
        add(user, {
          sentCoreSeconds: core_s - (before?.core_s ?? 0),
          discardedCoreSeconds: discarded_s - (before?.discarded_s ?? 0),
        })
      } else if (table === 'usageMonths') {
        const { home, tasks, core_s } = value as UsageMonth
        if (home === site) continue
        const before = get(tables, 'usageMonths', key)
        add('', {
          hostedJobs: tasks - (before?.tasks ?? 0),
          hostedCoreSeconds: core_s - (before?.core_s ?? 0),
        })
      }
    }
  }
}

function isReady(job: Job | undefined): boolean {
  return (job?.native?.ready.length ?? 0) > 0
}

/** A native task gets an attempt only by leaving. */
function hasBeenAway(task: HomeTask, site: string): boolean {
  const { isNative, attempts, discarded, preempted, failedAt = [] } = task
  const hosts = [discarded?.host, preempted?.site, ...failedAt.map((one) => one.site)]
  return (isNative && attempts > 0) || hosts.some((host) => host !== undefined && host !== site)
}
