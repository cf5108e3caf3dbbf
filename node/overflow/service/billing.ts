// [ADMIT-16] Has Slurm bill a job by the partition in which it runs. Slurm keeps the billing of a job's
// first start across requeues, and computes it again only when the job is resized.
//
// Invariant: only a job that has had a proxy is resized. Slurm's records show that, so nothing is stored.

import { expandHostlist } from '../../../protocol/base/hostlist.ts'
import { clock } from '../../system/clock.ts'
import { Failure, messageOf } from '../../system/failure.ts'
import { isProxy } from './follow.ts'
import {
  command,
  fieldOf,
  hasAccounting,
  nameOf,
  readJob,
  updateJob,
  type QueuedJob,
} from './slurm.ts'
import type { Service } from './state.ts'

/** One run of a job whose billing may be wrong. */
interface Check {
  readonly failures: number
  /** Infinity once it has succeeded. */
  readonly dueMs: number
  readonly problem?: string
}

const [checksPerPassMax, lookupsPerPassMax] = [8, 4]
/** Slurm refuses updates for some seconds while it records a start, so the first pauses are short. */
const [pauseMsStep, pauseMsMax] = [500, 60_000]
/** A short queue is listed more often. */
const listAgeMsMax = 8_000
const namesMax = 8

/** Returns the function that makes one pass. It throws while a job runs with the wrong billing. */
export function openBilling(service: Service): () => Promise<void> {
  const checks = new Map<string, Check>()
  const lookUp = openLookups(service)
  return async () => {
    if (!hasAccounting(service.cluster.config)) return
    const jobs = [
      ...service.queue.jobs.filter((job) => isSuspect(service, job)),
      ...(await lookUp()),
    ]
    const runs = new Map(jobs.map((job) => [`${nameOf(job)} ${job.restarts}`, job]))
    for (const run of checks.keys()) if (!runs.has(run)) checks.delete(run)
    let left = checksPerPassMax
    for (const [run, job] of runs) {
      const { failures = 0, dueMs = 0 } = checks.get(run) ?? {}
      if (dueMs > clock.monotonicMs()) continue
      if (left-- === 0 || service.signal.aborted) break
      try {
        if (await hasHadProxy(service, job)) await resize(service, job)
        checks.set(run, { failures, dueMs: Infinity })
      } catch (error) {
        const next = clock.monotonicMs() + Math.min(pauseMsMax, failures * pauseMsStep)
        checks.set(run, { failures: failures + 1, dueMs: next, problem: messageOf(error) })
      }
    }
    const failed = [...checks].filter(([, { problem }]) => problem)
    const names = failed.slice(0, namesMax).map(([run]) => nameOf(runs.get(run)!))
    if (failed.length > 0) throw new Failure('slurm', `${names.join()}: ${failed[0]![1].problem}`)
  }
}

/** A proxy must have no billing, and a run at home usually has some. */
function isSuspect(service: Service, job: QueuedJob): boolean {
  return job.state === 'RUNNING' && job.restarts > 0 && job.isBilled === isProxy(service, job)
}

/** [ADMIT-8] Between the lists of a long queue, it finds the requeued jobs that have started. */
function openLookups(service: Service): () => Promise<QueuedJob[]> {
  let [last, turn] = [service.queue, 0]
  const [started, awaited] = [new Map<number, QueuedJob>(), new Set<number>()]
  return async () => {
    const { settings, records, queue } = service
    if (queue !== last) for (const known of [started, awaited]) known.clear()
    last = queue
    for (const id of records.returns.keys()) awaited.add(id)
    for (const { id, returning, moved, restarts } of records.proxies.values())
      if (returning ?? (moved && restarts > 0)) awaited.add(id)
    const isOld = clock.monotonicMs() > queue.atMs + listAgeMsMax
    const ids = isOld ? [...awaited].filter((id) => !started.has(id)) : []
    for (let left = Math.min(ids.length, lookupsPerPassMax); left > 0; left--) {
      const id = ids[turn++ % ids.length]!
      const job = await readJob(settings, id)
      if (job && isSuspect(service, job)) started.set(id, job)
      if (!job || job.state === 'RUNNING') awaited.delete(id)
    }
    return [...started.values()]
  }
}

/** A job of a free partition has no billing either. The accounting may lag, so it is asked last. */
async function hasHadProxy(service: Service, job: QueuedJob): Promise<boolean> {
  const { settings, records } = service
  if (isProxy(service, job) || job.mark === 'returned' || records.returns.has(job.id)) return true
  // A run is recorded in another partition if that is set before it has completed.
  const runs = await command(settings, [
    'sacct',
    '-nPXD',
    `--jobs=${nameOf(job)}`,
    '-o',
    'NodeList',
  ])
  return runs.split('\n').some((nodes) => settings.nodes.includes(expandHostlist(nodes)?.[0] ?? ''))
}

async function resize(service: Service, job: QueuedJob): Promise<void> {
  const { settings, cluster, log } = service
  const before = await readRun(service, job)
  if (!before.isSame) return
  if (/disable_job_shrink/i.test(fieldOf(cluster.config, 'SchedulerParameters')))
    throw new Failure(
      'slurm',
      'SchedulerParameters has disable_job_shrink, so it keeps the billing of its first start',
    )
  // Slurm ignores a list that equals the job's `--nodelist`.
  const { nodes, requested } = before
  await updateJob(settings, job, `NodeList=${nodes === requested ? `${nodes},${nodes}` : nodes}`)
  const after = await readRun(service, job)
  // For a job that was requeued meanwhile, the same update sets the nodes that it requires.
  if (after.requested !== undefined && after.requested !== requested)
    await updateJob(settings, job, `ReqNodeList=${requested}`)
  else log(`job ${nameOf(job)}: resized to its own nodes, to correct its billing`)
}

async function readRun({ settings }: Service, job: QueuedJob) {
  const argv = ['squeue', '--all', '--local', '--noheader', '--array', `--jobs=${nameOf(job)}`]
  const format = '--Format=State:|,RestartCnt:|,NodeList:|,ReqNodes:|'
  const [state, restarts, nodes, requested] = (await command(settings, [...argv, format])).split(
    '|',
  )
  return {
    isSame: state === 'RUNNING' && Number(restarts) === job.restarts,
    nodes,
    requested,
  }
}
