// Renews the leases of all tranches at a host together, when the host's heartbeat shows that both
// sites agree on the set of tranches.

import type { SiteName, TrancheId } from '../../base/ids.ts'
import { limits } from '../../base/limits.ts'
import type { View } from '../../base/tables.ts'
import { leasedDigest, type Leased } from '../../rules/market/heartbeat.ts'
import type { HomeTranche } from '../model/home-records.ts'
import type { MessageOf } from '../model/messages.ts'
import type { CoreTables } from '../model/tables.ts'
import { change, send, setTimer, type Turn } from '../model/turn.ts'
import { isStalled } from './stall-timeout.ts'

/** Returns when the lease of a tranche expires, or 0 if it has no lease. */
export function leaseUntil(view: View<CoreTables>, { id, host, state }: HomeTranche): number {
  if (state.kind !== 'live') return 0
  const together = view.get('liveTranches', id) === undefined ? 0 : view.get('pulsesHeard', host)
  return Math.max(state.leaseUntilEpochMs, together ?? 0)
}

/** [PULSE-1] [PULSE-2] Renews all leases from now, or none if the two sites disagree. */
export function onHeartbeat(turn: Turn, from: SiteName, pulse: MessageOf<'pulse'>): void {
  const { at, leased } = pulse
  const { leaseSeconds } = turn.self.market
  const ours = leasedAt(turn, from)
  const agreed = ours.length > 0 && leasedDigest(ours) === leased
  if (agreed) turn.view.put('pulsesHeard', from, turn.now + leaseSeconds * 1000)
  noteDowntime(turn, ours, (pulse.down_until_ms ?? 0) - at)
  send(turn, from, { kind: 'pulse_heard', at, lease_seconds: agreed ? leaseSeconds : 0 })
}

/** [ADOPT-2] Each heartbeat replaces the announcement of the one before. */
function noteDowntime(turn: Turn, leased: readonly Leased[], leftMs: number): void {
  const downUntilEpochMs = turn.now + Math.min(leftMs, limits.downtimeSeconds * 1000)
  for (const { id } of leased) {
    const { downUntilEpochMs: before, ...tranche } = turn.view.get('homeTranches', id)!
    if (leftMs > 0) turn.view.put('homeTranches', id, { ...tranche, downUntilEpochMs })
    else if (before !== undefined) turn.view.put('homeTranches', id, tranche)
  }
}

function leasedAt(turn: Turn, host: SiteName): Leased[] {
  const { view } = turn
  const all: Leased[] = []
  for (const [id, at] of Array.from(view.entries('liveTranches'))) {
    const tranche = at === host ? view.get('homeTranches', id) : undefined
    if (tranche?.state.kind !== 'live' || tranche.adoption) continue
    if (isStalled(turn, tranche)) excludeFromHeartbeats(turn, tranche)
    else
      all.push({
        id: tranche.id,
        directive: tranche.stop ? 'stop' : 'go',
        taken: tranche.taken,
        dropped: tranche.dropped,
      })
  }
  return all
}

/** [PULSE-3] Preserves the lease already promised. From now on, only reports renew it. */
function excludeFromHeartbeats(turn: Turn, tranche: HomeTranche): void {
  const leaseUntilEpochMs = leaseUntil(turn.view, tranche)
  change(turn, 'homeTranches', tranche.id, { state: { kind: 'live', leaseUntilEpochMs } })
  turn.view.remove('liveTranches', tranche.id)
  setTimer(turn, `lease/${tranche.id}`, leaseUntilEpochMs)
}

/** Lets the host's heartbeats renew the lease of this tranche from now on. */
export function renewWithHeartbeats(turn: Turn, id: TrancheId, host: SiteName): void {
  if (turn.view.get('liveTranches', id) === undefined) turn.view.put('liveTranches', id, host)
}
