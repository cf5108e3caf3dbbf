// [ADMIT-4] Lowers the nice value of a returned job while it waits, and resets it afterwards.

import { ignoring } from '../../system/failure.ts'
import { hasForfeited, lostPoints, tiePoints, winsTie, type Place } from './place.ts'
import { nameOf, readJob, updateJob, type PriorityRule, type QueuedJob } from './slurm.ts'
import { nowSeconds, type Service } from './state.ts'

const niceMin = -2_147_483_645

/** @param since when Slurm reset the job's age */
export function recordReturn(
  { records }: Service,
  job: QueuedJob,
  place: Place,
  since: number,
): void {
  const { id, restarts } = job
  // A second return replaces the bonus of the first, and does not add to it.
  const { nice = job.nice, bonus = 0 } = records.returns.get(id) ?? {}
  records.returns.set(id, { id, restarts, place, since, nice, bonus, tie: 0 })
}

/**
 * Returns whether the job was changed.
 *
 * @param isCurrent the job has just been read, and is not from a list
 */
export async function restorePlace(
  service: Service,
  job: QueuedJob,
  rule: PriorityRule,
  isCurrent = false,
): Promise<boolean> {
  const { records, settings, queue } = service
  const known = records.returns.get(job.id)!
  const reconsider = async (): Promise<boolean> => {
    const current = await readJob(settings, job.id)
    return !!current && records.returns.has(job.id) && restorePlace(service, current, rule, true)
  }
  if (job.nice !== known.nice && job.nice !== known.nice - known.bonus) {
    // The owner or an administrator has chosen another value.
    records.returns.delete(job.id)
    return false
  }
  const given = known.nice - job.nice
  if (
    job.state !== 'PENDING' ||
    job.restarts !== known.restarts ||
    hasForfeited(job, known.since)
  ) {
    if (given > 0 && job.state === 'COMPLETING') return false
    if (given > 0 && !isCurrent) return reconsider()
    if (given > 0) await updateJob(settings, job, `Nice=${known.nice}`)
    records.returns.delete(job.id)
    return given > 0
  }
  // With priority/basic, a new nice value would release a held job.
  if (job.priority === 0) return false
  // Slurm may still count the age from the end of its delay for requeued jobs.
  if (job.accrued > nowSeconds() && rule.kind === 'multifactor') {
    if (!isCurrent) return reconsider()
    await updateJob(settings, job, 'ResetAccrueTime').catch(ignoring('not_pending'))
  }
  const points = lostPoints(rule, job, { ...known, bonus: given }, nowSeconds())
  const restored = { ...job, priority: job.priority - given + points }
  const mayTie = rule.kind === 'multifactor' && queue.at > known.place.submitted
  const tie = known.tie || (mayTie && winsTie(restored, known.place, queue.ties) ? tiePoints : 0)
  const bonus = Math.min(points + tie, known.nice - niceMin)
  // The bonus shrinks steadily once the job's full age exceeds PriorityMaxAge.
  if (tie === known.tie && bonus <= given && given - bonus <= given / 100) return false
  if (!isCurrent) return reconsider()
  records.returns.set(job.id, { ...known, bonus, tie })
  records.save()
  try {
    await updateJob(settings, job, `Nice=${known.nice - bonus}`)
  } catch (error) {
    if (given > 0) records.returns.set(job.id, known)
    throw error
  }
  if (given === 0) service.log(`job ${nameOf(job)}: restored ${bonus} points of priority`)
  return true
}
