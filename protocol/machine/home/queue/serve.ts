// Gives a class of pending jobs its turn in a pass, and writes the outcome that decision.ts selects.

import { unreachable } from '../../../base/assert.ts'
import { rangesSize } from '../../../base/ranges.ts'
import type { JobClass } from '../../model/queue-records.ts'
import { auctionKey } from '../../model/tables.ts'
import { change, type Turn } from '../../model/turn.ts'
import { openAuction } from '../auction.ts'
import { expire } from '../placing.ts'
import { openContracts } from '../records.ts'
import { limitKeyOf } from '../users/queues.ts'
import { termOfJob } from '../users/terms.ts'
import { classify, classOf } from './classes.ts'
import { backoffEndOf, decideBarrier, decideRound, type Decision, type Visit } from './decision.ts'
import { explainClass, type Why } from './explain.ts'
import { dispatcherOf, doubtRefusals, markDue } from './parking.ts'
import { claimRound, dueAt, type Contender, type Pass } from './pass.ts'
import type { Rank } from './priority.ts'
import type { Prospects } from './prospects.ts'
import { refill } from './refill.ts'
import { countRetries, retryAfterParking } from './retries.ts'

const occasions = { parked: 'parked', due: 'new', deferred: 'retry' } as const

/** Gives a job its turn. Returns true if the next job of its class may follow in this pass. */
export function serve(pass: Pass, jobClass: JobClass, rank: Rank, isRetry: boolean): boolean {
  const { turn } = pass
  const occasion = isRetry ? 'retry' : occasions[jobClass.state]
  const visit: Visit = { jobClass, rank, occasion, limitedBy: limitKeyOf(turn, jobClass) }
  dueAt(pass, termOfJob(turn, rank.job.id)?.term.untilEpochMs ?? Infinity)
  const barrier = decideBarrier(pass, visit)
  if (barrier) return apply(pass, visit, barrier)
  if (jobClass.isExclusive) refill(pass, jobClass, rank)
  const decision = decideRound(pass, visit)
  if (decision.kind !== 'skip') dueAt(pass, backoffEndOf(visit))
  return apply(pass, visit, decision)
}

function apply(pass: Pass, visit: Visit, decision: Decision): boolean {
  const { turn } = pass
  const { jobClass, rank } = visit
  switch (decision.kind) {
    case 'call':
      return call(pass, visit, decision.contender, decision.prospects)
    case 'lapse':
    case 'expire':
      expire(turn, { ...turn.view.get('jobs', rank.job.id)!, note: decision.note }, decision.note)
      classify(turn, rank.job.id)
      if (decision.kind === 'expire') markDue(turn, jobClass)
      return true
    case 'bar':
      bar(pass, visit, decision.why)
      return false
    case 'skip':
      return false
    case 'backOff':
      postpone(turn, visit)
      return false
    case 'defer':
      contend(pass, visit, decision.contender)
      doubtRefusals(turn, decision.fullSites)
      change(turn, 'jobClasses', jobClass.key, { state: 'deferred' })
      dueAt(pass, turn.now + 1)
      return false
    case 'contend':
      contend(pass, visit, decision.contender)
      return false
    case 'park':
    case 'stay':
      if (decision.contender) pass.contenders.push(decision.contender)
      if (decision.kind === 'park') park(turn, jobClass, decision.why)
      return false
    default:
      return unreachable(decision)
  }
}

/** Keeps an evaluation that could not take place for the next turn. */
function postpone(turn: Turn, { jobClass, occasion }: Visit): void {
  if (occasion !== 'parked') markDue(turn, jobClass)
}

function bar(pass: Pass, visit: Visit, why: Why): void {
  const { turn } = pass
  const { jobClass } = visit
  change(turn, 'jobClasses', jobClass.key, { excusedEpochMs: turn.now, barredEpochMs: turn.now })
  if (why.wait.reason === 'allowance') markDue(turn, jobClass)
  else postpone(turn, visit)
  dueAt(pass, why.wait.untilEpochMs ?? Infinity)
  explainClass(turn, jobClass.key, why)
}

function contend(pass: Pass, visit: Visit, contender: Contender): void {
  const { jobClass, limitedBy } = visit
  pass.contenders.push(contender)
  postpone(pass.turn, visit)
  if (limitedBy !== undefined && contender.isActive)
    pass.limitsInUse.set(limitedBy, contender.job.id)
  dueAt(pass, jobClass.notBeforeEpochMs)
}

function park(turn: Turn, jobClass: JobClass, why: Why): void {
  // [JOB-7] An award that its host may still decline is no turn to wait for.
  const hasAward = openContracts(turn, turn.view.get('jobs', jobClass.first)!).length > 0
  change(turn, 'jobClasses', jobClass.key, {
    state: 'parked',
    awaits: hasAward ? 'change' : 'turn',
    excluded: {},
    ...retryAfterParking(turn, jobClass, why),
  })
  explainClass(turn, jobClass.key, why)
}

/** Returns whether the round may place a task. */
function call(pass: Pass, visit: Visit, contender: Contender, prospects: Prospects): boolean {
  const { turn } = pass
  const { jobClass, occasion, limitedBy } = visit
  change(turn, 'jobClasses', jobClass.key, {
    state: 'parked',
    ...(jobClass.awaits === 'turn' && { awaits: 'change', excusedEpochMs: turn.now }),
    ...(occasion !== 'parked' && { excluded: {} }),
  })
  const calls = openRound(pass, contender, prospects, limitedBy)
  if (occasion === 'retry') {
    change(turn, 'openRounds', contender.job.id, { isRetry: true })
    countRetries(turn, calls)
  }
  return prospects.kind === 'call' && calls > 0
}

/** Opens a round, and returns the number of sites that it calls. */
function openRound(
  pass: Pass,
  { jobClass, job }: Contender,
  { preferred, skipped, limits }: Prospects,
  limitedBy: string | undefined,
): number {
  const { turn } = pass
  const { view } = turn
  const { cores, memoryMib, walltimeSeconds, gpus } = jobClass
  view.put('openRounds', job.id, {
    job: job.id,
    cores,
    memoryMib,
    walltimeSeconds,
    gpus,
    limitedBy,
    preferred,
    skipped,
    limits,
    tasks: rangesSize(job.waiting),
    version: dispatcherOf(turn).version,
  })
  const called = openAuction(turn, job.id)
  const auction = view.get('auctions', auctionKey(job.id, view.get('jobs', job.id)!.round))
  if (auction?.closedEpochMs === 0) claimRound(pass, job.id)
  else view.remove('openRounds', job.id)
  if (called === 0) dueAt(pass, preferred.length > 0 ? classOf(turn, job.id)!.notBeforeEpochMs : 0)
  return called
}
