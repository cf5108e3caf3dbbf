// Samples the progress of a transfer at a fixed interval, also while it stalls. The command line
// imports this file too.

import { progressGapMs } from '../../protocol/rules/jobs/data/progress-report.ts'
import type { StagedTransfer } from '../../protocol/rules/market/locality/staged.ts'
import { clock, type Timer } from './clock.ts'

export interface TransferMeter<Phase> extends Disposable {
  /** Another phase or total begins a new transfer. */
  update(phase: Phase, bytesDone: number, bytesTotal: number): void
}

/** A brief transfer is never reported. The last report of any other has no bytes left. */
export function openTransferMeter<Phase>(
  report: (sample: StagedTransfer & { readonly phase: Phase }) => void,
): TransferMeter<Phase> {
  let latest: { phase: Phase; bytes_done: number; bytes_total: number } | undefined
  let [startMs, isReported, isClosed] = [0, false, false]
  let timer: Timer | undefined
  const sample = (): void => {
    const { bytes_done: done, bytes_total: total } = latest!
    const ms = Math.ceil(clock.monotonicMs() - startMs)
    if (isReported || done < total) report({ ...latest!, ms })
    isReported = done < total
    timer = isReported ? clock.after(progressGapMs, sample) : undefined
  }
  return {
    update(phase, bytesDone, bytesTotal) {
      if (isClosed) return
      if (
        !latest ||
        latest.phase !== phase ||
        latest.bytes_total !== bytesTotal ||
        bytesDone < latest.bytes_done
      )
        startMs = clock.monotonicMs()
      latest = { phase, bytes_done: bytesDone, bytes_total: bytesTotal }
      timer ??= clock.after(progressGapMs, sample)
    },
    [Symbol.dispose]() {
      isClosed = true
      timer?.stop()
      if (isReported) report({ ...latest!, bytes_done: latest!.bytes_total, ms: 0 })
    },
  }
}
