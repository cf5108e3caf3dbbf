// Determines whether an allocation starts after its grantee's current epoch did [GRANT-3]. A home
// never spends an allocation before its start, so no earlier epoch can have spent such an
// allocation.

import type { SiteName } from '../../base/ids.ts'
import { parseStatement } from '../../rules/ledger/statement.ts'
import type { GrantRecord } from '../../rules/ledger/tables.ts'
import type { Turn } from '../model/turn.ts'

type Reader = Pick<Turn['view'], 'get' | 'entries'>

const startKey = 'epochStart'

/** [CLOCK-3] The genesis of a restore on another machine has the date of the backup. */
export function noteEpochStart(view: Pick<Turn['view'], 'put'>, now: number): void {
  view.put('offerSequence', startKey, now)
}

export function isOfCurrentEpoch(
  view: Reader,
  { grantee, startsEpochMs }: Pick<GrantRecord, 'grantee' | 'startsEpochMs'>,
): boolean {
  const epoch = view.get('ledgerMembers', grantee)?.epoch ?? 1
  return epoch === 1 || startsEpochMs > epochStart(view, grantee, epoch)
}

/**
 * A site timestamps its own genesis, so the last sighting of an earlier log serves as a lower
 * bound.
 */
function epochStart(view: Reader, site: SiteName, epoch: number): number {
  let start = Infinity
  for (const note of view.get('members', site)?.renewals ?? []) {
    const parsed = parseStatement(note)
    const statement = parsed.ok ? parsed.value.statement : undefined
    if (statement?.kind === 'genesis' && statement.e === epoch) start = statement.at
  }
  for (const [origin, head] of view.entries('heads')) {
    const isEarlier = head.site === site && !origin.endsWith(`/e${epoch}`)
    if (isEarlier) start = Math.max(start, head.seenEpochMs)
  }
  const isOwn = view.get('ledgerHead', 'head')?.site === site
  return Math.max(start, (isOwn && view.get('offerSequence', startKey)) || 0)
}
