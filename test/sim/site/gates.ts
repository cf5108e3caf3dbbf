// Simulates the gates of one scheduler [COPY-2]. A task at a closed gate occupies its cores, runs
// nothing, and ends by itself after `gateMs`. Gates work while the daemon is down.

import type { TrancheId } from '../../../protocol/base/ids.ts'
import type { VirtualTime } from '../virtual-time.ts'

/** Not imported from the product, because scenarios also run against commits without gates. */
export const gateMs = 60_000

/** The time that a copy spent at its gate, in virtual time. */
export interface GateWait {
  readonly tag: TrancheId
  readonly cores: number
  readonly fromMs: number
  end?: { readonly atMs: number; readonly how: 'passed' | 'expired' | 'cancelled' }
}

interface Gated {
  readonly tag: TrancheId
  readonly cores: number
  readonly walltimeSeconds: number
  readonly hasGate?: boolean
}

export interface Gates {
  readonly waits: readonly GateWait[]
  isClosed(submission: Gated): boolean
  /** Returns a function that cancels the wait, unless it has ended. */
  wait(submission: Gated, on: { passed: () => void; expired: () => void }): () => void
  readonly open: (tag: TrancheId) => void
}

/** Returns how long a task may occupy its cores. */
export function limitMs({ walltimeSeconds, hasGate }: Gated): number {
  return walltimeSeconds * 1_000 + (hasGate ? gateMs : 0)
}

export function simulatedGates(time: VirtualTime): Gates {
  const waits: GateWait[] = []
  const opened = new Set<TrancheId>()
  const passes = new Map<TrancheId, () => void>()
  return {
    waits,
    isClosed: ({ tag, hasGate }) => hasGate === true && !opened.has(tag),
    wait({ tag, cores }, on) {
      const wait: GateWait = { tag, cores, fromMs: time.now() }
      const end = (how: NonNullable<GateWait['end']>['how']): void => {
        if (!passes.delete(tag)) return
        wait.end = { atMs: time.now(), how }
        if (how !== 'cancelled') on[how]()
      }
      waits.push(wait)
      passes.set(tag, () => end('passed'))
      time.after(gateMs, () => end('expired'))
      return () => end('cancelled')
    },
    open(tag) {
      opened.add(tag)
      passes.get(tag)?.()
    },
  }
}
