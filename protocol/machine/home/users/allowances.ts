// Says what a job may still cost by the allowance that pays for it [ALLOW-2], and which jobs wait
// for money [ALLOW-5] [ALLOW-6].

import {
  clampMicrocredits,
  formatCredits,
  microcredits,
  zeroMicrocredits,
  type Microcredits,
} from '../../../base/units.ts'
import {
  monthsOfPeriod,
  nearlySpentOf,
  slicedProject,
  standingOf,
  type NearlySpent,
  type Payer,
  type Standing,
} from '../../../rules/jobs/users/allowance.ts'
import { periodOf } from '../../../rules/jobs/users/slices.ts'
import type { Obstacle } from '../../../rules/jobs/wait-reason.ts'
import {
  payerAt,
  spendingAt,
  spendingKeys,
  type JobPayer,
  type SpendingReader,
} from '../../ledger/spending.ts'
import { documentNow } from '../../model/current-job.ts'
import type { Job } from '../../model/home-records.ts'
import type { Turn } from '../../model/turn.ts'
import { slicesOf } from './allocations.ts'
import { hasWaiting } from './queues.ts'

/** Undefined: nothing limits who pays for it. Without a user: of a project as a whole. */
export function allowanceFor(
  turn: SpendingReader,
  who: JobPayer,
):
  | {
      readonly payer: Payer
      readonly standing: Standing
      readonly nearlySpent?: NearlySpent | undefined
    }
  | undefined {
  const found = payerAt(turn, who)
  if (!found) return undefined
  const { each, ...whole } = withTopups(turn, found)
  const payer = who.user === '' || each === undefined ? whole : { ...whole, each }
  const [all, own] = spendingKeys(payer, who.user).map((key) => spendingAt(turn, payer, key))
  const spent = clampMicrocredits(all!.spent + givenAway(turn, payer))
  const user = payer.isProject ? own : undefined
  const sums = { ...all!, spent }
  const nearlySpent = nearlySpentOf(payer, sums, user)
  return { payer, standing: standingOf(payer, sums, user), nearlySpent }
}

/** Sorts by month. */
export function topupKey({ name, isProject }: Payer, month: string): string {
  return `${month}/${isProject ? 'project' : 'user'}/${name}`
}

/** [ALLOW-9] */
function withTopups({ view, now }: SpendingReader, payer: Payer): Payer {
  const gets = monthsOfPeriod(payer.allowance.period, now).reduce<bigint>(
    (sum, month) => sum + (view.get('topups', topupKey(payer, month)) ?? 0n),
    payer.allowance.gets,
  )
  return { ...payer, allowance: { ...payer.allowance, gets: clampMicrocredits(gets) } }
}

/** [SLICE-3] What other homes got of a project's allowance in this period counts as spent. */
export function givenAway(
  { view, self, now }: SpendingReader,
  { name, isProject, allowance }: Payer,
): bigint {
  if (!isProject) return 0n
  const { fromEpochMs } = periodOf(allowance, now)
  return slicesOf(view, { authority: self.site, project: name })
    .filter(({ startsEpochMs }) => startsEpochMs >= fromEpochMs)
    .reduce((sum, { amount }) => sum + amount, 0n)
}

/** The job's own budget, or what is left of the allowance that pays for it, if that is less. */
export function withinAllowance(turn: Turn, who: JobPayer, budget: bigint): Microcredits {
  const left = allowanceFor(turn, who)?.standing.left
  return microcredits(left !== undefined && left < budget ? left : budget)
}

/**
 * [ALLOW-5] Why a round has placed nothing: the allowance, and not the job's own budget, covers
 * none of its tasks. `taskCap`: of the cheapest bid; absent: tasks were too dear to ask for bids.
 */
export function whyNoAllowance(turn: Turn, job: Job, taskCap?: bigint): string | undefined {
  const document = documentNow(turn.view, job.id)
  const found = document && allowanceFor(turn, document)
  const left = found?.standing.left
  if (!found || left === undefined || left >= document.budget - job.spent - job.reserved) {
    return undefined
  }
  if (taskCap !== undefined && left >= taskCap) return undefined
  // All of it is there and covers no task, so no later period will.
  const most = mostOf(found.payer)
  if (most === undefined || left >= most) return undefined
  const last = monthsOfPeriod(found.payer.allowance.period, turn.now).at(-1)!
  const cost =
    taskCap === undefined
      ? ', and a task may cost more'
      : `, a task may cost ${formatCredits(taskCap)}`
  return `${found.payer.name} has ${formatCredits(left)} left until the end of ${last}${cost}`
}

/** Why the allowance cannot pay for a task even after all running tasks have ended. */
export function allowanceObstacle(
  turn: Turn,
  who: JobPayer,
  taskCap: bigint,
): Obstacle | undefined {
  const { payer, standing } = allowanceFor(turn, who) ?? {}
  const most = payer && mostOf(payer)
  if (!payer || most === undefined || standing?.left === undefined) return undefined
  if (taskCap <= most && taskCap <= standing.left + standing.held) return undefined
  const {
    name,
    isProject,
    each,
    allowance: { period },
  } = payer
  const has =
    taskCap > most
      ? `${isProject && most === each ? 'has for one person' : 'gets'} ${formatCredits(most)} ` +
        `a ${period}`
      : `has ${formatCredits(standing.left)} left until the end of ` +
        monthsOfPeriod(period, turn.now).at(-1)!
  return {
    reason: 'allowance',
    detail: `needs up to ${formatCredits(taskCap)} for one task; ${name} ${has}`,
    advice: `request less walltime or fewer cores${isProject ? '' : ', or name a project'}`,
  }
}

/** The most that one task may cost in a period in which nothing is spent yet. */
export function wholeAllowance(turn: Turn, who: JobPayer): Microcredits | undefined {
  const payer = allowanceFor(turn, who)?.payer
  return payer && mostOf(payer)
}

function mostOf(payer: Payer): Microcredits | undefined {
  return standingOf(payer, { spent: zeroMicrocredits, held: zeroMicrocredits }).left
}

/** [ALLOW-6] A job that waits and goes before this one, because this one's allowance is spent. */
export function goesBeforeSlow(
  turn: Turn,
  job: Job,
  mayGo: (other: Job) => boolean,
): Job | undefined {
  if (!turn.self.people || !isSlow(turn, job)) return undefined
  for (const other of turn.view.those('jobs', hasWaiting)) {
    if (other.id === job.id || other.idleRounds > 0 || isSlow(turn, other)) continue
    if (mayGo(other)) return other
  }
  return undefined
}

function isSlow(turn: Turn, job: Job): boolean {
  const document = documentNow(turn.view, job.id)
  const sliced = document && slicedProject(turn.self.people, document)
  if (sliced !== undefined) return turn.view.get('projects', sliced)?.isSlow === true
  return document !== undefined && allowanceFor(turn, document)?.standing.isSlow === true
}
