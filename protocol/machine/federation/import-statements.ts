// Restores the statements that a site has lost from an exported log, for peers that cannot resend
// them because they have left or pruned their logs. Also imports unknown members, whose connections
// the site would refuse. The daemon is not running at this point.
//
// Invariant: every statement passes the same rules as one that a peer resends [RECOVER-2], so the
// export needs no trust.

import type { SiteName } from '../../base/ids.ts'
import { limits } from '../../base/limits.ts'
import { ok, refuse, type Outcome } from '../../base/outcome.ts'
import type { View } from '../../base/tables.ts'
import {
  admitMember,
  directionOf,
  logPublic,
  type LedgerRefusal,
} from '../../rules/ledger/ledger.ts'
import { everybody, type ParsedStatement } from '../../rules/ledger/statement.ts'
import { openHead } from '../../rules/ledger/tables.ts'
import type { CoreTables } from '../model/tables.ts'
import { noteArrival, type Observer } from '../operator/governance/standing.ts'
import { restoreStatements } from './recovery.ts'

/**
 * Returns the number of entries that were added. The site must have just opened a new epoch. After
 * a refusal, the caller must discard the view.
 */
export function importStatements(
  observer: Observer,
  entries: readonly ParsedStatement[],
): Outcome<number, { readonly peer: SiteName; readonly cause: LedgerRefusal }> {
  const { view } = observer
  const { site, frontier } = openHead(view)
  const missing = new Map<SiteName, { issued: string[]; received: string[] }>()
  const referenced = new Set<string>()
  for (const { statement, note } of entries) {
    if (statement.kind === 'federation' || statement.to === everybody) continue
    const { from, to, e, n } = statement
    if (from !== site && to !== site) continue
    const last = directionOf(view, from, to)
    if ((e - last.e || n - last.n) <= 0) continue
    const peer = from === site ? to : from
    const notes = missing.getOrInsert(peer, { issued: [], received: [] })
    notes[from === site ? 'issued' : 'received'].push(note)
    if ('tariff' in statement) referenced.add(statement.tariff)
    if ('grant' in statement) referenced.add(statement.grant)
  }
  const geneses = new Map<string, string>(
    entries
      .filter(({ statement }) => statement.kind === 'genesis')
      .map(({ sid, note }) => [sid, note]),
  )
  for (const entry of entries) {
    const { statement, note: policy } = entry
    const genesis =
      statement.kind === 'policy' && statement.about === 'admit' && geneses.get(statement.genesis)
    if (genesis) importMember(observer, { genesis, policy })
    else importPublic(view, entry, referenced)
  }
  for (const [peer, notes] of missing) {
    const cause = restoreStatements({ view, self: { site } }, peer, {
      ...notes,
      issued_end: 1,
      received_end: 1,
    })
    if (cause) return refuse({ peer, cause })
  }
  return ok(openHead(view).frontier.size - frontier.size)
}

/** The member's addresses arrive with its first offer. */
function importMember(
  observer: Observer,
  notes: { readonly genesis: string; readonly policy: string },
): void {
  const { view, self } = observer
  if (view.count('members') >= limits.sitesMax) return
  const admitted = admitMember(view, self.site, notes)
  if (!admitted.ok || view.get('members', admitted.value.site)) return
  const { site } = admitted.value
  view.put('members', site, { site, ...notes, addresses: [], renewals: [] })
  noteArrival(observer, site)
}

/** A refusal matters only if another statement needs this one, and is then reported for that. */
function importPublic(
  view: View<CoreTables>,
  { statement, sid, note }: ParsedStatement,
  referenced: ReadonlySet<string>,
): void {
  if (statement.kind === 'federation' || statement.to !== everybody) return
  const { site } = openHead(view)
  const member = view.get('members', statement.from)
  const isRenewal = statement.kind === 'genesis' || statement.kind === 'key'
  if (!member || !(isRenewal || statement.from === site || referenced.has(sid))) return
  const logged = logPublic(view, site, note)
  if (!logged.ok || logged.value.duplicate || !isRenewal) return
  view.put('members', member.site, { ...member, renewals: [...member.renewals, note] })
}
