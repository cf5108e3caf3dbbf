// Derives the site's identity from its keys, ledger and configuration, and lists the other members.

import { fromHex } from '../protocol/base/crypto.ts'
import type { SiteName } from '../protocol/base/ids.ts'
import type { Tables } from '../protocol/base/tables.ts'
import { isCutOff } from '../protocol/machine/ledger/credit-limits.ts'
import { nearSites } from '../protocol/machine/links/reach.ts'
import type { MemberRecord, Self } from '../protocol/machine/model/tables.ts'
import { statementSigner, witnessSignerName } from '../protocol/rules/ledger/statement.ts'
import type { LedgerHead } from '../protocol/rules/ledger/tables.ts'
import type { Config } from './config/config.ts'
import { settingsOf } from './config/settings.ts'
import { get, viewOf } from './loop/tables.ts'
import type { Member } from './net/interface.ts'
import type { Keys } from './site/identity.ts'
import { Problem } from './system/failure.ts'
import { version } from './system/version.ts'

/**
 * Returns the site's identity and settings.
 *
 * @throws Problem `config` if the ledger belongs to another site or has not been created
 */
export function selfOf(config: Config, keys: Keys<'statement' | 'witness'>, tables: Tables): Self {
  const head = get(tables, 'ledgerHead', 'head')
  if (!head) {
    throw new Problem(
      'config',
      'this site is not in a federation yet; get a token from a member (gridnode admin invite) and ' +
        "run 'gridnode join TOKEN' here. To found a federation instead, run 'gridnode init " +
        "--found NAME SITE' in another directory",
    )
  }
  requireSameSite(config, head)
  const { site, epoch, federation } = head
  const { url, relay, via } = config.network
  return {
    site,
    federation,
    version,
    signer: { site, epoch, statement: statementSigner(site, epoch, keys.statement) },
    witness: { name: witnessSignerName(site, epoch), key: keys.witness },
    scheduler: config.scheduler.kind,
    routes: { url, relay, ...(via && { via }) },
    ...settingsOf(config),
  }
}

function requireSameSite(config: Config, head: LedgerHead): void {
  const { name } = config.site
  if (head.site === name) return
  throw new Problem(
    'config',
    `the configuration has site.name = "${name}", but this directory belongs to ${head.site}; ` +
      'a site cannot be renamed, so restore the previous name',
  )
}

/** Returns all other members, with the locally configured addresses before the advertised ones. */
export function membersOf({
  tables,
  self,
  config,
  options,
}: {
  readonly tables: Tables
  readonly self: Self
  readonly config: Config
  readonly options?: { readonly peers?: ReadonlyMap<string, readonly string[]> }
}): Member[] {
  // A copy of the site would otherwise keep taking the links of the original.
  if (get(tables, 'quarantine', 'own')) return []
  const members: Member[] = []
  const relays = get(tables, 'members', self.site)?.via ?? []
  const near = new Set([...nearSites({ view: viewOf(tables), self }), ...relays])
  const records = (tables.get('members') ?? new Map()) as Map<SiteName, MemberRecord>
  for (const [site, { addresses, url, relay, via }] of records) {
    const key = fromHex(get(tables, 'ledgerMembers', site)?.keys.network ?? '')
    if (site === self.site || !key || isCutOff(viewOf(tables), site)) continue
    const all = new Set([...(config.network.peers.get(site) ?? []), ...addresses])
    members.push({
      site,
      networkKey: key,
      addresses: [...(options?.peers?.get(site) ?? all)],
      onDemand: !near.has(site),
      url,
      relay,
      via,
    })
  }
  return members
}
