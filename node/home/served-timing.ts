// Times the inputs that the home serves, because released hosts do not report their rate [PLACE-2].

import { largeBytesMin } from '../../protocol/rules/market/locality/staged.ts'
import type { Loop } from '../loop/loop.ts'
import { clock } from '../system/clock.ts'

/** A host that already has some of the inputs never fetches all, so a pause also ends a transfer. */
const pauseMs = 30_000

interface Served {
  readonly firstMs: number
  readonly lastMs: number
  readonly bytes: number
}

interface ServedTiming {
  add(contract: string, served: { readonly bytes: number; readonly isComplete: boolean }): void
}

/** Paused transfers are reported when more inputs are served, so there is no timer to stop. */
export function openServedTiming(loop: Pick<Loop, 'push'>): ServedTiming {
  /** In order of `lastMs`. */
  const active = new Map<string, Served>()
  const report = (contract: string, { firstMs, lastMs, bytes }: Served): void => {
    active.delete(contract)
    if (bytes < largeBytesMin) return
    loop.push({ kind: 'inputsServed', contract, bytes, ms: Math.ceil(lastMs - firstMs) })
  }
  return {
    add(contract, { bytes, isComplete }) {
      const now = clock.monotonicMs()
      for (const [other, served] of active) {
        if (now - served.lastMs < pauseMs) break
        report(other, served)
      }
      const known = active.get(contract) ?? { firstMs: now, bytes: 0 }
      const served = { firstMs: known.firstMs, lastMs: now, bytes: known.bytes + bytes }
      active.delete(contract)
      if (isComplete) report(contract, served)
      else active.set(contract, served)
    },
  }
}
