// Limits and measures the bulk transfers of a site [BULK-3]. All transfers in one direction share
// the limit, whatever their transport. Messages and requests do not count.

import { limits } from '../../../protocol/base/limits.ts'
import { BoundedMap } from '../../system/bounded-map.ts'
import { clock } from '../../system/clock.ts'
import type { BulkParts, MeasuredTransfer, PeerTransfers } from '../interface.ts'
import type { NetBounds } from '../limits.ts'

export interface TrafficSource {
  readonly peer: string
  readonly direction: keyof PeerTransfers
  readonly signal: AbortSignal
  readonly transport: () => Omit<MeasuredTransfer, 'bytesPerSecond'>
  readonly onBytes?: (count: number) => void
}

export interface Traffic {
  /** Returns the limit for each direction in bytes per second. */
  readonly bandwidth: () => number | undefined
  /** Passes the parts on within the limit, and records the rate of a large transfer. */
  meter(parts: BulkParts, source: TrafficSource): BulkParts
  /** Waits until these bytes may pass. */
  pace(bytes: number, source: Pick<TrafficSource, 'direction' | 'signal'>): Promise<void>
  /** Counts bytes that cannot wait, such as an attachment. Later transfers wait instead. */
  charge(direction: keyof PeerTransfers, bytes: number): void
  /** Returns whether bytes can be sent now within the limit. */
  canSend(): boolean
  transfersOf(peer: string): PeerTransfers
}

export const singleStream = { transport: 'single', connections: 1 } as const

const sliceBytesMin = 128 * 1024
const slicesPerSecond = 200
/** Unused bandwidth is saved for this long, which compensates for late timers. */
const burstMs = 50

export function openTraffic(bounds: NetBounds, bandwidth: Traffic['bandwidth']): Traffic {
  /** The monotonic time until which the bandwidth is used. */
  const usedUntilMs = { received: -Infinity, sent: -Infinity }
  const measured = new BoundedMap<string, PeerTransfers>(limits.sitesMax)

  /** Returns the time to wait before these bytes may pass. */
  function charge(direction: keyof PeerTransfers, bytes: number): number {
    const nowMs = clock.monotonicMs()
    const startMs = Math.max(usedUntilMs[direction], nowMs - burstMs)
    usedUntilMs[direction] = startMs + (bytes * 1_000) / (bandwidth() ?? Infinity)
    return startMs - nowMs
  }

  const pace: Traffic['pace'] = async (bytes, { direction, signal }) => {
    const waitMs = charge(direction, bytes)
    // After an abort, the transport reports the error.
    if (waitMs > 0) await clock.sleep(waitMs, signal).catch(() => undefined)
  }

  function record({ peer, direction, transport }: TrafficSource, bytesPerSecond: number): void {
    const known = measured.get(peer)
    measured.refresh(peer, { ...known, [direction]: { ...transport(), bytesPerSecond } })
  }

  return {
    bandwidth,
    pace,
    charge,
    canSend: () => usedUntilMs.sent <= clock.monotonicMs(),
    async *meter(parts, source) {
      const sinceMs = clock.monotonicMs()
      let total = 0
      const iterator = parts[Symbol.asyncIterator]()
      try {
        for (let into: Uint8Array | undefined; ;) {
          const sliceBytes = Math.max(
            sliceBytesMin,
            Math.floor((bandwidth() ?? Infinity) / slicesPerSecond),
          )
          const { done, value: part } = await iterator.next(into?.subarray(0, sliceBytes))
          if (done) break
          total += part.byteLength
          source.onBytes?.(part.byteLength)
          for (let at = 0; at < part.byteLength; at += sliceBytes) {
            const slice = part.subarray(at, at + sliceBytes)
            if (sliceBytes < Infinity && !source.signal.aborted)
              await pace(slice.byteLength, source)
            into = yield slice
          }
        }
      } finally {
        await iterator.return?.()
      }
      if (total < bounds.channelBytesMin) return
      record(source, Math.round((total * 1_000) / Math.max(1, clock.monotonicMs() - sinceMs)))
    },
    transfersOf: (peer) => measured.get(peer) ?? {},
  }
}
