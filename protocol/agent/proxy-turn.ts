// Defines one call of the step for a proxy, and the operations that its decisions share.

import { assert } from '../base/assert.ts'
import type { Forwarded, Return } from './proxy-record.ts'
import type {
  ProxyAction,
  ProxyObservation,
  ProxyStep,
  Run,
  SeenJob,
  Tending,
  Wait,
} from './proxy-types.ts'

/** One call of the step. `record` is its own copy. */
export interface Turn {
  readonly id: number
  readonly record: { -readonly [Key in keyof Tending]: Tending[Key] }
  readonly done: NonNullable<Tending['done']>
  readonly seen: ProxyObservation
  readonly now: number
}

export type Next = ProxyStep['next']

export function isRunningOnProxyNodes(
  job: SeenJob | undefined,
): job is SeenJob & { state: 'running' } {
  return job?.state === 'running' && job.isOnProxyNodes
}

export function returnOf({ proxy }: Run): Return | undefined {
  const { returnedBecause: why, isTemporary = false } = proxy ?? {}
  return why === undefined ? undefined : { why, isTemporary }
}

export function beginReturn(turn: Turn, returning: Return): Next {
  store(turn, { returning })
  return 'soon'
}

/** Ends a live proxy without an outcome. */
export function endProxy(turn: Turn): Next | undefined {
  return turn.seen.proxy?.isAlive ? once(turn, { kind: 'end' }) : undefined
}

/**
 * [PROXY-5] An exit code would end the job if a crash of the controller undid its requeue. But the
 * hook must not requeue a job that runs at home.
 */
export function killProxy(turn: Turn): Next | undefined {
  const { job } = turn.record
  if (job?.state === 'running' && !job.isOnProxyNodes) return endProxy(turn)
  return turn.seen.proxy?.isAlive ? once(turn, { kind: 'kill' }) : undefined
}

/** A proxy needs its directory until it has exited, so the removal may be refused. */
export function forget({ record }: Turn): Next {
  Object.assign(record, { stored: undefined, seenAt: undefined })
  return { kind: 'remove' }
}

export function comment(turn: Turn, phase: string): Next | undefined {
  return once(turn, { kind: 'comment', phase })
}

/** Returns the first of the actions that the pass has not done. */
export function once({ done }: Turn, ...actions: ProxyAction[]): ProxyAction | undefined {
  return actions.find(({ kind }) => !done[kind])
}

export function storedOf({ record }: Turn): Forwarded {
  assert(record.stored, 'a job in this state has a record')
  return record.stored
}

export function store(turn: Turn, change: Partial<Forwarded>): void {
  turn.record.stored = { ...storedOf(turn), ...change }
}

export function waitedMs({ record, seen: { activeMs } }: Turn, kind: Wait): number {
  const sinceMs = record.since?.[kind] ?? activeMs
  record.since = { ...record.since, [kind]: sinceMs }
  return activeMs - sinceMs
}

export function stopWaiting({ record }: Turn, kind: Wait): void {
  record.since = { ...record.since, [kind]: undefined }
}
