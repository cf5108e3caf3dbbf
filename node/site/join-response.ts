// Verifies a sponsor's response to a join request: the federation must be the one in the token, and
// a chain of admissions must lead from its founder to every member.

import { fromHex, sameBytes } from '../../protocol/base/crypto.ts'
import type { FederationId, SiteName } from '../../protocol/base/ids.ts'
import { draft, type Draft } from '../../protocol/base/tables.ts'
import type { CoreTables, MemberRecord } from '../../protocol/machine/model/tables.ts'
import { admitMember, isMember, logPublic, openLedger } from '../../protocol/rules/ledger/ledger.ts'
import type { JoinResponse, JoinToken } from '../../protocol/rules/ledger/membership.ts'
import { parseStatement } from '../../protocol/rules/ledger/statement.ts'
import { Problem } from '../system/failure.ts'

export interface Joined {
  readonly site: SiteName
  readonly federation: FederationId
  readonly federationName: string
  readonly sponsor: SiteName
  readonly members: readonly SiteName[]
}

/**
 * Verifies the entire response in a new ledger, which becomes the site's initial state. `genesis`
 * is the one sent in the request.
 *
 * @throws Problem `untrue`
 */
export function verifyJoinResponse(
  response: JoinResponse,
  request: { readonly token: JoinToken; readonly self: SiteName; readonly genesis: string },
): { readonly view: Draft<CoreTables>; readonly joined: Joined } {
  const { token, self, genesis } = request
  const invalid = (what: string): Problem =>
    new Problem('untrue', `cannot verify the response from ${token.sponsor}: ${what}`)
  const federation = parseStatement(response.federation)
  if (!federation.ok || federation.value.statement.kind !== 'federation') {
    throw invalid('it contains no federation statement')
  }
  if (federation.value.sid !== token.federation) {
    throw invalid(`it is for another federation (${federation.value.sid.slice(0, 16)})`)
  }
  const view = draft<CoreTables>(new Map())
  const opened = openLedger(view, self, { federation: response.federation, genesis })
  if (!opened.ok) throw invalid(refusalText(opened.refusal))
  const members = admitAll(view, self, response, invalid)
  if (members.get(self)?.genesis !== genesis) throw invalid('it does not admit this site')
  for (const site of members.keys()) {
    // This includes the local site, whose genesis is in its own ledger even without an admission.
    if (!isMember(view, site)) throw invalid(`it contains no admission of ${site}`)
  }
  const sponsorKeys = view.get('ledgerMembers', token.sponsor)?.keys
  const sponsorKey = sponsorKeys && fromHex(sponsorKeys.network)
  if (!sponsorKey || !sameBytes(sponsorKey, fromHex(token.key)!)) {
    throw invalid(`${token.sponsor} is not a member with the key given in the token`)
  }
  view.put('federationNote', 'own', response.federation)
  for (const [site, member] of members) view.put('members', site, member)
  const joined = {
    site: self,
    federation: token.federation,
    federationName: federation.value.statement.name,
    sponsor: token.sponsor,
    members: [...members.keys()],
  }
  return { view, joined }
}

/** Admits all members. A member may be listed before the site that admitted it. */
function admitAll(
  view: Draft<CoreTables>,
  self: SiteName,
  response: JoinResponse,
  invalid: (what: string) => Problem,
): Map<SiteName, MemberRecord> {
  const members = new Map<SiteName, MemberRecord>()
  let waiting = response.members
  while (waiting.length > 0) {
    const left: (typeof waiting)[number][] = []
    let why = ''
    for (const member of waiting) {
      const { genesis, policy } = member
      const admitted = admitMember(view, self, { genesis, ...(policy === '' ? {} : { policy }) })
      if (admitted.ok) {
        const { site } = admitted.value
        if (members.has(site)) throw invalid(`it lists ${site} twice`)
        members.set(site, { site, ...member })
        // Later members may have been admitted with this member's newer keys.
        for (const note of member.renewals) {
          const logged = logPublic(view, self, note)
          if (!logged.ok) {
            throw invalid(`invalid epoch or key of ${site}: ${refusalText(logged.refusal)}`)
          }
        }
      } else {
        left.push(member)
        why ||= refusalText(admitted.refusal)
      }
    }
    if (left.length === waiting.length)
      throw invalid(`cannot admit ${left.length} of its members: ${why}`)
    waiting = left
  }
  return members
}

/** Formats a ledger refusal as a message. */
export function refusalText(refusal: {
  readonly reason: string
  readonly detail?: unknown
}): string {
  const { reason, detail } = refusal
  return typeof detail === 'string' ? `${reason}: ${detail}` : reason
}
