// [ARCHIVE-1] Moves a finished job into the archive and back, together with its index entries.
//
// Invariants: between steps, either all records of a job are archived or none is. A job is in
// `archivedJobs`, the indexes, `purgeQueue` and `archivedOwners` if and only if it is archived.

import type { JobId } from '../../../base/ids.ts'
import { rangesOf } from '../../../base/ranges.ts'
import { hourMs } from '../../../base/units.ts'
import {
  finishedKind,
  indexScopes,
  positionOf,
  type ArchivedJob,
  type IndexRow,
  type JobArchiveTables,
} from '../../model/archive-records.ts'
import type { HomeTask, Job } from '../../model/home-records.ts'
import type { CoreTables } from '../../model/tables.ts'
import { setTimer, type Turn } from '../../model/turn.ts'
import { blockScope, nativeTaskScope, numberScope } from './job-numbers.ts'
import { recordKeysOf, tablesByJob, taskRecordsOf, trancheIdsOf } from './job-records.ts'
import { hostTotalsOf, resultBytesOf, usedBy } from './task-totals.ts'
import { profileTasksMin, tallyProfile } from './usage-profile.ts'

export type FinishedJob = Job & { readonly state: Extract<Job['state'], { kind: 'ended' }> }

const keyedByJob: ReadonlySet<string> = new Set(tablesByJob)

export function isFinished(job: Job): job is FinishedJob {
  return job.state.kind === 'ended'
}

export function queueKey(hour: number, number: number): string {
  return `${hour}/${number}`
}

/** @param sinceEpochMs from when the retention period counts */
export function archiveJob(turn: Turn, job: FinishedJob, sinceEpochMs = job.state.epochMs): void {
  const { view } = turn
  const store = <K extends keyof JobArchiveTables>(table: K, key: string, value: CoreTables[K]) => {
    view.put(table, key, value)
    view.archive(table, key, table === 'archivedJobs' ? 'jobs' : undefined)
  }
  const { id, submittedEpochMs } = job
  const [row, tasks] = [rowOf(view, job), taskRecordsOf(view, id)]
  const states: Partial<Record<HomeTask['state'], number>> = {}
  for (const { state } of tasks) states[state] = (states[state] ?? 0) + 1
  const resultBytes = tasks.reduce((sum, task) => sum + resultBytesOf(task), 0)

  const hour = Math.floor(sinceEpochMs / hourMs)
  const known = view.get('purgeHours', String(hour)) ?? {
    hour,
    first: 0,
    next: 0,
    submittedEpochMs,
  }
  const queued = queueKey(hour, known.next)
  view.put('purgeHours', String(hour), {
    ...known,
    next: known.next + 1,
    submittedEpochMs: Math.min(known.submittedEpochMs, submittedEpochMs),
  })
  store('purgeQueue', queued, { job: id, endedEpochMs: sinceEpochMs })
  setTimer(turn, `forget/${id}`, undefined)

  const keys = recordKeysOf(view, job)
  const tranches = trancheIdsOf(view, id)
  const hosts = hostTotalsOf(tranches.map((one) => view.get('homeTranches', one)!))
  addToHosts(view, hosts, 1)
  store('archivedJobs', id, {
    tranches,
    hosts,
    queued,
    states,
    failed: rangesOf(tasks.flatMap(({ state, task }) => (state === 'failed' ? task : []))),
    used: usedBy(tasks),
    ...(job.total >= profileTasksMin && { profile: tallyProfile(view, id, tasks).profile() }),
    resultBytes,
  })
  for (const key of indexKeysOf(row)) store('jobIndex', key, row)
  for (const key of lookupKeysOf(view, job)) store('jobLookups', key, id)
  addToOwner(view, row, { by: 1, spent: job.spent, resultBytes })
  for (const [table, key] of keys)
    view.archive(table, key, keyedByJob.has(table) ? 'jobs' : undefined)
  view.remove('stagings', id)
}

/** Makes an archived job resident again. It has no effect on other jobs. */
export function restoreJob(turn: Turn, id: JobId): void {
  const { view } = turn
  const job = view.get('jobs', id)
  if (!job || !view.get('archivedJobs', id)) return
  const keys = recordKeysOf(view, job)
  removeFromIndexes(view, id)
  for (const [table, key] of keys) {
    const record = view.get(table, key)
    if (record !== undefined) view.put(table, key, record)
  }
  // The handler of the timer computes the actual time of the purge.
  setTimer(turn, `forget/${id}`, turn.now)
}

/** Runs at the end of a step, which may have written a single record of an archived job. */
export function restoreWritten(turn: Turn): void {
  const { view } = turn
  if (!view.get('archivedTables', 'jobs') && view.changes('archive').length === 0) return
  const ids = new Set<string>()
  for (const table of tablesByJob) {
    for (const key of view.keysPut(table)) ids.add(key.split('/', 1)[0]!)
  }
  for (const table of ['homeContracts', 'homeTranches'] as const) {
    for (const key of view.keysPut(table)) ids.add(view.get(table, key)!.job)
  }
  for (const key of view.keysPut('trancheOrders')) ids.add(view.get('homeTranches', key)?.job ?? '')
  for (const id of ids) restoreJob(turn, id as JobId)
}

/** Must be called while the job's own records exist. */
export function removeFromIndexes(view: Turn['view'], id: JobId): void {
  const archived = view.get('archivedJobs', id)
  if (!archived) return
  // The step may have changed the job, but the entries were made from the archived version.
  const job = view.before('jobs', id) as FinishedJob
  const row = rowOf(view, job)
  addToHosts(view, archived.hosts, -1)
  view.remove('archivedJobs', id)

  view.remove('purgeQueue', archived.queued)
  for (const key of indexKeysOf(row)) view.remove('jobIndex', key)
  for (const key of lookupKeysOf(view, job)) view.remove('jobLookups', key)
  addToOwner(view, row, { by: -1, spent: job.spent, resultBytes: archived.resultBytes })
}

function rowOf(
  view: Turn['view'],
  { id, name, user, submittedEpochMs, state }: FinishedJob,
): IndexRow {
  const { key } = view.get('jobNotes', id)!.document
  const kind = finishedKind(state.how)
  return { id, name, user, submittedEpochMs, key, kind, endedEpochMs: state.epochMs }
}

function indexKeysOf(row: IndexRow): string[] {
  const scopes = [indexScopes.all, indexScopes.user(row.user), indexScopes.name(row.user, row.name)]
  return scopes.map((scope) => `${scope}/${positionOf(row)}`)
}

function lookupKeysOf(view: Turn['view'], job: Job): string[] {
  const { id, user } = job
  const { key, nonce, inputs } = view.get('jobNotes', id)!.document
  const trees = new Set([inputs, view.get('jobOrders', id)?.changed.inputs ?? ''])
  trees.delete('')
  const scopes = Array.from(trees, (tree) => indexScopes.inputs(user, tree))
  const numbers = [numberScope(job) ?? [], blockScope(job) ?? []].flat()
  const all = [indexScopes.nonce(key, nonce), ...scopes, ...numbers, ...taskScopesOf(view, job)]
  return all.map((scope) => `${scope}/${id}`)
}

function taskScopesOf(view: Turn['view'], { id, native }: Job): string[] {
  if (!native) return []
  return taskRecordsOf(view, id).flatMap((task) => {
    const scope = nativeTaskScope(task)
    return scope === undefined ? [] : `${scope}/${task.task}`
  })
}

function addToHosts(view: Turn['view'], hosts: ArchivedJob['hosts'], by: 1 | -1): void {
  for (const { host, finished, lost } of hosts) {
    const known = view.get('archivedHosts', host) ?? { finished: 0, lost: 0 }
    view.put('archivedHosts', host, {
      finished: known.finished + by * finished,
      lost: known.lost + by * lost,
    })
  }
}

function addToOwner(
  view: Turn['view'],
  { user, key, kind }: IndexRow,
  { by, spent, resultBytes }: { by: 1 | -1; spent: bigint; resultBytes: number },
): void {
  const name = `${key}/${user}`
  const none = { user, key, done: 0, failed: 0, cancelled: 0, spent: 0n, resultBytes: 0 }
  const known = view.get('archivedOwners', name) ?? none
  const totals = {
    ...known,
    [kind]: known[kind] + by,
    spent: known.spent + BigInt(by) * spent,
    resultBytes: known.resultBytes + by * resultBytes,
  }
  if (totals.done + totals.failed + totals.cancelled === 0) view.remove('archivedOwners', name)
  else view.put('archivedOwners', name, totals)
}
