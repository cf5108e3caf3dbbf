// Adapts bidding to submissions that the local scheduler refuses. Kinds of refusal:
//
// - never: the tranche is too large for the site; other work is not affected
// - later: a temporary limit, such as jobs per queue; the site bids for fewer tasks
// - site: the site is misconfigured; after three in a row it accepts no work for a while

import { clip } from '../../base/clip.ts'
import { limits } from '../../base/limits.ts'
import type { View } from '../../base/tables.ts'
import { refusalMeaning } from '../../rules/jobs/run.ts'
import type { SubmitRefusals } from '../model/host-records.ts'
import type { CoreTables } from '../model/tables.ts'
import { count, type Turn } from '../model/turn.ts'
import { usesCapacity } from './records.ts'

const timesMax = 3
const pauseMsMin = 5 * 60_000
const pauseMsMax = 60 * 60_000
const throttleMs = 10 * 60_000
/** Duration of the task limit if the scheduler accepts no task at all. */
const noneMs = 60_000

const none: SubmitRefusals = {
  times: 0,
  sinceEpochMs: 0,
  words: '',
  restUntilEpochMs: 0,
  tasksMax: limits.tasksPerJob,
  fewUntilEpochMs: 0,
}

/** @param tasks the size of the refused tranche, whose tasks no longer count as submitted */
export function noteRefused(turn: Turn, message: string, tasks: number): void {
  const { view, now } = turn
  const known = view.get('submitRefusals', 'own') ?? none
  const meaning = refusalMeaning(message) ?? 'site'
  count(turn, `submissions_refused_${meaning}`)
  if (meaning === 'site') {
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
    const attempted = Math.min(tasks, Math.max(1, tasksLeft(turn)))
    const tasksMax = others + Math.floor(attempted / 2)
    const fewUntilEpochMs = now + (tasksMax === 0 ? noneMs : throttleMs)
    view.put('submitRefusals', 'own', { ...known, tasksMax, fewUntilEpochMs })
  }
}

/** Resets the refusal count after the scheduler accepts a tranche. The task limit remains. */
export function noteAccepted({ view }: Turn): void {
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
