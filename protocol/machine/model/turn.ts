// Defines the context of one step: the state to read and write, and the pending effects. All
// handlers share one draft, so a step either succeeds completely or fails an assertion and changes
// nothing.
//
// Invariant: handlers only mark statements, reports and acks; the end of the step sends them in
// batches. Messages that refer to statements of the step are sent after those statements.

import { smallest } from '../../base/earliest.ts'
import { compareBytes, type JobId, type SiteName, type TrancheId } from '../../base/ids.ts'
import type { Draft, Tables } from '../../base/tables.ts'
import type { MachineResponse, Effect } from './effects.ts'
import type { Message } from './messages.ts'
import type { CoreTables, Self } from './tables.ts'
import { isSuspended, type Moment, type TimeDoubt } from './time-doubt.ts'
import type { TimerName } from './timer-names.ts'

export interface Turn extends Moment {
  readonly self: Self
  readonly view: Draft<CoreTables>
  readonly effects: Effect[]
  /** Messages that refer to statements of this step and are sent after them. */
  readonly trailing: Effect[]
  /**
   * Local jobs to process, because their pending tasks may be placeable or the job may have ended.
   */
  readonly toPlace: Set<JobId>
  /** Peers that are due outbox statements or an acknowledgment. */
  readonly toDeliver: Set<SiteName>
  /** Tranches at this host to report to their home. */
  readonly toReport: Set<TrancheId>
  /** Tranches of this home whose host is due an acknowledgment. */
  readonly toAck: Set<TrancheId>
  /** Sites proven dishonest in this step. They receive no work, and their bids are dropped. */
  readonly accused: Set<SiteName>
  /** Witnesses whose cosignature on the local head has arrived. */
  readonly cosigned: Set<SiteName>
}

export function beginTurn(self: Self, view: Turn['view'], now: number, doubt?: TimeDoubt): Turn {
  return {
    self,
    view,
    now,
    doubt,
    effects: [],
    trailing: [],
    toDeliver: new Set(),
    toReport: new Set(),
    toAck: new Set(),
    toPlace: new Set(),
    accused: new Set(),
    cosigned: new Set(),
  }
}

/**
 * Updates fields of a record, always starting from its latest state, because a copy read earlier in
 * the step may be stale. Has no effect if the record does not exist. For jobs use `changeJob`,
 * which also updates the queue counts.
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

/** Responds to the local API caller that is waiting for `request`. */
export function answer(turn: Turn, request: string, response: MachineResponse): void {
  turn.effects.push({ kind: 'answer', request, answer: response })
}

/** Returns the next timer deadline, or undefined if no timer is set. */
export function wakeAt(tables: Tables, doubt?: TimeDoubt): number | undefined {
  const timers = (tables.get('timers') ?? new Map()) as Map<string, number>
  if (!doubt) return smallest(timers)
  let first: number | undefined
  for (const [name, dueMs] of timers) {
    if (dueMs < (first ?? Infinity) && !isSuspended(doubt, name, dueMs)) first = dueMs
  }
  return first
}

/** Returns the expired timers, earliest first, with ties sorted by name. */
export function dueTimers({ view, now, doubt }: Turn): string[] {
  return view
    .upTo('timers', now)
    .filter(([name, dueMs]) => !isSuspended(doubt, name, dueMs))
    .sort((a, b) => a[1] - b[1] || compareBytes(a[0], b[0]))
    .map(([name]) => name)
}
