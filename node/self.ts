// Who this node is, from its keys, its ledger and its config, and who the others are.

import { fromHex } from '../protocol/base/crypto.ts'
import type { SiteName } from '../protocol/base/ids.ts'
import type { Tables } from '../protocol/base/tables.ts'
import { nearSites } from '../protocol/machine/links/reach.ts'
import type { Self } from '../protocol/machine/model/tables.ts'
import { statementSigner, witnessSignerName } from '../protocol/rules/ledger/statement.ts'
import type { LedgerHead } from '../protocol/rules/ledger/tables.ts'
import type { Config } from './config/config.ts'
import { settingsOf } from './config/settings.ts'
import { get, viewOf } from './loop/tables.ts'
import type { Member } from './net/interface.ts'
import type { Keys } from './site/identity.ts'
import { Problem } from './system/failure.ts'

/** @throws Problem `config` when the ledger was opened for another site, or not at all */
export function selfOf(config: Config, keys: Keys<'statement' | 'witness'>, tables: Tables): Self {
  const head = get(tables, 'ledgerHead', 'head')
  if (!head) {
    throw new Problem(
      'config',
      'this site belongs to no federation yet; ask a member for a ' +
        "token (gridnode invite) and use it here: 'gridnode join TOKEN'. To found one instead: " +
        "'gridnode init --found NAME SITE' in another directory",
    )
  }
  requireSameSite(config, head)
  const { site, epoch, federation } = head
  return {
    site,
    federation,
    signer: { site, epoch, statement: statementSigner(site, epoch, keys.statement) },
    witness: { name: witnessSignerName(site, epoch), key: keys.witness },
    scheduler: config.scheduler.kind,
    ...settingsOf(config),
  }
}

function requireSameSite(config: Config, head: LedgerHead): void {
  const { name } = config.site
  if (head.site === name) return
  throw new Problem(
    'config',
    `the config says site.name = "${name}", but this directory is ` +
      `${head.site}'s; a site keeps its name: set it back`,
  )
}

/** Everybody else, where they say they are and where the administrator says to look. */
export function membersOf({
  tables,
  self,
  config,
}: {
  readonly tables: Tables
  readonly self: Self
  readonly config: Config
}): Member[] {
  const members: Member[] = []
  const near = new Set(nearSites({ view: viewOf(tables), self }))
  for (const [site, { addresses }] of (tables.get('members') ?? new Map()) as Map<
    SiteName,
    { addresses: readonly string[] }
  >) {
    const key = fromHex(get(tables, 'ledgerMembers', site)?.keys.network ?? '')
    if (site === self.site || !key) continue
    const all = new Set([...(config.network.peers.get(site) ?? []), ...addresses])
    members.push({ site, networkKey: key, addresses: [...all], onDemand: !near.has(site) })
  }
  return members
}
