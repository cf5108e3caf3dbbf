// Determines how long a tranche may stall before its lease is no longer renewed. Without this
// limit, a host that reports "running" forever would keep a job from ending.

import { rangesHave } from '../../base/ranges.ts'
import { documentNow } from '../model/current-job.ts'
import type { HomeTranche } from '../model/home-records.ts'
import type { Report } from '../model/messages.ts'
import { taskKey } from '../model/tables.ts'
import { provenNow } from '../model/time-doubt.ts'
import type { Turn } from '../model/turn.ts'

const slackMs = 3_600_000
const stopMs = 900_000

/** Returns when a task of the tranche last started or finished, including this report. */
export function lastProgressAt(turn: Turn, tranche: HomeTranche, report: Report): number {
  const moves =
    tranche.state.kind === 'awarded' ||
    report.tasks.some(({ task, state }) => {
      if (!rangesHave(tranche.open, task)) return false
      const known = turn.view.get('homeTasks', taskKey(tranche.job, task))
      return state === 'ended' || (known?.state === 'queued' && state !== 'queued')
    })
  return moves ? turn.now : tranche.movedEpochMs
}

/** [RENT-8] Returns the end of the lease that a rented machine was promised, or 0. */
export function promisedUntil({ machine }: HomeTranche): number {
  return machine?.stage === 'confirmed' ? machine.leaseUntilEpochMs : 0
}

/** [TRANCHE-7] Returns whether the tranche has made no progress for too long. */
export function isStalled(turn: Turn, tranche: HomeTranche): boolean {
  // Local tranches never count as stalled.
  const job = documentNow(turn.view, tranche.job)
  if (tranche.hold === '' || !job) return false
  // The job does not depend on a copy, which may wait as long as its original.
  if (tranche.copy && !tranche.copy.isGranted && !tranche.stop) return false
  // A host with a promised lease must receive `stop`, however late it reconnects.
  if (turn.now < promisedUntil(tranche)) return false
  const since = Math.max(tranche.movedEpochMs, tranche.stop ? 0 : (job.rental?.start_ms ?? 0))
  const { start_within_seconds: start, walltime_seconds: walltime } = job
  const timeoutMs = tranche.stop ? stopMs : (start + walltime) * 1000 + slackMs
  return provenNow(turn) - since > timeoutMs
}
