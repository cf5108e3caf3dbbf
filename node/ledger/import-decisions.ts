// Restores the federation's decisions from an export, for a site that has lost its database.

import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { View } from '../../protocol/base/tables.ts'
import type { CoreTables } from '../../protocol/machine/model/tables.ts'
import {
  decisionsName,
  excludedBy,
  noteGrantors,
  readDecisions,
  replayConsents,
  replayDecisions,
} from '../../protocol/rules/ledger/decisions.ts'
import { councilOf, openHead } from '../../protocol/rules/ledger/tables.ts'
import { clock } from '../system/clock.ts'
import { Problem } from '../system/failure.ts'

/**
 * Runs `importEntries`, whose grants need the authorities, and then adopts the decisions, whose votes
 * need the members' keys. Peers supply any later ones.
 *
 * @throws Problem `untrue`
 */
export function withDecisions<T>(
  view: View<CoreTables>,
  directory: string,
  importEntries: () => T,
): T {
  const path = join(directory, decisionsName)
  const read = readDecisions(existsSync(path) ? readFileSync(path, 'utf8') : '')
  if (!read.ok) throw new Problem('untrue', `${path}: ${read.refusal.detail}`)
  for (const { motion } of read.value) noteGrantors(view, motion)
  const imported = importEntries()
  replayDecisions(view, read.value)
  replayConsents(view, read.value)
  const { expelled = [] } = councilOf(view)?.motion ?? {}
  const [self, sinceEpochMs] = [openHead(view).site, clock.now()]
  for (const { site } of expelled) {
    if (site !== self) view.put('departed', site, { kind: 'retired', sinceEpochMs })
  }
  for (const site of excludedBy(view, { expelled })) {
    if (site !== self) view.put('arrivals', site, { state: 'excluded', sinceEpochMs })
  }
  return imported
}
