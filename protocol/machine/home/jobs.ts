// Accepts submitted jobs at their home, and cancels them.

import { emptyRanges, rangesSize } from '../../base/ranges.ts'
import { zeroMicrocredits } from '../../base/units.ts'
import { ownInputBytes } from '../../rules/jobs/platform/home-software.ts'
import type { CommandDelivery } from '../model/control-records.ts'
import type { EventOf } from '../model/events.ts'
import type { Job } from '../model/home-records.ts'
import { answer, type Turn } from '../model/turn.ts'
import { assignNumbers } from './archive/job-numbers.ts'
import { openAuction } from './auction.ts'
import { checkCheckpoint, checkSubmitConstraints, storeConstraints } from './constraints.ts'
import { enforceDeadlines, tooLate } from './deadlines.ts'
import { inheritedPlaces } from './failures/avoidance.ts'
import { whyNotInterruptible } from './interruptible/preemption.ts'
import { setJobPieces } from './locality/site-pieces.ts'
import { queueCommand } from './native/commands.ts'
import { beginNative } from './native/native-tasks.ts'
import { obstacleOf, overAllowance, whyRetired } from './obstacle.ts'
import { nextSequence } from './queue/priority.ts'
import { changeJob, dropWaiting } from './records.ts'
import { whyInvalidRental } from './rentals/admission.ts'
import { stopTranches } from './tranches.ts'
import { grantNamed } from './users/allocations.ts'
import { familyRefusal } from './users/children.ts'
import { whyTooManyJobs } from './users/open-jobs.ts'
import { countJob, hasWaiting, queueRefusal, whyNoQueueCapacity } from './users/queues.ts'
import { whyOutsideTerm } from './users/terms.ts'
import { countTokenJob } from './users/token-budgets.ts'
import { tokenRefusal } from './users/tokens.ts'
import { speaksFor } from './users/users.ts'
import { beginWaiting, checkWait, submittedAt } from './waiting.ts'

const rerunsMax = 8

/**
 * [JOB-6] Resubmitting the same signed note refers to the same job and returns the same response.
 */
export function onJobSubmitted(turn: Turn, event: EventOf<'jobSubmitted'>): void {
  const { view, now } = turn
  const { job: signed, request } = event
  const known = view.get('jobs', signed.id)
  if (known) {
    if (known.sid !== signed.sid) {
      const detail = `job id ${signed.id} is already in use; submit again`
      return answer(turn, request, { kind: 'refused', code: 'id_taken', detail })
    }
    return answerSubmitted(turn, request, known, true)
  }
  const { document, note } = signed
  const tooMany = whyTooManyJobs(turn, document.user, note.length)
  if (tooMany !== undefined) {
    return answer(turn, request, { kind: 'refused', code: 'too_many_jobs', detail: tooMany })
  }
  const ofToken = tokenRefusal(turn, document) ?? familyRefusal(turn, document, event.alter?.change)
  if (ofToken) return answer(turn, request, { kind: 'refused', ...ofToken })
  const { allocation } = document
  if (allocation !== undefined && !grantNamed(turn, allocation)) {
    const detail =
      `no active site allocation ${allocation}; see 'gridnode sites federation', ` +
      "or use --project for a project's allocation"
    return answer(turn, request, { kind: 'refused', code: 'no_allocation', detail })
  }
  const mismatch = whyNotOfScheduler(event)
  if (mismatch !== undefined) {
    return answer(turn, request, { kind: 'refused', code: 'malformed', detail: mismatch })
  }
  const wait = checkWait(turn, document)
  if (wait !== undefined) {
    return answer(turn, request, { kind: 'refused', code: 'bad_dependency', detail: wait })
  }
  const constraintError =
    event.alter?.change &&
    (checkSubmitConstraints(turn, event.alter.change) ??
      whyNotInterruptible({ ...document, ...event.alter.change }) ??
      whyInvalidRental(turn, { ...document, ...event.alter.change }, 'booking'))
  if (constraintError !== undefined) {
    return answer(turn, request, { kind: 'refused', code: 'bad_wish', detail: constraintError })
  }
  const unfit = checkCheckpoint({ ...document, ...event.alter?.change })
  if (unfit) return answer(turn, request, { kind: 'refused', code: 'bad_wish', detail: unfit })
  const late = event.alter && tooLate(turn, { ...document, ...event.alter.change })
  if (late !== undefined) {
    return answer(turn, request, { kind: 'refused', code: 'too_late', detail: late })
  }
  const retired = whyRetired(turn, { ...document, ...event.alter?.change })
  if (retired !== undefined) {
    return answer(turn, request, { kind: 'refused', code: 'bad_wish', detail: retired })
  }
  // [NATIVE-1] A job that the scheduler already has must at least be accounted for.
  const isAccepted = event.native && !event.proxy
  const full = !isAccepted && queueRefusal(turn, document, rangesSize(signed.tasks))
  if (full) {
    return answer(turn, request, { kind: 'refused', code: full.reason, detail: full.detail })
  }
  const startEpochMs = event.alter?.change?.rental?.start_ms
  const noCapacity =
    startEpochMs &&
    whyNoQueueCapacity(turn, document, { tasks: rangesSize(signed.tasks), startEpochMs })
  if (noCapacity) {
    return answer(turn, request, { kind: 'refused', code: 'queue_full', detail: noCapacity })
  }
  const constrained = { ...document, ...event.alter?.change }
  const excess = whyOutsideTerm(turn, constrained) ?? overAllowance(turn, constrained)
  if (excess !== undefined && !isAccepted) {
    return answer(turn, request, { kind: 'refused', code: 'over_allowance', detail: excess })
  }
  // Nothing below can fail.
  const submittedEpochMs = submittedAt(turn, document)
  const sequence = nextSequence(turn, submittedEpochMs)
  view.put('jobNotes', signed.id, { note, document })
  storeConstraints(turn, event)
  setJobPieces(turn, signed.id, event.pieces)
  view.put('jobs', signed.id, {
    id: signed.id,
    sid: signed.sid,
    ...assignNumbers(turn, {
      arrayTasks: document.array === 1 ? rangesSize(signed.tasks) : 0,
      given: event,
    }),
    ...(event.proxy && { proxy: event.proxy }),
    ...(event.isAwaited && { delivered: 'awaited' }),
    name: document.name,
    user: document.user,
    submittedEpochMs,
    ...(sequence > 0 && { sequence }),
    ...(document.inputs_bytes > 0 && {
      inputBytes: ownInputBytes(document, document.inputs_bytes),
    }),
    total: rangesSize(signed.tasks),
    waiting: signed.tasks,
    parked: emptyRanges,
    done: 0,
    failed: 0,
    cancelled: 0,
    spent: zeroMicrocredits,
    reserved: zeroMicrocredits,
    round: 0,
    idleRounds: 0,
    lastProgressEpochMs: now,
    contracts: [],
    state: { kind: 'open' },
    note: 'waiting for the first auction',
    wait: { reason: 'auction' },
    ...(startEpochMs && { rental: { startEpochMs, confirmed: false } }),
  })
  linkRerun(turn, signed)
  countJob(turn, undefined, view.get('jobs', signed.id))
  countTokenJob(turn, undefined, view.get('jobs', signed.id)!)
  if (event.native) beginNative(turn, signed.id, event.native)
  answerSubmitted(turn, request, view.get('jobs', signed.id)!, false)
  beginWaiting(turn, signed.id)
  enforceDeadlines(turn, signed.id)
  // [RENT-6] A rental does not wait in the queue.
  if (startEpochMs) openAuction(turn, signed.id)
}

function whyNotOfScheduler({ job, native, proxy }: EventOf<'jobSubmitted'>): string | undefined {
  const { inputs, after, hold, begin_ms, array, place } = job.document
  if (native && (inputs || (after ?? hold ?? begin_ms))) {
    return 'a job in the scheduler has no inputs or start conditions of its own'
  }
  return proxy && (array === 1 || place !== 'remote')
    ? 'a forwarded job is a single task for other sites'
    : undefined
}

/** [JOB-18] */
function linkRerun(turn: Turn, { id, document }: EventOf<'jobSubmitted'>['job']): void {
  const { view } = turn
  const earlier = document.rerun_of && view.get('jobs', document.rerun_of)
  if (!earlier || !speaksFor(view, document.key, view.get('jobNotes', earlier.id)!.document.key))
    return
  // The links affect none of the counts that `changeJob` maintains.
  view.put('jobs', id, {
    ...view.get('jobs', id)!,
    rerunOf: earlier.id,
    ...inheritedPlaces(turn, earlier),
  })
  view.put('jobs', earlier.id, {
    ...earlier,
    reruns: [...(earlier.reruns ?? []), id].slice(-rerunsMax),
  })
}

function answerSubmitted(turn: Turn, request: string, job: Job, already: boolean): void {
  const obstacle = hasWaiting(job) ? obstacleOf(turn, job) : undefined
  answer(turn, request, { kind: 'submitted', job: job.id, already, ...(obstacle && { obstacle }) })
}

export function onCancelRequested(turn: Turn, event: EventOf<'cancelRequested'>): void {
  const job = turn.view.get('jobs', event.job)
  if (!job) {
    const detail = `job ${event.job} not found at this site`
    return answer(turn, event.request, { kind: 'refused', code: 'not_found', detail })
  }
  if (job.state.kind === 'open') cancelJob(turn, job)
  answer(turn, event.request, { kind: 'done', detail: 'cancelled' })
}

/** Returns the command for the tasks in the home's scheduler, if there are any. */
export function cancelJob(turn: Turn, job: Job): readonly CommandDelivery[] {
  const note = 'cancelling: waiting for the hosts to stop its tasks'
  changeJob(turn, job.id, { state: { kind: 'cancelling' }, note })
  dropWaiting(turn, turn.view.get('jobs', job.id)!, 'cancelled before placement')
  stopTranches(turn, job)
  turn.toPlace.add(job.id)
  return queueCommand(turn, job.id, job.native?.here ?? [], { verb: 'cancel' })
}
