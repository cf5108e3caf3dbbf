// [ADMIT-19] Keeps the comments of the jobs that wait for another site current.
//
// Invariants: a comment costs the controller requests only when its text changes, and those have a
// fixed rate. The mark of a job that must run at home is never replaced.

import { clock } from '../../system/clock.ts'
import { commentWith, leavingPhase, pendingPrefix, phaseIn } from '../slurm-job.ts'
import type { Phases } from '../spool.ts'
import type { openConsent } from './consent.ts'
import { isAway, waitText } from './moves.ts'
import { inTurns, readPhases } from './requests.ts'
import { readJob, updateJob, type QueuedJob } from './slurm.ts'
import { nowSeconds, type Service } from './state.ts'

/** What the service knows about a pending job, besides Slurm's record. */
export interface Standing {
  /** The overflow partition. */
  readonly partition: string
  readonly isClosed: boolean
  readonly isListed: boolean
  /** What the owner's agent reports. */
  readonly reported: Phases[string] | undefined
}

/** Any update of a job can end a cycle of the backfill scheduler early. */
const [updatesPerSecond, burstMax] = [2, 64]
const retryMs = 30_000
/** A restart of the daemon should not change all comments twice. */
const outageMsMax = 15_000
const closure = "overflow is paused or not ready; see 'gridnode health'"

/** Returns gridnode's part of the comment of a job that has not been moved. */
export function phaseFor(job: QueuedJob, standing: Standing, now: number): string {
  const { partition, isClosed, isListed, reported } = standing
  const shown = phaseIn(job.comment) ?? ''
  if (job.mark === 'returned') return shown
  const isPassing =
    shown.startsWith(pendingPrefix) ||
    shown === leavingPhase ||
    shown.endsWith(closure) ||
    (job.mark === 'transfer' && !isListed)
  // A reason stays true while the job waits, and after it has started at home.
  const reason = isPassing ? '' : shown
  const isNamed = job.isBatch && job.partitions.includes(partition)
  if (job.state !== 'PENDING' || !(isNamed || isListed)) return reason
  const delay = delayOf(job, now)
  if (delay) return reason || pendingPrefix + delay
  if (isClosed) return isNamed ? waitText(partition, job, closure) : reason
  if (!isListed) return reason || `${pendingPrefix}it waits for its turn to leave`
  if (job.mark === 'transfer') return shown
  if (!reported) return reason || `${pendingPrefix}examining its files`
  return reported.isReason ? waitText(partition, job, reported.text) : pendingPrefix + reported.text
}

function delayOf({ priority, eligible, reason }: QueuedJob, now: number): string | undefined {
  if (priority === 0) return 'it is held'
  // Slurm clears the eligible time of these tasks too.
  if (reason === 'JobArrayTaskLimit') return 'it waits at the limit on running tasks of its array'
  if (eligible === 0) return 'it waits for its dependencies'
  return eligible > now ? 'it waits for its begin time' : undefined
}

/** Returns the function that makes one pass. */
export function openComments(
  service: Service,
  consent: ReturnType<typeof openConsent>,
): () => Promise<void> {
  const { settings } = service
  /** The last attempt for each job. It counts until a list of the queue from after `untilMs`. */
  const tried = new Map<number, { readonly phase: string; readonly untilMs: number }>()
  let [credit, passMs, daemonMs] = [burstMax, clock.monotonicMs(), clock.monotonicMs()]
  return async () => {
    const nowMs = clock.monotonicMs()
    credit = Math.min(burstMax, credit + ((nowMs - passMs) / 1_000) * updatesPerSecond)
    passMs = nowMs
    if (service.hasDaemon) daemonMs = nowMs
    if (service.hasDaemon ? !service.isListing : nowMs < daemonMs + outageMsMax) return
    const { queue } = service
    const waiting = new Set(queue.jobs.map(({ id }) => id))
    for (const [id, { untilMs }] of tried)
      if (untilMs < queue.atMs || !waiting.has(id)) tried.delete(id)
    const wanted = phaseReader(service)
    const outdated = queue.jobs.filter((job) => {
      const phase = wanted(job)
      return phase !== undefined && phase !== tried.get(job.id)?.phase
    })
    const rank = ({ id, state }: QueuedJob): number =>
      service.listed.has(id) ? 0 : state === 'PENDING' ? 1 : 2
    for (const job of inTurns(outdated.toSorted((a, b) => rank(a) - rank(b)))) {
      if (credit < 1 || service.signal.aborted) break
      const phase = wanted(job)
      if (phase === undefined) continue
      credit--
      tried.set(job.id, { phase, untilMs: clock.monotonicMs() + retryMs })
      await service.attempt('comment on a job', async () => {
        // A job of the batch commands finds other sites itself.
        const isOthers =
          phase !== '' &&
          service.hasDaemon &&
          !service.listed.has(job.id) &&
          (await consent.of(job)) === 'no'
        const own = (one: QueuedJob) => wanted(isOthers ? { ...one, partitions: [] } : one)
        if (own(job) !== undefined) await service.exclusively(() => update(job.id, own))
        tried.set(job.id, { phase, untilMs: isOthers ? Infinity : clock.monotonicMs() })
      })
    }
  }

  /** Slurm replaces the entire comment, so the owner's part is read again first. */
  async function update(id: number, wanted: ReturnType<typeof phaseReader>): Promise<void> {
    const job = await readJob(settings, id)
    const phase = job && wanted(job)
    if (phase !== undefined)
      await updateJob(settings, job!, `Comment=${commentWith(job!.comment, phase)}`)
  }
}

/** The function returns undefined for a job whose comment needs no change. */
function phaseReader(service: Service): (job: QueuedJob) => string | undefined {
  const { partition } = service.settings
  const users = new Map<number, Phases>()
  const reportOf = ({ uid, id }: QueuedJob): Standing['reported'] => {
    const fault = service.agentFaults.get(uid)
    if (fault !== undefined) return { text: fault, isReason: true }
    return users.getOrInsertComputed(uid, () => readPhases(service.paths.spool, uid))[id]
  }
  return (job) => {
    const isListed = service.listed.has(job.id)
    const isConcerned = isListed || job.partitions.includes(partition) || job.comment !== ''
    if (!isConcerned || isAway(service.records.proxies.get(job.id))) return undefined
    const isClosed = !service.hasDaemon || !service.isOpen || !service.mayLeave(job)
    const standing = {
      partition,
      isClosed,
      isListed,
      reported: isListed ? reportOf(job) : undefined,
    }
    const phase = phaseFor(job, standing, nowSeconds())
    const isShown =
      phase === (phaseIn(job.comment) ?? '') || commentWith(job.comment, phase) === job.comment
    return isShown ? undefined : phase
  }
}
