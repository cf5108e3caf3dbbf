// Executes requests on a submitted job: hold, release, alter, signal, suspend, resume, requeue,
// move, cancel and purge. Only the home decides. Hosts that have tasks of the job receive control commands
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
import { isJobAction, type JobAction, type JobRequest } from '../../rules/jobs/request.ts'
import { noMemberText } from '../links/directory.ts'
import {
  commandsOpenMax,
  deliveriesMax,
  emptyJobControl,
  requestHistoryMax,
  type CommandDelivery,
  type ControlCommand,
  type HostVerb,
  type JobControl,
} from '../model/control-records.ts'
import type { EventOf } from '../model/events.ts'
import type { Job } from '../model/home-records.ts'
import { answer, change, type Turn } from '../model/turn.ts'
import { alter } from './alter.ts'
import { shownJob } from './archive/job-numbers.ts'
import { purgeResults, whyRetained } from './archive/purge.ts'
import { reviewRaces } from './copies/right-to-run.ts'
import { cancelJob } from './jobs.ts'
import { nativeTasksIn, queueCommand, whyNativeUnchanged } from './native/commands.ts'
import { wakeJob } from './queue/classes.ts'
import {
  changeJob,
  closeContract,
  documentOf,
  dropWaiting,
  openContracts,
  tasksOf,
  unplaced,
} from './records.ts'
import { whyRentalUnchanged } from './rentals/admission.ts'
import { assignMachines } from './rentals/assignments.ts'
import { backloggedHost, sendControl, tranchesWith } from './task-control.ts'
import { openChildrenOf } from './users/children.ts'
import { updateWaiting } from './waiting.ts'

export interface Done {
  readonly detail: string
  readonly told: readonly CommandDelivery[]
}

export interface VerbRefusal {
  readonly reason: 'not_found' | 'state' | 'busy' | 'malformed'
  readonly detail: string
}

type RequestResult = Outcome<Done, VerbRefusal>

interface RequestParams {
  readonly job: Job
  /** The tasks named in the request, or all tasks of the job if it names none. */
  readonly tasks: Ranges
  readonly isAll: boolean
  readonly request: JobRequest
}

/** [ASK-2] A repeated request returns the same response and has no further effect. */
export function onVerbRequested(turn: Turn, event: EventOf<'verbRequested'>): void {
  const { request: caller, asked: params } = event
  const { view, now } = turn
  const job = view.get('jobs', event.job)
  const refused = (code: string, detail: string): void =>
    answer(turn, caller, { kind: 'refused', code, detail })
  if (!job) return refused('not_found', `job ${event.job} not found at this site`)
  // The files are retained until the job ends, even if the request is rejected.
  if (event.addedInputBytes) {
    changeJob(turn, job.id, { inputBytes: (job.inputBytes ?? 0) + event.addedInputBytes })
  }
  const before = view.get('jobOrders', job.id)
  const known = before?.heard.find(({ nonce }) => nonce === params.nonce)
  if (known) return answer(turn, caller, { kind: 'done', detail: known.detail })
  const { verb: action } = params
  if (!isJobAction(action))
    return refused('malformed', `${action} is not an action that changes a job`)
  if (params.children === 1) {
    if (action !== 'cancel' || params.tasks !== undefined) {
      return refused('malformed', '--children applies only to the cancellation of a whole job')
    }
    // Nothing below can fail. The children may have outlived their parent.
    for (const child of openChildrenOf(turn, job.id)) cancelJob(turn, child)
  }
  if (action === 'purge') {
    if (params.tasks !== undefined) return refused('malformed', 'purge applies to whole jobs only')
    const why =
      job.state.kind === 'ended' ? whyRetained(turn, job) : 'is still active; cancel it first'
    if (why !== undefined) return refused('state', `job ${shownJob(job)} ${why}`)
    purgeResults(turn, job)
    return answer(turn, caller, { kind: 'done', detail: 'results purged' })
  }
  if (job.state.kind !== 'open') {
    const how =
      job.state.kind === 'ended' ? `has already ended (${job.state.how})` : 'is being cancelled'
    if (action === 'cancel') return answer(turn, caller, { kind: 'done', detail: how })
    return refused('state', `job ${shownJob(job)} ${how} and can no longer be changed`)
  }
  const fixed = whyRentalUnchanged(job, action, params) ?? whyNativeUnchanged(job, params)
  if (fixed !== undefined) return refused('state', fixed)
  const named =
    params.tasks === undefined
      ? undefined
      : parseRanges(params.tasks, { last: limits.taskNumberMax })
  const all = tasksOf(documentOf(turn, job.id))
  const tasks = named ? commonRanges(all, named) : all
  if (params.tasks !== undefined && (!named || rangesSize(tasks) < rangesSize(named))) {
    return refused(
      'not_found',
      `invalid tasks ${params.tasks}: job ${shownJob(job)} has tasks ${formatRanges(all)}`,
    )
  }
  // The first request creates the job's control record. Until then, no task was parked.
  if (!before) view.put('jobOrders', job.id, { ...emptyJobControl, ready: all })
  const done = execute(turn, action, { job, tasks, isAll: named === undefined, request: params })
  if (!done.ok) {
    if (!before) view.remove('jobOrders', job.id)
    return refused(done.refusal.reason, done.refusal.detail)
  }
  const { detail, told: sent } = done.value
  const entry = {
    nonce: params.nonce,
    verb: action,
    tasks: named ? formatRanges(named) : '',
    epochMs: now,
    detail,
    told: sent.slice(0, deliveriesMax),
    ...(event.operator !== undefined && { operator: event.operator }),
  }
  const control = view.get('jobOrders', job.id)!
  const newest = [...control.heard, entry].slice(-requestHistoryMax)
  change(turn, 'jobOrders', job.id, { heard: newest })
  // A hold must end a race even if it is released within the same step.
  reviewRaces(turn, job.id)
  updateWaiting(turn, job.id)
  changeJob(turn, job.id, {})
  turn.toPlace.add(job.id)
  answer(turn, caller, { kind: 'done', detail })
}

function execute(
  turn: Turn,
  action: Exclude<JobAction, 'purge'>,
  params: RequestParams,
): RequestResult {
  switch (action) {
    case 'hold':
      return hold(turn, params)
    case 'release':
      return release(turn, params)
    case 'suspend':
    case 'resume':
      return controlRunning(turn, params, { verb: action })
    case 'signal': {
      const signal = params.request.signal
      if (signal === undefined) return reject('malformed', 'signal: expected a signal name')
      return controlRunning(turn, params, { verb: action, signal })
    }
    case 'requeue':
      return requeue(turn, params, params.tasks)
    case 'move':
      return move(turn, params)
    case 'cancel':
      return cancel(turn, params)
    case 'alter':
      if (params.request.assignments) return assignMachines(turn, params)
      return alter(turn, params.job, params.request)
  }
}

function reject(reason: VerbRefusal['reason'], detail: string): RequestResult {
  return refuse({ reason, detail })
}

interface Command {
  readonly verb: HostVerb
  readonly signal?: ControlCommand['signal']
}

/** Sends a control command to every host that has these tasks in one of these states. */
function sendCommand(
  turn: Turn,
  { job, tasks }: Pick<RequestParams, 'job' | 'tasks'>,
  states: readonly string[],
  command: Command,
): Outcome<readonly CommandDelivery[], VerbRefusal> {
  const at = tranchesWith(turn, job, tasks, states)
  const full = backloggedHost(turn, at)
  if (full !== undefined) {
    const detail = `${full} has not acknowledged earlier commands; try again later`
    return refuse({ reason: 'busy', detail })
  }
  const native = nativeTasksIn(turn, job.id, tasks, states)
  if (native.length > 0 && job.native!.commands.length >= commandsOpenMax) {
    const detail = `earlier commands have not reached the scheduler; they need a command of ${job.user}`
    return refuse({ reason: 'busy', detail })
  }
  return ok([
    ...at.map((one) => sendControl(turn, one.tranche, { ...command, tasks: one.tasks })),
    ...queueCommand(turn, job.id, native, command),
  ])
}

function notifiedText(sent: readonly CommandDelivery[]): string {
  const hosts = [...new Set(sent.map(({ host }) => host))].sort((a, b) => (a < b ? -1 : 1))
  return hosts.length === 0 ? '' : `; notified ${hosts.join(', ')}`
}

/** [VERB-1] Holds pending tasks. Running tasks continue. */
function hold(turn: Turn, { job, tasks }: RequestParams): RequestResult {
  const sent = sendCommand(turn, { job, tasks }, ['queued'], { verb: 'hold' })
  if (!sent.ok) return sent
  const { held } = turn.view.get('jobOrders', job.id)!
  // The scheduler keeps the holds of its tasks, because its own commands release them too.
  const native = job.native?.here ?? []
  change(turn, 'jobOrders', job.id, { held: addRanges(held, subtractRanges(tasks, native)) })
  const here = rangesSize(commonRanges(unplaced(job), tasks))
  const rest = rangesSize(tasks) - here - sentSize(sent.value)
  const others = rest === 0 ? '' : `; ${rest} not currently pending`
  return ok({
    detail: `held: ${sizeOf(tasks)}${others}${notifiedText(sent.value)}`,
    told: sent.value,
  })
}

function sentSize(sent: readonly CommandDelivery[]): number {
  return sent.reduce(
    (sum, { tasks }) => sum + rangesSize(parseRanges(tasks, { last: limits.taskNumberMax }) ?? []),
    0,
  )
}

function sizeOf(tasks: Ranges): string {
  const size = rangesSize(tasks)
  return size === 1 ? '1 task' : `${size} tasks`
}

function release(turn: Turn, { job, tasks }: RequestParams): RequestResult {
  const { held, recalled } = turn.view.get('jobOrders', job.id)!
  // [RECALL-4] A task that is being recalled stays held, or it could start before its requeue.
  const atHosts = subtractRanges(commonRanges(held, tasks), recalled?.tasks ?? [])
  const native = nativeTasksIn(turn, job.id, tasks, ['queued'])
  const sent = sendCommand(turn, { job, tasks: addRanges(atHosts, native) }, ['queued'], {
    verb: 'release',
  })
  if (!sent.ok) return sent
  change(turn, 'jobOrders', job.id, { held: subtractRanges(held, tasks) })
  const size = sizeOf(addRanges(commonRanges(held, tasks), native))
  return ok({ detail: `released: ${size}${notifiedText(sent.value)}`, told: sent.value })
}

function controlRunning(
  turn: Turn,
  { job, tasks }: RequestParams,
  command: Command,
): RequestResult {
  const sent = sendCommand(turn, { job, tasks }, ['running'], command)
  if (!sent.ok) return sent
  if (sent.value.length === 0) {
    return reject(
      'state',
      `${command.verb}: none of these tasks of job ${shownJob(job)} is running; ` +
        `run 'gridnode status ${job.id}'`,
    )
  }
  const size = sentSize(sent.value)
  const done =
    command.verb === 'signal'
      ? `sent ${command.signal}`
      : command.verb === 'suspend'
        ? 'suspended'
        : 'resumed'
  const detail = `${done}: ${size === 1 ? '1 task' : `${size} tasks`}${notifiedText(sent.value)}`
  return ok({ detail, told: sent.value })
}

/** [VERB-2] Stops tasks at their hosts and requeues them. The time already used is charged. */
function requeue(turn: Turn, { job }: Pick<RequestParams, 'job'>, tasks: Ranges): RequestResult {
  const states = ['queued', 'running']
  const starts = tranchesWith(turn, job, tasks, ['running'])
  if (documentOf(turn, job.id).rerun === 0 && starts.length > 0) {
    return reject(
      'state',
      `job ${shownJob(job)} was submitted as not rerunnable; cancel it or let it finish`,
    )
  }
  const sent = sendCommand(turn, { job, tasks }, states, { verb: 'requeue' })
  if (!sent.ok) return sent
  if (sent.value.length === 0) {
    return reject(
      'state',
      `none of these tasks of job ${shownJob(job)} is at a host; run 'gridnode status ${job.id}'`,
    )
  }
  const requeued = sent.value.reduce<Ranges>(
    (sum, one) => addRanges(sum, parseRanges(one.tasks, { last: limits.taskNumberMax }) ?? []),
    turn.view.get('jobOrders', job.id)!.again,
  )
  const again = subtractRanges(requeued, job.native?.here ?? [])
  change(turn, 'jobOrders', job.id, { again })
  return ok({ detail: `requeued${notifiedText(sent.value)}`, told: sent.value })
}

/**
 * [VERB-2] Requeues the tasks at the excluded sites, which stay excluded for the rest of the job.
 */
function move(turn: Turn, { job, tasks, request }: RequestParams): RequestResult {
  const { view, self } = turn
  const to = request.sites ?? []
  const control = view.get('jobOrders', job.id)!
  const at = tranchesWith(turn, job, tasks, ['queued', 'running'])
  for (const site of to) {
    if (site !== self.site && !view.get('members', site)) {
      return reject('malformed', noMemberText(view, site))
    }
  }
  if (to.length === 0 && at.length === 0) {
    return reject(
      'state',
      `nothing to move: none of these tasks of job ${shownJob(job)} is at a host; specify the sites ` +
        'where the job may run',
    )
  }
  const leaves = at.filter(({ tranche }) => to.length === 0 || !to.includes(tranche.host))
  const moving = leaves.reduce<Ranges>((sum, one) => addRanges(sum, one.tasks), [])
  if (leaves.length > 0) {
    const requeued = requeue(turn, { job }, moving)
    if (!requeued.ok) return requeued
    ruleOut(turn, job, to, control.avoid)
    return ok({ ...requeued.value, detail: `moved: ${sizeOf(moving)} ${requeued.value.detail}` })
  }
  ruleOut(turn, job, to, control.avoid)
  return ok({ detail: `no tasks to move; the job is now restricted to ${to.join(', ')}`, told: [] })
}

function ruleOut(
  turn: Turn,
  job: Job,
  to: NonNullable<JobRequest['sites']>,
  before: JobControl['avoid'],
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
  wakeJob(turn, job.id)
}

function cancel(turn: Turn, { job, tasks, isAll }: RequestParams): RequestResult {
  return isAll
    ? ok({ detail: 'cancelled', told: cancelJob(turn, job) })
    : cancelTasks(turn, job, tasks)
}

/** The job must have a control record. */
export function cancelTasks(turn: Turn, job: Job, tasks: Ranges): RequestResult {
  const sent = sendCommand(turn, { job, tasks }, ['queued', 'running'], { verb: 'cancel' })
  if (!sent.ok) return sent
  const { dropped } = turn.view.get('jobOrders', job.id)!
  change(turn, 'jobOrders', job.id, { dropped: addRanges(dropped, tasks) })
  const here = commonRanges(unplaced(job), tasks)
  dropWaiting(turn, job, 'cancelled before placement', here)
  return ok({ detail: `cancelled: ${sizeOf(tasks)}${notifiedText(sent.value)}`, told: sent.value })
}
