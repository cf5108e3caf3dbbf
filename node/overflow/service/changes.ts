// [ADMIT-14] Changes a job for its owner, whom a submit filter may forbid to do so.
//
// Invariants: a request names only the kind of change, and counts only for a job of its author that is
// listed or has been moved. The job is read just before the change, because the list may be minutes old.

import { clip } from '../../../protocol/base/clip.ts'
import { clock } from '../../system/clock.ts'
import { codeOf, messageOf } from '../../system/failure.ts'
import { commentWith, isOverflowPartition, leavingPhase } from '../slurm-job.ts'
import { strandedPrefix } from '../spool.ts'
import { hasAutomaticOptions, isWaiting, mayHavePreempted, mayPassLimit } from './candidates.ts'
import type { openConsent } from './consent.ts'
import { openJointSteps, type JointSteps } from './joint-steps.ts'
import { setLimit } from './limits.ts'
import {
  beginReturn,
  isAway,
  isHeld,
  isInProxyPartition,
  keepAtHome,
  moveBack,
  recordOf,
  refused,
  requeue,
  returnHeld,
} from './moves.ts'
import { inTurns, readChanges, replyTo, type ChangeRequest } from './requests.ts'
import { sharingOf } from './sharing.ts'
import { readJob, readJobs, updateJob, type QueuedJob } from './slurm.ts'
import { nowSeconds, whyBytesMax, type Service } from './state.ts'
import { recordCause } from './stays.ts'

interface Pass {
  readonly service: Service
  readonly consent: ReturnType<typeof openConsent>
  readonly joint: JointSteps
}

const changesPerPassMax = 16
const progressMsMin = 500

/** Makes one pass. */
export async function changeJobs(service: Service, consent: Pass['consent']): Promise<void> {
  const { settings, paths } = service
  const requests = inTurns(readChanges(paths.spool, settings.proxiesMax + 320)).filter(
    ({ id }) => service.isListing || service.records.proxies.has(id),
  )
  const outcomes = await service.exclusively(() => {
    const pass = { service, consent, joint: openJointSteps(service) }
    return Promise.allSettled(requests.slice(0, changesPerPassMax).map((one) => answer(pass, one)))
  })
  for (const outcome of outcomes) if (outcome.status === 'rejected') throw outcome.reason
}

async function answer(pass: Pass, request: ChangeRequest): Promise<void> {
  const { service } = pass
  const refusal = await apply(pass, request).then(
    () => '',
    async (error: unknown) => {
      if (codeOf(error) === 'stranded') return strandedPrefix + messageOf(error)
      // This throws if the controller is down, and the request is then repeated.
      if (codeOf(error) !== 'refused') await readJobs(service.settings, request.id)
      return messageOf(error)
    },
  )
  replyTo(service.paths.spool, request, refusal)
}

async function apply(pass: Pass, { id, uid, change }: ChangeRequest): Promise<void> {
  const { service, consent, joint } = pass
  const { settings, records, listed, touched } = service
  const [, verb = '', text = ''] = /^(\w+)(?: (.*))?$/s.exec(change) ?? []
  if (verb === 'progress') return showProgress(service, { id, uid }, text)
  const own = records.proxies.get(id) ?? listed.get(id)
  if (own?.uid !== uid) throw refused('you have no such forwarded job')
  if (verb === 'cause') return recordCause(service, own.arrayId, text)
  const candidate = listed.get(id)
  // This can take seconds, so it precedes the query.
  const hasConsent = verb === 'move' && candidate && (await consent.isCurrent(candidate))
  const job = await joint.read({ uid, id })
  if (job?.uid !== uid) throw refused('the job has ended')
  const [known, why] = [records.proxies.get(id), clip(text, whyBytesMax)]
  const isPending = job.state === 'PENDING'
  const isProxy = !isPending && isOverflowPartition(job.partitions[0]!, settings.partition)
  const isReturn = verb === 'return' || verb === 'retry'
  try {
    if (!known || known.returned) {
      if (isReturn && known?.returning) return
      if (!isPending || !candidate) throw refused('the job no longer waits')
      if (verb === 'move' && !hasConsent) throw refused('overflow is no longer on for the job')
      if (verb === 'move') return await move(pass, job, candidate)
      if (verb === 'stay') return await stay(service, job, why)
    } else if (isPending || isProxy || job.state === 'COMPLETING') {
      if (verb === 'move' && !known.returning) return
      if (verb === 'back' && isPending && known.moved) return await moveBack(service, job, known)
      if (isReturn)
        return await beginReturn(service, job, known, { why, isTemporary: verb === 'retry' })
      // [ADMIT-15] The agent comments on a requeue at once, and the next list may be minutes away.
      if (verb === 'comment' && isHeld(job, known)) {
        touched.set(id, clock.monotonicMs())
        return await returnHeld(service, job, known)
      }
      if (verb === 'comment') return await joint.comment(job, commentWith(job.comment, text))
      if (verb === 'requeue' && isProxy) return await requeue(service, job)
      const isLower = /^[1-9]\d{0,8}$/.test(text) && Number(text) <= (job.limitMinutes || Infinity)
      if (verb === 'limit' && isProxy && isLower) {
        return Number(text) === job.limitMinutes
          ? undefined
          : await setLimit(service, job, Number(text))
      }
    }
    throw refused(`a job that is ${job.state} cannot be changed in this way`)
  } finally {
    if (verb !== 'comment') touched.set(id, clock.monotonicMs())
  }
}

/** [PROGRESS-3] An empty text removes the progress, also from a job that has started at its home. */
async function showProgress(
  service: Service,
  { id, uid }: Pick<ChangeRequest, 'id' | 'uid'>,
  text: string,
): Promise<void> {
  const { settings, records, listed, progressMs = -Infinity } = service
  if (text !== '') {
    const own = records.proxies.get(id) ?? listed.get(id)
    if (own?.uid !== uid) throw refused('you have no such forwarded job')
    if (clock.monotonicMs() < progressMs + progressMsMin)
      throw refused('it is the turn of another job')
    service.progressMs = clock.monotonicMs()
  }
  const job = await readJob(settings, id)
  if (job?.uid !== uid) throw refused('the job has ended')
  // The service acts on the other marks.
  if (job.mark !== 'transfer' && (job.mark !== undefined || text === '')) return
  const comment = commentWith(job.comment, text && `transfer: ${text}`)
  if (comment !== job.comment) await updateJob(settings, job, `Comment=${comment}`)
}

/** [ADMIT-3] */
async function move({ service, joint }: Pass, job: QueuedJob, listed: QueuedJob): Promise<void> {
  const { settings, records, queue, cluster } = service
  if ([...records.proxies.values()].filter(isAway).length >= settings.proxiesMax) {
    throw refused(`the site has ${settings.proxiesMax} forwarded jobs`)
  }
  if (isInProxyPartition(service, job)) throw refused('the job has just been moved back')
  // The consent was checked for these.
  const [now, before] = [job, listed].map((one) =>
    [one.account, one.qos, ...one.partitions.toSorted()].join(),
  )
  const isNamed = job.partitions.includes(settings.partition)
  if (now !== before || !(isNamed || hasAutomaticOptions(job, settings)))
    throw refused('the job has been changed since it was listed')
  // The home has had its first turn, whichever partition's reason Slurm shows now.
  const ignoresLimits = mayPassLimit(job, cluster)
  if (!isWaiting({ ...job, isReady: true }, settings.partition, nowSeconds(), ignoresLimits))
    throw refused(`the job no longer waits for cores (${job.reason})`)
  const victims = queue.jobs.filter(({ state, preempted }) => state !== 'PENDING' && preempted > 0)
  if (job.partitions.join() !== settings.partition && mayHavePreempted(job, victims)) {
    throw refused('Slurm may be preempting another job for it')
  }
  const record = {
    ...recordOf(service, job),
    sharing: sharingOf(service, job),
    nodes: listed.nodes,
  }
  await joint.store(record)
  try {
    await joint.move(job, commentWith(job.comment, leavingPhase))
  } catch (error) {
    // An update that reports an error may still have moved the job.
    const after = await readJob(settings, job.id)
    if (after && isInProxyPartition(service, after)) return
    if (after?.state === 'PENDING') await moveBack(service, after, record, messageOf(error))
    throw refused(messageOf(error))
  }
}

/** The tasks that are not listed yet have the same script. */
async function stay(service: Service, job: QueuedJob, why: string): Promise<void> {
  const rest = job.tasks === '' ? undefined : await readJob(service.settings, job.arrayId)
  await keepAtHome(service, job, why)
  if (rest?.tasks.includes(',') && rest.request === job.request)
    await keepAtHome(service, rest, why)
}
