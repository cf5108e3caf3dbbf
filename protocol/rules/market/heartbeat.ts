// Computes the heartbeat hash over all tranches between a host and a home. Each side computes it
// from its own records, so a mismatch immediately reveals a lost message. Its size does not depend
// on the number of tasks.

import { sha256Hex } from '../../base/crypto.ts'
import { compareBytes, type Hash, type TrancheId } from '../../base/ids.ts'
import { formatRanges, type Ranges } from '../../base/ranges.ts'

export interface Leased {
  readonly id: TrancheId
  /** The home's latest directive. */
  readonly directive: 'go' | 'stop'
  /** Tasks whose results the home has fetched. */
  readonly taken: Ranges
  /** Tasks that were not adopted after a lapse. */
  readonly dropped?: Ranges | undefined
}

/** Hashes the tranches, independently of their order. */
export function leasedDigest(tranches: readonly Leased[]): Hash {
  const lines = tranches.map(({ id, directive, taken, dropped = [] }) => {
    const more = dropped.length > 0 ? ` ${formatRanges(dropped)}` : ''
    return `${id} ${directive} ${formatRanges(taken)}${more}\n`
  })
  return sha256Hex('gridnode/v1/leased\n', lines.sort(compareBytes).join(''))
}
