// Takes the next step for a job that the service has moved, or that runs on a proxy node.
//
// Invariant: a job whose proxy has started stays in the proxy partition until its return is requested,
// so it cannot also start at home.

import { isOverflowPartition } from '../slurm-job.ts'
import { restoreLimit, setLimit } from './limits.ts'
import {
  beginReturn,
  continueReturn,
  isOnRoute,
  moveBack,
  moveToProxies,
  recordOf,
  storeRecord,
} from './moves.ts'
import type { SpoolEntry } from './requests.ts'
import { cancelJob, fieldOf, hasEnded, scontrol, type QueuedJob } from './slurm.ts'
import { nowSeconds, type ProxyRecord, type Service } from './state.ts'

const extensionMinutesMax = 1_440
/** A copy waits no longer at its gate. */
const startSecondsMax = 60
/** A crash of the controller can undo a change until then. */
const saveSecondsMax = 20
/** Leaves `srun` the time to print the hook's refusal. */
const allocationSecondsMax = 10

export function isProxy({ settings }: Service, job: QueuedJob): boolean {
  return job.state === 'RUNNING' && isOverflowPartition(job.partitions[0]!, settings.partition)
}

/** [ADMIT-10] Returns whether the job is an allocation that could run nothing. */
export function isUseless({ settings }: Service, job: QueuedJob): boolean {
  const isConfined = job.partitions.every((name) => isOverflowPartition(name, settings.partition))
  const isDue =
    job.state === 'PENDING' ||
    (job.state === 'RUNNING' && job.starts + allocationSecondsMax <= nowSeconds())
  return !job.isBatch && isConfined && isDue
}

/** [ADMIT-5] Returns the new time limit, or undefined if it stays. */
export function extendedLimit(
  job: QueuedJob,
  request: Pick<SpoolEntry, 'uid' | 'limitMinutes'>,
  originalMinutes: number,
): number | undefined {
  const minutes = Math.min(request.limitMinutes, originalMinutes + extensionMinutesMax)
  const isLimited = job.limitMinutes > 0 && originalMinutes > 0
  return request.uid === job.uid && isLimited && minutes > job.limitMinutes ? minutes : undefined
}

export async function follow(
  service: Service,
  job: QueuedJob,
  entry: SpoolEntry | undefined,
): Promise<void> {
  const { settings, records } = service
  const known = records.proxies.get(job.id)
  if (isUseless(service, job)) {
    await cancelJob(settings, job)
    service.log(`job ${job.id}: cancelled, because ${settings.partition} runs only batch jobs`)
  } else if (!job.isBatch || job.state === 'COMPLETING') return
  else if (isProxy(service, job)) await followProxy(service, job, entry)
  else if (!known) return
  else if (job.state === 'PENDING') await followPending(service, job, known, entry)
  else if (!job.partitions.some((name) => isOverflowPartition(name, settings.partition))) {
    records.proxies.delete(job.id)
    await restoreLimit(service, job)
  } else if (hasEnded(job) && !known.ended) {
    // Its owner can requeue it for as long as Slurm has it.
    const { moved: _, ...started } = known
    records.proxies.set(job.id, { ...started, ended: job.ends || nowSeconds() })
  }
}

async function followProxy(
  service: Service,
  job: QueuedJob,
  entry: SpoolEntry | undefined,
): Promise<void> {
  const { records } = service
  const stored = records.proxies.get(job.id)
  if (!stored) {
    // Slurm shows its other partitions only after the requeue.
    const { homes: _, ...record } = recordOf(service, job)
    const why = 'Slurm started it on a proxy node before another site had cores for it'
    return beginReturn(service, job, record, { why, isTemporary: false })
  }
  const { moved, ended: _, returned, ...known } = stored
  if (known.returning || returned)
    return beginReturn(service, job, known, { why: '', isTemporary: true })
  // A pending job without a limit shows that of a partition.
  const { limitMinutes } = moved && !records.limits.has(job.id) ? job : known
  records.proxies.set(job.id, { ...known, limitMinutes, ...(moved && !entry && { moved }) })
  const minutes = entry && extendedLimit(job, entry, limitMinutes)
  if (minutes !== undefined) await setLimit(service, job, minutes)
}

async function followPending(
  service: Service,
  job: QueuedJob,
  stored: ProxyRecord,
  entry: SpoolEntry | undefined,
): Promise<void> {
  const { settings, records } = service
  const { returned, ...known } = stored
  // Release 0.5.0 did not record its extensions.
  if (
    !known.arrayId &&
    job.limitMinutes > (known.limitMinutes || Infinity) &&
    !records.limits.has(job.id)
  )
    records.limits.set(job.id, { id: job.id, minutes: known.limitMinutes, at: 0 })
  if (returned && !isOnRoute(service, job)) {
    if (returned + saveSecondsMax < nowSeconds()) records.proxies.delete(job.id)
    return
  }
  if (known.returning) return continueReturn(service, job, known)
  if (returned) return moveBack(service, job, known)
  const isRequeued = job.restarts > known.restarts
  if (isRequeued && !job.partitions.some((name) => isOverflowPartition(name, settings.partition))) {
    // Its owner or an administrator has moved it.
    records.proxies.delete(job.id)
    return restoreLimit(service, job)
  }
  if (known.ended && isRequeued && !(await hasRestartedSince(service, known.ended))) {
    return beginReturn(service, job, known, { why: '', isTemporary: true })
  }
  if (known.moved && !entry) {
    if (isRequeued)
      return beginReturn(service, job, known, { why: 'its proxy has failed', isTemporary: true })
    if (known.moved + startSecondsMax < nowSeconds() || job.priority === 0)
      return moveBack(service, job, known)
  }
  const { ended, ...away } = known
  if (ended || !known.homes) storeRecord(service, { ...away, homes: known.homes ?? job.partitions })
  // [FORWARD-8] A crash of the controller has undone the move, or the lines of slurm.conf have changed.
  if (!isOnRoute(service, job)) await moveToProxies(service, job)
}

async function hasRestartedSince({ settings }: Service, time: number): Promise<boolean> {
  return Number(fieldOf(await scontrol(settings, 'show', 'config'), 'BOOT_TIME')) >= time
}
