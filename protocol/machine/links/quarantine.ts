// Stops a site from issuing anything when its database is older than its statements: it would
// contradict itself under its own signature. Reading goes on. Only an operator ends the quarantine,
// with a new epoch (docs/OPERATING.md, Backups).

import type { SiteName } from '../../base/ids.ts'
import type { View } from '../../base/tables.ts'
import type { CoreTables } from '../model/tables.ts'
import { count, type Turn } from '../model/turn.ts'

/** Begins the quarantine; `peer` has shown the reason. The first reason stays. */
export function quarantine(turn: Turn, peer: SiteName, detail: string): void {
  if (isQuarantined(turn)) return
  count(turn, 'quarantined')
  turn.view.put('quarantine', 'own', { peer, detail, epochMs: turn.now })
  turn.effects.push({ kind: 'alarm', detail: alarmText(peer, detail) })
}

/** For the log, and for users who ask. */
export function alarmText(peer: SiteName, detail: string): string {
  return (
    `QUARANTINE: ${peer} has shown that this database is older than what this site has said: ` +
    `${detail}. Nothing is said to anybody any more. Either db/ is an older copy, or a second ` +
    'copy of this data directory runs somewhere: then stop that one first, for good. Stop this ' +
    'node; if the newest copy of db/ can be had, put it back, otherwise: gridnode ledger recover'
  )
}

export function isQuarantined({ view }: { readonly view: View<CoreTables> }): boolean {
  return view.get('quarantine', 'own') !== undefined
}
