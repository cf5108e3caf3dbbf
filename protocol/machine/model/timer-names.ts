// Defines the names of timers. They are keys of the stored table `timers`, so a kind is never
// renamed. Less obvious kinds: `forget` purges a job, `keep` abandons a hosted tranche, `order`
// retries a control command, `pulse` sends a heartbeat, `speak` enables public statements after
// startup, `wanted` requests missing receipts, `doubt` reviews quick failures, and no job is purged
// before `retain`.

const timerKinds = [
  'archive',
  'bid',
  'bidder',
  'booking',
  'calendar',
  'challenge',
  'check',
  'claim',
  'clause',
  'control',
  'day',
  'deliver',
  'dispatch',
  'doubt',
  'evidence',
  'exchange',
  'forget',
  'guest',
  'hours',
  'idle',
  'invite',
  'keep',
  'key',
  'late',
  'lease',
  'ledger',
  'meter',
  'offer',
  'order',
  'peers',
  'proof',
  'pulse',
  'quote',
  'race',
  'receipts',
  'reconcile',
  'recover',
  'rental',
  'report',
  'request',
  'result',
  'retain',
  'retry',
  'speak',
  'stop',
  'stuck',
  'wait',
  'walltime',
  'wanted',
  'window',
] as const

export type TimerKind = (typeof timerKinds)[number]

/** A kind and the key of the record that the timer belongs to, such as `lease/7f3a…`. */
export type TimerName = `${TimerKind}/${string}`

const known: ReadonlySet<string> = new Set(timerKinds)

export function isTimerKind(kind: string): kind is TimerKind {
  return known.has(kind)
}
