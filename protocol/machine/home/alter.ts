// Modifies a submitted job at its owner's request: validates the change and applies it to the tasks
// that are not yet placed.

import type { JobId } from '../../base/ids.ts'
import { ok, refuse, type Outcome } from '../../base/outcome.ts'
import { rangesSize, subtractRanges } from '../../base/ranges.ts'
import { formatCredits } from '../../base/units.ts'
import { checkOf } from '../../rules/jobs/data/lookups.ts'
import type { JobRequest } from '../../rules/jobs/request.ts'
import { compileRequirement } from '../../rules/jobs/requirements.ts'
import { documentNow } from '../model/current-job.ts'
import type { Job } from '../model/home-records.ts'
import { setTimer, type Turn } from '../model/turn.ts'
import { labelOf, shownJob } from './archive/job-numbers.ts'
import { checkConstraints } from './constraints.ts'
import { reservedByCopies } from './copies/races.ts'
import { dropCopies } from './copies/right-to-run.ts'
import { tooLate } from './deadlines.ts'
import { inheritAgain } from './inherited-inputs.ts'
import { wakeJob } from './queue/classes.ts'
import {
  changeJob,
  closeContract,
  documentOf,
  openContracts,
  unplaced,
  tasksOf,
} from './records.ts'
import { whyFamilyUnchanged } from './users/children.ts'
import { countQueues, queueRefusal } from './users/queues.ts'
import { setBudget, whyBudgetTooLow } from './users/token-budgets.ts'
import { checkWait, registerWithParents, wakeSingleton } from './waiting.ts'

interface Refused {
  readonly reason: 'state' | 'malformed'
  readonly detail: string
}

/** [VERB-3] [VERB-4] Contracts signed under the old terms receive no further tasks. */
export function alter(
  turn: Turn,
  job: Job,
  request: JobRequest,
): Outcome<{ readonly detail: string; readonly told: [] }, Refused> {
  const constraint = request.change ?? {}
  const names = [...new Set(Object.keys(constraint).map(displayName))]
  const error = checkChange(turn, job, request)
  if (names.length === 0)
    return refuse({ reason: 'malformed', detail: 'alter: no changes specified' })
  if (error) return refuse(error)
  // Nothing below can fail.
  const { view } = turn
  const before = documentOf(turn, job.id)
  const control = view.get('jobOrders', job.id)!
  const changed = { ...control.changed, ...constraint }
  const waitsAgain =
    constraint.after !== undefined ||
    constraint.begin_ms !== undefined ||
    constraint.after_any !== undefined ||
    constraint.inputs !== undefined
  const ready = waitsAgain ? subtractRanges(control.ready, unplaced(job)) : control.ready
  const avoid = constraint.sites === undefined ? control.avoid : []
  // With different terms, a site may be able to meet a deadline that was missed before.
  const { missed: _, ...retained } = control
  view.put('jobOrders', job.id, { ...retained, changed, ready, avoid })
  setTimer(turn, `late/${job.id}`, undefined)
  if (constraint.name !== undefined) changeJob(turn, job.id, { name: constraint.name })
  if (waitsAgain) inheritAgain(turn, job.id)
  registerWithParents(turn, job.id, documentOf(turn, job.id))
  if (constraint.name !== undefined) wakeSingleton(turn, before)
  if (constraint.queue !== undefined) countQueues(turn)
  if (constraint.may_submit) setBudget(turn, job.id, constraint.may_submit)
  const changesTerms =
    constraint.walltime_seconds !== undefined ||
    constraint.requirements !== undefined ||
    constraint.sites !== undefined ||
    constraint.inputs !== undefined ||
    constraint.at_most !== undefined ||
    constraint.sites_max !== undefined
  if (changesTerms) for (const contract of openContracts(turn, job)) closeContract(turn, contract)
  // [RACE-1] Unlike an original, a copy can be placed again without delaying the job at its home.
  const isUnfunded = documentOf(turn, job.id).budget < job.spent + job.reserved
  if (changesTerms || isUnfunded) dropCopies(turn, job.id, tasksOf(before))
  wakeJob(turn, job.id)
  const left = job.total - rangesSize(unplaced(job))
  const rest =
    changesTerms && left > 0 ? `; tasks already placed or finished are unchanged (${left})` : ''
  return ok({ detail: `altered: ${names.join(', ')}${rest}`, told: [] })
}

/** Returns the amount that cancelling the job's copies releases. */
function releasable(turn: Turn, { races = [] }: Job): bigint {
  return races
    .filter(({ stage }) => stage.kind !== 'granted')
    .reduce((sum, race) => sum + reservedByCopies(turn, race), 0n)
}

/** Returns a field's display name: `at most` for `at_most`, `walltime` for `walltime_seconds`. */
function displayName(key: string): string {
  return key.replace(/_(?:ms|seconds|bytes|any)$/, '').replaceAll('_', ' ')
}

/** Returns why the change is rejected, or undefined if it is valid. */
function checkChange(turn: Turn, job: Job, request: JobRequest): Refused | undefined {
  const constraint = request.change ?? {}
  const fixed = whyFamilyUnchanged(turn, job.id, request)
  if (fixed !== undefined) return { reason: 'malformed', detail: fixed }
  if (constraint.interruptible !== undefined) {
    return { reason: 'malformed', detail: '--interruptible can be set only at submission' }
  }
  if (constraint.as_owner) {
    return { reason: 'malformed', detail: 'as_owner can be set only at submission' }
  }
  const committed = job.spent + job.reserved - releasable(turn, job)
  if (constraint.budget !== undefined && constraint.budget < committed) {
    return {
      reason: 'state',
      detail:
        `cannot set the budget to ${formatCredits(constraint.budget)}: ` +
        `${formatCredits(committed)} is already spent or reserved`,
    }
  }
  const low = constraint.may_submit && whyBudgetTooLow(turn.view, job.id, constraint.may_submit)
  if (low) return { reason: 'state', detail: `--may-submit: ${low}` }
  if ((constraint.inputs === undefined) !== (constraint.inputs_bytes === undefined)) {
    return { reason: 'malformed', detail: 'inputs and inputs_bytes must be altered together' }
  }
  // [INHERIT-5] No host would accept the tasks.
  if (constraint.inputs !== undefined && documentOf(turn, job.id).inherits !== 1) {
    const detail = `the inputs of job ${shownJob(job)} cannot be replaced, because it does not set inherits`
    return { reason: 'state', detail }
  }
  // [MISS-5] A task that lacks a file gets the new inputs when it runs again.
  const isRepair =
    Object.keys(constraint).every((key) => key.startsWith('inputs')) &&
    checkOf(documentOf(turn, job.id))?.waits
  const forWaiting = (
    ['walltime_seconds', 'requirements', 'sites', 'after', 'begin_ms', 'inputs'] as const
  ).some((name) => constraint[name] !== undefined && !isRepair)
  if (forWaiting && rangesSize(unplaced(job)) === 0) {
    return {
      reason: 'state',
      detail:
        `all tasks of job ${shownJob(job)} are already placed and keep their awarded terms; use ` +
        (constraint.sites && job.races
          ? 'gridnode job move --to, which keeps their places at those sites'
          : 'gridnode job requeue to place them again'),
    }
  }
  if (constraint.requirements !== undefined && constraint.requirements !== '') {
    const compiled = compileRequirement(constraint.requirements)
    if (!compiled.ok) {
      const { position, detail } = compiled.refusal
      return { reason: 'malformed', detail: `requirements, at character ${position}: ${detail}` }
    }
  }
  const { queue } = constraint
  const unfit =
    queue === undefined
      ? undefined
      : queueRefusal(turn, { ...documentOf(turn, job.id), ...constraint, queue }, job.total)
  if (unfit) return { reason: 'state', detail: unfit.detail }
  const isTimed =
    constraint.deadline_ms !== undefined ||
    constraint.start_by_ms !== undefined ||
    constraint.walltime_seconds !== undefined
  const late =
    isTimed && rangesSize(unplaced(job)) > 0
      ? tooLate(turn, { ...documentOf(turn, job.id), ...constraint })
      : undefined
  if (late !== undefined) return { reason: 'state', detail: late }
  if (constraint.checkpoint) {
    return { reason: 'malformed', detail: '--checkpoint can be set only at submission' }
  }
  const unfitConstraint = checkConstraints(turn, constraint)
  if (unfitConstraint !== undefined) return { reason: 'malformed', detail: unfitConstraint }
  const { tasks, inherits } = documentOf(turn, job.id)
  const after = constraint.after ?? []
  const wait = checkWait(turn, {
    tasks,
    after,
    ...(inherits !== undefined && { inherits }),
    ...(constraint.begin_ms !== undefined && { begin_ms: constraint.begin_ms }),
  })
  if (wait !== undefined) return { reason: 'malformed', detail: wait }
  const cycle = after.find((one) => one.job !== '' && waitsFor(turn, one.job as JobId, job.id))
  if (!cycle) return undefined
  return {
    reason: 'state',
    detail: `${cycle.kind}: job ${labelOf(turn.view, cycle.job)} waits for job ${shownJob(job)}`,
  }
}

/** Returns whether `job` is `other` or depends on it, directly or indirectly [JOB-12]. */
function waitsFor(turn: Turn, job: JobId, other: JobId): boolean {
  const seen = new Set<string>()
  const left: string[] = [job]
  for (let next = left.pop(); next !== undefined; next = left.pop()) {
    if (next === other) return true
    if (seen.has(next) || turn.view.get('jobs', next)?.state.kind !== 'open') continue
    seen.add(next)
    const parents = documentNow(turn.view, next)?.after ?? []
    for (const parent of parents) if (parent.job !== '') left.push(parent.job)
  }
  return false
}
