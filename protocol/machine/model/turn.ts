// The context of one step: state to read and write, and the effects to come. All handlers share one
// draft. So a step succeeds as a whole, or an assertion breaks and it changes nothing.
//
// Invariant: statements, reports and acks are only marked here. The end of the step sends them in
// groups. Messages that refer to statements of the step are sent after those.

import { smallest } from '../../base/earliest.ts'
import { compareBytes, type JobId, type SiteName, type TrancheId } from '../../base/ids.ts'
import type { Draft, Tables } from '../../base/tables.ts'
import type { Answer, Effect } from './effects.ts'
import type { Message } from './messages.ts'
import type { CoreTables, Self } from './tables.ts'
import type { TimerName } from './timer-names.ts'

export interface Turn {
  readonly self: Self
  readonly now: number
  readonly view: Draft<CoreTables>
  readonly effects: Effect[]
  /** Messages that refer to statements of this step, and are sent after them. */
  readonly trailing: Effect[]
  /** Jobs of ours to look at: waiting tasks may find a host, or the job may be over. */
  readonly toPlace: Set<JobId>
  /** Peers to send statements of the outbox or an acknowledgement to. */
  readonly toDeliver: Set<SiteName>
  /** Tranches at this host to report to their home. */
  readonly toReport: Set<TrancheId>
  /** Tranches of this home whose host gets an acknowledgement. */
  readonly toAck: Set<TrancheId>
  /** Queues of this home that have more room than before. */
  readonly freedQueues: Set<string>
  /** Sites that are proven to have lied in this step. They get no work, and lose their bids. */
  readonly accused: Set<SiteName>
  /** Witnesses whose cosignature on our head has arrived. */
  readonly cosigned: Set<SiteName>
}

/**
 * Changes fields of a record, always from its newest state: a copy that was read earlier in the
 * step may be old. Does nothing when there is no such record. Jobs have `changeJob`, which counts
 * them in their queues, too.
 */
export function change<K extends Exclude<keyof CoreTables, 'jobs'>>(
  { view }: Pick<Turn, 'view'>,
  table: K,
  key: string,
  fields: CoreTables[K] extends object ? Partial<CoreTables[K]> : never,
): void {
  const newest = view.get(table, key)
  if (newest !== undefined) view.put(table, key, Object.assign({}, newest, fields))
}

export function send(turn: Turn, to: SiteName, message: Message): void {
  if (isUp(turn, to)) turn.effects.push({ kind: 'send', to, message })
}

/** Sends a message after the statements of this step. */
export function sendBehind(turn: Turn, to: SiteName, message: Message): void {
  if (isUp(turn, to)) turn.trailing.push({ kind: 'send', to, message })
}

export function isUp(turn: Turn, site: SiteName): boolean {
  return site === turn.self.site || turn.view.get('links', site) !== undefined
}

/** Sets or moves a timer, or clears it if `epochMs` is undefined. */
export function setTimer(turn: Turn, name: TimerName, epochMs: number | undefined): void {
  if (epochMs !== undefined) turn.view.put('timers', name, epochMs)
  else if (turn.view.get('timers', name) !== undefined) turn.view.remove('timers', name)
}

export function count(turn: Pick<Turn, 'view'>, name: string): void {
  turn.view.put('counters', name, (turn.view.get('counters', name) ?? 0) + 1)
}

/** Answers the caller of the local API that waits for `request`. */
export function answer(turn: Turn, request: string, told: Answer): void {
  turn.effects.push({ kind: 'answer', request, answer: told })
}

/** The next deadline, or undefined when nothing waits. */
export function wakeAt(tables: Tables): number | undefined {
  return smallest(tables.get('timers') ?? new Map())
}

/** Deadlines that have passed, the earliest first, ties by name. */
export function dueTimers(view: Draft<CoreTables>, now: number): string[] {
  return view
    .upTo('timers', now)
    .sort((a, b) => a[1] - b[1] || compareBytes(a[0], b[0]))
    .map(([name]) => name)
}
