// Queues notifications for users and external programs until the daemon reports that they were
// delivered or abandoned.

import { contractIdOf, trancheIdOf, type Sid } from '../../base/ids.ts'
import type { Microcredits } from '../../base/units.ts'
import type { UsageTotal } from '../../rules/jobs/run.ts'
import type { HoldRecord } from '../../rules/ledger/tables.ts'
import type { EventOf } from '../model/events.ts'
import type { Notice } from '../model/notice-records.ts'
import { count, type Turn } from '../model/turn.ts'

export const noticesMax = 10_000

export function queueNotice(turn: Turn, key: string, notice: Notice): void {
  const { view } = turn
  const isFull = view.count('notices') >= noticesMax && !view.get('notices', key)
  if (isFull) return count(turn, 'notices_dropped')
  view.put('notices', key, notice)
  turn.effects.push({ kind: 'deliverNotices' })
}

/** Queues the final usage record of a credit hold, if usage records are enabled. */
export function noteFinalUsage(
  turn: Turn,
  hold: HoldRecord,
  claim: { readonly sid: Sid; readonly used: UsageTotal; readonly amount: Microcredits },
): void {
  const { view, self, now } = turn
  const terms = view.get('ledgerContracts', hold.contract)?.terms
  if (self.usageRecords !== true || !terms) return
  const tranche = view.get('hostTranches', trancheIdOf(hold.sid))
  const { gpus, allocated } = view.get('hostContracts', contractIdOf(hold.contract)) ?? {}
  const cores = allocated?.cores ?? terms.cores
  queueNotice(turn, `usage/${claim.sid}`, {
    kind: 'usage',
    epochMs: now,
    usage: claim.sid,
    hold: hold.sid,
    home: hold.home,
    job: terms.job,
    cores: terms.cores,
    ...(gpus !== undefined && gpus > 0 && { gpu: { gpus, cores } }),
    heldEpochMs: tranche?.takenEpochMs ?? hold.askedEpochMs,
    used: claim.used,
    amount: claim.amount,
    ...(tranche && { failed: tranche.failed ?? 0 }),
    ...(self.billing?.usageFormat === 'apel' && { format: 'apel' }),
  })
}

export function onNoticeDelivered(
  turn: Turn,
  { key, epochMs, taken }: EventOf<'noticeDelivered'>,
): void {
  // A newer notification with the same key must still be sent.
  if (turn.view.get('notices', key)?.epochMs !== epochMs) return
  turn.view.remove('notices', key)
  count(turn, taken ? 'notices_given' : 'notices_given_up')
  turn.effects.push({ kind: 'deliverNotices' })
}
