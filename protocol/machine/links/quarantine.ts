// Stops a site from issuing statements when its database is older than statements it has already
// issued, because it would contradict its own signature. It leaves the network, and reads still work.
// Only an operator can end the quarantine, by starting a new epoch (docs/admin/recovery.md).

import type { SiteName } from '../../base/ids.ts'
import type { View } from '../../base/tables.ts'
import type { CoreTables } from '../model/tables.ts'
import { count, type Turn } from '../model/turn.ts'

/** Enters quarantine because of what `peer` presented. The first reason is retained. */
export function quarantine(turn: Turn, peer: SiteName, detail: string): void {
  if (isQuarantined(turn)) return
  count(turn, 'quarantined')
  turn.view.put('quarantine', 'own', { peer, detail, epochMs: turn.now })
  turn.effects.push({ kind: 'alarm', detail: alarmText(peer, detail) })
  turn.trailing.push({ kind: 'connectMembers' })
}

/** Returns the quarantine message for the daemon's log and for users. */
export function alarmText(peer: SiteName, detail: string): string {
  return (
    `QUARANTINE: ${peer} has shown that this database is older than statements this site has ` +
    `issued: ${detail}. No further statements will be issued. Either db/ is an old copy, or a ` +
    'second copy of this data directory is running elsewhere and must first be stopped ' +
    'permanently. Stop this daemon and restore the latest copy of db/ if it is available; ' +
    'otherwise run: gridnode billing ledger recover'
  )
}

export function isQuarantined({ view }: { readonly view: View<CoreTables> }): boolean {
  return view.get('quarantine', 'own') !== undefined
}
