// [ADMIT-17] Keeps a job's request for whole nodes, or for CPUs of its own, across its time on
// oversubscribed proxy nodes. Slurm marks each job that it tries there as if it had `--oversubscribe`.
//
// Invariant: `OverSubscribe=YES` is never set, because that erases `--exclusive`.

import { ignoring } from '../../system/failure.ts'
import { readHomePartitions } from './limits.ts'
import { updateJob, type QueuedJob } from './slurm.ts'
import type { ProxyRecord, Service } from './state.ts'

/** The job must not be in the proxy partition. */
export function sharingOf(
  { records }: Service,
  job: QueuedJob,
): NonNullable<ProxyRecord['sharing']> {
  if (records.unshared.has(job.id)) return 'default'
  if (job.isExclusive) return 'exclusive'
  if (!job.isOversubscribed) return 'default'
  // The mark may be left from an earlier move.
  return records.proxies.get(job.id)?.sharing ?? 'oversubscribed'
}

/** Returns whether the job has a mark that its owner has not requested. */
export function isMarked(job: QueuedJob, { sharing = 'oversubscribed' }: ProxyRecord): boolean {
  return job.state === 'PENDING' && !!job.isOversubscribed && sharing !== 'oversubscribed'
}

/** Returns whether the mark is known to need removal, without a query to Slurm. */
export function hasMissedRestore(
  { records }: Service,
  job: QueuedJob,
  known: ProxyRecord,
): boolean {
  return isMarked(job, known) && (known.sharing === 'exclusive' || records.unshared.has(job.id))
}

/**
 * Slurm cannot restore the default. With `NO`, a job waits for idle nodes, so it keeps the mark where
 * that has no effect.
 */
export async function restoreSharing(
  service: Service,
  job: QueuedJob,
  known: ProxyRecord,
): Promise<void> {
  const { settings, records } = service
  if (!isMarked(job, known)) return
  if (known.sharing === 'default') {
    const homes = await readHomePartitions(settings, job)
    if (!homes.some((one) => one.allowsSharing && job.partitions.includes(one.name))) return
    records.unshared.set(job.id, { id: job.id })
    records.save()
  }
  await updateJob(settings, job, 'OverSubscribe=NO').catch(ignoring('not_pending'))
}
