// Moves the finished records of the ledger and of usage accounting to the archive, and deletes them
// when they expire. Each step handles one batch, and a timer continues until nothing is left.

import { dayOf } from '../../rules/ledger/digest.ts'
import { isWritingSnapshot } from '../links/readiness.ts'
import { digestKey } from '../model/log-records.ts'
import { provenNow } from '../model/time-doubt.ts'
import { setTimer, type Turn } from '../model/turn.ts'
import { hasExcess } from './archive-queues.ts'
import { archiveFinishedRecords, hasFinishedRecords } from './finished-records.ts'
import { archiveJobUsage } from './job-usage.ts'
import { archiveDocuments } from './retained-documents.ts'

/** Lets the loop handle other events between two batches. */
const pauseMs = 10
/** Retention period for the records of local work. */
export const digestRetentionDays = 400
const digestBatchSize = 10_000

/** Runs at the end of a step. */
export function scheduleArchiving(turn: Turn): void {
  if (turn.view.get('timers', 'ledger/own') !== undefined) return
  const isDue = (table: 'jobUsage' | 'documentsKept'): boolean =>
    turn.view.changes(table).length > 0 && hasExcess(turn, table)
  const hasWork = hasFinishedRecords(turn) || isDue('jobUsage') || isDue('documentsKept')
  if (hasWork && !isWritingSnapshot(turn)) setTimer(turn, 'ledger/own', turn.now)
}

export function archiveLedger(turn: Turn): void {
  if (isWritingSnapshot(turn)) return
  const proven = { ...turn, now: provenNow(turn), doubt: undefined }
  const hasWorked =
    archiveFinishedRecords(turn) ||
    archiveDocuments(proven) ||
    archiveJobUsage(proven) ||
    purgeDigests(proven)
  if (hasWorked) setTimer(turn, 'ledger/own', turn.now + pauseMs)
}

function purgeDigests({ view, now }: Turn): boolean {
  const isExpired = (key: string): boolean => Number(key) < dayOf(now) - digestRetentionDays
  const expired = [...view.entries('digests')].find(([key]) => isExpired(key))
  if (!expired) return false
  const [key, digest] = expired
  const left = Math.max(0, digest.count - digestBatchSize)
  for (let at = left; at < digest.count; at++)
    view.remove('digestRecords', digestKey(Number(key), at))
  if (left === 0) view.remove('digests', key)
  else view.put('digests', key, { ...digest, count: left })
  return true
}
