// Executes a home's control commands for individual tasks, such as hold or signal: in order, once
// each, and only after the scheduler has the tranche. The response lists the commands that the
// scheduler refused.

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
import { commandsOpenMax, type HostCommands } from '../model/control-records.ts'
import type { EventOf } from '../model/events.ts'
import type { HostTranche } from '../model/host-records.ts'
import type { MessageOf } from '../model/messages.ts'
import { change, count, send, setTimer, type Turn } from '../model/turn.ts'
import { retryMsMin } from './records.ts'

const retryMsMax = 60_000

const noneYet: HostCommands = {
  last: 0,
  through: 0,
  open: [],
  begun: false,
  tries: 0,
  refused: [],
  requeued: emptyRanges,
}

/** [CONTROL-1] Queues the new commands of a `control` message. */
export function onControl(
  turn: Turn,
  from: SiteName,
  { tranche: id, orders: commands }: MessageOf<'control'>,
): void {
  const tranche = turn.view.get('hostTranches', id)
  // The hold may not have arrived yet. For a finished tranche, the home drops the commands itself.
  if (!tranche || tranche.home !== from) return count(turn, 'control_unknown')
  const known = turn.view.get('hostOrders', id) ?? noneYet
  let [last, open] = [known.last, known.open]
  for (const one of commands) {
    const fits = parseRanges(one.tasks, { last: limits.taskNumberMax })
    // Gaps are allowed: if the local database is stale, the missing numbers were already answered.
    if (one.n <= last || !fits || open.length >= commandsOpenMax) continue
    last = one.n
    open = [...open, one]
  }
  turn.view.put('hostOrders', id, { ...known, last, open })
  if (last === known.last) acknowledgeCommands(turn, tranche)
  runCommands(turn, id)
}

function acknowledgeCommands(turn: Turn, { id, home }: HostTranche): void {
  const { through, refused } = turn.view.get('hostOrders', id) ?? noneYet
  send(turn, home, { kind: 'controlled', tranche: id, through, refused })
}

/** Executes the next pending command of a tranche. Idempotent. */
export function runCommands(turn: Turn, id: TrancheId): void {
  const tranche = turn.view.get('hostTranches', id)
  const control = turn.view.get('hostOrders', id)
  const next = control?.open[0]
  // After a failure, wait for the retry timer even if the home resends the command.
  const isEarly = (turn.view.get('timers', `order/${id}`) ?? 0) > turn.now
  if (!tranche || !control || !next || control.begun || isEarly) return
  const { phase } = tranche
  if (phase === 'waiting' || phase === 'staging' || phase === 'submitting') return
  if (phase !== 'running') {
    // The tasks have finished, so no command can have any effect.
    change(turn, 'hostOrders', id, { open: [], through: control.last })
    setTimer(turn, `order/${id}`, undefined)
    return acknowledgeCommands(turn, tranche)
  }
  const tasks = parseRanges(next.tasks, { last: limits.taskNumberMax }) ?? emptyRanges
  const requeued = next.verb === 'requeue' ? addRanges(control.requeued, tasks) : control.requeued
  change(turn, 'hostOrders', id, { begun: true, requeued })
  turn.effects.push({ kind: 'controlTranche', tranche: id, n: next.n })
}

export function onCommandDone(turn: Turn, event: EventOf<'commandDone'>): void {
  const { tranche: id, n, words: message } = event
  const control = turn.view.get('hostOrders', id)
  const tranche = turn.view.get('hostTranches', id)
  if (!control || !tranche || !control.begun || control.open[0]?.n !== n) return
  const refused =
    message === ''
      ? control.refused
      : [...control.refused, { n, words: clip(message, 500) }].slice(-commandsOpenMax)
  const open = control.open.slice(1)
  change(turn, 'hostOrders', id, { refused, open, through: n, begun: false, tries: 0 })
  setTimer(turn, `order/${id}`, undefined)
  acknowledgeCommands(turn, tranche)
  runCommands(turn, id)
}

/** [CONTROL-4] Retries a failed command later, unless it is a signal. */
export function onCommandFailed(turn: Turn, event: EventOf<'commandFailed'>): void {
  const { tranche: id, n, detail } = event
  const control = turn.view.get('hostOrders', id)
  const first = control?.open[0]
  if (!control || !control.begun || first?.n !== n) return
  count(turn, 'orders_failed')
  if (first.verb === 'signal') return unknownSignal(turn, id, n, detail)
  const wait = Math.min(retryMsMax, retryMsMin * 2 ** Math.min(10, control.tries))
  change(turn, 'hostOrders', id, { begun: false, tries: control.tries + 1 })
  setTimer(turn, `order/${id}`, turn.now + wait)
}

function unknownSignal(turn: Turn, tranche: TrancheId, n: number, why: string): void {
  const message = `the signal may not have been delivered and will not be resent: ${why}`
  onCommandDone(turn, { kind: 'commandDone', at: turn.now, tranche, n, words: message })
}

/** [CONTROL-3] Repeats an interrupted command after startup, unless it is a signal. */
export function resumeCommands(turn: Turn, id: TrancheId): void {
  const control = turn.view.get('hostOrders', id)
  const first = control?.open[0]
  if (!control || !first || !control.begun) return
  if (first.verb === 'signal') return unknownSignal(turn, id, first.n, 'the daemon was restarted')
  change(turn, 'hostOrders', id, { begun: false })
  runCommands(turn, id)
}

export function deleteCommands(turn: Turn, id: TrancheId): void {
  if (turn.view.get('hostOrders', id)) turn.view.remove('hostOrders', id)
  setTimer(turn, `order/${id}`, undefined)
}

/** Returns the tasks that pending commands will hold or requeue. */
export function heldBack(turn: Turn, id: TrancheId): Ranges {
  let held = emptyRanges
  for (const { verb, tasks } of turn.view.get('hostOrders', id)?.open ?? []) {
    const named = parseRanges(tasks, { last: limits.taskNumberMax }) ?? emptyRanges
    if (verb === 'hold' || verb === 'requeue') held = addRanges(held, named)
    else if (verb === 'release') held = subtractRanges(held, named)
  }
  return held
}

/** Returns the tasks that the home asked to requeue, whose termination is not a failure. */
export function requeuedIn(turn: Turn, id: TrancheId): Ranges {
  return turn.view.get('hostOrders', id)?.requeued ?? emptyRanges
}
