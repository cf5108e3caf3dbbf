// Takes the next step for a job that the service has moved, or that runs on a proxy node.
//
// Invariant: a job whose proxy has started stays in the proxy partition until its return is requested,
// so it cannot also start at home.

import { isOverflowPartition } from '../slurm-job.ts'
import { restoreLimit, setLimit } from './limits.ts'
import {
  beginReturn,
  computePartitions,
  continueReturn,
  finishMoveBack,
  finishReturn,
  isHeld,
  isInProxyPartition,
  isUnfinished,
  moveBack,
  moveToProxies,
  recordOf,
  returnHeld,
  storeRecord,
} from './moves.ts'
import type { SpoolEntry } from './requests.ts'
import { hasMissedRestore, isMarked, restoreSharing } from './sharing.ts'
import { cancelJob, fieldOf, hasEnded, readJob, scontrol, type QueuedJob } from './slurm.ts'
import { nowSeconds, type ProxyRecord, type Service } from './state.ts'

type Change = () => Promise<void>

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

/** The list may be old, so a job that seems to need a change is read again. */
export async function follow(
  service: Service,
  job: QueuedJob,
  entry: SpoolEntry | undefined,
): Promise<void> {
  if (!(await changeFor(service, job, entry))) return
  const current = await readJob(service.settings, job.id, 'all')
  const change = current && (await changeFor(service, current, entry))
  await change?.()
}

/** Updates the job's record, but nothing in Slurm. */
async function changeFor(
  service: Service,
  job: QueuedJob,
  entry: SpoolEntry | undefined,
): Promise<Change | undefined> {
  const { settings, records } = service
  const known = records.proxies.get(job.id)
  if (isUseless(service, job)) {
    return async () => {
      await cancelJob(settings, job)
      service.log(`job ${job.id}: cancelled, because ${settings.partition} runs only batch jobs`)
    }
  }
  if (!job.isBatch || job.state === 'COMPLETING') return undefined
  if (isProxy(service, job)) return changeForProxy(service, job, entry)
  if (!known) return undefined
  if (job.state === 'PENDING') return changeForPending(service, job, known, entry)
  if (!job.partitions.some((name) => isOverflowPartition(name, settings.partition)))
    return () => release(service, job, known)
  if (hasEnded(job) && !known.ended) {
    // Its owner can requeue it for as long as Slurm has it.
    const { moved: _, ...started } = known
    records.proxies.set(job.id, { ...started, ended: job.ends || nowSeconds() })
  }
  return undefined
}

function changeForProxy(
  service: Service,
  job: QueuedJob,
  entry: SpoolEntry | undefined,
): Change | undefined {
  const { records } = service
  const stored = records.proxies.get(job.id)
  if (!stored) {
    // Slurm shows its other partitions only after the requeue.
    const { homes: _, ...record } = recordOf(service, job)
    const why = 'Slurm started it on a proxy node before another site had cores for it'
    return () => beginReturn(service, job, record, { why, isTemporary: false })
  }
  const { moved, ended: _, returned, ...known } = stored
  if (known.returning || returned)
    return () => beginReturn(service, job, known, { why: '', isTemporary: true })
  // A pending job without a limit shows that of a partition.
  const { limitMinutes } = moved && !records.limits.has(job.id) ? job : known
  records.proxies.set(job.id, { ...known, limitMinutes, ...(moved && !entry && { moved }) })
  const minutes = entry && extendedLimit(job, entry, limitMinutes)
  return minutes === undefined ? undefined : () => setLimit(service, job, minutes)
}

async function changeForPending(
  service: Service,
  job: QueuedJob,
  stored: ProxyRecord,
  entry: SpoolEntry | undefined,
): Promise<Change | undefined> {
  const { records } = service
  const { returned, ...known } = stored
  const retry = (why: string) => () => beginReturn(service, job, known, { why, isTemporary: true })
  if (returned && !isInProxyPartition(service, job)) {
    if (isUnfinished(stored))
      return () => (known.returning ? finishReturn : finishMoveBack)(service, job, stored)
    // [ADMIT-12] The job is not settled until it has been released.
    const isSettled = returned + saveSecondsMax < nowSeconds() && !job.hasLaunchFailed
    if (isSettled && isMarked(job, known)) return () => release(service, job, known)
    if (isSettled) records.proxies.delete(job.id)
    return hasMissedRestore(service, job, known)
      ? () => restoreSharing(service, job, known)
      : undefined
  }
  if (known.returning) return () => continueReturn(service, job, known)
  if (returned) return () => moveBack(service, job, known)
  if (isTakenBack(service, job, known)) return () => release(service, job, known)
  if (isHeld(job, known)) return () => returnHeld(service, job, known)
  const isRequeued = job.restarts > known.restarts
  if (known.ended && isRequeued && !(await hasRestartedSince(service, known.ended)))
    return retry('')
  if (known.moved && !entry) {
    const since = nowSeconds() - startSecondsMax
    // [FORWARD-8] A crash may have undone the start of a proxy that has since delivered its outcome.
    const isOver =
      job.priority === 0 ||
      ((isRequeued || known.moved < since) &&
        !(await hasRestartedSince(service, Math.max(known.moved + 1, since))))
    if (isOver)
      return isRequeued ? retry('its proxy has failed') : () => moveBack(service, job, known)
  }
  const { ended, ...away } = known
  if (ended || !known.homes) storeRecord(service, { ...away, homes: known.homes ?? job.partitions })
  // [FORWARD-8] A crash of the controller has undone the move, or the lines of slurm.conf have changed.
  return isInProxyPartition(service, job) ? undefined : () => moveToProxies(service, job)
}

/** Detects partitions that the owner or an administrator has set. A crash restores the earlier ones. */
function isTakenBack(service: Service, job: QueuedJob, { restarts, homes }: ProxyRecord): boolean {
  const own = computePartitions(service, job.partitions)
  if (job.restarts > restarts) return own.length === job.partitions.length
  return own.length > 0 && !!homes && homes.toSorted().join() !== job.partitions.toSorted().join()
}

async function release(service: Service, job: QueuedJob, known: ProxyRecord): Promise<void> {
  // Only the record has the job's request. A limit has a record of its own.
  await restoreSharing(service, job, known)
  service.records.proxies.delete(job.id)
  await restoreLimit(service, job)
}

async function hasRestartedSince({ settings }: Service, time: number): Promise<boolean> {
  return Number(fieldOf(await scontrol(settings, 'show', 'config'), 'BOOT_TIME')) >= time
}
