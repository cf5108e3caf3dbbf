// Computes how many cosignatures a head needs before its site may spend an allocation [GRANT-4].

import type { SiteName } from '../../base/ids.ts'

/**
 * Returns the required number of cosignatures. A payer that is a witness needs one fewer, because
 * it cannot vouch for its own log; docs/internals/protocol.md explains why that is safe.
 */
export function cosignaturesNeeded(
  { witnesses, quorum }: { readonly witnesses: readonly SiteName[]; readonly quorum: number },
  payer: SiteName,
): number {
  return witnesses.includes(payer) ? Math.max(1, quorum - 1) : quorum
}

/** [GRANT-2] The time for the proof of a hold. No home waits longer for a response to its award. */
export const proofMsMax = 60_000
