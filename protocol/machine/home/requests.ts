// Carries out requests about a submitted job: hold, release, alter, signal, suspend, resume,
// requeue, move and cancel. The home alone decides. Hosts that have tasks of the job get orders
// (task-control.ts).

import { limits } from '../../base/limits.ts'
import { ok, refuse, type Outcome } from '../../base/outcome.ts'
import {
  addRanges,
  commonRanges,
  formatRanges,
  parseRanges,
  rangesSize,
  subtractRanges,
  type Ranges,
} from '../../base/ranges.ts'
import { isVerb, type JobRequest, type Verb } from '../../rules/jobs/request.ts'
import { noMemberText } from '../links/directory.ts'
import {
  heardMax,
  noOrders,
  toldMax,
  type HostVerb,
  type JobOrders,
  type Order,
  type Told,
} from '../model/control-records.ts'
import type { EventOf } from '../model/events.ts'
import type { Job } from '../model/home-records.ts'
import { answer, change, type Turn } from '../model/turn.ts'
import { alter } from './alter.ts'
import { cancelJob } from './jobs.ts'
import {
  changeJob,
  closeContract,
  documentOf,
  dropWaiting,
  openContracts,
  tasksOf,
  unplaced,
} from './records.ts'
import { order, roomFor, tranchesWith } from './task-control.ts'
import { updateWaiting } from './waiting.ts'

export interface Done {
  readonly detail: string
  readonly told: readonly Told[]
}

export interface VerbRefusal {
  readonly reason: 'not_found' | 'state' | 'busy' | 'malformed'
  readonly detail: string
}

type Answered = Outcome<Done, VerbRefusal>

interface Asked {
  readonly job: Job
  /** The tasks that the request names; without any, all of the job. */
  readonly tasks: Ranges
  readonly isAll: boolean
  readonly request: JobRequest
}

/** [ASK-2] The same request again gets the same answer, and does nothing more. */
export function onVerbRequested(turn: Turn, event: EventOf<'verbRequested'>): void {
  const { request: caller, asked } = event
  const { view, now } = turn
  const job = view.get('jobs', event.job)
  const refused = (code: string, detail: string): void =>
    answer(turn, caller, { kind: 'refused', code, detail })
  if (!job) return refused('not_found', `no job ${event.job} at this site`)
  const before = view.get('jobOrders', job.id)
  const known = before?.heard.find(({ nonce }) => nonce === asked.nonce)
  if (known) return answer(turn, caller, { kind: 'done', detail: known.detail })
  const { verb } = asked
  if (!isVerb(verb)) return refused('malformed', `${verb} changes nothing`)
  if (job.state.kind !== 'open') {
    const how = job.state.kind === 'ended' ? `has ended ${job.state.how}` : 'is being cancelled'
    if (verb === 'cancel') return answer(turn, caller, { kind: 'done', detail: how })
    return refused('state', `job ${job.id} ${how}: nothing of it can be changed any more`)
  }
  const named =
    asked.tasks === undefined ? undefined : parseRanges(asked.tasks, { last: limits.taskNumberMax })
  const all = tasksOf(documentOf(turn, job.id))
  const tasks = named ? commonRanges(all, named) : all
  if (asked.tasks !== undefined && (!named || rangesSize(tasks) < rangesSize(named))) {
    return refused(
      'not_found',
      `job ${job.id} has the tasks ${formatRanges(all)}, not all of ` + `${asked.tasks}`,
    )
  }
  // From its first request on a job has a record. Before, none of its tasks was parked.
  if (!before) view.put('jobOrders', job.id, { ...noOrders, ready: all })
  const done = act(turn, verb, { job, tasks, isAll: named === undefined, request: asked })
  if (!done.ok) {
    if (!before) view.remove('jobOrders', job.id)
    return refused(done.refusal.reason, done.refusal.detail)
  }
  const { detail, told } = done.value
  const heard = {
    nonce: asked.nonce,
    verb,
    tasks: named ? formatRanges(named) : '',
    epochMs: now,
    detail,
    told: told.slice(0, toldMax),
    ...(event.operator !== undefined && { operator: event.operator }),
  }
  const orders = view.get('jobOrders', job.id)!
  const newest = [...orders.heard, heard].slice(-heardMax)
  change(turn, 'jobOrders', job.id, { heard: newest })
  updateWaiting(turn, job.id)
  changeJob(turn, job.id, {})
  turn.toPlace.add(job.id)
  answer(turn, caller, { kind: 'done', detail })
}

function act(turn: Turn, verb: Verb, asked: Asked): Answered {
  switch (verb) {
    case 'hold':
      return hold(turn, asked)
    case 'release':
      return release(turn, asked)
    case 'suspend':
    case 'resume':
      return running(turn, asked, { verb })
    case 'signal': {
      const signal = asked.request.signal
      if (signal === undefined) return no('malformed', 'signal: expected the name of a signal')
      return running(turn, asked, { verb, signal })
    }
    case 'requeue':
      return requeue(turn, asked, asked.tasks)
    case 'move':
      return move(turn, asked)
    case 'cancel':
      return cancel(turn, asked)
    case 'alter':
      return alter(turn, asked.job, asked.request.change ?? {})
  }
}

function no(reason: VerbRefusal['reason'], detail: string): Answered {
  return refuse({ reason, detail })
}

interface Constraint {
  readonly verb: HostVerb
  readonly signal?: Order['signal']
}

/** Orders all hosts that have these tasks in one of these states. */
function tell(
  turn: Turn,
  { job, tasks }: Pick<Asked, 'job' | 'tasks'>,
  states: readonly string[],
  constraint: Constraint,
): Outcome<readonly Told[], VerbRefusal> {
  const at = tranchesWith(turn, job, tasks, states)
  const full = roomFor(turn, at)
  if (full !== undefined) {
    const detail = `${full} has not answered what it was asked before; try again later`
    return refuse({ reason: 'busy', detail })
  }
  return ok(at.map((one) => order(turn, one.tranche, { ...constraint, tasks: one.tasks })))
}

function toldText(told: readonly Told[]): string {
  const hosts = [...new Set(told.map(({ host }) => host))].sort((a, b) => (a < b ? -1 : 1))
  return hosts.length === 0 ? '' : `; told ${hosts.join(', ')}`
}

/** [VERB-1] Tasks that run, run on. */
function hold(turn: Turn, { job, tasks }: Asked): Answered {
  const told = tell(turn, { job, tasks }, ['queued'], { verb: 'hold' })
  if (!told.ok) return told
  const { held } = turn.view.get('jobOrders', job.id)!
  change(turn, 'jobOrders', job.id, { held: addRanges(held, tasks) })
  const here = rangesSize(commonRanges(unplaced(job), tasks))
  const rest = rangesSize(tasks) - here - toldSize(told.value)
  const others = rest === 0 ? '' : `; ${rest} of them not waiting now`
  return ok({ detail: `held: ${sizeOf(tasks)}${others}${toldText(told.value)}`, told: told.value })
}

function toldSize(told: readonly Told[]): number {
  return told.reduce(
    (sum, { tasks }) => sum + rangesSize(parseRanges(tasks, { last: limits.taskNumberMax }) ?? []),
    0,
  )
}

function sizeOf(tasks: Ranges): string {
  const size = rangesSize(tasks)
  return size === 1 ? '1 task' : `${size} tasks`
}

function release(turn: Turn, { job, tasks }: Asked): Answered {
  const { held } = turn.view.get('jobOrders', job.id)!
  const told = tell(turn, { job, tasks: commonRanges(held, tasks) }, ['queued'], {
    verb: 'release',
  })
  if (!told.ok) return told
  change(turn, 'jobOrders', job.id, { held: subtractRanges(held, tasks) })
  const size = sizeOf(commonRanges(held, tasks))
  return ok({ detail: `released: ${size}${toldText(told.value)}`, told: told.value })
}

function running(turn: Turn, { job, tasks }: Asked, constraint: Constraint): Answered {
  const told = tell(turn, { job, tasks }, ['running'], constraint)
  if (!told.ok) return told
  if (told.value.length === 0) {
    return no(
      'state',
      `${constraint.verb}: none of these tasks of job ${job.id} runs now; ` +
        `see gridnode status ${job.id}`,
    )
  }
  const size = toldSize(told.value)
  const done =
    constraint.verb === 'signal'
      ? `sent ${constraint.signal}`
      : constraint.verb === 'suspend'
        ? 'suspended'
        : 'resumed'
  const detail = `${done}: ${size === 1 ? '1 task' : `${size} tasks`}${toldText(told.value)}`
  return ok({ detail, told: told.value })
}

/** [VERB-2] Ends tasks at their hosts. They are placed again, and what ran is charged. */
function requeue(turn: Turn, { job }: Pick<Asked, 'job'>, tasks: Ranges): Answered {
  const states = ['queued', 'running']
  const starts = tranchesWith(turn, job, tasks, ['running'])
  if (documentOf(turn, job.id).rerun === 0 && starts.length > 0) {
    return no(
      'state',
      `job ${job.id} was handed in as one whose tasks are not started again; ` +
        'cancel it, or let it run',
    )
  }
  const told = tell(turn, { job, tasks }, states, { verb: 'requeue' })
  if (!told.ok) return told
  if (told.value.length === 0) {
    return no(
      'state',
      `no host has any of these tasks of job ${job.id}; ` + `see gridnode status ${job.id}`,
    )
  }
  const again = told.value.reduce<Ranges>(
    (sum, one) => addRanges(sum, parseRanges(one.tasks, { last: limits.taskNumberMax }) ?? []),
    turn.view.get('jobOrders', job.id)!.again,
  )
  change(turn, 'jobOrders', job.id, { again })
  return ok({ detail: `placed again${toldText(told.value)}`, told: told.value })
}

/** [VERB-2] Requeues the tasks at sites that are ruled out, now and for the rest of the job. */
function move(turn: Turn, { job, tasks, request }: Asked): Answered {
  const { view, self } = turn
  const to = request.sites ?? []
  const orders = view.get('jobOrders', job.id)!
  const at = tranchesWith(turn, job, tasks, ['queued', 'running'])
  for (const site of to) {
    if (site !== self.site && !view.get('members', site)) {
      return no('malformed', noMemberText(view, site))
    }
  }
  if (to.length === 0 && at.length === 0) {
    return no(
      'state',
      `no host has any of these tasks of job ${job.id}: there is nothing to ` +
        'move; name the sites that it may go to',
    )
  }
  const leaves = at.filter(({ tranche }) => to.length === 0 || !to.includes(tranche.host))
  const away = leaves.reduce<Ranges>((sum, one) => addRanges(sum, one.tasks), [])
  if (leaves.length > 0) {
    const asked = requeue(turn, { job }, away)
    if (!asked.ok) return asked
    ruleOut(turn, job, to, orders.avoid)
    return ok({ ...asked.value, detail: `moved: ${sizeOf(away)} ${asked.value.detail}` })
  }
  ruleOut(turn, job, to, orders.avoid)
  return ok({ detail: `nothing of it is elsewhere; from now on only ${to.join(', ')}`, told: [] })
}

function ruleOut(
  turn: Turn,
  job: Job,
  to: NonNullable<JobRequest['sites']>,
  before: JobOrders['avoid'],
): void {
  const { changed } = turn.view.get('jobOrders', job.id)!
  const contracts = openContracts(turn, job)
  if (to.length > 0) {
    change(turn, 'jobOrders', job.id, { changed: { ...changed, sites: to }, avoid: [] })
  } else {
    const hosts = tranchesWith(turn, job, tasksOf(documentOf(turn, job.id)), [
      'queued',
      'running',
    ]).map(({ tranche }) => tranche.host)
    change(turn, 'jobOrders', job.id, { avoid: [...new Set([...before, ...hosts])].slice(-64) })
  }
  const { avoid } = turn.view.get('jobOrders', job.id)!
  for (const contract of contracts) {
    const isOut = to.length > 0 ? !to.includes(contract.host) : avoid.includes(contract.host)
    if (isOut) closeContract(turn, contract)
  }
}

function cancel(turn: Turn, { job, tasks, isAll }: Asked): Answered {
  if (isAll) {
    cancelJob(turn, job)
    return ok({ detail: 'cancelled', told: [] })
  }
  const told = tell(turn, { job, tasks }, ['queued', 'running'], { verb: 'cancel' })
  if (!told.ok) return told
  const { dropped } = turn.view.get('jobOrders', job.id)!
  change(turn, 'jobOrders', job.id, { dropped: addRanges(dropped, tasks) })
  const here = commonRanges(unplaced(job), tasks)
  dropWaiting(turn, job, 'cancelled before it was placed', here)
  return ok({ detail: `cancelled: ${sizeOf(tasks)}${toldText(told.value)}`, told: told.value })
}
