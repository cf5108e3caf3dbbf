// Builds this site's view of the federation: policy, allocations, and cosignatures of the local
// log.

import type { FederationResponse } from '../../../protocol/api/jobs.ts'
import { compareBytes, type SiteName } from '../../../protocol/base/ids.ts'
import type { Tables } from '../../../protocol/base/tables.ts'
import {
  freeOf,
  openHead,
  policyOf,
  type GrantRecord,
} from '../../../protocol/rules/ledger/tables.ts'
import { viewOf } from '../../loop/tables.ts'
import { governanceView } from './governance-view.ts'

export function federationView(tables: Tables, self: SiteName): FederationResponse {
  const view = viewOf(tables)
  const { federation, federationName, founder, frontier } = openHead(view)
  const policy = policyOf(view)
  const grants = [...view.entries('ledgerGrants')].map(([sid, grant]) => ({
    sid,
    name: grant.name,
    grantee: grant.grantee,
    authority: grant.authority,
    amount: String(grant.amount),
    // Only the grantee's log has all credit holds on the allocation. The grantee reports them to
    // the authority.
    ...sumsOf(grant, grant.grantee === self ? grant : view.get('allocationUsage', sid)),
    startsEpochMs: grant.startsEpochMs,
    untilEpochMs: grant.untilEpochMs,
  }))
  const cosigned = [...view.entries('cosigned')].flatMap(([site, known]) => {
    const newest = known.toSorted((a, b) => b.size - a.size)[0]
    return newest ? [{ site, size: newest.size, seconds: newest.seconds }] : []
  })
  const held = [...view.entries('heads')].map(([origin, { site, size, seenEpochMs }]) => ({
    site,
    origin,
    size,
    seenEpochMs,
  }))
  return {
    federation,
    name: federationName,
    founder,
    entries: frontier.size,
    governance: governanceView(tables),
    ...(policy.version > 0 && {
      policy: {
        version: policy.version,
        witnesses: policy.witnesses,
        quorum: policy.quorum,
        authorities: policy.authorities,
      },
    }),
    grants: grants.toSorted((a, b) => compareBytes(a.name, b.name) || compareBytes(a.sid, b.sid)),
    cosigned: cosigned.toSorted((a, b) => compareBytes(a.site, b.site)),
    held: held.toSorted((a, b) => compareBytes(a.origin, b.origin)),
  }
}

function sumsOf(
  grant: GrantRecord,
  used: Pick<GrantRecord, 'held' | 'spent'> | undefined,
): Pick<FederationResponse['grants'][number], 'held' | 'spent' | 'free'> {
  if (!used) return {}
  const { held, spent } = used
  const free = freeOf({ ...grant, held, spent })
  return { held: String(held), spent: String(spent), free: String(free) }
}
