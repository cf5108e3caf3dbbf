// Retains the task reports behind each final claim for a limited time after payment, so that a
// charge can be explained. Invariant: their number is bounded.

import { formatDocument } from '../../rules/audit/documents.ts'
import type { TaskReport } from '../../rules/jobs/run.ts'
import { dayMs } from '../../rules/ledger/digest.ts'
import { trancheDocument } from '../../rules/market/contract.ts'
import type { HostTranche } from '../model/host-records.ts'
import { documentsKey } from '../model/log-records.ts'
import { count, type Turn } from '../model/turn.ts'

export const documentRetentionDays = 90
const retainedMax = 100_000

/** Called for each final claim. */
export function retainDocuments(
  turn: Turn,
  tranche: HostTranche,
  reports: readonly TaskReport[],
): void {
  const { view, now } = turn
  const job = view.get('hostJobs', tranche.contract)?.job
  if (job === undefined || tranche.hold === '' || reports.length === 0) return
  const retained = view.get('documentsCount', 'own') ?? 0
  const key = documentsKey(job, tranche.id)
  if (view.get('documentsKept', key) !== undefined) return
  if (retained >= retainedMax) return count(turn, 'documents_not_kept')
  view.put('documentsCount', 'own', retained + 1)
  view.put('documentsKept', key, now)
  const { salt } = tranche
  view.put('documentLines', key, [
    formatDocument({ kind: 'tranche', ...trancheDocument(tranche) }),
    formatDocument({ kind: 'meter', salt, reports }),
  ])
}

export function purgeDocuments({ view, now }: Turn): void {
  let retained = view.get('documentsCount', 'own') ?? 0
  for (const [key, epochMs] of Array.from(view.entries('documentsKept'))) {
    if (now - epochMs < documentRetentionDays * dayMs) continue
    view.remove('documentsKept', key)
    view.remove('documentLines', key)
    retained -= 1
  }
  view.put('documentsCount', 'own', retained)
}
