// Runs the hand-over of each of the user's native jobs. The actions of one job follow each other, and
// those of different jobs run side by side.
//
// Invariant: the claim is read before each step, and stored before the step's action.

import type { Action, HandOver, Outcome, Step } from '../../../protocol/agent/hand-over-types.ts'
import { handOver, stateOf } from '../../../protocol/agent/hand-over.ts'
import type { NativeJobs } from '../../../protocol/api/native/native-jobs.ts'
import { formatRanges } from '../../../protocol/base/ranges.ts'
import type { Context } from '../../base/command.ts'
import { hasCode, isUnreachable, messageOf } from '../../base/failure.ts'
import { asDetail } from '../../jobs/native/owner-scheduler.ts'
import { failureKindOf, reportStay, stayCauseOf } from '../../jobs/stay-causes.ts'
import type { Duty, Round } from '../duty.ts'
import {
  indexOf,
  nameOf,
  observe,
  perform,
  type Acting,
  type Custody,
  type Shared,
} from './actions.ts'
import { openPreparer } from './prepare.ts'

interface Tracked {
  record: HandOver
  /** The job's ID in the scheduler, which the daemon lists only until the job ends. */
  id?: number | undefined
  /** Set while its actions run. */
  acting?: Acting | undefined
  /** When its last action ended. A listing from before may not show the effect. */
  actedEpochMs?: number
}

interface Listing {
  /** The jobs that have records. They are read first, or a new job would look finished. */
  readonly known: readonly string[]
  readonly listed: NativeJobs
  /** When the daemon was asked. */
  readonly epochMs: number
}

/** The failure of any other action says nothing about the job. */
const judgingActions: readonly Action['kind'][] = ['prepare', 'compare', 'claim', 'throttle']
/** Many jobs can end at once, and each then runs commands of the scheduler. */
const closingMax = 4
const brokenPauseMs = 5_000
/** A registration that has failed is repeated at this interval. */
export const idleMs = 30_000

/** @param chores further work on each listing. Each returns when it is due again. */
export function handOverDuty(
  context: Context,
  name: string,
  custody: Custody,
  chores: readonly ((round: Round, listed: NativeJobs) => number)[] = [],
): Duty {
  const { records } = custody
  const jobs = (): string[] => [...new Set([...records.jobs.keys(), ...records.held.keys()])]
  const advance = openHandOvers(context, custody)
  return {
    name,
    isNeeded: () => jobs().length > 0,
    jobs,
    async round(round) {
      const known = jobs()
      if (known.length === 0) return Infinity
      const epochMs = context.terminal.nowEpochMs()
      const listed = await custody.list()
      const times = [
        advance(round, { known, listed, epochMs }),
        ...chores.map((one) => one(round, listed)),
      ]
      return Math.min(idleMs, Math.max(0, Math.min(...times) - context.terminal.nowEpochMs()))
    },
  }
}

/** Returns a function that advances all jobs, and returns when it is due again. */
function openHandOvers(context: Context, custody: Custody) {
  const { records } = custody
  const shared: Shared = { ...custody, context, prepare: openPreparer() }
  const all = new Map<string, Tracked>()
  return (round: Round, { known, listed, epochMs }: Listing): number => {
    const { open, work } = indexOf(listed)
    const ended = known.filter((job) => !open.has(job))
    const held = new Set(records.held.keys())
    const jobs = new Set([...work.keys(), ...held, ...ended])
    for (const [job, { acting }] of all) {
      if (acting) jobs.add(job)
      else if (!jobs.has(job)) all.delete(job)
    }
    let closing = ended.filter((job) => all.get(job)?.acting).length
    let dueEpochMs = Infinity
    for (const job of jobs) {
      const tracked = all.getOrInsert(job, { record: {} })
      tracked.id ??= (work.get(job) ?? (held.has(job) ? records.held.get(job) : undefined))?.id
      if (!open.has(job) && !tracked.acting && closing >= closingMax) continue
      // This applies once, because the clock may have been set back.
      const { actedEpochMs = 0 } = tracked
      tracked.actedEpochMs = 0
      if (actedEpochMs > epochMs) {
        dueEpochMs = 0
        continue
      }
      const { record, action, ...step } = handOver(
        { ...tracked.record, claim: held.has(job) ? records.held.get(job) : undefined },
        observe(shared, job, listed),
        context.terminal.nowEpochMs(),
      )
      dueEpochMs = Math.min(dueEpochMs, step.dueEpochMs ?? Infinity)
      if (tracked.acting) {
        if (action?.kind === 'abort') void perform(tracked.acting, action)
      } else if (!action) tracked.record = record
      else {
        if (!open.has(job)) closing++
        tracked.acting = { ...shared, job, listed, stop: new AbortController() }
        void follow(tracked, round)
      }
    }
    return dueEpochMs
  }
}

async function follow(tracked: Tracked, round: Round): Promise<void> {
  const acting = tracked.acting!
  const { job, stop } = acting
  const abort = (): void => stop.abort()
  round.signal.addEventListener('abort', abort)
  const subject = `job ${tracked.id ?? job}`
  let hasFailed = false
  try {
    for (let step = advance(tracked, undefined, round); step.action;) {
      const { action } = step
      const outcome = await perform(acting, action).catch(async (error: unknown) => {
        const failed = outcomeOf(action, step.record, error)
        if (failed.kind === 'failed') {
          if (stop.signal.aborted && action.kind === 'prepare') return { kind: 'failed' } as const
          hasFailed = true
          round.failed(subject, error)
        }
        if (failed.kind === 'stays') await reportStay(acting.context, job, stayCauseOf(error))
        return failed
      })
      if (outcome.kind === 'stale')
        await reportStay(acting.context, job, { code: 'changing_files' })
      step = advance(tracked, outcome, round)
    }
    if (!hasFailed) round.succeeded(subject)
  } catch (error) {
    // The state directory cannot be used. The stored claim is enough to continue later.
    tracked.record = {}
    round.failed(subject, error)
    acting.unlock?.()
    await acting.context.terminal.sleep(brokenPauseMs)
  } finally {
    tracked.acting = undefined
    tracked.actedEpochMs = acting.context.terminal.nowEpochMs()
    round.signal.removeEventListener('abort', abort)
    round.wake()
  }
}

function advance(tracked: Tracked, outcome: Outcome | undefined, round: Round): Step {
  const acting = tracked.acting!
  const { context, records, job, listed } = acting
  const stored = records.held.get(job)
  const seen = Object.assign(observe(acting, job, listed), { outcome })
  const step = handOver({ ...tracked.record, claim: stored }, seen, context.terminal.nowEpochMs())
  const { record, action } = step
  if (!record.claim) {
    if (stored) records.held.remove(job)
  } else if (record.claim !== stored) records.held.put(job, { ...nameOf(acting), ...record.claim })
  tracked.record = record
  const text = action && logText(action)
  if (text) round.note(`job ${tracked.id ?? job} (${stateOf(record, seen)}): ${text}`)
  return step
}

function outcomeOf({ kind }: Action, { claim, compared }: HandOver, error: unknown): Outcome {
  if (hasCode(error, 'software_pending')) return { kind: 'pending' }
  // A limit that has been lowered must be restored, so the owner must see that this fails.
  if (kind === 'throttle' && (claim?.tasks.length || compared === undefined))
    return { kind: 'failed' }
  const [failure, reason] = [failureKindOf(error), asDetail(messageOf(error))]
  if (failure === 'lasting' && judgingActions.includes(kind)) return { kind: 'stays', reason }
  // Only the daemon could show the reason.
  return isUnreachable(error)
    ? { kind: 'failed' }
    : { kind: 'failed', reason, isOutage: failure === 'outage' }
}

/** Returns '' for an action that changes nothing. */
function logText(action: Action): string {
  switch (action.kind) {
    case 'prepare':
      return 'preparing siblings'
    case 'claim':
    case 'release':
    case 'finish':
      return `${action.kind} of tasks ${formatRanges(action.tasks)}`
    case 'report': {
      const { stays, waits, withdraw } = action.update
      if (stays !== undefined) return `stays at home: ${stays}`
      if (waits !== undefined) return `waits at home: ${waits}`
      return withdraw === 'stale' ? 'its files have changed' : ''
    }
    default:
      return ''
  }
}
