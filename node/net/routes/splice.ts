// Copies bytes between two connections, no faster than they can be written, and shares a rate limit
// evenly among the members that send [RELAY-4].

import type { Duplex } from 'node:stream'
import { clock, type Timer } from '../../system/clock.ts'

/** The account of one connection in one direction. */
interface Meter {
  /** Counts bytes that were copied, and returns how long to pause. */
  charge(bytes: number, nowMs: number): number
  close(): void
}

interface SpliceEnd {
  readonly stream: Duplex
  /** Charged with the bytes that are read from `stream`. */
  readonly meter?: Meter
}

/** Unused bandwidth is saved for this long, which compensates for late timers. */
const burstMs = 50

/** Returns a function that opens a meter for a connection of a member. */
export function openFairRate(bytesPerSecond: number): (member: string) => Meter {
  const accounts = new Map<string, { usedUntilMs: number; connections: number }>()
  const sending = new Set<{ readonly usedUntilMs: number }>()
  return (member) => {
    const account = accounts.getOrInsert(member, { usedUntilMs: -Infinity, connections: 0 })
    account.connections += 1
    return {
      charge(bytes, nowMs) {
        for (const one of sending) if (one.usedUntilMs < nowMs - burstMs) sending.delete(one)
        sending.add(account)
        const costMs = (bytes * sending.size * 1_000) / bytesPerSecond
        account.usedUntilMs = Math.max(account.usedUntilMs, nowMs - burstMs) + costMs
        // A small message waits for its own share only, not for the member's transfers [RELAY-3].
        return Math.min(account.usedUntilMs - nowMs, costMs * account.connections)
      },
      close() {
        account.connections -= 1
        if (account.connections === 0) accounts.delete(member)
      },
    }
  }
}

/**
 * Joins two connections. When one closes, the other closes after its pending data is written, or
 * after `lingerMs`.
 */
export function splice(
  ends: readonly [SpliceEnd, SpliceEnd],
  options: { readonly lingerMs: number; readonly onBytes: (count: number) => void },
): void {
  copy(ends[0], ends[1].stream, options)
  copy(ends[1], ends[0].stream, options)
}

function copy(
  { stream: from, meter }: SpliceEnd,
  to: Duplex,
  { lingerMs, onBytes }: Parameters<typeof splice>[1],
): void {
  let pause: Timer | undefined
  const resume = (): void => {
    if (!pause && !to.writableNeedDrain) from.resume()
  }
  const onClose = (): void => {
    pause?.stop()
    meter?.close()
    if (to.destroyed) return
    if (!from.readableEnded || to.writableFinished) return void to.destroy()
    const linger = clock.after(lingerMs, () => to.destroy())
    to.once('close', () => linger.stop())
    to.once('finish', () => to.destroy()).end()
  }
  from.on('error', () => from.destroy())
  if (from.destroyed) return onClose()
  from.on('data', (bytes: Buffer) => {
    if (!to.writable) return
    onBytes(bytes.length)
    const canWrite = to.write(bytes)
    const waitMs = Math.floor(meter?.charge(bytes.length, clock.monotonicMs()) ?? 0)
    if (!canWrite || waitMs > 0) from.pause()
    if (waitMs <= 0) return
    pause = clock.after(waitMs, () => {
      pause = undefined
      resume()
    })
  })
  to.on('drain', resume)
  from.once('end', () => to.end())
  from.once('close', onClose)
  from.resume()
}
