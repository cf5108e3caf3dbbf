// Issues interim claims for running tranches, so that a home that never pays is detected early.

import { clip } from '../../base/clip.ts'
import type { TrancheId } from '../../base/ids.ts'
import { rangesValues, subtractRanges } from '../../base/ranges.ts'
import { maxUsage, meterCommitment, usageSoFar, type TaskReport } from '../../rules/jobs/run.ts'
import { chargeFor } from '../../rules/ledger/holds.ts'
import { issue } from '../ledger/delivery.ts'
import { isWritingSnapshot } from '../links/readiness.ts'
import type { HostTranche } from '../model/host-records.ts'
import { taskKey } from '../model/tables.ts'
import { change, count, setTimer, type Turn } from '../model/turn.ts'
import { checkExposure } from './exposure.ts'
import { isLeaseValid, reportOfTask, retryMsMin } from './records.ts'

/** Longer than the time between two polls of the scheduler. */
const unseenMs = 5_000
/** The time for claims and acceptances to be delivered again after an interruption. */
const redeliveryMs = 60_000
/**
 * [METER-2] Maximum number of unaccepted interim claims, well below the ledger's limit per credit
 * hold.
 */
export const openInterimMax = 16

export function startMeter(turn: Turn, { id, hold }: HostTranche): void {
  const terms = termsOf(turn, id)
  if (hold !== '' && terms) setTimer(turn, `meter/${id}`, turn.now + terms.interim_s * 1000)
}

/** [METER-1] Stops the tranche if too much is unaccepted, and otherwise issues an interim claim. */
export function onMeter(turn: Turn, id: TrancheId): void {
  const tranche = turn.view.get('hostTranches', id)
  const contract = tranche && turn.view.get('hostContracts', tranche.contract)
  if (!tranche || tranche.phase === 'settled' || contract === undefined) return
  if (tranche.hold === '' || contract.sid === '') return
  startMeter(turn, tranche)
  // [DAY-3] This site is ignoring the home's acceptances.
  if (isWritingSnapshot(turn)) return
  const exposed = checkExposure(turn, contract.sid)
  const runs = tranche.phase === 'submitting' || tranche.phase === 'running'
  if (!runs) return
  if (exposed !== undefined) stopIfUnpaid(turn, tranche, exposed)
  else if (isLeaseValid(turn, tranche) && isSchedulerReachable(turn)) claimSoFar(turn, tranche)
}

/** [EXPOSURE-2] A home has not refused to pay while its response could not arrive. */
function stopIfUnpaid(turn: Turn, tranche: HostTranche, exposed: string): void {
  const link = turn.view.get('links', tranche.home)
  if (!link) return
  const ageMs = turn.now - link.sinceEpochMs
  // The age is negative if the clock has been set back.
  if (Math.abs(ageMs) < redeliveryMs) {
    setTimer(turn, `meter/${tranche.id}`, link.sinceEpochMs + redeliveryMs)
  } else stopWithNotice(turn, tranche, `stopped by ${turn.self.site}: ${exposed}`)
}

/** [METER-3] Usage is unknown while the scheduler is unreachable. */
function isSchedulerReachable(turn: Turn): boolean {
  return turn.view.get('capacity', 'own')?.reachable === true
}

function termsOf(turn: Turn, id: TrancheId) {
  const hold = turn.view.get('hostTranches', id)?.hold ?? ''
  const record = hold === '' ? undefined : turn.view.get('ledgerHolds', hold)
  return record && turn.view.get('ledgerContracts', record.contract)?.terms
}

function claimSoFar(turn: Turn, tranche: HostTranche): void {
  const { view } = turn
  const hold = tranche.hold === '' ? undefined : view.get('ledgerHolds', tranche.hold)
  const contract = view.get('hostContracts', tranche.contract)
  if (!hold || !contract || hold.state !== 'held' || hold.claimedFinal === 1) return
  const open = hold.claims.filter(({ amount }) => amount > hold.accepted)
  if (open.length >= openInterimMax) return count(turn, 'interim_claims_waiting')
  const reports: TaskReport[] = []
  for (const task of rangesValues(subtractRanges(tranche.tasks, tranche.unpaid ?? []))) {
    const known = view.get('hostTasks', taskKey(tranche.id, task))
    if (!known) continue
    // Meter a running task from when it was first observed running, which never overcharges.
    const unseen = known.state === 'running' ? unseenMs : 0
    const started_ms =
      known.state === 'ended'
        ? known.started_ms
        : known.seenEpochMs === 0
          ? 0
          : Math.max(known.started_ms, known.seenEpochMs) + unseen
    reports.push({ ...reportOfTask(known), started_ms })
  }
  // A task may be lost after it was claimed for, but claims must not decrease [CLAIM-5].
  const usage = maxUsage(usageSoFar(reports, { ...contract, atMs: turn.now }), hold.used)
  const amount = chargeFor(view, hold, usage)
  if (amount <= hold.claimed) return
  const issued = issue(turn, {
    kind: 'usage',
    to: tranche.home,
    hold: hold.sid,
    amount,
    final: 0,
    ...usage,
    meter: meterCommitment(tranche.salt, reports),
  })
  if (issued.ok) count(turn, 'interim_claims')
  else count(turn, `usage_refused_${issued.refusal.reason}`)
}

/** [RUN-6] Stops a tranche and closes its contract. The home places the tasks elsewhere. */
export function stopWithNotice(turn: Turn, tranche: HostTranche, reason: string): void {
  if (tranche.notice !== '') return
  change(turn, 'hostTranches', tranche.id, { notice: clip(reason, 500) })
  change(turn, 'hostContracts', tranche.contract, { open: false })
  count(turn, 'tranches_stopped')
  turn.effects.push({ kind: 'cancelTranche', tranche: tranche.id })
  setTimer(turn, `stop/${tranche.id}`, turn.now + retryMsMin)
}
