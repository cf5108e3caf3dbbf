// Schedules the rounds of dead-peer detection for all links [LINK-5]. A round checks each link
// once. With few links it takes a single timer wakeup; with many it is spread over several, so that
// a thousand pings are not sent simultaneously.

import { clock, type Timer } from '../system/clock.ts'
import type { NetBounds } from './limits.ts'
import type { Link } from './link.ts'

interface HeartbeatOptions {
  readonly bounds: NetBounds
  links(): readonly Pick<Link, 'heartbeat'>[]
  /** Called at the start of each round. */
  onRound(): void
}

const linksPerBatch = 64

export function openHeartbeats({ bounds, links, onRound }: HeartbeatOptions): Timer {
  let timer = clock.after(bounds.heartbeatMs, round)

  function round(): void {
    onRound()
    const all = links()
    const roundMs = Math.max(bounds.heartbeatMs, all.length * bounds.heartbeatMsPerLink)
    const quietMs = Math.min(bounds.quietMsMax, all.length * bounds.quietMsPerLink)
    const quietRounds = Math.floor(quietMs / roundMs)
    const batches = Math.max(1, Math.ceil(all.length / linksPerBatch))
    const checkBatch = (at: number): void => {
      timer = clock.after(roundMs / batches, at + 1 < batches ? () => checkBatch(at + 1) : round)
      for (const link of all.slice(at * linksPerBatch, (at + 1) * linksPerBatch)) {
        link.heartbeat(quietRounds)
      }
    }
    checkBatch(0)
  }

  return { stop: () => timer.stop() }
}
