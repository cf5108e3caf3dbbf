// Adds up the transfers of a tranche for its progress report [PLACE-2]. Bytes that were already
// present count neither as done nor as expected, because the home derives a rate from the totals.

import type { TransferProgress } from '../../staging/transfer.ts'
import type { StagingProgress } from './staging-progress.ts'

export interface Transfer {
  /** The bytes of the first call count as already present. */
  readonly onBytes: (bytesDone: number) => void
  /** Marks the file as complete. `isHit`: it was in the cache. */
  finish(isHit: boolean): void
}

export interface TransferTotals {
  expect(from: 'home' | 'urls', sizeBytes: number): Transfer
  /** Receives the progress of the fetches into the chunk store, which run one at a time. */
  readonly onTreeProgress: (progress: TransferProgress) => void
  setUnpacking(isUnpacking: boolean): void
  setThrottled(isThrottled: boolean): void
}

export function openTransferTotals(progress: StagingProgress): TransferTotals {
  const totals = { home: { bytesDone: 0, bytesTotal: 0 }, urls: { bytesDone: 0, bytesTotal: 0 } }
  const expect: TransferTotals['expect'] = (from, sizeBytes) => {
    const total = totals[from]
    total.bytesTotal += sizeBytes
    let [counted, isStarted] = [0, false]
    const advance = (bytesDone: number, isPresent: boolean): void => {
      if (isPresent) total.bytesTotal -= bytesDone - counted
      else total.bytesDone += bytesDone - counted
      counted = bytesDone
      progress.update(from, total)
    }
    return {
      onBytes(bytesDone) {
        advance(bytesDone, !isStarted)
        isStarted = true
      },
      finish: (isHit) => advance(sizeBytes, isHit),
    }
  }
  let tree: { readonly transfer: Transfer; readonly bytesTotal: number } | undefined
  return {
    expect,
    onTreeProgress({ bytesDone, bytesTotal }) {
      if (tree?.bytesTotal !== bytesTotal)
        tree = { transfer: expect('home', bytesTotal), bytesTotal }
      tree.transfer.onBytes(bytesDone)
    },
    setUnpacking: (isUnpacking) => progress.setUnpacking(isUnpacking),
    setThrottled: (isThrottled) => progress.setThrottled(isThrottled),
  }
}
