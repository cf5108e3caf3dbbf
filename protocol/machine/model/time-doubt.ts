// [CLOCK-3] Describes a period that has passed by one reading of the clock, but not by another.
// Nothing is signed, expired or deleted on account of it. node/time/README.md has the rules.

import type { TimerKind } from './timer-names.ts'

export interface TimeDoubt {
  /** The length of the period. */
  readonly gapMs: number
  /** Its end, which is when the doubt arose. */
  readonly untilEpochMs: number
  /** Set if the current time itself is unconfirmed, because the machine has restarted. */
  readonly isProvisional: boolean
}

export interface Moment {
  readonly now: number
  readonly doubt?: TimeDoubt | undefined
}

/** Returns a time that has certainly passed. */
export function provenNow({ now, doubt }: Moment): number {
  return now - (doubt?.gapMs ?? 0)
}

/** Returns the date of a new statement. A date in the future would bind all later ones. */
export function signingTime(moment: Moment): number {
  return moment.doubt?.isProvisional ? provenNow(moment) : moment.now
}

/** A time within the doubtful period has not passed. */
export function hasPassed(moment: Moment, epochMs: number): boolean {
  const { now, doubt } = moment
  return epochMs <= (doubt && epochMs < doubt.untilEpochMs ? provenNow(moment) : now)
}

const kinds = (...all: TimerKind[]): ReadonlySet<string> => new Set(all)
const deleting = kinds('archive', 'day', 'forget', 'guest', 'invite', 'keep', 'key')
const scheduled = kinds('booking', 'hours', 'late', 'rental', 'result', 'wait')

/** Returns whether a timer must wait until the time is confirmed. */
export function isSuspended(doubt: TimeDoubt | undefined, name: string, dueMs: number): boolean {
  if (!doubt) return false
  const kind = name.slice(0, name.indexOf('/'))
  // The site ignores the heartbeats that would renew a lease.
  if (kind === 'lease') return doubt.isProvisional
  return deleting.has(kind) || (scheduled.has(kind) && dueMs < doubt.untilEpochMs)
}
