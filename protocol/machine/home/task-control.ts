// Sends control commands for individual tasks, such as hold or signal, to their host. The commands
// of a tranche are numbered and resent until the host responds or the tranche ends.

import type { JobId, SiteName, TrancheId } from '../../base/ids.ts'
import { limits } from '../../base/limits.ts'
import {
  commonRanges,
  formatRanges,
  parseRanges,
  rangesSize,
  type Ranges,
} from '../../base/ranges.ts'
import {
  commandsOpenMax,
  deliveriesMax,
  type CommandDelivery,
  type ControlCommand,
  type JobControl,
} from '../model/control-records.ts'
import type { HomeTranche, Job } from '../model/home-records.ts'
import type { MessageOf } from '../model/messages.ts'
import { taskKey } from '../model/tables.ts'
import { change, count, send, setTimer, type Turn } from '../model/turn.ts'
import { changeJob } from './records.ts'

const retryMs = 5_000

/**
 * Returns the job's tranches that have any of these tasks in these states, with the matching tasks.
 */
export function tranchesWith(
  turn: Turn,
  job: Job,
  tasks: Ranges,
  states: readonly string[],
): { readonly tranche: HomeTranche; readonly tasks: Ranges }[] {
  const found: { tranche: HomeTranche; tasks: Ranges }[] = []
  for (const id of job.contracts) {
    for (const name of turn.view.get('homeContracts', id)?.tranches ?? []) {
      const tranche = turn.view.get('homeTranches', name)
      const kind = tranche?.state.kind
      if (!tranche || (kind !== 'awarded' && kind !== 'live') || tranche.stop) continue
      const here = inState(turn, tranche, commonRanges(tranche.open, tasks), states)
      if (rangesSize(here) > 0) found.push({ tranche, tasks: here })
    }
  }
  return found
}

function inState(
  turn: Turn,
  { id, job }: HomeTranche,
  tasks: Ranges,
  states: readonly string[],
): Ranges {
  const found: [number, number][] = []
  for (const [first, last] of tasks) {
    for (let task = first; task <= last; task++) {
      const known = turn.view.get('homeTasks', taskKey(job, task))
      if (known?.tranche !== id || !states.includes(known.state)) continue
      const before = found.at(-1)
      if (before && before[1] === task - 1) before[1] = task
      else found.push([task, task])
    }
  }
  return found
}

/** Returns a host with too many unacknowledged commands to accept another, if there is one. */
export function backloggedHost(
  turn: Turn,
  at: readonly { readonly tranche: HomeTranche }[],
): SiteName | undefined {
  return at.find(
    ({ tranche: { id } }) =>
      (turn.view.get('trancheOrders', id)?.open.length ?? 0) >= commandsOpenMax,
  )?.tranche.host
}

/** [CONTROL-1] Sends a control command with the tranche's next sequence number, without gaps. */
export function sendControl(
  turn: Turn,
  tranche: HomeTranche,
  {
    verb,
    signal = '',
    tasks,
  }: {
    readonly verb: ControlCommand['verb']
    readonly signal?: ControlCommand['signal']
    readonly tasks: Ranges
  },
): CommandDelivery {
  const { view } = turn
  const known = view.get('trancheOrders', tranche.id) ?? { last: 0, open: [] }
  const one: ControlCommand = { n: known.last + 1, verb, signal, tasks: formatRanges(tasks) }
  view.put('trancheOrders', tranche.id, { ...known, last: one.n, open: [...known.open, one] })
  resendControl(turn, tranche.id)
  const { id, host } = tranche
  return { tranche: id, n: one.n, host, tasks: one.tasks, state: 'sent', words: '' }
}

/** [CONTROL-2] Sends the unacknowledged commands, and resends them every five seconds. */
export function resendControl(turn: Turn, id: TrancheId): void {
  const tranche = turn.view.get('homeTranches', id)
  const control = turn.view.get('trancheOrders', id)
  if (!control) return
  const kind = tranche?.state.kind
  // The sequence continues if the tranche is adopted.
  if (kind === 'lapsed' && tranche?.adoption) return
  const isIdle = tranche && rangesSize(tranche.open) === 0 && !tranche.dropped && !tranche.adoption
  if (!tranche || kind === 'lapsed' || kind === 'settled' || isIdle) return dropCommands(turn, id)
  send(turn, tranche.host, { kind: 'control', tranche: id, orders: control.open })
  setTimer(turn, `control/${id}`, turn.now + retryMs)
}

function dropCommands(turn: Turn, id: TrancheId): void {
  const control = turn.view.get('trancheOrders', id)
  const job = turn.view.get('homeTranches', id)?.job
  turn.view.remove('trancheOrders', id)
  setTimer(turn, `control/${id}`, undefined)
  if (!control || job === undefined) return
  for (const { n } of control.open) {
    noteDelivery(turn, job, {
      tranche: id,
      n,
      state: 'void',
      words: 'the tasks had already finished',
    })
  }
}

export function onControlled(
  turn: Turn,
  from: SiteName,
  { tranche: id, through, refused }: MessageOf<'controlled'>,
): void {
  const tranche = turn.view.get('homeTranches', id)
  const control = turn.view.get('trancheOrders', id)
  if (tranche?.host !== from || !control) return
  if (through > control.last) return resynchronize(turn, tranche, through)
  const reasons = new Map(refused.map((one) => [one.n, one.words]))
  const open = control.open.filter(({ n }) => n > through)
  if (open.length === control.open.length) return
  for (const { n, verb } of control.open) {
    if (n > through) continue
    const why = reasons.get(n)
    if (why !== undefined) count(turn, 'orders_refused')
    if (why !== undefined && verb === 'requeue') unmarkRequeued(turn, tranche, control.open, n)
    if (verb === 'hold' && (why ?? control.holdRefusal) !== undefined)
      change(turn, 'trancheOrders', id, { holdRefusal: why ?? '' })
    const state = why === undefined ? 'done' : 'refused'
    noteDelivery(turn, tranche.job, { tranche: id, n, state, words: why ?? '' })
  }
  change(turn, 'trancheOrders', id, { open })
  if (open.length === 0) setTimer(turn, `control/${id}`, undefined)
  if (turn.view.get('jobs', tranche.job)?.races) turn.toPlace.add(tranche.job)
}

/**
 * Resynchronizes when the host is ahead of the local sequence, which means the database is stale.
 */
function resynchronize(turn: Turn, { id, job }: HomeTranche, through: number): void {
  const { open = [] } = turn.view.get('trancheOrders', id) ?? {}
  turn.view.put('trancheOrders', id, { last: through, open: [] })
  setTimer(turn, `control/${id}`, undefined)
  const reason = 'not executed: this site was restored to an earlier state; repeat the request'
  for (const { n } of open)
    noteDelivery(turn, job, { tranche: id, n, state: 'refused', words: reason })
}

/** Unmarks tasks whose requeue the host refused, so that their eventual outcome counts. */
function unmarkRequeued(
  turn: Turn,
  { job }: HomeTranche,
  open: readonly ControlCommand[],
  number: number,
): void {
  const control = turn.view.get('jobOrders', job)
  const tasks = open.find(({ n }) => n === number)?.tasks ?? ''
  const ranges = parseRanges(tasks, { last: limits.taskNumberMax }) ?? []
  if (!control) return
  const again = control.again.filter(
    ([first, last]) => rangesSize(commonRanges([[first, last]], ranges)) === 0,
  )
  change(turn, 'jobOrders', job, { again })
}

export function noteDelivery(
  turn: Turn,
  job: JobId,
  delivery: Pick<CommandDelivery, 'tranche' | 'n' | 'state' | 'words'>,
): void {
  const control = turn.view.get('jobOrders', job)
  if (!control) return
  const { tranche, n, state, words: reason } = delivery
  const history: JobControl['heard'] = control.heard.map((one) => ({
    ...one,
    told: one.told
      .slice(0, deliveriesMax)
      .map((old) =>
        old.tranche === tranche && old.n === n ? { ...old, state, words: reason } : old,
      ),
  }))
  change(turn, 'jobOrders', job, { heard: history })
  changeJob(turn, job, {})
}
