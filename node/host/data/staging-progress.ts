// Measures the staging of one tranche and reports it to the state machine, at most once a second
// [PLACE-2]. A staging that is both small and brief causes no event.

import type { TrancheId } from '../../../protocol/base/ids.ts'
import {
  largeBytesMin,
  stagedGapMs,
  type Staged,
  type StagedTransfer,
} from '../../../protocol/rules/market/locality/staged.ts'
import type { Loop } from '../../loop/loop.ts'
import { clock, type Timer } from '../../system/clock.ts'

export interface StagingProgress {
  /**
   * Updates the totals of one origin. The first call starts its clock, and the `bytesDone` of that
   * call count as already present.
   */
  update(
    from: 'home' | 'urls',
    totals: { readonly bytesDone: number; readonly bytesTotal: number },
  ): void
  setUnpacking(isUnpacking: boolean): void
  /** Whether a download is waiting for the limit of a server. */
  setThrottled(isThrottled: boolean): void
  /** Reports the final values. Must precede the event with the outcome of the staging. */
  close(): void
}

export function openStagingProgress(loop: Pick<Loop, 'push'>, tranche: TrancheId): StagingProgress {
  const starts = new Map<string, { readonly ms: number; readonly bytes: number }>()
  const transfers: { home?: StagedTransfer; urls?: StagedTransfer } = {}
  let [isUnpacking, isThrottled, isReported, isClosed] = [false, false, false, false]
  let timer: Timer | undefined
  const report = (): void => {
    timer = undefined
    isReported = true
    const staged: Staged = {
      ...transfers,
      ...(isUnpacking && { unpacking: 1 }),
      ...(isThrottled && { throttled: 1 }),
    }
    loop.push({ kind: 'trancheStagingProgressed', tranche, staged })
  }
  const schedule = (): void => {
    if (!isClosed) timer ??= clock.after(stagedGapMs, report)
  }
  return {
    update(from, { bytesDone, bytesTotal }) {
      const now = clock.monotonicMs()
      const start = starts.get(from) ?? { ms: now, bytes: bytesDone }
      starts.set(from, start)
      const total = Math.max(0, bytesTotal - start.bytes)
      const done = Math.min(total, Math.max(0, bytesDone - start.bytes))
      const known = transfers[from]
      if (known?.bytes_done === done && known.bytes_total === total) return
      transfers[from] = { bytes_done: done, bytes_total: total, ms: Math.ceil(now - start.ms) }
      schedule()
    },
    setUnpacking(value) {
      if (value !== isUnpacking) schedule()
      isUnpacking = value
    },
    setThrottled(value) {
      if (value !== isThrottled) schedule()
      isThrottled = value
    },
    close() {
      if (isClosed) return
      timer?.stop()
      ;[isClosed, isUnpacking, isThrottled] = [true, false, false]
      const isLarge = Object.values(transfers).some((one) => one.bytes_done >= largeBytesMin)
      if (isReported || isLarge) report()
    },
  }
}
