// Computes the hash in a pulse: over all tranches between a host and a home. Both compute it from
// their own records. It shows at once whether a message between them was lost, and has one length
// however much runs.

import { sha256Hex } from '../../base/crypto.ts'
import { compareBytes, type Hash, type TrancheId } from '../../base/ids.ts'
import { formatRanges, type Ranges } from '../../base/ranges.ts'

export interface Leased {
  readonly id: TrancheId
  /** The home's newest directive. */
  readonly directive: 'go' | 'stop'
  /** Tasks whose results the home has. */
  readonly taken: Ranges
}

/** The hash does not depend on the order of the tranches. */
export function leasedDigest(tranches: readonly Leased[]): Hash {
  const lines = tranches.map(
    ({ id, directive, taken }) => `${id} ${directive} ${formatRanges(taken)}\n`,
  )
  return sha256Hex('gridnode/v1/leased\n', lines.sort(compareBytes).join(''))
}
