// Creates a large federation whose sites are already members. The founder admits each site by the
// production rules, and the other sites' records are derived from the founder's, which avoids
// verifying a million signatures. The result equals that of joining, with one exception: all logs
// start with the entries in the founder's order, so that they share one tree. A site that joins has
// its own genesis first.

import { sha256Hex, toHex } from '../../../protocol/base/crypto.ts'
import type { FederationId, SiteName } from '../../../protocol/base/ids.ts'
import { applyWrites, draft, type Tables } from '../../../protocol/base/tables.ts'
import type { CoreTables } from '../../../protocol/machine/model/tables.ts'
import { admitMember, issueStatement } from '../../../protocol/rules/ledger/ledger.ts'
import { parseStatement } from '../../../protocol/rules/ledger/statement.ts'
import { directionKey, type LedgerHead } from '../../../protocol/rules/ledger/tables.ts'
import { found, genesisOf, must, type Identity } from '../site/identity.ts'
import { Layered } from './layered.ts'

export interface Members {
  readonly federation: FederationId
  /** The founder's records, including cold ones. */
  readonly tables: Tables
}

/** The first site is the founder, and admits all others. */
export function admitAll(identities: readonly Identity[], at: number): Members {
  const [founder, ...others] = identities
  if (!founder) throw new Error('a federation has a founder')
  const tables: Tables = new Map()
  const founded = found(founder, sha256Hex('scale').slice(0, 32), at)
  applyWrites(tables, founded.writes, new Set())
  for (const identity of others) {
    const { site, root, addresses } = identity
    const genesis = genesisOf(identity, founded.federation, at)
    const view = draft<CoreTables>(tables)
    const policy = must(
      issueStatement(view, founder.signer, {
        kind: 'policy',
        to: '*',
        at,
        about: 'admit',
        admit: site,
        root: toHex(root.publicKey),
        genesis: must(parseStatement(genesis)).sid,
      }),
    ).note
    must(admitMember(view, founder.site, { policy, genesis }))
    view.put('members', site, { site, genesis, policy, addresses, renewals: [] })
    applyWrites(tables, view.writes(), new Set())
  }
  return { federation: founded.federation, tables }
}

/** Returns one site's records, layered over the shared ones. */
export function recordsOf({ tables }: Members, site: SiteName, at: number): Tables {
  const own: Tables = new Map()
  for (const [table, records] of tables) own.set(table, new Layered(records))
  const head = tables.get('ledgerHead')?.get('head') as LedgerHead
  if (site === head.founder) return own
  const { genesis: sid } = tables.get('ledgerMembers')!.get(site) as CoreTables['ledgerMembers']
  own.set('ledgerDirections', new Map([[directionKey(site, '*'), { e: 1, n: 1, sid, at }]]))
  own.set('ledgerHead', new Map([['head', { ...head, site }]]))
  return own
}
