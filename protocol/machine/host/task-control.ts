// Carries out a home's orders for single tasks, such as hold or signal: in order, each once, and
// when the scheduler has the tranche. Answers with those that the scheduler refused.

import { clip } from '../../base/clip.ts'
import type { SiteName, TrancheId } from '../../base/ids.ts'
import { limits } from '../../base/limits.ts'
import {
  addRanges,
  emptyRanges,
  parseRanges,
  subtractRanges,
  type Ranges,
} from '../../base/ranges.ts'
import { ordersOpenMax, type HostOrders } from '../model/control-records.ts'
import type { EventOf } from '../model/events.ts'
import type { HostTranche } from '../model/host-records.ts'
import type { MessageOf } from '../model/messages.ts'
import { change, count, send, setTimer, type Turn } from '../model/turn.ts'
import { retryMsMin } from './records.ts'

const retryMsMax = 60_000

const noneYet: HostOrders = {
  last: 0,
  through: 0,
  open: [],
  begun: false,
  tries: 0,
  refused: [],
  requeued: emptyRanges,
}

/** [CONTROL-1] */
export function onControl(
  turn: Turn,
  from: SiteName,
  { tranche: id, orders }: MessageOf<'control'>,
): void {
  const tranche = turn.view.get('hostTranches', id)
  // The hold may not have arrived yet. For a tranche that is over the home drops its orders itself.
  if (!tranche || tranche.home !== from) return count(turn, 'control_unknown')
  const known = turn.view.get('hostOrders', id) ?? noneYet
  let [last, open] = [known.last, known.open]
  for (const one of orders) {
    const fits = parseRanges(one.tasks, { last: limits.taskNumberMax })
    // Our database may be an older copy: then the missing numbers were answered before.
    if (one.n <= last || !fits || open.length >= ordersOpenMax) continue
    last = one.n
    open = [...open, one]
  }
  turn.view.put('hostOrders', id, { ...known, last, open })
  if (last === known.last) answerOrders(turn, tranche)
  doOrders(turn, id)
}

function answerOrders(turn: Turn, { id, home }: HostTranche): void {
  const { through, refused } = turn.view.get('hostOrders', id) ?? noneYet
  send(turn, home, { kind: 'controlled', tranche: id, through, refused })
}

/** Does the next open order of a tranche. Doing it again changes nothing. */
export function doOrders(turn: Turn, id: TrancheId): void {
  const tranche = turn.view.get('hostTranches', id)
  const orders = turn.view.get('hostOrders', id)
  const next = orders?.open[0]
  // After a failure it waits for its timer, even if the home sends the order again.
  const isEarly = (turn.view.get('timers', `order/${id}`) ?? 0) > turn.now
  if (!tranche || !orders || !next || orders.begun || isEarly) return
  const { phase } = tranche
  if (phase === 'waiting' || phase === 'staging' || phase === 'submitting') return
  if (phase !== 'running') {
    // The tasks have ended, so no order can change anything.
    change(turn, 'hostOrders', id, { open: [], through: orders.last })
    setTimer(turn, `order/${id}`, undefined)
    return answerOrders(turn, tranche)
  }
  const tasks = parseRanges(next.tasks, { last: limits.taskNumberMax }) ?? emptyRanges
  const requeued = next.verb === 'requeue' ? addRanges(orders.requeued, tasks) : orders.requeued
  change(turn, 'hostOrders', id, { begun: true, requeued })
  turn.effects.push({ kind: 'controlTranche', tranche: id, n: next.n })
}

export function onOrderDone(turn: Turn, event: EventOf<'orderDone'>): void {
  const { tranche: id, n, words } = event
  const orders = turn.view.get('hostOrders', id)
  const tranche = turn.view.get('hostTranches', id)
  if (!orders || !tranche || !orders.begun || orders.open[0]?.n !== n) return
  const refused =
    words === ''
      ? orders.refused
      : [...orders.refused, { n, words: clip(words, 500) }].slice(-ordersOpenMax)
  const open = orders.open.slice(1)
  change(turn, 'hostOrders', id, { refused, open, through: n, begun: false, tries: 0 })
  setTimer(turn, `order/${id}`, undefined)
  answerOrders(turn, tranche)
  doOrders(turn, id)
}

/** [CONTROL-4] Tries again later, except for a signal. */
export function onOrderFailed(turn: Turn, event: EventOf<'orderFailed'>): void {
  const { tranche: id, n, detail } = event
  const orders = turn.view.get('hostOrders', id)
  const first = orders?.open[0]
  if (!orders || !orders.begun || first?.n !== n) return
  count(turn, 'orders_failed')
  if (first.verb === 'signal') return unknownSignal(turn, id, n, detail)
  const wait = Math.min(retryMsMax, retryMsMin * 2 ** Math.min(10, orders.tries))
  change(turn, 'hostOrders', id, { begun: false, tries: orders.tries + 1 })
  setTimer(turn, `order/${id}`, turn.now + wait)
}

function unknownSignal(turn: Turn, tranche: TrancheId, n: number, why: string): void {
  const words = `unknown whether the signal arrived, and it is not sent twice: ${why}`
  onOrderDone(turn, { kind: 'orderDone', at: turn.now, tranche, n, words })
}

/** [CONTROL-3] After a start: does a begun order again, except for a signal. */
export function resumeOrders(turn: Turn, id: TrancheId): void {
  const orders = turn.view.get('hostOrders', id)
  const first = orders?.open[0]
  if (!orders || !first || !orders.begun) return
  if (first.verb === 'signal') return unknownSignal(turn, id, first.n, 'the node was restarted')
  change(turn, 'hostOrders', id, { begun: false })
  doOrders(turn, id)
}

export function forgetOrders(turn: Turn, id: TrancheId): void {
  if (turn.view.get('hostOrders', id)) turn.view.remove('hostOrders', id)
  setTimer(turn, `order/${id}`, undefined)
}

/** Tasks that are to be held or placed again by orders that are not done yet. */
export function heldBack(turn: Turn, id: TrancheId): Ranges {
  let held = emptyRanges
  for (const { verb, tasks } of turn.view.get('hostOrders', id)?.open ?? []) {
    const named = parseRanges(tasks, { last: limits.taskNumberMax }) ?? emptyRanges
    if (verb === 'hold' || verb === 'requeue') held = addRanges(held, named)
    else if (verb === 'release') held = subtractRanges(held, named)
  }
  return held
}

/** Tasks that their owner wants placed again, so that their end is no failure. */
export function requeuedIn(turn: Turn, id: TrancheId): Ranges {
  return turn.view.get('hostOrders', id)?.requeued ?? emptyRanges
}
