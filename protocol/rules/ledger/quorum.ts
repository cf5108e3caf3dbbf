// How many witnesses must have cosigned a head before its log may spend an allocation [GRANT-4].

import type { SiteName } from '../../base/ids.ts'

/**
 * A payer that is a witness needs one less, because it cannot vouch for its own log; PROTOCOL says
 * why that is safe.
 */
export function cosignaturesNeeded(
  { witnesses, quorum }: { readonly witnesses: readonly SiteName[]; readonly quorum: number },
  payer: SiteName,
): number {
  return witnesses.includes(payer) ? Math.max(1, quorum - 1) : quorum
}
