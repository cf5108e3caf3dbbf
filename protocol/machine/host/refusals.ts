// Learns from submissions that the local scheduler refuses. What a refusal means:
//
//   never   the tranche is too large for the site; other work is not affected
//   later   a limit of the moment, such as jobs in the queue: the site bids for fewer tasks
//   site    the site is set up wrongly: after three in a row it takes no work for a while

import { clip } from '../../base/clip.ts'
import { limits } from '../../base/limits.ts'
import type { View } from '../../base/tables.ts'
import { refusalMeaning } from '../../rules/jobs/run.ts'
import type { SubmitRefusals } from '../model/host-records.ts'
import type { CoreTables } from '../model/tables.ts'
import { count, type Turn } from '../model/turn.ts'

const timesMax = 3
const restMsMin = 5 * 60_000
const restMsMax = 60 * 60_000
const fewMs = 10 * 60_000
/** When the scheduler takes no task at all. */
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
export function noteRefused(turn: Turn, words: string, tasks: number): void {
  const { view, now } = turn
  const known = view.get('submitRefusals', 'own') ?? none
  const meaning = refusalMeaning(words) ?? 'site'
  count(turn, `submissions_refused_${meaning}`)
  if (meaning === 'site') {
    const times = known.times + 1
    const rest = Math.min(restMsMax, restMsMin * 2 ** Math.min(10, times - timesMax))
    const restUntilEpochMs = times < timesMax ? 0 : now + rest
    const sinceEpochMs = known.times === 0 ? now : known.sinceEpochMs
    view.put('submitRefusals', 'own', {
      ...known,
      times,
      sinceEpochMs,
      words: clip(words, 300),
      restUntilEpochMs,
    })
  } else if (meaning === 'later') {
    const others = tasksHere(turn)
    const asked = Math.min(tasks, Math.max(1, tasksLeft(turn)))
    const tasksMax = others + Math.floor(asked / 2)
    const fewUntilEpochMs = now + (tasksMax === 0 ? noneMs : fewMs)
    view.put('submitRefusals', 'own', { ...known, tasksMax, fewUntilEpochMs })
  }
}

/** The scheduler took a tranche, so the site is set up well. The limit on tasks stays. */
export function noteTaken({ view }: Turn): void {
  const known = view.get('submitRefusals', 'own')
  if (!known || known.times === 0) return
  const { tasksMax, fewUntilEpochMs } = known
  view.put('submitRefusals', 'own', { ...none, tasksMax, fewUntilEpochMs })
}

/** [RUN-10] Why the site takes no work, although no operator has drained it. */
export function whyNoWorkTaken({
  view,
  now,
}: {
  readonly view: Pick<View<CoreTables>, 'get'>
  readonly now: number
}): { readonly sinceEpochMs: number; readonly reason: string } | undefined {
  const known = view.get('submitRefusals', 'own')
  if (!known || known.restUntilEpochMs <= now) return undefined
  const { times, sinceEpochMs, words } = known
  return { sinceEpochMs, reason: `its scheduler refused ${times} submissions in a row: ${words}` }
}

/** [RUN-10] How many more tasks the scheduler takes now, as far as its refusals show. */
export function tasksLeft(turn: Turn): number {
  const known = turn.view.get('submitRefusals', 'own')
  if (!known || known.fewUntilEpochMs <= turn.now) return limits.tasksPerJob
  return Math.max(0, known.tasksMax - tasksHere(turn))
}

function tasksHere({ view }: Turn): number {
  let tasks = 0
  for (const [, contract] of view.entries('hostContracts')) tasks += contract.outstanding
  return tasks
}
