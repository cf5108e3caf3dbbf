// Sends each home one heartbeat (`pulse`) for all of its tranches at this host, which renews their
// leases together. Individual tranches are reported only when they change.

import { compareBytes, type SiteName } from '../../base/ids.ts'
import { leasedDigest } from '../../rules/market/heartbeat.ts'
import type { HostTranche } from '../model/host-records.ts'
import type { MessageOf } from '../model/messages.ts'
import { isUp, send, setTimer, type Turn } from '../model/turn.ts'
import { heartbeatMs, leaseEndOf, reportMsMax } from './records.ts'
import { proceed } from './tranches.ts'

/**
 * [PULSE-1] Sends a heartbeat every quarter of the lease, and every 15 s until it is acknowledged.
 */
export function onHeartbeatDue(turn: Turn, home: SiteName): void {
  const leased = tranchesOf(turn, home).flatMap(({ id, directive, taken, dropped }) =>
    directive === 'go' || directive === 'stop' ? [{ id, directive, taken, dropped }] : [],
  )
  // When the home reconnects, it receives everything immediately.
  if (leased.length === 0 || !isUp(turn, home)) return
  const { untilEpochMs = 0 } = turn.view.get('drained', 'own') ?? {}
  const downtime = untilEpochMs > turn.now && { down_until_ms: untilEpochMs }
  send(turn, home, { kind: 'pulse', at: turn.now, leased: leasedDigest(leased), ...downtime })
  setTimer(turn, `pulse/${home}`, turn.now + Math.min(reportMsMax, nextMs(turn, home)))
}

/** [ADOPT-2] Announces or withdraws a downtime at once. Returns the homes that are unreachable. */
export function announceDowntime(turn: Turn): SiteName[] {
  const homes = new Set(turn.view.where('hostTranches', isUnsettled).map(({ home }) => home))
  const sorted = [...homes].sort(compareBytes)
  for (const home of sorted) onHeartbeatDue(turn, home)
  return sorted.filter((home) => !isUp(turn, home))
}

function nextMs(turn: Turn, home: SiteName): number {
  return tranchesOf(turn, home).reduce(
    (least, { contract }) => Math.min(least, heartbeatMs(turn, contract)),
    Number.MAX_SAFE_INTEGER,
  )
}

function tranchesOf(turn: Turn, home: SiteName): HostTranche[] {
  return turn.view.where('hostTranches', isUnsettled).filter((tranche) => tranche.home === home)
}

function isUnsettled({ phase }: HostTranche): boolean {
  return phase !== 'settled'
}

export function onHeartbeatAck(
  turn: Turn,
  from: SiteName,
  { at, lease_seconds }: MessageOf<'pulse_heard'>,
): void {
  const { view, now } = turn
  const theirs = tranchesOf(turn, from)
  if (theirs.length === 0 || at > now) return
  // [PULSE-2] A message was lost and the two sites disagree, so report every tranche.
  if (lease_seconds === 0) return theirs.forEach(({ id }) => turn.toReport.add(id))
  const leaseUntilEpochMs = at + lease_seconds * 1000
  const known = view.get('pulsesAnswered', from)
  if (known && known.leaseUntilEpochMs >= leaseUntilEpochMs) return
  view.put('pulsesAnswered', from, { sentEpochMs: at, leaseUntilEpochMs })
  setTimer(turn, `pulse/${from}`, at + nextMs(turn, from))
  // Continue the tranches that were waiting for a lease.
  for (const { id, phase } of theirs) {
    if (phase === 'waiting' || phase === 'settling') proceed(turn, id)
  }
}

/** Sends a reconnected home its unacknowledged reports, and a heartbeat for the other tranches. */
export function onHomeUp(turn: Turn, home: SiteName): void {
  for (const tranche of tranchesOf(turn, home)) {
    const { id, phase } = tranche
    // [ADOPT-3] The home may be about to place the tasks of an expired lease again.
    const isExpired = leaseEndOf(turn, tranche) <= turn.now
    if (isExpired || turn.view.get('timers', `report/${id}`) !== undefined) turn.toReport.add(id)
    // A transfer that failed with the last link continues without its backoff.
    const isWaiting = phase === 'staging' && turn.view.get('timers', `retry/${id}`) !== undefined
    if (isWaiting) setTimer(turn, `retry/${id}`, turn.now)
  }
  onHeartbeatDue(turn, home)
}
