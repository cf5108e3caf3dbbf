// Sends orders for single tasks to their host, such as hold or signal. Orders of a tranche are
// numbered and sent again until the host has answered, or until the tranche is over.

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
  ordersOpenMax,
  toldMax,
  type HostVerb,
  type JobOrders,
  type Order,
  type Told,
} from '../model/control-records.ts'
import type { HomeTranche, Job } from '../model/home-records.ts'
import type { MessageOf } from '../model/messages.ts'
import { taskKey } from '../model/tables.ts'
import { change, count, send, setTimer, type Turn } from '../model/turn.ts'
import { changeJob } from './records.ts'

const againMs = 5_000

/** Tranches of a job with open tasks among these and in these states, and those tasks. */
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

/** A host that has too many unanswered orders to take one more; undefined: there is none. */
export function roomFor(
  turn: Turn,
  at: readonly { readonly tranche: HomeTranche }[],
): SiteName | undefined {
  return at.find(
    ({ tranche: { id } }) =>
      (turn.view.get('trancheOrders', id)?.open.length ?? 0) >= ordersOpenMax,
  )?.tranche.host
}

/** [CONTROL-1] The next number of the tranche's orders, without gaps. */
export function order(
  turn: Turn,
  tranche: HomeTranche,
  {
    verb,
    signal = '',
    tasks,
  }: {
    readonly verb: HostVerb
    readonly signal?: Order['signal']
    readonly tasks: Ranges
  },
): Told {
  const { view } = turn
  const known = view.get('trancheOrders', tranche.id) ?? { last: 0, open: [] }
  const one: Order = { n: known.last + 1, verb, signal, tasks: formatRanges(tasks) }
  view.put('trancheOrders', tranche.id, { last: one.n, open: [...known.open, one] })
  tellOrders(turn, tranche.id)
  const { id, host } = tranche
  return { tranche: id, n: one.n, host, tasks: one.tasks, state: 'sent', words: '' }
}

/** [CONTROL-2] Sends the open orders, again every five seconds until they are answered. */
export function tellOrders(turn: Turn, id: TrancheId): void {
  const tranche = turn.view.get('homeTranches', id)
  const orders = turn.view.get('trancheOrders', id)
  if (!orders) return
  const kind = tranche?.state.kind
  const isOver =
    !tranche || kind === 'lapsed' || kind === 'settled' || rangesSize(tranche.open) === 0
  if (isOver) return dropOrders(turn, id)
  send(turn, tranche.host, { kind: 'control', tranche: id, orders: orders.open })
  setTimer(turn, `control/${id}`, turn.now + againMs)
}

function dropOrders(turn: Turn, id: TrancheId): void {
  const orders = turn.view.get('trancheOrders', id)
  const job = turn.view.get('homeTranches', id)?.job
  turn.view.remove('trancheOrders', id)
  setTimer(turn, `control/${id}`, undefined)
  if (!orders || job === undefined) return
  for (const { n } of orders.open) {
    noteTold(turn, job, { tranche: id, n, state: 'void', words: 'its tasks had ended before' })
  }
}

export function onControlled(
  turn: Turn,
  from: SiteName,
  { tranche: id, through, refused }: MessageOf<'controlled'>,
): void {
  const tranche = turn.view.get('homeTranches', id)
  const orders = turn.view.get('trancheOrders', id)
  if (tranche?.host !== from || !orders) return
  if (through > orders.last) return startAgain(turn, tranche, through)
  const words = new Map(refused.map((one) => [one.n, one.words]))
  const open = orders.open.filter(({ n }) => n > through)
  if (open.length === orders.open.length) return
  for (const { n, verb } of orders.open) {
    if (n > through) continue
    const why = words.get(n)
    if (why !== undefined) count(turn, 'orders_refused')
    if (why !== undefined && verb === 'requeue') forgetAgain(turn, tranche, orders.open, n)
    const state = why === undefined ? 'done' : 'refused'
    noteTold(turn, tranche.job, { tranche: id, n, state, words: why ?? '' })
  }
  change(turn, 'trancheOrders', id, { open })
  if (open.length === 0) setTimer(turn, `control/${id}`, undefined)
}

/** The host has done more than we know to have asked: our database is an older copy. */
function startAgain(turn: Turn, { id, job }: HomeTranche, through: number): void {
  const { open = [] } = turn.view.get('trancheOrders', id) ?? {}
  turn.view.put('trancheOrders', id, { last: through, open: [] })
  setTimer(turn, `control/${id}`, undefined)
  const words = 'not done: our records were put back to an earlier time; ask again'
  for (const { n } of open) noteTold(turn, job, { tranche: id, n, state: 'refused', words })
}

/** The host refused the requeue, so the end of these tasks will be their own. */
function forgetAgain(
  turn: Turn,
  { job }: HomeTranche,
  open: readonly Order[],
  number: number,
): void {
  const orders = turn.view.get('jobOrders', job)
  const tasks = open.find(({ n }) => n === number)?.tasks ?? ''
  const ranges = parseRanges(tasks, { last: limits.taskNumberMax }) ?? []
  if (!orders) return
  const again = orders.again.filter(
    ([first, last]) => rangesSize(commonRanges([[first, last]], ranges)) === 0,
  )
  change(turn, 'jobOrders', job, { again })
}

function noteTold(
  turn: Turn,
  job: JobId,
  told: Pick<Told, 'tranche' | 'n' | 'state' | 'words'>,
): void {
  const orders = turn.view.get('jobOrders', job)
  if (!orders) return
  const { tranche, n, state, words } = told
  const heard: JobOrders['heard'] = orders.heard.map((one) => ({
    ...one,
    told: one.told
      .slice(0, toldMax)
      .map((old) => (old.tranche === tranche && old.n === n ? { ...old, state, words } : old)),
  }))
  change(turn, 'jobOrders', job, { heard })
  changeJob(turn, job, {})
}
