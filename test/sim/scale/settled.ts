// Creates the steady state of a federation: every site has the latest offer of every other, with
// realistic ages, so that renewals are spread over one heartbeat. A thousand sites would otherwise
// need minutes of virtual time and a million events to reach it.
//
// Invariant: a site's own records match the offer that the other sites have from it.

import type { SiteName } from '../../../protocol/base/ids.ts'
import { applyWrites, draft, type Tables } from '../../../protocol/base/tables.ts'
import { rosterOf } from '../../../protocol/machine/links/directory.ts'
import type { CoreTables } from '../../../protocol/machine/model/tables.ts'
import { sealOffer, type StoredOffer } from '../../../protocol/rules/market/offer.ts'
import type { Random } from '../random.ts'
import type { Machine } from '../site/machine.ts'
import { Layered } from './layered.ts'

/**
 * The machines must have started and created their first offers, which no site has received yet.
 */
export function settleDirectory(
  machines: readonly Machine[],
  random: Random,
  nowEpochMs: number,
): void {
  const directory = new Map<SiteName, StoredOffer>()
  for (const { identity, process } of machines) {
    const { tables } = process!.loop
    const view = draft<CoreTables>(tables)
    const state = view.get('offerState', 'own')!
    const at = nowEpochMs - random.int(state.pace.heartbeatMs)
    const offer = { ...view.get('offers', identity.site)!.offer, at, sequence: at }
    const note = sealOffer(offer, identity.signer.statement)
    const expiresEpochMs = at + offer.valid_seconds * 1_000
    directory.set(identity.site, { offer, note, receivedEpochMs: at, expiresEpochMs })
    put(tables, 'offerState', { ...state, publishedEpochMs: at })
    put(tables, 'offerSequence', at)
    applyWrites(
      tables,
      [{ table: 'timers', key: 'offer/own', value: at + state.pace.heartbeatMs }],
      new Set(),
    )
  }
  const roster = rosterOf(draft<CoreTables>(machines[0]!.process!.loop.tables))
  for (const { process } of machines) {
    process!.loop.tables.set('offers', new Layered(directory))
    put(process!.loop.tables, 'roster', roster)
  }
}

function put<K extends 'offerState' | 'offerSequence' | 'roster'>(
  tables: Tables,
  table: K,
  value: CoreTables[K],
): void {
  tables.get(table)!.set('own', value)
}
