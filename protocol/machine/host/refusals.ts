// Adapts bidding to submissions that the local scheduler refuses. Kinds of refusal:
//
// - never: the site does not accept this request; other work is not affected
// - later: a temporary limit, such as jobs per queue; the site bids for fewer tasks
// - site: the site may be misconfigured; after three in a row for requests that the scheduler has
//   accepted before, it accepts no work for a while

import { clip } from '../../base/clip.ts'
import { limits } from '../../base/limits.ts'
import { rangesSize } from '../../base/ranges.ts'
import type { View } from '../../base/tables.ts'
import { refusalMeaning, type TaskRefusal } from '../../rules/market/task-refusal.ts'
import type { HostTranche, SubmitRefusals } from '../model/host-records.ts'
import type { CoreTables } from '../model/tables.ts'
import { count, type Turn } from '../model/turn.ts'
import { usesCapacity } from './records.ts'
import { rentedTime } from './rentals/bookings.ts'
import { requestOf } from './requests/shapes.ts'
import {
  canTest,
  changeTesting,
  clearFault,
  forgetTests,
  noteFault,
  noteSubmitted,
  testAgain,
  testingOf,
} from './requests/tests.ts'

const timesMax = 3
const pauseMsMin = 5 * 60_000
const pauseMsMax = 60 * 60_000
const throttleMs = 10 * 60_000
/** Duration of the task limit if the scheduler accepts no task at all. */
const noneMs = 60_000
const acceptedMax = 64

const none: SubmitRefusals = {
  times: 0,
  sinceEpochMs: 0,
  words: '',
  restUntilEpochMs: 0,
  tasksMax: limits.tasksPerJob,
  fewUntilEpochMs: 0,
}

/** @param tranche its tasks no longer count as submitted */
export function noteRefused(turn: Turn, why: TaskRefusal, tranche: HostTranche): void {
  const message = why.detail
  const { view, now } = turn
  const known = view.get('submitRefusals', 'own') ?? none
  const meaning = refusalMeaning(why)
  count(turn, `submissions_refused_${meaning}`)
  const request = requestOf(turn, tranche)
  if (request && meaning !== 'later') testAgain(turn, tranche.home, request.shape)
  if (meaning === 'site') {
    const { accepted } = testingOf(turn)
    if (!request || !accepted.includes(request.digest)) {
      // The job may be at fault. Where there is a test, it tells the two cases apart.
      if (accepted.length === 0 && !canTest(turn)) noteFault(turn, clip(message, 300))
      return
    }
    const times = known.times + 1
    const pauseMs = Math.min(pauseMsMax, pauseMsMin * 2 ** Math.min(10, times - timesMax))
    const restUntilEpochMs = times < timesMax ? 0 : now + pauseMs
    const sinceEpochMs = known.times === 0 ? now : known.sinceEpochMs
    view.put('submitRefusals', 'own', {
      ...known,
      times,
      sinceEpochMs,
      words: clip(message, 300),
      restUntilEpochMs,
    })
  } else if (meaning === 'later') {
    const others = tasksHere(turn)
    const attempted = Math.min(rangesSize(tranche.tasks), Math.max(1, tasksLeft(turn)))
    const tasksMax = others + Math.floor(attempted / 2)
    const fewUntilEpochMs = now + (tasksMax === 0 ? noneMs : throttleMs)
    view.put('submitRefusals', 'own', { ...known, tasksMax, fewUntilEpochMs })
  }
}

export function noteAccepted(turn: Turn, tranche: HostTranche): void {
  resetCount(turn)
  clearFault(turn)
  const request = requestOf(turn, tranche)
  if (!request) return
  const { accepted } = testingOf(turn)
  if (!accepted.includes(request.digest)) {
    changeTesting(turn, { accepted: [...accepted.slice(1 - acceptedMax), request.digest] })
  }
  if (canTest(turn) && !rentedTime(turn, tranche)) {
    noteSubmitted(turn, request.shape)
  }
}

/** After a reload, the site tries every request again. */
export function forgetRefusals(turn: Turn): void {
  resetCount(turn)
  forgetTests(turn)
}

/** The task limit remains. */
function resetCount({ view }: Turn): void {
  const known = view.get('submitRefusals', 'own')
  if (!known || known.times === 0) return
  const { tasksMax, fewUntilEpochMs } = known
  view.put('submitRefusals', 'own', { ...none, tasksMax, fewUntilEpochMs })
}

/** [RUN-10] Returns why the site accepts no work although no operator has drained it. */
export function whyAutoDrained({
  view,
  now,
}: {
  readonly view: Pick<View<CoreTables>, 'get'>
  readonly now: number
}): { readonly sinceEpochMs: number; readonly reason: string } | undefined {
  const known = view.get('submitRefusals', 'own')
  if (!known || known.restUntilEpochMs <= now) return undefined
  const { times, sinceEpochMs, words: message } = known
  return {
    sinceEpochMs,
    reason: `its scheduler rejected ${times} consecutive submissions: ${message}`,
  }
}

/** [RUN-10] Returns how many more tasks the scheduler accepts now, judging by its refusals. */
export function tasksLeft(turn: Turn): number {
  const known = turn.view.get('submitRefusals', 'own')
  if (!known || known.fewUntilEpochMs <= turn.now) return limits.tasksPerJob
  return Math.max(0, known.tasksMax - tasksHere(turn))
}

function tasksHere({ view }: Turn): number {
  let tasks = 0
  for (const contract of view.where('hostContracts', usesCapacity)) tasks += contract.outstanding
  return tasks
}

/**
 * Returns whether the site is drained by configuration, by an operator or by scheduler refusals.
 */
export function isDraining(turn: Turn): boolean {
  return (
    turn.self.draining ||
    turn.view.get('drained', 'own') !== undefined ||
    whyAutoDrained(turn) !== undefined
  )
}
