// Reads Slurm's queue, and follows the jobs that have been moved or have returned.
//
// Invariant: the spool only says which jobs to look up. Slurm's record decides what is done.

import { clock } from '../../system/clock.ts'
import { ignoring } from '../../system/failure.ts'
import { follow, isProxy, isUseless } from './follow.ts'
import { isInProxyPartition, writeGrants } from './moves.ts'
import { tiesOf } from './place.ts'
import { inTurns, readSpool, type SpoolEntry } from './requests.ts'
import { restorePlace } from './returns.ts'
import { hasEnded, parsePriorityRule, readJob, readJobs, type QueuedJob } from './slurm.ts'
import { nowSeconds, type Service } from './state.ts'

interface Watch {
  readonly service: Service
  /** The spool entries, with their requests, that have been compared with Slurm's records. */
  handled: Set<string>
  scan: { readonly endedMs: number; readonly pauseMs: number }
}

const lookupsPerPassMax = 8
const updatesPerPassMax = 64
const idleScanMs = 5_000

/** [ADMIT-8] Returns the minimum pause after listing all jobs. */
export function scanPauseMs({
  jobs,
  tookMs,
}: {
  readonly jobs: number
  readonly tookMs: number
}): number {
  return Math.max(2_000, 2 * jobs, Math.min(10 * tookMs, 30_000))
}

/** Returns the function that makes one pass. */
export function openWatch(service: Service): () => Promise<void> {
  const watch: Watch = { service, handled: new Set(), scan: { endedMs: -Infinity, pauseMs: 0 } }
  return () => pass(watch)
}

const requestOf = ({ key, limitMinutes }: SpoolEntry): string => `${key} ${limitMinutes}`
const ownerKey = ({ uid, id }: Pick<SpoolEntry, 'uid' | 'id'>): string => `${uid}/${id}`

async function pass(watch: Watch): Promise<void> {
  const { service } = watch
  const { settings, records, paths, touched } = service
  const readMs = clock.monotonicMs()
  const spool = readSpool(paths.spool, 2 * settings.proxiesMax + 64)
  const entries = new Map(spool.map((entry) => [ownerKey(entry), entry]))
  const jobs = await readDue(watch, spool)
  if (jobs.size === 0) return
  const followed = new Set<number>()
  await service.exclusively(async () => {
    for (const [id, job] of jobs) {
      // The record may not show a change that the service has just made.
      if ((touched.get(id) ?? -Infinity) >= readMs) continue
      if (!job) records.proxies.delete(id)
      if (!job || hasEnded(job)) records.returns.delete(id)
      const step = async () =>
        job && follow(service, job, entries.get(ownerKey(job))).catch(ignoring('stranded'))
      if (await service.attempt('update a proxy', step)) followed.add(id)
    }
    records.save()
    writeGrants(service)
  })
  watch.handled = new Set(
    spool.filter((one) => followed.has(one.id) || watch.handled.has(requestOf(one))).map(requestOf),
  )
  await restorePlaces(
    service,
    [...followed].flatMap((id) => jobs.get(id) ?? []),
  )
}

/** [ADMIT-8] Reads the jobs that may have changed. A job that Slurm has forgotten maps to undefined. */
async function readDue(
  watch: Watch,
  spool: readonly SpoolEntry[],
): Promise<Map<number, QueuedJob | undefined>> {
  const { service, handled, scan } = watch
  const { settings, records, queue } = service
  const changing = [...records.proxies.values()].filter(
    (one) => !one.ended && (one.moved ?? one.returning),
  )
  const requests = spool.filter((entry) => !handled.has(requestOf(entry)))
  const urgent = inTurns([...requests, ...changing]).map(({ id }) => id)
  const sinceMs = clock.monotonicMs() - scan.endedMs
  const isActive = urgent.length + service.touched.size > 0 || queue.hasNews
  const due = new Map<number, QueuedJob | undefined>()
  if (sinceMs >= Math.max(scan.pauseMs, isActive ? 0 : idleScanMs)) {
    for (const id of [...urgent, ...records.proxies.keys(), ...records.returns.keys()])
      due.set(id, undefined)
    for (const job of await scanQueue(watch)) {
      if (due.has(job.id) || isProxy(service, job) || isUseless(service, job)) due.set(job.id, job)
    }
  } else if (scan.pauseMs - sinceMs > idleScanMs) {
    for (const id of new Set(urgent.slice(0, lookupsPerPassMax))) {
      due.set(id, await readJob(settings, id, 'all'))
    }
  }
  return due
}

async function scanQueue(watch: Watch): Promise<QueuedJob[]> {
  const { service } = watch
  const { settings, records, touched } = service
  const [at, atMs] = [nowSeconds(), clock.monotonicMs()]
  const all = await readJobs(settings, undefined, 'all').finally(() => {
    watch.scan = { endedMs: clock.monotonicMs(), pauseMs: Math.max(watch.scan.pauseMs, idleScanMs) }
  })
  const jobs = all.filter((job) => !hasEnded(job))
  const { endedMs } = watch.scan
  const rows = jobs.reduce((sum, { tasks }) => sum + tasks.split(',').length, 0)
  watch.scan = { endedMs, pauseMs: scanPauseMs({ jobs: rows, tookMs: endedMs - atMs }) }
  // The next job of a workflow follows soon after the end of the last.
  const hasNews = all.some(
    (job) =>
      (job.partitions.includes(settings.partition) || records.proxies.has(job.id)) &&
      (hasEnded(job) ? job.ends : job.submitted) + 20 > at,
  )
  service.queue = { at, atMs, jobs, ended: all.filter(hasEnded), ties: tiesOf(jobs), hasNews }
  const unfinished = new Set(jobs.flatMap(({ id, arrayId }) => [id, arrayId]))
  for (const table of [records.barred, records.pauses, records.causes, records.unshared])
    for (const id of table.keys()) if (!unfinished.has(id)) table.delete(id)
  for (const [id, ms] of touched) if (ms + idleScanMs < atMs) touched.delete(id)
  return all
}

async function restorePlaces(service: Service, jobs: readonly QueuedJob[]): Promise<void> {
  const { returns } = service.records
  const returned = jobs
    .filter(
      (job) =>
        returns.has(job.id) && !(job.state === 'PENDING' && isInProxyPartition(service, job)),
    )
    .toSorted((a, b) => returns.get(a.id)!.bonus - returns.get(b.id)!.bonus)
  const rule = parsePriorityRule(service.cluster.config)
  let left = updatesPerPassMax
  for (const job of returned) {
    if (left-- === 0 || service.signal.aborted) break
    await service.attempt("restore a job's place", async () => {
      if (!(await restorePlace(service, job, rule))) left++
    })
  }
}
