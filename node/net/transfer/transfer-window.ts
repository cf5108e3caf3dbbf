// Decides how many connections a striped transfer uses, and how many bytes it may have in flight
// [BULK-2]. The window follows the queueing delay, as in LEDBAT (RFC 6817): it grows while the round
// trip stays near its minimum, and shrinks when data waits in a queue in front of other traffic.

import { blockBytes, stripesMax } from './striped-frames.ts'

/** The queueing delay that a transfer may cause. */
export const queueMsMax = 25
const windowBytesMin = 4 * blockBytes
const windowBytesFirst = 16 * blockBytes
/** What one connection is expected to have in flight, with the default buffers of Linux. */
const bytesPerConnection = 1024 * 1024
/** Assumed for a peer whose rate has not been measured: 1 Gbit/s. */
const bytesPerMsAssumed = 125_000
const roundMsMin = 50
const roundsPerProbe = 10

export interface Path {
  readonly roundTripMs: number
  /** The rate of the last large transfer from this peer. */
  readonly bytesPerMs: number | undefined
}

export interface TransferWindow {
  bytes(): number
  roundTripMs(): number
  connections(): number
  /** Starts a request. The time since the last one is not measured. */
  resume(nowMs: number): void
  onReceived(bytes: number): void
  onRoundTrip(sample: { readonly ms: number; readonly nowMs: number }): void
}

export function openTransferWindow(path: Path, bytesMax: number): TransferWindow {
  const bounded = (bytes: number): number => Math.max(windowBytesMin, Math.min(bytesMax, bytes))
  let baseMs = path.roundTripMs
  const product = (path.bytesPerMs ?? bytesPerMsAssumed) * baseMs
  let connections = Math.max(1, Math.min(stripesMax, Math.ceil(product / bytesPerConnection)))
  let window = bounded(path.bytesPerMs === undefined ? windowBytesFirst : product)
  let isStarting = true
  let round = { sinceMs: 0, bytes: 0, leastMs: Infinity }
  let probe = { rounds: 0, bytes: 0, ms: 0, isQueued: false }
  let probedBytesPerMs = 0

  /** Doubles the connections while the line is not full and the last doubling raised the rate. */
  function endProbe(): void {
    const bytesPerMs = probe.bytes / probe.ms
    if (!probe.isQueued && bytesPerMs > 1.2 * probedBytesPerMs) {
      connections = Math.min(stripesMax, 2 * connections)
      probedBytesPerMs = bytesPerMs
    }
    probe = { rounds: 0, bytes: 0, ms: 0, isQueued: false }
  }

  function endRound(ms: number): void {
    // The least sample of a round excludes the delays of a busy event loop.
    const queueMs = round.leastMs - baseMs
    const filling = (round.bytes / ms) * (baseMs + queueMsMax)
    if (queueMs > queueMsMax) {
      // A delay that persists at the smallest window is caused by other traffic, or by a new route.
      if (window === windowBytesMin) baseMs = round.leastMs
      window = bounded(Math.max(window / 2, Math.min(window, filling)))
      isStarting = false
    } else if (queueMs < queueMsMax / 2 && window < 3 * filling) {
      window = bounded(window * 1.125)
    }
    probe.rounds += 1
    probe.bytes += round.bytes
    probe.ms += ms
    probe.isQueued ||= queueMs > queueMsMax / 2
    if (probe.rounds === roundsPerProbe) endProbe()
  }

  return {
    bytes: () => window,
    roundTripMs: () => baseMs,
    connections: () => connections,
    resume: (nowMs) => void (round = { sinceMs: nowMs, bytes: 0, leastMs: Infinity }),
    onReceived(bytes) {
      round.bytes += bytes
      // The window doubles in each round trip, but only while it is in use.
      if (isStarting && window < 2 * round.bytes + windowBytesFirst)
        window = bounded(window + bytes)
    },
    onRoundTrip({ ms, nowMs }) {
      baseMs = Math.min(baseMs, ms)
      round.leastMs = Math.min(round.leastMs, ms)
      if (nowMs - round.sinceMs < Math.max(roundMsMin, baseMs)) return
      endRound(nowMs - round.sinceMs)
      round = { sinceMs: nowMs, bytes: 0, leastMs: Infinity }
    },
  }
}
