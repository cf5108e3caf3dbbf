// Determines what a site can sign about an export that it begins now [AUDIT-2].

import { compareBytes } from '../../base/ids.ts'
import { hourMs } from '../../base/units.ts'
import type { ExportTime } from '../../rules/ledger/export-time.ts'
import type { LedgerSigner } from '../../rules/ledger/ledger.ts'
import { everybody } from '../../rules/ledger/statement.ts'
import { openHead } from '../../rules/ledger/tables.ts'
import { whyNoPublicStatements, type Time } from '../links/readiness.ts'
import { provenNow, type Moment } from '../model/time-doubt.ts'

/** It is true of every head with at least this many entries. */
export type ExportMoment = Omit<ExportTime, 'root'>

/** `now` must be the state machine's time, by which it dates later statements. */
export function exportMoment(moment: Time & Moment): ExportMoment {
  const { view } = moment
  const peers = Array.from(view.entries('heardPeers'), ([peer]) => peer).sort(compareBytes)
  return {
    entries: openHead(view).frontier.size,
    at: provenNow(moment),
    confirmed: whyNoPublicStatements(moment) ? peers : [everybody, ...peers],
  }
}

/**
 * Keeps a restarted site from dating statements before its latest export. An export that is further
 * ahead had a wrong time, which would otherwise bind the dates of all sequences [CLOCK-7].
 */
export function notBeforeExport(
  signer: LedgerSigner,
  { exportedEpochMs, now }: Readonly<Record<'exportedEpochMs' | 'now', number>>,
): LedgerSigner {
  return exportedEpochMs > now + hourMs ? signer : { ...signer, notBeforeEpochMs: exportedEpochMs }
}
