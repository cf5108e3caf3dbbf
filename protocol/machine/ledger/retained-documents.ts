// Retains the task reports behind each final claim for a limited time after payment, so that a
// charge can be explained. Only the newest of them are listed in memory.

import { dayMs } from '../../base/units.ts'
import { formatDocument } from '../../rules/audit/documents.ts'
import type { TaskReport } from '../../rules/jobs/run.ts'
import { trancheDocument } from '../../rules/market/contract.ts'
import type { HostTranche } from '../model/host-records.ts'
import { documentsKey } from '../model/log-records.ts'
import type { Turn } from '../model/turn.ts'
import { archivePage, hasExcess, oldestBatch, takeExpired } from './archive-queues.ts'

export const documentRetentionDays = 90
const queue = 'documents'

/** Called for each final claim. */
export function retainDocuments(
  turn: Turn,
  tranche: HostTranche,
  reports: readonly TaskReport[],
): void {
  const { view, now } = turn
  const job = view.get('hostJobs', tranche.contract)?.job
  if (job === undefined || tranche.hold === '' || reports.length === 0) return
  const key = documentsKey(job, tranche.id)
  if (view.get('documentsKept', key) !== undefined) return
  view.put('documentsKept', key, now)
  const { salt } = tranche
  view.put('documentLines', key, [
    formatDocument({ kind: 'tranche', ...trancheDocument(tranche) }),
    formatDocument({ kind: 'meter', salt, reports }),
  ])
}

/** Archives or deletes one batch. Returns false if there was nothing to do. */
export function archiveDocuments(turn: Turn): boolean {
  const { view, now } = turn
  if (hasExcess(turn, 'documentsKept')) {
    const batch = oldestBatch(turn, 'documentsKept', (epochMs) => epochMs)
    const page = { keys: batch.map(([key]) => key), newest: batch.at(-1)?.[1] ?? 0 }
    archivePage(view, { table: 'documentsKept', queue }, page)
    return true
  }
  const before = now - documentRetentionDays * dayMs
  const expired =
    takeExpired(view, queue, before) ??
    Array.from(view.entries('documentsKept')).flatMap(([key, epochMs]) =>
      epochMs <= before ? [key] : [],
    )
  for (const key of expired) {
    view.remove('documentsKept', key)
    view.remove('documentLines', key)
  }
  return expired.length > 0
}
