// Limits the rate of each source with a token bucket whose capacity is one minute's tokens.

import { BoundedMap } from '../system/bounded-map.ts'
import { clock } from '../system/clock.ts'

export interface Rate {
  /** Consumes `amount` tokens of `source`. Returns false if it has too few. */
  allow(source: string, amount?: number): boolean
}

/** Creates a rate limiter. Beyond `sourcesMax`, a new source evicts the least recently used one. */
export function openRate(perMinute: number, sourcesMax: number): Rate {
  const buckets = new BoundedMap<string, { level: number; atMs: number }>(sourcesMax)
  return {
    allow(source, amount = 1) {
      const nowMs = clock.monotonicMs()
      const bucket = buckets.get(source) ?? { level: perMinute, atMs: nowMs }
      const filled = bucket.level + ((nowMs - bucket.atMs) * perMinute) / 60_000
      bucket.level = Math.min(perMinute, filled)
      bucket.atMs = nowMs
      buckets.refresh(source, bucket)
      if (bucket.level < amount) return false
      bucket.level -= amount
      return true
    },
  }
}
